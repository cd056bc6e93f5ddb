package explain

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/internal/history"
)

// columns lists the columns of an export, which has one row for each action.
var columns = []string{
	"target", "state", "reason", "failure", "requested", "amount", "currency", "name", "request", "job", "id_at_service", "method", "path",
	"reference", "message", "decision", "decided_by", "decided_at", "why", "expires", "pending_since", "next_check", "overdue", "action",
}

// exportRow returns a row's values by column. If hide is true, it omits everything that comes from
// the body of a request or response.
func exportRow(t *Timeline, hide bool) map[string]string {
	row := map[string]string{"state": string(t.State()), "failure": t.Failure(), "job": t.ID}
	setTime := func(column string, at time.Time) {
		if !at.IsZero() {
			row[column] = at.UTC().Format(time.RFC3339)
		}
	}

	if t.subject != nil { // The state of a job, such as "Given up", isn't that of its last action.
		row["action"] = t.Name()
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

		var fields []Field
		if !hide {
			fields = rawFields(req.Intent)
			sum := amountOf(fields)
			row["amount"] = sum.text
			row["currency"] = strings.TrimSpace(sum.currency + " " + sum.unit)
			row["request"] = cmp.Or(JoinFields(fields), string(req.Payload))
			row["message"] = outcome.Message
		}
		row["name"] = partyOf(fields, req.Header)
		row["reference"] = cmp.Or(a.OperatorReference, a.Reference, a.Hold.Reference)
	}

	if d := t.Decision(); d != nil {
		row["decision"] = d.Verdict
		row["decided_by"] = d.By
		row["why"] = lineBreaks.Replace(d.Why)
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

// Format is the file format of an export.
type Format uint8

// The formats of an export.
const (
	CSV  Format = iota // for scripts
	JSON               // an array of objects, with the exact values

	// Spreadsheet is CSV for opening with a double click. It has a byte order mark, without which
	// Excel garbles accents, and IDs that consist of digits stay text.
	Spreadsheet
)

// Export writes rows to w. The function each supplies them by calling its argument once for each.
// If hide is true, Export omits everything that comes from the body of a request or response.
//
// If each fails before the first row, Export writes nothing. If it fails later, the output ends
// with a line that says so, because whoever opens the file may never see the error.
func Export(w io.Writer, format Format, hide bool, each func(func(*Timeline) error) error) error {
	if format == JSON {
		return exportJSON(w, hide, each)
	}
	return exportCSV(w, format, hide, each)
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
		_, err = io.WriteString(w, separator+EscapeInvisible(text))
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

func exportCSV(w io.Writer, format Format, hide bool, each func(func(*Timeline) error) error) error {
	table := csv.NewWriter(w) // It buffers the header until there are rows, or until Flush.
	header := slices.Clone(columns)
	if format == Spreadsheet {
		header[0] = "\ufeff" + header[0]
	}
	if err := table.Write(header); err != nil {
		return err
	}

	hasRows := false
	err := each(func(t *Timeline) error {
		row := exportRow(t, hide)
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

// numeric matches what a spreadsheet reads as a number.
var numeric = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

// cellOf returns a value as a cell of a CSV file. An apostrophe keeps a spreadsheet from taking a
// text for a formula, or from dropping the digits of a phone number.
func cellOf(column, value string, format Format) string {
	const maxCell = 30_000                      // characters; Excel's limit is a little higher
	if column == "why" || column == "message" { // The message of a rejection is the operator's reason.
		value = Lines(lineBreaks.Replace(value))
	} else {
		value = Line(value, maxCell)
	}

	start := strings.TrimLeft(value, " \n\t")
	isFormula := start != "" && strings.ContainsRune("=+-@", rune(start[0]))
	if !isFormula && (format != Spreadsheet || column == "failure") {
		return value
	}

	isNumber := start != "" && start[0] <= '9' && numeric.MatchString(start)
	if (isNumber && column == "amount") || (!isNumber && !isFormula) {
		return value
	}
	return "'" + value
}

// invisible matches characters that encoding/json doesn't escape, but that can move a terminal's
// cursor or change the direction of text.
var invisible = regexp.MustCompile(`[^\pL\pM\pN\pP\pS\p{Zs}\n]`)

// EscapeInvisible makes JSON safe to print, without changing its value.
func EscapeInvisible(text string) string {
	if !strings.ContainsFunc(text, isHidden) {
		return text
	}
	return invisible.ReplaceAllStringFunc(text, func(char string) (escaped string) {
		for _, unit := range utf16.Encode([]rune(char)) {
			escaped += fmt.Sprintf(`\u%04x`, unit)
		}
		return escaped
	})
}
