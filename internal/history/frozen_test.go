package history

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/frozen"
	"github.com/intentlog/intentlog/store"
)

// detailTypes lists the event types whose details are JSON, by the type that decodes them.
var detailTypes = map[reflect.Type][]string{
	reflect.TypeFor[Claim]():       {store.Started},
	reflect.TypeFor[Computation](): {store.ComputeStarted, store.ComputeFinished},
	reflect.TypeFor[receiptDoc]():  {store.ActionPending, store.ActionConfirmed, store.Reconciled},
	reflect.TypeFor[Hold]():        {store.HoldUnknown, store.ActionRejected},
	reflect.TypeFor[Resolution]():  {store.HoldResolved},
	reflect.TypeFor[End]():         {store.Completed},
}

// frozenEvents returns the events of all frozen logs, by type.
func frozenEvents(t *testing.T) map[string][]store.Event {
	byType := map[string][]store.Event{}
	for _, r := range frozen.Releases(t) {
		for _, e := range r.Events(t) {
			byType[e.Type] = append(byType[e.Type], e)
		}
	}
	return byType
}

func TestFrozenEventTypes(t *testing.T) {
	var stored []string
	for typ := range frozenEvents(t) {
		stored = append(stored, typ)
		frozen.RequireDocumented(t, typ)
	}
	require.ElementsMatch(t, stored, eventTypes, "the frozen logs must contain exactly the event types that this package reads")
}

func TestFrozenKeys(t *testing.T) {
	events := frozenEvents(t)
	for typ, eventTypes := range detailTypes {
		t.Run(typ.Name(), func(t *testing.T) {
			var details []string
			for _, eventType := range eventTypes {
				for _, e := range events[eventType] {
					if e.Detail != "" {
						details = append(details, e.Detail)
					}
				}
			}
			frozen.CheckKeys(t, typ, details)
		})
	}
}

// A request isn't JSON, but the same rules apply to its lines.
func TestFrozenRequests(t *testing.T) {
	var requests []reflect.Value
	for _, e := range frozenEvents(t)[store.ActionRequested] {
		r, err := ParseRequest(e.ActionID, e.Detail)
		require.NoError(t, err)
		requests = append(requests, reflect.ValueOf(r))

		again, err := r.Encode()
		require.NoError(t, err)
		require.Equal(t, e.Detail, again, "the lines of a released request must not be renamed or removed")

		for _, line := range regexp.MustCompile(`(?m)^intentlog-[a-z-]+`).FindAllString(e.Detail, -1) {
			frozen.RequireDocumented(t, line)
		}
	}
	frozen.CheckFields(t, reflect.TypeFor[Request](), requests, nil, "PayloadOmitted")
}

// Reflection can't list a package's types, so this test reads the source to notice a new kind of
// detail.
func TestFrozenCoversEveryDetail(t *testing.T) {
	covered := map[string]bool{}
	for typ := range detailTypes {
		covered[typ.Name()] = true
		for _, field := range reflect.VisibleFields(typ) {
			covered[strings.TrimPrefix(strings.TrimPrefix(field.Type.String(), "*"), "history.")] = true
		}
	}

	paths, err := filepath.Glob("*.go")
	require.NoError(t, err)
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		require.NoError(t, err)

		var typeName string
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok {
				typeName = spec.Name.Name
			}
			if field, ok := node.(*ast.Field); ok && field.Tag != nil {
				require.True(t, covered[typeName], "%s has stored keys: add it to detailTypes", typeName)
			}
		}
	}
}

// Decisions depend on these values, and a renamed one would still decode without an error.
func TestFrozenValues(t *testing.T) {
	require.Equal(t, []string{"lookup", "report"}, []string{FromLookup, FromReport})
	require.Equal(t, []string{"lookup", "setting"}, []string{ByLookup, BySetting})
	require.Equal(t, []string{"retry", "confirm", "reject", "give_up", "stop"}, []string{Retry, Confirm, Reject, GiveUp, Stop})
	require.Equal(t, "intentlog:pauses", ids.Pauses)
}
