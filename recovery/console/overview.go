package console

import (
	"net/http"
	"slices"

	"github.com/intentlog/intentlog/internal/explain"
)

// overviewPage is the start page. It shows the holds in groups.
type overviewPage struct {
	frame
	*explain.Overview
	Few map[*explain.Group][]row // the holds of each group, if the total is small
}

// groupView is a group with its page. It includes the holds if there are only a few.
type groupView struct {
	*explain.Group
	Link string
	Rows []row
}

// With returns the data for the group template.
func (v overviewPage) With(g *explain.Group) groupView {
	return groupView{g, "list?" + valuesOf(g.Query()).Encode(), v.Few[g]}
}

func (p *page) overview(w http.ResponseWriter, r *http.Request) {
	const few = 50
	o, err := explain.Look(r.Context(), p.log)
	if err != nil {
		p.failed(w, r, err)
		return
	}
	v := overviewPage{frame: p.frame(r, "overview", "Nothing needs a decision"), Overview: o, Few: map[*explain.Group][]row{}}
	switch {
	case o.Needing == 1:
		v.Title = "1 request needs a decision"
	case o.Needing > 0:
		v.Title = explain.Number(o.Needing) + " requests need a decision"
	case len(o.Stalls) > 0:
		v.Title = "Requests are stuck"
	}
	if o.Needing+o.Resolving <= few {
		for _, g := range slices.Concat(o.Need, o.Auto) {
			entries, err := g.Query().Entries(r.Context(), p.log, few)
			if err != nil {
				p.failed(w, r, err)
				return
			}
			v.Few[g] = p.rows(explain.ReadAll(r.Context(), p.log, explain.JobsOf(entries)...))
		}
	}
	p.show(w, r, http.StatusOK, "overview", v)
}
