package table

import (
	"cmp"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/ops/explain"
	"github.com/intentlog/intentlog/internal/ops/jobs"
	"github.com/intentlog/intentlog/internal/ops/payload"
)

// columns lists the columns of an export, which has one row for each action.
var columns = []string{
	"target", "state", "reason", "failure", "requested", "amount", "currency", "name", "request", "job", "id_at_service", "method", "path",
	"reference", "message", "decision", "decided_by", "decided_at", "why", "expires", "pending_since", "next_check", "overdue", "action", "match",
	"needs",
}

// exportRow returns a row's values by column. If hide is true, it omits everything that comes from
// the body of a request or response.
func exportRow(r Row, hide bool) map[string]string {
	t := r.Timeline
	row := map[string]string{"state": string(r.State()), "failure": r.Failure(), "job": t.ID}
	setTime := func(column string, at time.Time) {
		if !at.IsZero() {
			row[column] = at.UTC().Format(time.RFC3339)
		}
	}

	if r.Action != nil {
		row["action"] = r.Action.Name()
		row["needs"] = string(r.Action.Needs())
	}
	if a := r.request; a != nil {
		req := jobs.RequestOf(a.Action)
		row["target"] = req.Target
		row["method"] = req.Method
		row["path"] = req.Path
		row["id_at_service"], _ = explain.SentKey(a.Action, &req)
		setTime("requested", time.UnixMilli(a.EmittedMS))
		setTime("expires", req.Expires)

		outcome := engine.Recorded(t.Job, a.Action)
		if a.Status != history.Requested {
			row["reason"] = string(outcome.Reason)
		}
		if a.Status.Open() && a.Accepted != "" {
			setTime("pending_since", time.UnixMilli(a.AcceptedMS))
			setTime("overdue", a.Overdue())
			if !r.Next.IsGuess {
				setTime("next_check", r.Next.Due)
			}
		}

		var fields []payload.Field
		if !hide {
			fields = payload.RawFields(req.Intent)
			sum := payload.AmountOf(fields)
			row["amount"] = sum.Value
			row["currency"] = strings.TrimSpace(sum.Currency + " " + sum.Unit)
			row["request"] = cmp.Or(summarize(fields), string(req.Payload))
		}
		if !hide && !r.isSuperseded {
			row["message"] = outcome.Message
		}
		if a.Erased {
			row["request"] = history.ErasedReason
		}
		row["name"] = payload.PartyOf(fields, req.Header).Value
		row["reference"] = r.reference()
	}
	if r.Finding != nil && len(r.Finding.Values) > 0 {
		row["match"] = r.Finding.Grade.Name()
	}

	if d := r.Decision; d != nil {
		row["decision"] = d.Verdict
		row["decided_by"] = d.By
		row["why"] = display.UnifyBreaks(d.Why)
		setTime("decided_at", d.At)
		if !hide {
			row["why"] = cmp.Or(row["why"], d.Message)
		}
	}
	if t.Err != nil {
		row["message"] = t.Err.Error()
	}

	for name, value := range row {
		row[name] = headers.Redact(value)
	}
	return row
}

// summarize joins the first fields of a body, and says how many it has left out.
func summarize(fields []payload.Field) string {
	first := payload.FirstFields(fields)
	text := payload.JoinFields(first)
	if cut := len(fields) - len(first); cut > 0 {
		text += "; … and " + display.Count(cut, "more field", "more fields")
	}
	return text
}

// Format is the file format of an export.
type Format uint8

// The formats of an export.
const (
	CSV  Format = iota // for scripts
	JSON               // an array of objects, with the exact values

	// Spreadsheet is CSV for opening with a double click. It has a byte order mark, without which
	// Excel garbles accents, and IDs that look like numbers or dates stay text.
	Spreadsheet
)

// Export writes rows to w. The function each supplies them by calling its argument once for each.
// If hide is true, Export omits everything that comes from the body of a request or response.
//
// If each fails before the first row, Export writes nothing. If it fails later, the output ends
// with a line that says so, because whoever opens the file may never see the error.
func Export(w io.Writer, format Format, hide bool, each func(func(Row) error) error) error {
	if format == JSON {
		return exportJSON(w, hide, each)
	}
	return exportCSV(w, format, hide, each)
}

// incomplete returns the last line of an export that has failed.
func incomplete(err error) string {
	return "This export is incomplete: " + display.Line(err.Error(), 300)
}

// exportJSON leaves the array unclosed after an error, so that a partial export doesn't parse.
func exportJSON(w io.Writer, hide bool, each func(func(Row) error) error) error {
	separator := "[\n"
	hasRows := false
	err := each(func(r Row) error {
		text, err := history.Encode(exportRow(r, hide))
		if err != nil {
			return err
		}
		_, err = io.WriteString(w, separator+display.EscapeInvisible(text))
		separator = ",\n"
		hasRows = true
		return err
	})

	switch {
	case err == nil && hasRows:
		_, err = io.WriteString(w, "\n]\n")
	case err == nil:
		_, err = io.WriteString(w, "[]\n")
	case hasRows:
		_, _ = io.WriteString(w, "\n"+incomplete(err)+"\n") // The first error is the one to report.
	}
	return err
}

func exportCSV(w io.Writer, format Format, hide bool, each func(func(Row) error) error) error {
	table := csv.NewWriter(w) // It buffers the header until there are rows, or until Flush.
	header := slices.Clone(columns)
	if format == Spreadsheet {
		header[0] = "\ufeff" + header[0]
	}
	if err := table.Write(header); err != nil {
		return err
	}

	hasRows := false
	err := each(func(r Row) error {
		row := exportRow(r, hide)
		cells := make([]string, len(columns))
		for i, name := range columns {
			cells[i] = cellOf(name, row[name], format)
		}
		hasRows = true
		return table.Write(cells)
	})
	if err != nil && !hasRows {
		return err
	}

	if err != nil {
		_ = table.Write([]string{incomplete(err)}) // table.Error reports a failure.
	}
	table.Flush()
	return errors.Join(err, table.Error())
}
