package decide

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/receipt"
)

var update = flag.Bool("update", false, "rewrite testdata/decide.golden")

// other represents all reasons of a lookup except no_lookup. The decision has the same reason.
const other = receipt.Reason("other")

// column is a field of the evidence with all its values.
type column struct {
	name   string
	values []value
}

type value struct {
	name string
	set  func(*Evidence)
}

// columns cover all possible evidence.
var columns = []column{
	{"lookup", []value{
		{"committed", func(e *Evidence) { e.Find, e.Reason = Committed, "" }},
		{"absent", func(e *Evidence) { e.Find, e.Reason = Absent, "" }},
		{"in flight", func(e *Evidence) { e.Find, e.Reason = Working, "" }},
		{"conflict", func(e *Evidence) { e.Find, e.Reason = Mismatched, "" }},
		{"refused", func(e *Evidence) { e.Find, e.Reason = Refusal, "" }},
		{"no lookup", func(e *Evidence) { e.Find, e.Reason = Unknown, receipt.ReasonNoLookup }},
		{"unknown", func(e *Evidence) { e.Find, e.Reason = Unknown, other }},
	}},
	{"before", []value{
		{"sent", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = false, false, false, false }},
		{"unsent", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = true, false, false, false }},
		{"conflict", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = false, true, false, false }},
		{"refused", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = false, false, true, false }},
		{"allowed", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = false, false, false, true }},
		{"conflict+allowed", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = false, true, false, true }},
		{"refused+allowed", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = false, false, true, true }},
		{"unsent+allowed", func(e *Evidence) { e.Unsent, e.Conflicted, e.Refused, e.Allowed = true, false, false, true }},
	}},
	{"contract", []value{
		{"none", func(e *Evidence) { e.Guarantee, e.Holds = None, false }},
		{"keys", func(e *Evidence) { e.Guarantee, e.Holds = Keys, true }},
		{"keys:expired", func(e *Evidence) { e.Guarantee, e.Holds = Keys, false }},
		{"repeatable", func(e *Evidence) { e.Guarantee, e.Holds = Repeatable, true }},
		{"settles", func(e *Evidence) { e.Guarantee, e.Holds = Settled, true }},
		{"settles:pending", func(e *Evidence) { e.Guarantee, e.Holds = Settled, false }},
	}},
}

// rows lists the decisions for all values of the columns. It merges values with the same
// decision, and writes "*" for a column that makes no difference.
func rows(e Evidence, cols []column) (all []string) {
	if len(cols) == 0 {
		decision, reason := Decide(e)
		return []string{decision.String() + "\t" + string(reason)}
	}
	type group struct{ values, below []string }
	var groups []group
	for _, v := range cols[0].values {
		v.set(&e)
		below := rows(e, cols[1:])
		i := slices.IndexFunc(groups, func(g group) bool { return slices.Equal(g.below, below) })
		if i < 0 {
			groups, i = append(groups, group{below: below}), len(groups)
		}
		groups[i].values = append(groups[i].values, v.name)
	}
	for _, g := range groups {
		name := strings.Join(g.values, ", ")
		if len(groups) == 1 {
			name = "*"
		}
		for _, row := range g.below {
			all = append(all, name+"\t"+row)
		}
	}
	return all
}

func TestDecide(t *testing.T) {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "lookup\tbefore\tcontract\tdecision\treason")
	for _, row := range rows(Evidence{}, columns) {
		fmt.Fprintln(w, row)
	}
	require.NoError(t, w.Flush())
	lines := strings.Split(b.String(), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	got := strings.Join(lines, "\n")
	const golden = "testdata/decide.golden"
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(golden, []byte(got), 0o644))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	require.Equal(t, string(want), got, "go test ./internal/decide -update rewrites it")
}

// Covers impossible evidence too: all values of all fields, and some invalid ones.
func TestDecideInvariants(t *testing.T) {
	for find := Unknown; find <= Refusal+1; find++ {
		for _, reason := range []receipt.Reason{receipt.ReasonNoLookup, other} {
			for guarantee := None; guarantee <= Settled+1; guarantee++ {
				for bits := range 16 {
					e := Evidence{
						Find: find, Reason: reason, Guarantee: guarantee,
						Holds: bits&1 != 0, Unsent: bits&2 != 0, Allowed: bits&4 != 0, Conflicted: bits&8 != 0,
					}
					decision, why := Decide(e)
					require.Equal(t, decision == HoldUnknown, why != "", "a hold, and nothing else, has a reason: %+v", e)
					require.Equal(t, find == Committed, decision == Reconcile, "%+v", e)
					if decision != Retry {
						continue
					}
					require.NotContains(t, []Kind{Working, Mismatched, Refusal}, find, "%+v", e)
					covered := e.Holds && guarantee != None && !e.Conflicted && (find == Absent || guarantee == Repeatable || guarantee == Keys && reason == receipt.ReasonNoLookup)
					first := e.Unsent && !e.Conflicted
					require.Contains(t, []bool{e.Allowed, covered, first}, true, "%+v", e)
				}
			}
		}
	}
	decision, _ := Decide(Evidence{})
	require.Equal(t, HoldUnknown, decision, "the zero evidence")
}
