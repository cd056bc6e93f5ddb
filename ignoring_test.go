package intentlog_test

import (
	"bytes"
	"mime/multipart"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
)

func TestIgnoring(t *testing.T) {
	equivalent := intentlog.Ignoring("labels", "meta.sent_at", "items.at", " trace[id]\n", "rows[0]", "")
	typed := func(contentType string) func(string) intent.Intent {
		return func(body string) intent.Intent {
			return intent.POST("desk", "/tickets", []byte(body)).WithHeader("Content-Type", contentType)
		}
	}
	json := typed("application/json")
	form := typed("application/x-www-form-urlencoded")
	query := func(text string) intent.Intent { return intent.POST("desk", "/tickets?"+text, []byte{0xff}) }

	for _, row := range []struct {
		build      func(string) intent.Intent
		saved, now string
		want       bool
	}{
		{json, `{"a":1,"labels":["x"]}`, `{"labels":{"y":[]}, "a":1}`, true},
		{json, `{"a":1}`, `{"a":1,"labels":null,"meta":{"sent_at":2},"trace":{"id":3}}`, true},
		{json, `{"meta":{}}`, `{"meta":{"sent_at":2}}`, true},
		{json, `{"items":[{"at":1},{"b":2}]}`, `{"items":[{},{"at":3,"b":2}]}`, true},
		{json, `[{"labels":1}]`, `[{"labels":2}]`, true},
		{json, `{"a":1,"labels":1}`, `{"a":2,"labels":2}`, false},
		{json, `{"a":1}`, `{"a":"1"}`, false},
		{json, `{"a":null}`, `{}`, false},
		{json, `{"a":{}}`, `{"a":[]}`, false},
		{json, `{}`, `{"meta":{}}`, false},
		{json, `{}`, `{"meta":{"sent_at":2,"to":"ada"}}`, false},
		{json, `{"meta":null}`, `{"meta":{"sent_at":2}}`, false},
		{json, `{"a":{"labels":1}}`, `{"a":{"labels":2}}`, false},
		{json, `{"":{"labels":1}}`, `{"":{"labels":2}}`, false},
		{json, `{"labels_to":1}`, `{"labels_to":2}`, false},
		{json, `{"labels.to":1}`, `{"labels.to":2}`, false},
		{json, `{"items":[{"at":1}]}`, `{"items":[{"at":1},{"at":2}]}`, false},
		{json, `{}`, `{"items":[{"at":1}]}`, false},
		{json, `{"rows":[1,2]}`, `{"rows":[1,3]}`, false},
		{json, `[1]`, `[1,1]`, false},
		{json, `{"id":9007199254740993}`, `{"id":9007199254740992}`, false},
		{json, `{"a":1,"a":2}`, `{"a":3,"a":2}`, false},
		{json, `{"a":"\ud800"}`, `{"a":"\ud801"}`, false},
		{json, `{"a":1}`, `{"a":1}{"a":2}`, false},
		{json, ``, `{"labels":1}`, false},

		{form, "a=x+y&labels=1", "labels[]=2&labels[]=3&a=x%20y", true},
		{form, "", "meta%5Bsent_at%5D=2", true},
		{form, "items[0][at]=1&items[0][sku]=a", "items[0][sku]=a&items[0][at]=2", true},
		{form, "items[0][at]=1", "items[0][at]=1&items[1][at]=2", false},
		{form, "items[][a]=1&items[][a]=2&items[][b]=3&labels=1", "items[][a]=1&items[][b]=3&items[][a]=2", false},
		{form, "a=1&a=2", "a=2&a=1", false},
		{form, "a=1&a=2", "a=1", false},
		{form, "labels=1;to=ada", "labels=1;to=bob", false},
		{form, "a=%zz", "a=%yy", false},

		{query, "a=1&labels=1", "labels=2&a=1", true},
		{query, "a", "a=", false},
		{query, "a=1&labels=1", "a=2&labels=1", false},
		{typed("text/plain"), "labels=1", "labels=2", false},
	} {
		require.Equal(t, row.want, equivalent(row.build(row.saved), row.build(row.now)), "%s and %s", row.saved, row.now)
		require.Equal(t, row.want, equivalent(row.build(row.now), row.build(row.saved)), "%s and %s", row.now, row.saved)
	}
}

func TestIgnoringComparesTheRest(t *testing.T) {
	saved := intent.POST("desk", "/tickets", []byte(`{"labels":1}`)).WithHeader("X-Account", "a")
	for name, change := range map[string]func(*intent.Intent){
		"nothing": func(*intent.Intent) {},
		"target":  func(in *intent.Intent) { in.Target = "other" },
		"method":  func(in *intent.Intent) { in.Method = "PUT" },
		"path":    func(in *intent.Intent) { in.Path = "/notes" },
		"header":  func(in *intent.Intent) { *in = in.WithHeader("X-Account", "b") },
		"added":   func(in *intent.Intent) { *in = in.WithHeader("Labels", "1") },
	} {
		now := saved
		now.Payload = []byte(`{"labels":2}`)
		change(&now)
		require.Equal(t, name == "nothing", intentlog.Ignoring("labels")(saved, now), name)
	}
}

func TestIgnoringInAMultipartForm(t *testing.T) {
	upload := func(file, contents string, fields ...string) intent.Intent {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		for pair := range slices.Chunk(fields, 2) {
			require.NoError(t, form.WriteField(pair[0], pair[1]))
		}
		part, err := form.CreateFormFile("file", file)
		require.NoError(t, err)
		_, _ = part.Write([]byte(contents))
		require.NoError(t, form.Close())
		return intent.POST("desk", "/files", body.Bytes()).WithHeader("Content-Type", form.FormDataContentType())
	}

	saved := upload("a.txt", "x", "to", "ada", "at", "1")
	equivalent := intentlog.Ignoring("at")
	require.True(t, equivalent(saved, upload("a.txt", "x", "at", "2", "to", "ada")))
	require.True(t, equivalent(saved, upload("a.txt", "x", "to", "ada")))
	require.False(t, equivalent(saved, upload("a.txt", "x", "to", "bob")))
	require.False(t, equivalent(saved, upload("b.txt", "x", "to", "ada")))
	require.False(t, equivalent(saved, upload("a.txt", "y", "to", "ada")))
}
