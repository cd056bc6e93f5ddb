package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

// TestWrapped simulates programs whose client goes through Worker.Wrap, while both kinds of Run
// recover. Each request must come from a call for its action. Once the faults have ended, a queue
// redelivers each message until its job has ended.
func TestWrapped(t *testing.T) {
	simulate(t, testenv.Sample(t, max(5, *runs/4)), func(w *world) {
		w.run(func(i int) func(job string) {
			if i == 1 {
				p := w.shippedLoop(w.intN(3) == 0)
				return func(string) { _ = p.recoverWith(p.Context(), "RunOnce", recovery.RunOnce, p.options()) }
			}
			return wrap(w.worker(fmt.Sprint("worker-", i), w.intN(3) == 0)).call
		})

		last := wrap(w.worker("last", false))
		for round := 0; len(w.open()) > 0; round++ {
			require.Less(w, round, 100, "still open: %v", w.open())
			last.resolveHolds()
			for _, e := range w.open() {
				last.deliver(w.Context(), e.Job)
			}
			time.Sleep(5 * time.Minute)
		}
	})
}

// wrappedProgram is a program whose client goes through Worker.Wrap.
type wrappedProgram struct {
	*incarnation
	client *http.Client
}

func wrap(p *incarnation) *wrappedProgram {
	return &wrappedProgram{p, &http.Client{Transport: p.Wrap(nil)}}
}

// call makes one random call.
func (p *wrappedProgram) call(order string) {
	ctx, leave := context.WithTimeout(p.Context(), p.upTo(time.Minute))
	defer leave()

	job := order + "/" + p.anyName()
	switch p.intN(12) {
	case 0:
		p.resolveHolds()
	case 1:
		_, _ = p.RunOnce(ctx, job)
	case 2:
		p.checkCancel(ids.Action(job, "call"), p.Cancel(ctx, job, "call", p.cancellation()))
	default:
		p.deliver(ctx, job)
	}
}

// deliver handles a message as a program with its own retries does, and checks what that would
// conclude.
func (p *wrappedProgram) deliver(ctx context.Context, job string) {
	action := ids.Action(job, "call")
	for ctx, tries := worker.WithID(ctx, job), 0; tries < 3; tries++ {
		switch status, body, err := p.post(ctx, action); {
		case errors.Is(err, receipt.ErrNoBody), strings.Contains(body, `"paid"`):
			p.check(action, done)
			return
		case errors.Is(err, intentlog.ErrNoEffect), status == http.StatusPaymentRequired:
			p.check(action, noEffect)
			return
		}
		p.sleep(time.Second)
	}
}

func (p *wrappedProgram) post(ctx context.Context, action string) (status int, body string, _ error) {
	ctx = context.WithValue(ctx, roundTripKey{}, &roundTrip{action: action})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, bankURL+"/payouts", strings.NewReader(`{"amount":1}`))
	require.NoError(p, err)

	resp, err := p.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// roundTrip is what a wrapped program's request carries in its context.
type roundTrip struct {
	action  string
	hasSent bool
}

type roundTripKey struct{}

// checkSender checks that a request of a wrapped action is the only one of a call for it.
func (n network) checkSender(r *http.Request, action string) {
	if !strings.HasSuffix(action, "/call") {
		return
	}

	switch call, _ := r.Context().Value(roundTripKey{}).(*roundTrip); {
	case call == nil || call.action != action:
		n.Errorf("%s was sent without its call", action)
	case call.hasSent:
		n.Errorf("%s was sent twice by one RoundTrip", action)
	default:
		call.hasSent = true
	}
}
