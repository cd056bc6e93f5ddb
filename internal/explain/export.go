package explain

import (
	"cmp"
	"encoding/csv"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
)

// columns lists the columns of an export, which has one row per job.
var columns = []string{
	"target", "state", "reason", "failure", "requested", "amount", "currency", "name", "request", "job", "id_at_service", "method", "path",
	"reference", "message", "decision", "decided_by", "decided_at", "why", "expires", "pending_since", "next_check", "overdue",
}

// exportRow returns a job's values by column. If hide is true, it omits everything that comes from
// the body of a request or response.
func exportRow(t *Timeline, hide bool) map[string]string {
	row := map[string]string{"state": string(t.State()), "failure": t.Failure(), "job": t.ID}
	setTime := func(column string, at time.Time) {
		if !at.IsZero() {
			row[column] = at.UTC().Format(time.RFC3339)
		}
	}
	setDecision := func(d *Decision) {
		row["decision"] = d.Decision
		row["decided_by"] = d.By
		row["why"] = d.Reason
		setTime("decided_at", d.At)
	}

	if a := t.Subject(); a != nil {
		req := RequestOf(a)
		row["target"] = req.Target
		row["method"] = req.Method
		row["path"] = req.Path
		row["id_at_service"], _ = sentKey(a, &req)
		setTime("requested", time.UnixMilli(a.EmittedMS))
		setTime("expires", req.Expires)

		outcome := engine.Recorded(t.Job, a)
		if a.Status != history.Requested {
			row["reason"] = string(outcome.Reason)
		}
		if a.Status.Open() && a.Accepted != "" {
			setTime("pending_since", time.UnixMilli(a.AcceptedMS))
			setTime("overdue", a.Overdue())
			if !t.noSchedule {
				setTime("next_check", t.entry.Due)
			}
		}
		if d := Cancellation(a); d != nil {
			setDecision(d)
		}

		if !hide {
			fields := Fields(req.Intent)
			sum := amountOf(fields)
			row["amount"] = sum.text
			row["currency"] = strings.TrimSpace(sum.currency + " " + sum.unit)
			row["request"] = cmp.Or(JoinFields(fields), string(req.Payload))
			row["name"] = partyOf(fields)
			row["message"] = outcome.Message
			row["reference"] = cmp.Or(a.OperatorReference, a.Reference)
		}
	}

	if d := t.GivingUp(); t.State() == GivenUp && d.By != "" {
		setDecision(d)
	}
	// A decision that a search has found takes precedence over a cancellation or a give-up.
	if d := t.Decision(); d != nil && (d == t.decision || row["decision"] == "") {
		setDecision(d)
	}
	if t.Err != nil {
		row["message"] = t.Err.Error()
	}

	for name, value := range row {
		row[name] = Line(value, 2000)
	}
	return row
}

// Export writes jobs to w as CSV, or as a JSON array of objects. The function each supplies the
// jobs by calling its argument once for each of them. If hide is true, Export omits everything that
// comes from the body of a request or response.
//
// If each fails before the first job, Export writes nothing. If it fails later, the output ends
// with a line that says so, because whoever opens the file may never see the error.
func Export(w io.Writer, asJSON, hide bool, each func(func(*Timeline) error) error) error {
	if asJSON {
		return exportJSON(w, hide, each)
	}
	return exportCSV(w, hide, each)
}

// incomplete returns the last line of an export that has failed.
func incomplete(err error) string { return "This export is incomplete: " + Line(err.Error(), 300) }

// exportJSON leaves the array unclosed after an error, so that a partial export doesn't parse.
func exportJSON(w io.Writer, hide bool, each func(func(*Timeline) error) error) error {
	separator := "[\n"
	hasRows := false
	err := each(func(t *Timeline) error {
		text, err := history.Encode(exportRow(t, hide))
		if err != nil {
			return err
		}
		_, err = io.WriteString(w, separator+text)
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

func exportCSV(w io.Writer, hide bool, each func(func(*Timeline) error) error) error {
	table := csv.NewWriter(w) // It buffers the header until there are rows, or until Flush.
	if err := table.Write(columns); err != nil {
		return err
	}

	hasRows := false
	err := each(func(t *Timeline) error {
		row := exportRow(t, hide)
		cells := make([]string, len(columns))
		for i, name := range columns {
			cells[i] = escapeFormula(row[name])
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

// escapeFormula escapes a text that a spreadsheet would interpret as a formula.
func escapeFormula(text string) string {
	if text != "" && strings.ContainsRune("=+-@", rune(text[0])) {
		if _, err := strconv.ParseFloat(text, 64); err != nil {
			return "'" + text
		}
	}
	return text
}
