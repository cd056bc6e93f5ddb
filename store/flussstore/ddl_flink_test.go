package flussstore_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/flinktest"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

func TestDDLOnFlink(t *testing.T) {
	testenv.Long(t)
	boot := flusstest.SharedCluster(t).Bootstrap()
	s := flinktest.OpenSession(t, flinktest.Shared(t, flinktest.Flink120Fluss1))
	run := func(script string) []*flinktest.Result {
		t.Helper()
		r, err := s.Run(t.Context(), script)
		require.NoError(t, err)
		return r
	}
	run(fmt.Sprintf("CREATE CATALOG fluss WITH ('type' = 'fluss', 'bootstrap.servers' = '%s'); USE CATALOG fluss;", boot))
	var tables [2][]string
	for i, try := 0, 0; i < len(tables); try++ { // the tables are created by SQL, then by Go
		database := fmt.Sprint("ddl_", try)
		o := flussstore.Options{Database: database, Replicas: 1, Create: i == 1, SQLTables: true}
		run("CREATE DATABASE IF NOT EXISTS " + database + "; USE " + database + ";")
		if i == 0 {
			run(flussstore.DDL(&o))
		}
		st, err := flussstore.Open(t.Context(), boot, &o)
		if err == nil {
			defer st.Close()
			_, err = st.FillSQLTables(t.Context())
		}
		if err == nil {
			var sink *flussstore.Projection
			sink, err = flussstore.OpenProjection(t.Context(), boot, &o)
			if err == nil {
				defer sink.Close()
			}
		}
		if errors.Is(err, flussstore.ErrNoLeader) && try < 5 { // the coordinator missed a table
			continue
		}
		require.NoError(t, err)
		for _, table := range []string{flussstore.DefaultTable, "events_by_id", "jobs"} {
			r := run("DESCRIBE " + table + "; SHOW CREATE TABLE " + table + ";")
			lines := strings.Split(strings.ReplaceAll(r[1].Rows[0].Fields[0].(string), database, "DB"), "\n")
			for n := range lines {
				lines[n] = strings.TrimSuffix(lines[n], ",")
			}
			// A log from DDL gets this property only when it is used.
			lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "intentlog.begun") })
			slices.Sort(lines) // the order of the properties is up to the server
			tables[i] = append(append(tables[i], fmt.Sprint(r[0].Fields())), lines...)
		}

		events := call("ticket-1", store.Head{}, store.ActionRequested)
		_, err = st.Append(t.Context(), "ticket-1", store.Head{}, events, store.Index{})
		require.NoError(t, err)
		var got []any
		_, err = s.Stream(t.Context(), "SELECT * FROM job_events WHERE step = 2", func(row flinktest.Row) bool {
			got = row.Fields
			return false
		})
		require.NoError(t, err)
		e := events[1]
		require.Equal(t, []any{e.JobID, e.EventID, int64(e.Attempt), int64(e.Step), e.Type, e.ActionID, e.PayloadDigest, e.EmittedAtMS, e.Detail}, got)
		i++
	}
	require.Equal(t, tables[0], tables[1])
}
