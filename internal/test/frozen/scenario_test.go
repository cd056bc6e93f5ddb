package frozen_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
)

// This file defines the log that TestFreeze writes. The tests that read frozen logs don't use it.

// epoch is when the frozen events happened. It is the time at which a synctest bubble starts, and
// long enough ago that every lease and every finite key has expired.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

const note = `{"targets":{"bank":1500},"more":"QUJDRA==","breakers":[{"target":"bank","endpoint":"POST /charges","since_ms":946684800000}],"alerts":true}`

var billingClaim = history.Claim{Worker: "billing-0", Incarnation: "00000000-0000-4000-8000-00000000000a"}

// job builds the history of a job. Events about an action refer to the one requested last.
type job struct {
	t *testing.T
	store.History

	attempt        int32
	action, digest string
	hold           string // the ID of the last hold
}

func (j *job) add(typ, action, digest string, detail any) *job {
	text, isText := detail.(string)
	if !isText {
		var err error
		text, err = history.Encode(detail)
		require.NoError(j.t, err)
	}

	j.Events++
	j.Last = ids.Event(j.Job, j.attempt, fmt.Sprintf("00000000-0000-4000-8000-%012d", j.attempt), j.Events)
	j.Records = append(j.Records, store.Record{
		CommitMS: epoch.UnixMilli(),
		JobID:    j.Job, EventID: j.Last, Attempt: j.attempt, Step: j.Events, Type: typ,
		ActionID: action, PayloadDigest: digest, EmittedAtMS: epoch.UnixMilli(), Detail: text,
	})
	return j
}

func (j *job) claim(c history.Claim) *job {
	j.attempt++
	return j.add(store.Started, "", "", c)
}

func (j *job) request(name string, r history.Request) *job {
	j.action = ids.Action(j.Job, name)
	j.digest = intent.Digest(r.Payload)
	r.Action = j.action

	detail, err := r.Encode()
	require.NoError(j.t, err)
	return j.add(store.ActionRequested, j.action, j.digest, detail)
}

// replace adds a later call's request in place of the last one.
func (j *job) replace(r history.Request) *job {
	j.add(store.HoldResolved, j.action, j.digest, history.Resolution{Decision: history.Retry, By: history.ByLookup, Reason: "it is safe", Hold: j.hold})
	_, name := ids.Split(j.action)
	return j.add(history.Replaced, j.action, j.digest, "").request(name, r)
}

func charge(terms history.Terms) history.Request {
	return history.Request{Intent: intent.POST("bank", "/charges", []byte(`{"amount":1799}`)), Terms: terms}
}

func (j *job) receipt(typ string, r receipt.Receipt) *job {
	return j.add(typ, j.action, j.digest, history.EncodeReceipt(j.action, j.digest, &r))
}

func (j *job) sandboxReceipt(signs history.Sandbox, r receipt.Receipt) *job {
	return j.add(store.ActionConfirmed, j.action, j.digest, signs.Encode(j.action, j.digest, &r, history.PendingTerms{}))
}

func (j *job) pending(r receipt.Receipt, terms history.PendingTerms) *job {
	return j.add(store.ActionPending, j.action, j.digest, history.EncodePending(j.action, j.digest, &r, terms))
}

func (j *job) held(h history.Hold) *job {
	j.add(store.HoldUnknown, j.action, j.digest, h)
	j.hold = j.Last
	return j
}

func (j *job) reject(h history.Hold) *job { return j.add(store.ActionRejected, j.action, j.digest, h) }

// decide adds an operator's decision about the last hold.
func (j *job) decide(r history.Resolution) *job {
	r.Hold = j.hold
	return j.claim(history.Claim{}).add(store.HoldResolved, j.action, j.digest, r)
}

// supply adds an operator's report with a response.
func (j *job) supply(resp *history.ResponseDoc) *job {
	detail := history.EncodeSupplied(&history.Action{ID: j.action, Digest: j.digest}, "", "ada", resp)
	return j.claim(history.Claim{}).add(store.ActionConfirmed, j.action, j.digest, detail)
}

func (j *job) compute(name, result string) *job {
	j.add(store.ComputeStarted, "", "", history.Computation{Name: name})
	return j.add(store.ComputeFinished, "", intent.Digest([]byte(result)), history.NewComputation(name, []byte(result)))
}

func (j *job) completeWith(result string) *job {
	return j.add(store.Completed, "", intent.Digest([]byte(result)), history.EndWith([]byte(result)))
}

// erase rewrites the history as intentctl erase would.
func (j *job) erase() *job {
	events, err := history.Erase(&j.History)
	require.NoError(j.t, err)
	for _, e := range events[:len(events)-1] {
		j.Records[e.Step-1].Event = e
	}
	return j.add(history.Erased, "", "", "")
}

// scenario returns the jobs of a frozen log. Together they use every event type and stored key.
func scenario(t *testing.T) []*job {
	slowDown := history.Hold{Reason: receipt.ReasonThrottled, Unsent: true, WaitMS: 1000, Code: 429, Body: "slow down"}
	empty := func(id string) *job { return &job{t: t, Job: id} }
	sent := func(id string, terms history.Terms) *job {
		return empty(id).claim(billingClaim).request("charge", charge(terms))
	}
	program := func(id string) *job {
		c := billingClaim
		c.Program = true
		return empty(id).claim(c)
	}

	none := history.Terms{}
	forever := history.Terms{KeyTTL: receipt.Forever, Replays: true}
	created := receipt.Receipt{
		Reference:  "ch_1",
		StatusCode: 201, Header: http.Header{"Content-Type": {"application/json"}}, Body: []byte(`{"id":"ch_1"}`),
	}
	found := receipt.Receipt{Reference: "ch_1", StatusCode: 200, Body: []byte{0xff, 0}, Indirect: true}
	declined := history.Hold{
		Reason: receipt.ReasonRejected, Message: "status 402",
		Code: 402, Header: map[string]string{"Content-Type": "text/plain"}, Body: "card declined",
	}
	unknown := history.Hold{
		Reason: receipt.ReasonNoLookup, Message: "timeout", MayHaveArrived: true, Manual: true,
		Where: "Dashboard, Payments", KeyHeader: "Idempotency-Key",
	}

	everyTerm := history.Terms{
		Key: "key-1", KeyHeader: "X-Request-Id", KeyTTL: 24 * time.Hour, Margin: time.Hour, Settles: time.Minute,
		Replays: true, Repeatable: true, Judged: true, TestHost: "sandbox",
	}
	everyLine := charge(everyTerm)
	everyLine.Header = http.Header{"Content-Type": {"application/octet-stream"}}
	everyLine.Payload = []byte{0, 1, 0xff}
	everyLine.Expires = epoch.Add(time.Hour)
	everyLine.Also = http.Header{"Accept": {"application/json"}}
	everyLine.Missing = []string{"Authorization", "?token", "body:secret"}
	everyLine.Trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

	inJSON := charge(forever)
	inJSON.Header = http.Header{"Content-Type": {"application/json"}}

	expiring := charge(none)
	expiring.Expires = epoch.Add(time.Hour)

	fromSDK := charge(none)
	fromSDK.FromSDK = true
	wrapped := charge(forever)
	wrapped.Wrapped = true
	changed := wrapped
	changed.Payload = []byte(`{"amount":1800}`)
	replaced := func(id string) *job {
		return empty(id).claim(billingClaim).request("call", wrapped).held(slowDown).claim(billingClaim).replace(changed)
	}

	supplied := &history.ResponseDoc{Code: 201, Header: map[string]string{"Content-Type": "application/json"}, Body: `{"id":"ch_7"}`}
	corrected := &history.ResponseDoc{Code: 200, Base64: "/wA="}

	return []*job{
		// Jobs that have ended.
		empty("response-supplied").claim(billingClaim).request("charge", fromSDK).held(unknown).
			decide(history.Resolution{Decision: history.Confirm, By: "ada", Reason: "on the statement", Response: supplied}),
		empty("response-corrected").claim(billingClaim).request("call", wrapped).held(unknown).
			decide(history.Resolution{Decision: history.Confirm, By: "ada", Reason: "on the statement", Response: corrected}).
			supply(supplied).supply(corrected),
		replaced("replaced").receipt(store.ActionConfirmed, created),
		sent("confirmed", forever).receipt(store.ActionConfirmed, created),
		sent("confirmed-in-sandbox", forever).sandboxReceipt(history.Sandbox{TestKey: true, TestHost: "sandbox test"}, created),
		sent("reconciled", none).claim(billingClaim).receipt(store.Reconciled, found).receipt(store.ActionConfirmed, found),
		sent("rejected", none).reject(declined),
		sent("confirmed-by-operator", none).held(unknown).
			decide(history.Resolution{Decision: history.Confirm, By: "ada", Reason: "on the statement", Reference: "ch_7"}),
		sent("rejected-by-operator", none).held(unknown).
			decide(history.Resolution{Decision: history.Reject, By: "ada", Reason: "not on the statement"}),
		sent("abandoned", none).held(unknown).
			decide(history.Resolution{Decision: history.GiveUp, By: history.BySetting, Reason: "at most once"}),
		empty("canceled").claim(history.Claim{}).request("charge", charge(none)).
			claim(history.Claim{}).reject(history.Hold{Reason: receipt.ReasonCanceled, Message: "order withdrawn", By: "ada"}),
		empty("every-request-line").claim(billingClaim).request("upload", everyLine).
			receipt(store.ActionConfirmed, receipt.Receipt{By: "ada", StatusCode: 200, BodyOmitted: true}),
		empty("every-term").claim(history.Claim{}).request("charge", charge(none)).
			claim(history.Claim{Worker: billingClaim.Worker, Terms: &everyTerm}).
			held(history.Hold{Reason: receipt.ReasonKeyExpired, MayHaveArrived: true, Manual: true, Terms: &everyTerm}).
			decide(history.Resolution{Decision: history.Reject, By: "ada", Reason: "not on the statement"}),
		empty("plain-request").claim(history.Claim{Worker: "recovery", LeaseMS: 5000}).
			request("note", history.Request{Payload: []byte("grüße")}).receipt(store.ActionConfirmed, receipt.Receipt{}),
		sent("object-failed", history.Terms{Judged: true}).pending(created, history.PendingTerms{LimitMS: 60_000}).claim(billingClaim).
			reject(history.Hold{
				Reason: receipt.ReasonRejected, From: history.FromLookup, Reference: "ch_1", MayHaveArrived: true,
				Failed: []string{"ch_1"}, Judged: true,
				Code: 200, Base64: "/wA=", Indirect: true,
			}),

		// Jobs of Worker.Job.
		program("job-with-result").compute("classify", `"urgent"`).request("charge", charge(forever)).
			receipt(store.ActionConfirmed, created).completeWith(`"refunded"`),
		program("job-with-binary-result").compute("thumbnail", "\x00\xff").completeWith("\x00\xff"),
		program("job-without-result").add(store.Completed, "", "", ""),
		program("job-rejected").request("charge", charge(none)).reject(declined).
			add(store.Completed, "", "", history.End{Action: "job-rejected/charge"}),
		program("job-given-up").claim(history.Claim{}).add(store.Completed, "", "", history.End{GivenUp: true, By: "ada", Message: "it loops"}),
		program("job-interrupted").compute("classify", `"routine"`),

		// Erased jobs.
		empty("erased").claim(billingClaim).request("charge", inJSON).receipt(store.ActionConfirmed, created).erase(),
		replaced("erased-replaced").receipt(store.ActionConfirmed, created).erase(),
		program("erased-job").compute("classify", `"urgent"`).request("upload", everyLine).held(unknown).
			decide(history.Resolution{Decision: history.Confirm, By: "ada", Reason: "on the statement", Reference: "ch_7"}).
			claim(history.Claim{Worker: billingClaim.Worker, Program: true}).completeWith(`"refunded"`).erase(),

		// Only the pause of mail lasts.
		empty(ids.Pauses).claim(history.Claim{Pause: &history.PauseChange{Target: "*"}}).
			claim(history.Claim{Pause: &history.PauseChange{Target: "bank", UntilMS: epoch.UnixMilli() + 1}}).
			claim(history.Claim{Pause: &history.PauseChange{Target: "mail", By: "ada", Why: "wrong prices"}}).
			claim(history.Claim{Pause: &history.PauseChange{Target: "*", Resume: true}}),

		// Open jobs that a worker must send.
		empty("send-enqueued").claim(history.Claim{}).request("charge", charge(none)),
		sent("send-crashed-with-key", history.Terms{Key: "key-2", KeyTTL: receipt.Forever, Replays: true}),
		empty("send-terms-in-claim").claim(history.Claim{}).request("charge", charge(none)).
			claim(history.Claim{Worker: billingClaim.Worker, Terms: &forever}),
		sent("send-released-unsent", none).claim(history.Claim{Unsent: true}),
		sent("send-retry-allowed", none).held(unknown).
			decide(history.Resolution{Decision: history.Retry, By: "ada", Reason: "not on the statement"}),
		sent("send-left-sandbox", history.Terms{TestHost: "sandbox"}).
			held(history.Hold{Reason: receipt.ReasonUnknownTarget, Unsent: true, WaitMS: 5000, LeftSandbox: true}).
			decide(history.Resolution{Decision: history.Retry, By: "ada", Reason: "a real order"}),
		sent("send-throttled", none).held(history.Hold{
			Reason: receipt.ReasonThrottled, Unsent: true, WaitMS: 2000, RetryAfterMS: 2000, Code: 429, Omitted: true,
		}),
		sent("send-throttled-again", none).held(slowDown).held(history.Hold{
			Reason: receipt.ReasonThrottled, Unsent: true, WaitMS: 2000, Repeated: true, Code: 429, Omitted: true,
		}),

		// Open jobs that a worker must not send.
		empty("keep-wrapped-crashed").claim(billingClaim).request("call", wrapped),
		empty("keep-wrapped-throttled").claim(billingClaim).request("call", wrapped).
			held(history.Hold{Reason: receipt.ReasonAwaitingCall, Unsent: true, WaitMS: 1000, ResponseDoc: slowDown.ResponseDoc}),
		replaced("keep-wrapped-replaced"),
		empty("keep-wrapped-signed").claim(billingClaim).request("call", wrapped).
			claim(history.Claim{Worker: billingClaim.Worker, Sends: history.SendsRecorded}).
			claim(history.Claim{Worker: billingClaim.Worker, Sends: history.SendsSigned}),
		sent("keep-crashed-without-key", none),
		sent("keep-key-expired", history.Terms{KeyTTL: 24 * time.Hour, Replays: true}),
		empty("keep-expired").claim(history.Claim{}).request("charge", expiring),
		sent("keep-held", history.Terms{KeyTTL: time.Hour, Settles: time.Minute}).held(history.Hold{
			Reason: receipt.ReasonKeyExpired, MayHaveArrived: true, Manual: true, Terms: &history.Terms{KeyTTL: time.Minute},
		}),
		sent("keep-stopped", forever).held(history.Hold{Reason: receipt.ReasonTransport, MayHaveArrived: true, WaitMS: 1000}).
			decide(history.Resolution{Decision: history.Stop, By: "ada", Reason: "wrong prices"}).
			held(history.Hold{Reason: receipt.ReasonCanceled, Message: "wrong prices", By: "ada", Unsent: true, MayHaveArrived: true}),
		empty("keep-paused").claim(history.Claim{}).request("mail", history.Request{Intent: intent.POST("mail", "/messages", nil)}),
		sent("keep-unclaimed", none).held(history.Hold{Reason: receipt.ReasonNoLookup, Unclaimed: true, MayHaveArrived: true, Manual: true}),
		sent("keep-pending", history.Terms{Settles: time.Minute, Judged: true}).
			claim(history.Claim{Worker: billingClaim.Worker, Absent: true}).claim(billingClaim).
			pending(created, history.PendingTerms{
				Unsent: true, LimitMS: 3_600_000, WaitMS: 1000, AfterProof: true, Failed: []string{"ch_0"}, Judged: true,
			}),
		sent("keep-contradicted", none).reject(declined).claim(history.Claim{}).
			held(history.Hold{Reason: receipt.ReasonContradicted, From: history.FromReport, Reference: "ch_2", Manual: true}),
		sent("keep-unjudged", none).receipt(store.ActionConfirmed, created).erase().claim(history.Claim{}).
			held(history.Hold{Reason: receipt.ReasonDuplicateEffect, From: history.FromReport, Unjudged: intent.Digest(nil), Manual: true}),
		sent("keep-duplicate", none).receipt(store.ActionConfirmed, created).claim(history.Claim{}).
			held(history.Hold{Reason: receipt.ReasonDuplicateEffect, Reference: "ch_2", Pending: true, Manual: true}),
	}
}

// write appends a job's events to a log, one at a time.
func (j *job) write(log store.WorkerStore) {
	var head store.Head
	var state history.Job
	for _, r := range j.Records {
		require.NoError(j.t, state.Apply(&r))

		_, err := log.Append(j.t.Context(), j.Job, head, []store.Event{r.Event}, state.Index())
		require.NoError(j.t, err)
		head = store.Head{Events: r.Step, Last: r.EventID}
	}
}

// fill writes the scenario to an empty log, along with a deleted job and a heartbeat.
func fill(t *testing.T, log store.WorkerStore) {
	for _, j := range scenario(t) {
		j.write(log)
	}

	deleted := &job{t: t, Job: "deleted"}
	deleted.claim(billingClaim).request("charge", charge(history.Terms{})).receipt(store.ActionConfirmed, receipt.Receipt{}).write(log)
	require.NoError(t, log.Delete(t.Context(), "deleted"))

	_, err := log.Heartbeat(t.Context(), store.Incarnation{Worker: billingClaim.Worker, ID: billingClaim.Incarnation, Note: note})
	require.NoError(t, err)
}

// writeUndelivered adds a job to a SQL log that queues outcomes, but has no callback to deliver
// them.
func writeUndelivered(t *testing.T, log store.WorkerStore) {
	j := &job{t: t, Job: sqlOnly + "undelivered"}
	j.claim(billingClaim).request("charge", charge(history.Terms{})).receipt(store.ActionConfirmed, receipt.Receipt{Reference: "ch_1"}).write(log)
}
