package flinktest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// Job is the JobManager's description of a job.
type Job struct {
	ID       string   `json:"jid"`
	Name     string   `json:"name"`
	State    string   `json:"state"`    // RUNNING, FINISHED, FAILED, CANCELED, ...
	Type     string   `json:"job-type"` // BATCH or STREAMING
	Vertices []Vertex `json:"vertices"`
}

// Vertex is a chain of operators that runs on TaskManagers.
type Vertex struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	State   string `json:"status"`
	Metrics struct {
		ReadRecords  int64 `json:"read-records"`
		WriteRecords int64 `json:"write-records"`
	} `json:"metrics"`
}

// Job asks the JobManager about the job with the given id.
func (c *Cluster) Job(ctx context.Context, id string) (Job, error) {
	var j Job
	if err := c.getJSON(ctx, c.rest+"/jobs/"+id, &j); err != nil {
		return Job{}, fmt.Errorf("job %s: %w", id, err)
	}
	return j, nil
}

// ended identifies the final states of a job.
var ended = map[string]bool{"FINISHED": true, "FAILED": true, "CANCELED": true}

// ErrJobState reports that a job ended without reaching the expected state.
var ErrJobState = errors.New("the job ended in an unexpected state")

// AwaitJob waits until the job is in the given state, and returns it. If the job ends in a
// different state, AwaitJob returns the job and [ErrJobState].
func (c *Cluster) AwaitJob(ctx context.Context, id, state string) (Job, error) {
	for {
		j, err := c.Job(ctx, id)
		switch {
		case err != nil:
			return Job{}, err
		case j.State == state:
			return j, nil
		case ended[j.State]:
			return j, fmt.Errorf("job %s: %w: %s", id, ErrJobState, j.State)
		}
		if err := awaitNextPoll(ctx); err != nil {
			return j, fmt.Errorf("job %s is %s and not %s: %w", id, j.State, state, err)
		}
	}
}

// VertexTaskManagers returns the ids of the TaskManagers that ran a vertex of a job.
func (c *Cluster) VertexTaskManagers(ctx context.Context, job, vertex string) ([]string, error) {
	var response struct {
		TaskManagers []struct {
			ID string `json:"taskmanager-id"`
		} `json:"taskmanagers"`
	}
	url := c.rest + "/jobs/" + job + "/vertices/" + vertex + "/taskmanagers"
	if err := c.getJSON(ctx, url, &response); err != nil {
		return nil, fmt.Errorf("task managers of job %s: %w", job, err)
	}
	var ids []string
	for _, tm := range response.TaskManagers {
		ids = append(ids, tm.ID)
	}
	return ids, nil
}

func (c *Cluster) getJSON(ctx context.Context, url string, into any) error {
	return callJSON(ctx, c.http, http.MethodGet, url, nil, into)
}

// maxResponse limits a response from Flink. A page of rows is much smaller.
const maxResponse = 256 << 20

// awaitNextPoll waits between two polls, or returns the error of ctx.
func awaitNextPoll(ctx context.Context) error {
	t := time.NewTimer(100 * time.Millisecond)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func readAll(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxResponse+1))
	if err == nil && len(b) > maxResponse {
		err = fmt.Errorf("response of more than %d bytes", maxResponse)
	}
	return b, err
}

func decode(b []byte, into any) error {
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	return nil
}
