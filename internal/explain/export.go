package explain

import (
	"cmp"
	"encoding/csv"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/detail"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/receipt"
)

// columns lists the columns of an export, which has one row per job.
var columns = []string{
	"service", "state", "reason", "requested", "amount", "currency", "name", "request", "job", "id_at_service", "method", "path",
	"reference", "message", "decision", "decided_by", "decided_at", "why",
}

// row returns the exported values of a job. If hide is true, it omits the contents
// of requests and responses.
func (s *Timeline) row(hide bool) map[string]string {
	row := map[string]string{"state": string(s.State()), "job": s.Job}
	if a := s.Last(); a != nil {
		req, _ := a.Request() // already validated with the history
		row["service"], row["id_at_service"], row["method"], row["path"] = req.Target, cluesOf(a, &req).Key, req.Method, req.Path
		row["requested"] = time.UnixMilli(a.EmittedMS).UTC().Format(time.RFC3339)
		if a.Status == history.Held {
			row["reason"] = a.Reason.Reason
		}
		if a.Conflict != "" {
			row["reason"] = string(receipt.ReasonDuplicateEffect)
		}
		if !hide {
			fields := Fields(req.Intent)
			_, row["amount"], row["currency"] = Amount(fields)
			for _, f := range fields {
				row["request"] += f.Name + ": " + f.Value + "; "
			}
			row["request"], row["name"] = strings.TrimSuffix(row["request"], "; "), Party(fields)
			if a.Status != history.Confirmed {
				row["message"] = a.Reason.Message
			}
			row["reference"] = cmp.Or(detail.Reference(a.Receipt), a.Reference)
		}
	}
	if s.Err != nil {
		row["message"] = s.Err.Error()
	}
	if d := s.Decision(); d != nil {
		row["decision"], row["decided_by"], row["decided_at"], row["why"] = d.Decision, d.By, d.At.Format(time.RFC3339), d.Reason
	}
	for name, value := range row {
		row[name] = Line(value, 2000)
	}
	return row
}

// Export writes jobs as CSV or as an array of JSON objects. each must call its
// argument once per job. If hide is true, Export omits the contents of requests and
// responses.
func Export(w io.Writer, asJSON, hide bool, each func(func(*Timeline) error) error) error {
	if asJSON {
		before, end := "[\n", "[]\n"
		err := each(func(s *Timeline) error {
			text, err := detail.Encode(s.row(hide))
			if err == nil {
				_, err = io.WriteString(w, before+text)
			}
			before, end = ",\n", "\n]\n"
			return err
		})
		if err == nil {
			_, err = io.WriteString(w, end)
		}
		return err
	}
	table := csv.NewWriter(w)
	err := table.Write(columns)
	if err == nil {
		err = each(func(s *Timeline) error {
			row, cells := s.row(hide), make([]string, len(columns))
			for i, name := range columns {
				cells[i] = harmless(row[name])
			}
			return table.Write(cells)
		})
	}
	table.Flush()
	return errors.Join(err, table.Error())
}

// harmless escapes a text that a spreadsheet would interpret as a formula.
func harmless(text string) string {
	if text != "" && strings.ContainsRune("=+-@", rune(text[0])) {
		if _, err := strconv.ParseFloat(text, 64); err != nil {
			return "'" + text
		}
	}
	return text
}
