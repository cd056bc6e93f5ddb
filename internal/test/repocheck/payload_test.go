package repocheck

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// No exported type of intent, receipt or store prints a payload.
func TestPayloadsRedacted(t *testing.T) {
	const payload = "4111-1111-1111-1111"
	values := map[string]any{}
	for _, typ := range []reflect.Type{
		reflect.TypeFor[intent.Intent](), reflect.TypeFor[intent.Pattern](),
		reflect.TypeFor[receipt.Receipt](), reflect.TypeFor[receipt.Response](), reflect.TypeFor[receipt.Request](),
		reflect.TypeFor[receipt.Contract](), reflect.TypeFor[receipt.HTTP](), reflect.TypeFor[receipt.Lookup](), reflect.TypeFor[receipt.Reason](),
		reflect.TypeFor[receipt.Endpoint](), reflect.TypeFor[receipt.ResponseError](),
		reflect.TypeFor[store.Event](), reflect.TypeFor[store.Record](), reflect.TypeFor[store.History](), reflect.TypeFor[store.Head](),
		reflect.TypeFor[store.Index](), reflect.TypeFor[store.Entry](), reflect.TypeFor[store.State](), reflect.TypeFor[store.Filter](),
		reflect.TypeFor[store.Group](), reflect.TypeFor[store.Incarnation](), reflect.TypeFor[store.Queue](),
		reflect.TypeFor[store.Outcome](), reflect.TypeFor[store.OutcomeState](), reflect.TypeFor[store.UndeliveredOutcome](),
	} {
		v := reflect.New(typ).Elem()
		fill(v, payload)
		values[typ.String()] = v.Interface()
	}
	require.Equal(t, exportedTypes(t, "intent", "receipt", "store"), slices.Sorted(maps.Keys(values)), "a type is missing here")

	for name, v := range values {
		t.Run(name, func(t *testing.T) {
			p := reflect.New(reflect.TypeOf(v))
			p.Elem().Set(reflect.ValueOf(v))
			for how, v := range map[string]any{
				"itself": v, "a pointer": p.Interface(), "in a list": []any{v}, "in a map": map[string]any{"v": v}, "in a struct": struct{ V any }{v},
			} {
				for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
					require.NotContains(t, fmt.Sprintf(verb, v), payload, "%s, %s", how, verb)
				}
				var out bytes.Buffer
				slog.New(slog.NewTextHandler(&out, nil)).Info("m", "v", v)
				slog.New(slog.NewJSONHandler(&out, nil)).Info("m", "v", v)
				text, _ := json.Marshal(v) // a type with functions has no JSON
				out.Write(text)
				require.NotContains(t, out.String(), payload, how)
				// JSON has bytes in base64.
				require.NotContains(t, out.String(), "NDExMS0xMTEx", how)
			}
		})
	}
}

// fill puts the payload wherever a value has room for one.
func fill(v reflect.Value, payload string) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[http.Header]():
		v.Set(reflect.ValueOf(http.Header{"X-Note": {payload}}))
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte(payload))
	case v.Type() == reflect.TypeFor[[]store.Record]():
		v.Set(reflect.ValueOf([]store.Record{{Detail: payload}}))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "Detail" {
				v.Field(i).SetString(payload)
			}
			fill(v.Field(i), payload)
		}
	}
}

// exportedTypes lists the exported types of packages, without interfaces.
func exportedTypes(t *testing.T, dirs ...string) (names []string) {
	for _, dir := range dirs {
		files, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
		require.NoError(t, err)
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			f, err := parser.ParseFile(token.NewFileSet(), file, text, 0)
			require.NoError(t, err)
			ast.Inspect(f, func(n ast.Node) bool {
				if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.IsExported() {
					if _, isInterface := spec.Type.(*ast.InterfaceType); !isInterface {
						names = append(names, dir+"."+spec.Name.Name)
					}
				}
				return true
			})
		}
	}
	slices.Sort(names)
	return names
}
