package history_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

const (
	job   = "order-1"
	callA = "0a9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01"
	callB = "0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01"
)

// eventBuilder builds the events of a job, one second apart.
type eventBuilder struct {
	events  []store.Record
	attempt int32
	call    string
	hold    string
}

func (t *eventBuilder) add(typ, action, body string, record any) *eventBuilder {
	text, ok := record.(string)
	if !ok {
		text, _ = history.Encode(record)
	}
	step := int32(len(t.events)) + 1
	e := store.Event{JobID: job, EventID: ids.Event(job, t.attempt, t.call, step), Attempt: t.attempt, Step: step, Type: typ, Detail: text}
	if action != "" {
		e.ActionID = ids.Action(job, action)
	}
	if action != "" || typ == store.ComputeFinished {
		e.PayloadDigest = intent.Digest([]byte(body))
	}
	t.events = append(t.events, store.Record{CommitMS: int64(step) * 1000, Event: e})
	return t
}

// claim starts the next attempt. An empty worker releases the job.
func (t *eventBuilder) claim(call, worker string) *eventBuilder {
	t.attempt = t.attempt + 1
	t.call = call
	return t.add(store.Started, "", "", history.Claim{Worker: worker})
}

func (t *eventBuilder) request(action string) *eventBuilder {
	return t.add(store.ActionRequested, action, action, action)
}

// added adds a request as Enqueue does, without a claim.
func (t *eventBuilder) added(action string) *eventBuilder {
	call := t.call
	t.call = "0c9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01"
	defer func() { t.call = call }()
	return t.request(action)
}

func (t *eventBuilder) held(action string, h history.Hold) *eventBuilder {
	if h.Reason == "" {
		h.Reason = "transport"
	}
	t.add(store.HoldUnknown, action, action, h)
	t.hold = t.events[len(t.events)-1].EventID
	return t
}

func (t *eventBuilder) resolve(action, decision, by string) *eventBuilder {
	return t.add(store.HoldResolved, action, action, history.Resolution{Decision: decision, By: by, Reason: "because", Hold: t.hold})
}

func (t *eventBuilder) confirm(action, reference string) *eventBuilder {
	id := ids.Action(job, action)
	return t.add(store.ActionConfirmed, action, action, history.EncodeReceipt(id, intent.Digest([]byte(action)), &receipt.Receipt{Reference: reference}))
}

func (t *eventBuilder) pend(action, reference string) *eventBuilder {
	terms := history.PendingTerms{LimitMS: 60_000, WaitMS: 5000}
	text := history.EncodePending(ids.Action(job, action), intent.Digest([]byte(action)), &receipt.Receipt{Reference: reference}, terms)
	return t.add(store.ActionPending, action, action, text)
}

func (t *eventBuilder) read() (*history.Job, error) {
	h := store.History{Job: job, Records: t.events}
	return history.Read(&h)
}

// Which requests may have arrived, and who may send the next one.
func TestReadGrants(t *testing.T) {
	begun := func() *eventBuilder { return new(eventBuilder).claim(callA, "w").request("pay") }
	enqueued := func() *eventBuilder { return new(eventBuilder).claim(callA, "").request("pay") }
	second := func() *eventBuilder {
		return new(eventBuilder).claim(callA, "").request("book").request("pay").claim(callB, "w")
	}
	allowed := func() *eventBuilder {
		return begun().held("pay", history.Hold{}).claim(callB, "").resolve("pay", history.Retry, "ada")
	}
	unsent := history.Hold{Unsent: true}
	type want struct {
		grant     bool
		sent      int
		allowed   bool
		firstSend int64
	}
	for name, c := range map[string]struct {
		log *eventBuilder
		want
	}{
		"a new intent":                          {begun(), want{grant: true, firstSend: 2000}},
		"taken over":                            {begun().claim(callB, "w"), want{grant: true, sent: 1, firstSend: 2000}},
		"released":                              {begun().claim(callB, ""), want{sent: 1, firstSend: 2000}},
		"the same call under another ID":        {begun().again(callB), want{grant: true, firstSend: 3000}},
		"held and unsent":                       {begun().held("pay", unsent), want{}},
		"held in doubt":                         {begun().held("pay", history.Hold{}), want{sent: 1, firstSend: 2000}},
		"held by the worker that took over":     {begun().claim(callB, "w").held("pay", unsent), want{sent: 1, firstSend: 2000}},
		"claimed while held":                    {begun().held("pay", unsent).claim(callB, "w"), want{}},
		"a hold that new evidence ended":        {begun().held("pay", unsent).claim(callB, "w").resolve("pay", history.Retry, history.ByLookup), want{grant: true, firstSend: 5000}},
		"an operator's retry":                   {allowed(), want{sent: 1, allowed: true, firstSend: 2000}},
		"the claim after it":                    {allowed().claim(callA, "w"), want{grant: true, sent: 1, allowed: true, firstSend: 2000}},
		"the second claim after it":             {allowed().claim(callA, "w").claim(callB, "w"), want{grant: true, sent: 2, firstSend: 2000}},
		"an operator's retry that was not used": {allowed().claim(callA, "w").held("pay", unsent), want{sent: 1, allowed: true, firstSend: 2000}},
		"enqueued":                              {enqueued(), want{}},
		"the first claim after that":            {enqueued().claim(callB, "w"), want{grant: true, firstSend: 3000}},
		"the second of two intents":             {second(), want{}},
		"the second, once the first is settled": {second().confirm("book", "1"), want{}},
		"the second, claimed by itself":         {second().confirm("book", "1").claim(callB, "w"), want{grant: true, firstSend: 6000}},
		"added while a worker has the job":      {new(eventBuilder).claim(callA, "w").request("book").confirm("book", "1").added("pay"), want{}},
		"confirmed":                             {begun().confirm("pay", "1"), want{sent: 1, firstSend: 2000}},
	} {
		t.Run(name, func(t *testing.T) {
			j, err := c.log.read()
			require.NoError(t, err)
			a := j.Action("order-1/pay")
			require.Equal(t, c.want, want{a.Grant != 0, a.Sent, a.Allowed, a.FirstSendMS})
			require.Equal(t, c.grant || c.sent > 0, a.MayHaveArrived())
		})
	}
}

// again adds a claim of the same call under another ID.
func (t *eventBuilder) again(call string) *eventBuilder {
	t.attempt = t.attempt + 1
	t.call = call
	return t.add(store.Started, "", "", history.Claim{Worker: "w", Unsent: true})
}

func TestReadContradiction(t *testing.T) {
	begun := func() *eventBuilder { return new(eventBuilder).claim(callA, "w").request("pay") }
	rejected := func() *eventBuilder {
		return begun().add(store.ActionRejected, "pay", "pay", history.Hold{Reason: "x"})
	}
	contradict := func(log *eventBuilder, reason receipt.Reason) *eventBuilder {
		return log.add(store.HoldUnknown, "pay", "pay", history.Hold{Reason: reason, Reference: "2", Manual: true})
	}

	for name, c := range map[string]struct {
		log    *eventBuilder
		status history.Status
		reason receipt.Reason
	}{
		"the same receipt twice":   {begun().confirm("pay", "1").confirm("pay", "1"), history.Confirmed, ""},
		"a receipt that says more": {begun().confirm("pay", "").confirm("pay", "1"), history.Confirmed, ""},
		"the pending object":       {begun().pend("pay", "1").confirm("pay", "1"), history.Confirmed, ""},
		"a second effect": {
			contradict(begun().confirm("pay", "1"), receipt.ReasonDuplicateEffect), history.Confirmed, receipt.ReasonDuplicateEffect,
		},
		"a success after a rejection": {contradict(rejected(), receipt.ReasonContradicted), history.Rejected, receipt.ReasonContradicted},
	} {
		t.Run(name, func(t *testing.T) {
			j, err := c.log.read()
			require.NoError(t, err)
			require.Equal(t, c.status, j.Actions[0].Status)
			require.Equal(t, string(c.reason), j.Index().Reason)
			require.Equal(t, c.reason == "", j.Index().State == store.Ended)
			require.Equal(t, c.reason == receipt.ReasonContradicted, j.Disputed() != nil)
		})
	}

	// Readers with SQL take any ACTION_CONFIRMED for the action's outcome.
	for name, log := range map[string]*eventBuilder{
		"receipts of two effects":   begun().confirm("pay", "1").confirm("pay", "2"),
		"a receipt after a refusal": rejected().confirm("pay", "1"),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := log.read()
			require.ErrorIs(t, err, history.ErrMalformed)
		})
	}
}

func TestReadMalformed(t *testing.T) {
	begun := func() *eventBuilder { return new(eventBuilder).claim(callA, "w").request("pay") }
	for name, c := range map[string]*eventBuilder{
		"no claim before":               (&eventBuilder{attempt: 1, call: callA}).request("pay"),
		"a claim is missing":            (&eventBuilder{attempt: 1}).claim(callA, "w"),
		"another call's event":          func() *eventBuilder { t := begun(); t.call = callB; return t.confirm("pay", "1") }(),
		"requested twice":               begun().confirm("pay", "1").request("pay"),
		"never requested":               begun().confirm("book", "1"),
		"a receipt for another payload": begun().add(store.ActionConfirmed, "pay", "pay", `{"action_id":"order-1/pay","payload_digest":"x"}`),
		"a payload of another digest":   new(eventBuilder).claim(callA, "w").add(store.ActionRequested, "pay", "pay", "other"),
		"held after its receipt":        begun().confirm("pay", "1").held("pay", history.Hold{}),
		"the end of another hold":       begun().held("pay", history.Hold{}).add(store.HoldResolved, "pay", "pay", history.Resolution{Decision: history.Retry, By: "ada", Reason: "r", Hold: "x"}),
		"a decision without a name":     begun().held("pay", history.Hold{}).resolve("pay", history.Retry, ""),
		"a retry after pending":         begun().pend("pay", "1").held("pay", history.Hold{}).resolve("pay", history.Retry, "ada"),
		"completed while pending":       begun().pend("pay", "1").add(store.Completed, "", "", ""),
		"completed while open":          begun().add(store.Completed, "", "", ""),
		"requested after the end":       new(eventBuilder).claim(callA, "w").add(store.Completed, "", "", "").request("pay"),
		"invalid JSON":                  begun().add(store.HoldUnknown, "pay", "pay", "x"),
		"a hold of another payload":     begun().add(store.HoldUnknown, "pay", "other", history.Hold{Reason: receipt.ReasonTransport}),
		"a result of another digest":    new(eventBuilder).claim(callA, "w").add(store.ComputeFinished, "", "x", history.NewComputation("sum", []byte("y"))),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := c.read()
			require.ErrorIs(t, err, history.ErrMalformed)
		})
	}
	_, err := begun().add("SOMETHING_NEW", "", "", "").read()
	require.ErrorIs(t, err, history.ErrUnsupported)
	gap := begun().confirm("pay", "1")
	gap.events = append(gap.events[:1], gap.events[2:]...)
	_, err = gap.read()
	require.ErrorIs(t, err, history.ErrMalformed, "a step is missing")
}

// A request that was recorded without terms gets those of the first claim that has them.
func TestReadTermsOfFirstClaim(t *testing.T) {
	tp := new(eventBuilder).claim(callA, "").request("pay").claim(callB, "w")
	j, err := tp.read()
	require.NoError(t, err)
	require.True(t, j.Open().NeedsTerms)
	want := history.Terms{KeyTTL: time.Hour, Replays: true, Key: "k"}
	for _, terms := range []history.Terms{want, {KeyTTL: 24 * time.Hour}} {
		tp.attempt++
		tp.add(store.Started, "", "", history.Claim{Worker: "w", Terms: &terms})
	}
	j, err = tp.read()
	require.NoError(t, err)
	require.False(t, j.Open().NeedsTerms)
	r, err := j.Open().Request()
	require.NoError(t, err)
	require.Equal(t, want, r.Terms)

	tp = new(eventBuilder).claim(callA, "w").request("pay")
	tp.attempt++
	j, err = tp.add(store.Started, "", "", history.Claim{Worker: "w", Terms: &want}).read()
	require.NoError(t, err)
	r, err = j.Open().Request()
	require.NoError(t, err)
	require.Zero(t, r.Terms, "empty terms are final too")
}

func TestIndex(t *testing.T) {
	program := func() *eventBuilder {
		t := &eventBuilder{attempt: 1, call: callA}
		return t.add(store.Started, "", "", history.Claim{Worker: "w", Program: true})
	}
	for name, c := range map[string]struct {
		log  *eventBuilder
		want store.Index
	}{
		"in progress":              {new(eventBuilder).claim(callA, "w").request("pay"), store.Index{State: store.Active, Worker: "w", Wait: history.DefaultLease}},
		"for any worker":           {new(eventBuilder).claim(callA, "").request("pay"), store.Index{State: store.Active}},
		"added after the end":      {new(eventBuilder).claim(callA, "w").request("pay").confirm("pay", "1").added("mail"), store.Index{State: store.Active}},
		"added after COMPLETED":    {program().add(store.Completed, "", "", "").added("mail"), store.Index{State: store.Active}},
		"added in progress":        {new(eventBuilder).claim(callA, "w").request("pay").added("mail"), store.Index{State: store.Active, Worker: "w", Wait: history.DefaultLease}},
		"held":                     {new(eventBuilder).claim(callA, "w").request("pay").held("pay", history.Hold{WaitMS: 9000}).added("mail"), store.Index{State: store.Held, Worker: "w", Reason: "transport", Wait: 8 * time.Second}},
		"operator's retry":         {new(eventBuilder).claim(callA, "w").request("pay").held("pay", history.Hold{Manual: true}).claim(callB, "").resolve("pay", history.Retry, "ada"), store.Index{State: store.Active, Reason: "transport"}},
		"released after a request": {new(eventBuilder).claim(callA, "w").request("pay").claim(callB, ""), store.Index{State: store.Active, Reason: "in_flight"}},
		"pending":                  {new(eventBuilder).claim(callA, "w").request("pay").pend("pay", "1"), store.Index{State: store.Pending, Wait: 5 * time.Second}},
		"held for an operator":     {new(eventBuilder).claim(callA, "w").request("pay").held("pay", history.Hold{Manual: true}), store.Index{State: store.Held, Worker: "w", Reason: "transport", Wait: store.Never}},
		"over":                     {new(eventBuilder).claim(callA, "w").request("pay").confirm("pay", "1"), store.Index{State: store.Ended}},
		"Worker.Job must continue": {program().request("pay").confirm("pay", "1"), store.Index{State: store.Waiting, Worker: "w", Wait: store.Never}},
		"Worker.Job has finished":  {program().request("pay").confirm("pay", "1").add(store.Completed, "", "", ""), store.Index{State: store.Ended}},
	} {
		t.Run(name, func(t *testing.T) {
			h := store.History{Job: job, Records: c.log.events}
			got, err := history.IndexOf(&h)
			require.NoError(t, err)
			got.Since = c.want.Since
			got.Target = c.want.Target
			if c.want.State == store.Ended {
				got = store.Index{State: got.State}
			}
			require.Equal(t, c.want, got)
		})
	}
}

// For any events, Apply returns an error, or the job has the requests that were recorded.
func FuzzRead(f *testing.F) {
	f.Add([]byte("aPrh"), "pay", "{}")
	f.Add([]byte("arcC"), "pay", `{"worker":"w"}`)
	f.Add([]byte("arhbsg"), "pay", `{"reason":"x","unsent":true}`)
	f.Fuzz(func(t *testing.T, steps []byte, body, text string) {
		tp := &eventBuilder{attempt: 1, call: callA}
		for _, s := range steps[:min(len(steps), 100)] {
			switch s {
			case 'a':
				tp.claim(callA, "w")
			case 'b':
				tp.claim(callB, "")
			case 'P':
				tp.add(store.Started, "", "", text)
			case 'r':
				tp.add(store.ActionRequested, "pay", body, body)
			case 'h':
				tp.add(store.HoldUnknown, "pay", body, text)
				tp.hold = tp.events[len(tp.events)-1].EventID
			case 's':
				tp.resolve("pay", history.Retry, "ada")
			case 'c':
				tp.confirm("pay", "1")
			case 'C':
				tp.add(store.Completed, "", "", text)
			default:
				tp.add(store.ComputeFinished, "", body, text)
			}
		}
		j, err := tp.read()
		if err != nil {
			require.True(t, errors.Is(err, history.ErrMalformed) || errors.Is(err, history.ErrUnsupported), "%v", err)
			return
		}
		for i := range j.Actions {
			if r, err := j.Actions[i].Request(); err == nil {
				require.Equal(t, j.Actions[i].Digest, intent.Digest(r.Payload))
			}
		}
	})
}
