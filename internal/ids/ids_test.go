package ids_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/ids"
)

const uuid = "0a0a0a0a-1111-4222-8333-444444444444"

func TestCheck(t *testing.T) {
	for _, good := range []string{"ticket-1042", "AZaz09._:/-", strings.Repeat("x", ids.Max)} {
		require.NoError(t, ids.Check("job ID", good, ids.Max))
	}
	for name, bad := range map[string]string{
		"empty": "", "too long": strings.Repeat("x", ids.Max+1), "a line end": "job\nforged log line", "a carriage return": "job\r",
		"a NUL": "job\x00", "an escape": "job\x1b[2J", "an 8-bit escape": "job\u009b2J", "a delete": "job\x7f", "a space": "a job",
		"no UTF-8": "job\xff", "a letter beyond ASCII": "jöb", "a percent sign": "job%20", "a backslash": `job\x`,
	} {
		err := ids.Check("job ID", bad, ids.Max)
		require.ErrorContains(t, err, "job ID", name)
		require.NotContains(t, err.Error(), "\x1b", name)
		require.NotContains(t, err.Error(), "\n", name)
	}
}

func TestName(t *testing.T) {
	for _, c := range []struct {
		job, action, name string
		ok                bool
	}{
		{"order-1", "order-1/charge", "charge", true},
		{"team/order-1", "team/order-1/charge", "charge", true},
		{"team", "team/order-1/charge", "", false},
		{"order-1", "order-1", "", false},
		{"order-1", "order-1/", "", false},
		{"order-1", "order-12/charge", "", false},
		{"order-1", "charge", "", false},
	} {
		name, ok := ids.Name(c.job, c.action)
		require.Equal(t, c.ok, ok, c.action)
		require.Equal(t, c.name, name, c.action)
		if ok {
			require.Equal(t, c.action, ids.Action(c.job, name))
		}
	}
	require.NoError(t, ids.CheckName(strings.Repeat("x", ids.MaxName)))
	require.Error(t, ids.CheckName(strings.Repeat("x", ids.MaxName+1)))
	require.Error(t, ids.CheckName("a/b"))
	require.Error(t, ids.CheckName(""))
	require.Len(t, ids.Action(strings.Repeat("j", ids.Max), strings.Repeat("n", ids.MaxName)), ids.MaxAction)
}

func TestEvent(t *testing.T) {
	for _, job := range []string{"ticket-1042", "team/a/job", "a/1." + uuid + "/1", "/", "-2147483648", "x/1", strings.Repeat("/", ids.Max)} {
		for _, n := range []int32{1, 9, 10, 2147483647} {
			owner, ok := ids.Owner(ids.Event(job, n, uuid, n), job, n, n)
			require.True(t, ok, job)
			require.Equal(t, uuid, owner, job)
		}
	}
	require.Equal(t, "team/a/3."+uuid+"/12", ids.Event("team/a", 3, uuid, 12))
}

func TestOwnerInvalid(t *testing.T) {
	for name, id := range map[string]string{
		"empty":                   "",
		"only the job":            "j",
		"another job":             "k/12." + uuid + "/3",
		"a job that begins alike": "j/x/12." + uuid + "/3",
		"no slash":                "jx12." + uuid + "/3",
		"another attempt":         "j/1." + uuid + "/3",
		"a longer attempt":        "j/123." + uuid + "/3",
		"a zero in front":         "j/012." + uuid + "/3",
		"a plus in front":         "j/+12." + uuid + "/3",
		"another step":            "j/12." + uuid + "/4",
		"a longer step":           "j/12." + uuid + "/33",
		"no step":                 "j/12." + uuid,
		"an empty step":           "j/12." + uuid + "/",
		"no owner":                "j/12./3",
		"an owner in capitals":    "j/12." + strings.ToUpper(uuid) + "/3",
		"an owner in braces":      "j/12.{" + uuid + "}/3",
		"an owner without dashes": "j/12." + strings.ReplaceAll(uuid, "-", "") + "/3",
		"an owner that is no hex": "j/12." + uuid[:35] + "g/3",
		"a line end":              "j/12." + uuid + "/3\n",
		"a space in front":        " j/12." + uuid + "/3",
	} {
		_, ok := ids.Owner(id, "j", 12, 3)
		require.False(t, ok, name)
	}
}

func TestHide(t *testing.T) {
	for text, want := range map[string]string{
		"ann@example.com":          "ann@example.com",
		"POST /queues?wait=1":      "POST /queues?wait=1",
		"postgres://app:pw@db":     "postgres://...",
		"app:p@w\n@db":             "app:...",
		"host=db Password = 'p w'": "host=db Password =...",
		"pwd=x url=https://db":     "pwd=...",
	} {
		require.Equal(t, want, ids.HideID(text))
	}
	require.Equal(t, "gid://shop/Order/17", ids.HideID("gid://shop/Order/17"))
}
