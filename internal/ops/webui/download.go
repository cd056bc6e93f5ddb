package webui

import (
	"context"
	"net/http"

	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/store"
)

func (srv *server) export(w http.ResponseWriter, r *http.Request) error {
	q, _, err := srv.query(r, exportParameters)
	if err != nil {
		return err
	}
	return srv.download(w, r, "requests", q.Each)
}

// download sends rows as a CSV file, or as JSON if the parameter "as" is "json". It returns an
// error only if it hasn't begun the response.
func (srv *server) download(w http.ResponseWriter, r *http.Request, name string, each func(context.Context, store.WorkerStore, func(table.Row) error) error) error {
	format := table.Spreadsheet
	extension := ".csv"
	contentType := "text/csv; charset=utf-8"
	if r.FormValue("as") == "json" {
		format = table.JSON
		extension = ".json"
		contentType = "application/json"
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+extension+`"`)

	liftDeadline(w)
	defer srv.acquire(r.Context())()
	rows := 0
	err := table.Export(w, format, srv.HidePayloads, func(write func(table.Row) error) error {
		return each(r.Context(), srv.log, func(row table.Row) error {
			rows++
			if rows == 1 {
				w.WriteHeader(http.StatusOK) // Compressing middleware sets its headers here, but not in Flush.
			}
			if rows%1000 == 1 {
				flush(w)
			}
			return write(row)
		})
	})
	if err == nil {
		return nil
	}
	if rows == 0 {
		w.Header().Del("Content-Disposition")
		return err
	}

	// Breaking the connection makes the download fail, unless middleware or a proxy hides that, so
	// the file's last line is sent first. Only net/http's server is sure to recover from the panic.
	srv.Logger.WarnContext(r.Context(), "export aborted", "error", err)
	flush(w)
	if r.Context().Value(http.ServerContextKey) != nil {
		panic(http.ErrAbortHandler)
	}
	return nil
}

// acquire waits for permission to start a long read, or until ctx is canceled. The console shares
// its connections to the log with the worker, so searches and exports must not use them all.
func (srv *server) acquire(ctx context.Context) (release func()) {
	select {
	case srv.longReads <- struct{}{}:
		return func() { <-srv.longReads }
	case <-ctx.Done():
		return func() {}
	}
}
