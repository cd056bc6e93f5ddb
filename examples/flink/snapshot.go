package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/intentlog/intentlog/store/flussstore"
)

// freshTaskManager reads events_by_id on a new TaskManager, which can't have cached anything, and
// checks that the scan really ran there.
func (l *lab) freshTaskManager(ctx context.Context) (o outcome, err error) {
	// Wait for a snapshot with every row, so that kvSnapshot can check that the scan started from
	// it.
	l.snapshot, err = l.awaitSnapshot(ctx)
	if err != nil {
		return o, err
	}
	fresh, err := l.flink.FreshTaskManager(ctx)
	if err != nil {
		return o, err
	}
	l.reading, err = l.readProjection(ctx)
	if err != nil {
		return o, err
	}

	job, err := l.flink.AwaitJob(ctx, l.reading.jobID, "CANCELED")
	if err != nil {
		return o, err
	}
	if len(job.Vertices) == 0 {
		return o, fmt.Errorf("job %s has no vertices", job.ID)
	}
	ids, err := l.flink.VertexTaskManagers(ctx, job.ID, job.Vertices[0].ID)
	if err != nil {
		return o, err
	}

	l.reading.tm = fresh
	line, err := fresh.WaitLog(ctx, 0, "Adding split(s) to reader")
	if err != nil {
		return o, err
	}
	if !strings.Contains(line, "SnapshotLogSplit{") {
		err = fmt.Errorf("no scan of a table with a primary key: %s", line)
	}
	o = outcome{l.reading.rows, fmt.Sprintf("vertex %q of job %s ran on %s", job.Vertices[0].Name, job.ID, fresh.ID())}
	return o, errors.Join(err, expectEqual("TaskManagers", ids, []string{fresh.ID()}))
}

// splitLine matches the line that a TaskManager logs when it starts reading a split.
var splitLine = regexp.MustCompile(`snapshotId=(-?\d+),.* logStartingOffset=(-?\d+)`)

// kvSnapshot checks that the scan in freshTaskManager got all of its rows from the table's
// snapshot, and none from the changelog after it.
func (l *lab) kvSnapshot(ctx context.Context) (o outcome, err error) {
	if l.reading == nil || l.reading.tm == nil {
		return o, errors.New("this case needs the scan from the case fresh-taskmanager")
	}
	table, end, err := l.table(ctx, "events_by_id")
	if err != nil {
		return o, err
	}
	line, err := l.reading.tm.WaitLog(ctx, 0, fmt.Sprintf("TableBucket{tableId=%d, bucket=0}", table.Info().ID))
	if err != nil {
		return o, err
	}
	m := splitLine.FindStringSubmatch(line)
	if m == nil || m[1] != fmt.Sprint(l.snapshot.ID) {
		return o, fmt.Errorf("snapshot %d was not read: %s", l.snapshot.ID, line)
	}

	files := l.snapshot.files()
	for _, name := range files {
		if _, err := os.Stat(name); err != nil {
			return o, err
		}
	}
	o = outcome{l.snapshot.Rows, fmt.Sprintf("snapshot %s, %d files, one is %s; log interval [%s, %d)", m[1], len(files), filepath.Base(files[0]), m[2], end)}
	return o, errors.Join(
		expectEqual("beginning of the log interval", m[2], fmt.Sprint(end)),
		expectEqual("rows in the snapshot", l.snapshot.Rows, l.reading.rows),
	)
}

// snapshot is the metadata that a tablet server writes for a snapshot of a bucket.
type snapshot struct {
	ID     int64 `json:"snapshot_id"`
	Offset int64 `json:"log_offset"` // where the snapshot ends in the changelog
	Rows   int64 `json:"row_count"`
	Files  struct {
		Shared  []snapshotFile `json:"shared_file_handles"`
		Private []snapshotFile `json:"private_file_handles"`
	} `json:"kv_snapshot_handle"`
}

type snapshotFile struct {
	Handle struct {
		Path string `json:"path"`
	} `json:"kv_file_handle"`
}

func (s *snapshot) files() (paths []string) {
	for _, f := range slices.Concat(s.Files.Shared, s.Files.Private) {
		paths = append(paths, f.Handle.Path)
	}
	return paths
}

// awaitSnapshot waits for a snapshot of events_by_id that includes all of its changes.
func (l *lab) awaitSnapshot(ctx context.Context) (*snapshot, error) {
	table, end, err := l.table(ctx, "events_by_id")
	if err != nil {
		return nil, err
	}
	pattern := filepath.Join(l.fluss.RemoteDir(), "kv", flussstore.DefaultDatabase, fmt.Sprintf("events_by_id-%d", table.Info().ID), "0", "snap-*", "_METADATA")
	var s *snapshot
	err = poll(ctx, func() (bool, error) {
		names, err := filepath.Glob(pattern)
		for _, name := range names {
			s = &snapshot{}
			text, err := os.ReadFile(name)
			// Skip a file that is half written or was just deleted.
			if err == nil && json.Unmarshal(text, s) == nil && s.Offset == end {
				return true, nil
			}
		}
		return false, err
	})
	if err != nil {
		return nil, fmt.Errorf("wait for a snapshot at offset %d: %w", end, err)
	}
	return s, nil
}
