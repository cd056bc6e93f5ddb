package flussstore_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/interop"
	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

const programs = "../../internal/test/interop"

func TestOtherClients(t *testing.T) {
	testenv.Long(t)
	c := flusstest.SharedCluster(t)
	o := newTable(t, c.Bootstrap(), flussstore.Options{})
	st, err := flussstore.Open(t.Context(), c.Bootstrap(), &o)
	require.NoError(t, err)
	defer st.Close()
	var want []store.Event
	for n := range 40 {
		job := fmt.Sprint("job-", n)
		events := call(job, store.Head{}, make([]string, n%7)...)
		_, err := st.Append(t.Context(), job, store.Head{}, events, store.Index{})
		require.NoError(t, err)
		want = append(want, events...)
	}
	t.Run("java", func(t *testing.T) {
		testenv.Feature(t, testenv.Java, func() error { return interop.Java.Available(t.Context()) })
		classPath, err := interop.Java.Cached()
		require.NoError(t, err)
		out, err := javatest.Run(t.Context(), javatest.Command{
			Name: "Read.java", ClassPath: classPath, Class: filepath.Join(programs, "Read.java"),
			Args:    []string{c.Bootstrap(), o.Database + "." + o.Table},
			JVMArgs: []string{"--add-opens=java.base/java.nio=ALL-UNNAMED", "-XX:TieredStopAtLevel=1", "-Xmx512m"},
		})
		require.NoError(t, err)
		require.Equal(t, want, eventsOf(t, out))
	})
	t.Run("python", func(t *testing.T) {
		var cmd *exec.Cmd
		testenv.Feature(t, testenv.PyFluss, func() (err error) {
			cmd, err = interop.Python(t.Context(), filepath.Join(programs, "read.py"),
				c.Bootstrap(), o.Database, o.Table, fmt.Sprint(1+len(want))) // A row begins the bucket.
			return err
		})
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		require.NoError(t, err, "%s", &stderr)
		require.Equal(t, want, eventsOf(t, out))
	})
}

// eventsOf parses the programs' output, skipping the lines that their libraries log.
func eventsOf(t *testing.T, lines []byte) (events []store.Event) {
	t.Helper()
	for line := range strings.Lines(string(lines)) {
		if !strings.HasPrefix(line, "{") {
			continue
		}
		var r struct {
			Job     string `json:"job_id"`
			ID      string `json:"event_id"`
			Attempt int32  `json:"attempt"`
			Step    int32  `json:"step"`
			Type    string `json:"event_type"`
			Action  string `json:"action_id"`
			Digest  string `json:"payload_digest"`
			Emitted int64  `json:"emitted_at_ms"`
			Detail  string `json:"detail"`
		}
		require.NoError(t, json.Unmarshal([]byte(line), &r))
		if r.Type == "RESTORED" && len(events) == 0 {
			continue
		}
		events = append(events, store.Event{
			JobID: r.Job, EventID: r.ID, Attempt: r.Attempt, Step: r.Step, Type: r.Type, ActionID: r.Action,
			PayloadDigest: r.Digest, EmittedAtMS: r.Emitted, Detail: r.Detail,
		})
	}
	return events
}
