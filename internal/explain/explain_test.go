package explain_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/internal/test/holds"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

// What a page says of the past is what its own timeline shows.
func TestCase(t *testing.T) {
	lost := errors.New("the connection broke")
	absent := func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, receipt.ErrAbsent }
	for name, c := range map[string]struct {
		contract receipt.Contract
		err      error
		restart  bool // while the request is on its way
		why      []string
		steps    []string
		risk     string
	}{
		"never_sent": {
			err: errors.Join(receipt.ErrUnprocessed, receipt.ReasonAuth),
			why: []string{"Bank has not processed it."}, steps: []string{"Bank did not process it"},
		},
		"response_lost": {
			err: lost, why: []string{"Then it was sent.", "without a clear response: the connection broke."},
			steps: []string{"Sent it, without a clear response"}, risk: "does not detect duplicates",
		},
		"response_lost/no_record": {
			contract: receipt.Contract{Lookup: absent}, err: lost,
			why: []string{"Then it was sent.", "Asked Bank: no record."}, steps: []string{"Asked Bank: no record."}, risk: "does not detect duplicates",
		},
		"restart": {
			contract: receipt.Contract{Lookup: absent}, restart: true,
			why: []string{"It may have been sent.", "Asked Bank: no record."}, steps: []string{"The process ended.", "Asked Bank: no record."}, risk: "does not detect duplicates",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, begun := memstore.New(), make(chan struct{})
				open := func() *intentlog.Worker {
					w, err := intentlog.Open(t.Context(), log, &intentlog.Options{WorkerID: "w", Targets: intentlog.Targets{"bank": {
						MaxSends: 1, Contract: c.contract,
						Send: func(ctx context.Context, _ receipt.Request) (*receipt.Receipt, error) {
							if c.restart {
								close(begun)
								<-ctx.Done()
							}
							return nil, c.err
						},
					}}})
					require.NoError(t, err)
					return w
				}
				w := open()
				if c.restart {
					go w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil)) //nolint:errcheck // its process dies
					<-begun
					next := open()
					_, err := next.Recover(t.Context(), "j")
					require.NoError(t, err)
					defer next.Close()
				} else {
					_, err := w.Do(t.Context(), "j", "pay", intent.POST("bank", "/", nil))
					require.Error(t, err)
				}
				s, err := explain.Read(t.Context(), log, "j")
				require.NoError(t, err)
				k := s.Case()
				require.NotNil(t, k, s.Facts)
				for _, want := range c.why {
					require.Contains(t, strings.Join(k.Why, " "), want)
				}
				var steps []string
				for _, step := range s.Steps() {
					steps = append(steps, step.Text)
				}
				for _, want := range c.steps {
					require.Contains(t, strings.Join(steps, " "), want)
				}
				require.Contains(t, k.Choices[2].Risk, c.risk)
				require.Equal(t, c.risk == "", k.Choices[2].Risk == "")
				require.NoError(t, w.Close())
			})
		})
	}
}

func TestQuery(t *testing.T) {
	log := memstore.New()
	require.NoError(t, holds.Fill(t.Context(), log, 3000))
	o, err := explain.Look(t.Context(), log)
	require.NoError(t, err)
	require.Equal(t, 2400, o.Needing)
	require.Equal(t, 600, o.Resolving)
	for _, q := range []struct {
		explain.Query
		want int
	}{
		{explain.Query{}, 3000},
		{explain.Query{Target: "bank"}, 600},
		{explain.Query{Auto: new(true)}, 600},
		{explain.Query{Auto: new(false)}, 2400},
		{explain.Query{Reason: "transport"}, 1200},
		{explain.Query{Reason: "transport", Auto: new(false)}, 600},
		{explain.Query{Before: time.Now().Add(-36 * time.Hour)}, 1500},
		{explain.Query{Job: "invoice-1"}, 223},
		{explain.Query{States: []store.State{store.Waiting}}, 0},
	} {
		entries, err := q.Entries(t.Context(), log, 1<<20)
		require.NoError(t, err)
		require.InDelta(t, q.want, len(entries), 1, "%+v", q.Query)
		n := 0
		require.NoError(t, q.Each(t.Context(), log, func(*explain.Timeline) error { n++; return nil }))
		require.Equal(t, len(entries), n)
		n, err = q.Count(t.Context(), log)
		require.NoError(t, err)
		require.Equal(t, len(entries), n)
		page, err := q.Page(t.Context(), log, o, 7)
		require.NoError(t, err)
		require.Equal(t, explain.JobsOf(entries[:min(7, n)]), explain.JobsOf(page))
	}
	top, err := explain.Query{Target: "bank"}.Largest(t.Context(), log, 3, func(int) {})
	require.NoError(t, err)
	require.Len(t, top, 3)
	var amounts []float64
	for _, s := range top {
		req, err := s.Last().Request()
		require.NoError(t, err)
		amount, _, _ := explain.Amount(explain.Fields(req.Intent))
		amounts = append(amounts, amount)
	}
	require.Equal(t, []float64{4030.10, 4025.65, 4020.20}, amounts)
}

func TestFind(t *testing.T) {
	log := memstore.New()
	w, err := intentlog.Open(t.Context(), log, &intentlog.Options{Targets: intentlog.Targets{"bank": {
		Send: func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, nil },
	}}})
	require.NoError(t, err)
	defer w.Close()
	for _, job := range []string{"eu/order-1", "eu/order-1/charge", "eu/order-2"} {
		_, err := w.Do(t.Context(), job, "charge", intent.POST("bank", "/", nil))
		require.NoError(t, err)
	}
	for id, job := range map[string]string{
		"eu/order-1": "eu/order-1", "eu/order-1/charge": "eu/order-1/charge", "eu/order-1/charge/charge": "eu/order-1/charge",
		"eu/order-2/charge": "eu/order-2", "eu/order-2/refund": "", "eu/order-2/charge~2": "", "eu/order-3/charge": "", "eu": "", "/": "",
	} {
		s, err := explain.Find(t.Context(), log, id)
		if job == "" {
			require.ErrorIs(t, err, explain.ErrNoJob, id)
			continue
		}
		require.NoError(t, err, id)
		require.Equal(t, job, s.Job, id)
	}
}

func TestSearch(t *testing.T) {
	log := memstore.New()
	require.NoError(t, holds.Fill(t.Context(), log, 600))
	find := func(s explain.Search) *explain.Found {
		s.Limit = 10
		if s.Time == 0 {
			s.Time = time.Minute
		}
		found, err := s.Run(t.Context(), log)
		require.NoError(t, err)
		require.LessOrEqual(t, len(found.Jobs), 10)
		return found
	}
	require.Equal(t, 40, find(explain.Search{Text: "SØNDERGAARD"}).Matches)
	require.Equal(t, 1, find(explain.Search{Text: "INV-595"}).Matches)
	require.Equal(t, 0, find(explain.Search{Text: "INV-595", Hide: true}).Matches)
	require.Equal(t, 1, find(explain.Search{Text: "voice-595", Hide: true}).Matches)
	found := find(explain.Search{Text: "ferrand", Time: 1})
	require.False(t, found.Whole)
	require.Less(t, found.Searched, 600)
}
