package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/engine"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/ids"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// open opens a worker with the target "bank" and closes it when the test ends.
func open(t *testing.T, log store.WorkerStore, name string, target intentlog.Target, more ...func(*worker.Options)) *worker.Worker {
	t.Helper()
	opts := &worker.Options{WorkerID: name, Targets: intentlog.Targets{"bank": target}}
	for _, set := range more {
		set(opts)
	}
	w, err := worker.Open(t.Context(), log, opts)
	require.NoError(t, err)
	t.Cleanup(func() {
		// Some services in these tests take an hour, and a bubble must not end before they do.
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Hour)
		defer cancel()
		_ = w.Shutdown(ctx)
	})
	return w
}

// openFile opens a SQLite log until the test ends.
func openFile(t *testing.T, path string) *sqlitestore.Store {
	t.Helper()
	log, err := sqlitestore.Open(t.Context(), path, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = log.Close() })
	return log
}

// startRun runs a worker until the test ends, or until stop is called. It returns once Run has
// nothing left to do but wait, so it must be called in a synctest bubble.
func startRun(t *testing.T, w *worker.Worker) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = w.Run(ctx)
	}()
	stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)

	// Run begins by checking the jobs that its worker has left active. If that overlapped with the
	// test's next call, that call's action could get an extra check.
	synctest.Wait()
	return stop
}

// runBubble runs a subtest in a synctest bubble: sleeps take no time, and a leaked goroutine
// fails the test.
func runBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Helper()
		synctest.Test(t, test)
	})
}

func jobID(i int) string { return "job-" + string(rune('a'+i)) }

func isHeld(err error) bool { return errors.As(err, new(*intentlog.HeldError)) }

// heldFor returns the reason of a HeldError, or "" for any other error.
func heldFor(err error) receipt.Reason {
	if held, ok := errors.AsType[*intentlog.HeldError](err); ok {
		return held.Reason
	}
	return ""
}

func mustHolds(t *testing.T, w *worker.Worker) []intentlog.Hold {
	all, err := w.Holds(t.Context())
	require.NoError(t, err)
	return all
}

// post makes a request as an SDK would, and returns what the SDK sees.
func post(ctx context.Context, c *http.Client, url, body string, header ...string) (status int, outcome, text string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return 0, "", "", err
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := c.Do(req)
	if err != nil {
		return 0, "", "", err
	}
	defer resp.Body.Close()
	all, err := io.ReadAll(resp.Body)
	return resp.StatusCode, resp.Header.Get(worker.OutcomeHeader), string(all), err
}

// anyPOST is the pattern of a call whose function makes one request.
var anyPOST = intent.Match("bank", "POST /{path...}")

// sdkResult is the result of an SDK call.
type sdkResult struct {
	status  int
	outcome string
	text    string
	sdk     error // the SDK's own
	err     error // what Worker.Call returned
}

// callSDK runs an SDK call with one request as an action of job order-1.
func callSDK(ctx context.Context, w *worker.Worker, name, url, body string, header ...string) (a sdkResult) {
	a.err = w.Call(ctx, "order-1", name, anyPOST, func(ctx context.Context) error {
		a.status, a.outcome, a.text, a.sdk = post(ctx, w.Client(), url, body, header...)
		return a.sdk
	})
	return a
}

// rng is a seeded random source that is safe for concurrent use.
type rng struct {
	mu   sync.Mutex
	rand *rand.Rand
}

func (d *rng) intN(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rand.IntN(n)
}

func newRNG(seed, test uint64) *rng { return &rng{rand: rand.New(rand.NewPCG(seed, test))} }

// failOnError fails the test when a worker logs an error, such as a corrupt history or a
// duplicate effect.
type failOnError struct {
	slog.Handler
	t *testing.T
}

func (l failOnError) Enabled(context.Context, slog.Level) bool { return true }
func (l failOnError) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError && !strings.HasPrefix(r.Message, "duplicate worker ID") {
		text := r.Message
		r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
		l.t.Error(text)
	}
	return nil
}

// errorCounter is a slog.Handler that counts errors.
type errorCounter struct {
	slog.Handler
	errors *atomic.Int32
}

func (q errorCounter) Enabled(context.Context, slog.Level) bool { return true }
func (q errorCounter) Handle(_ context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		q.errors.Add(1)
	}
	return nil
}

// fakeService is a service that counts its effects independently of the log.
type fakeService struct {
	dedupes bool // one effect for each key

	mu      sync.Mutex
	effects map[string]int // by key
	bodies  map[string]string
	sends   int
	faults  []fault
}

// next queues one fault for each of the next requests.
func (svc *fakeService) next(faults ...fault) *fakeService {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.faults = append(svc.faults, faults...)
	return svc
}

// throttleAll throttles all requests until restore is called.
func (svc *fakeService) throttleAll() (restore func()) {
	for range 1000 {
		svc.next(throttle)
	}
	return func() {
		svc.mu.Lock()
		defer svc.mu.Unlock()
		svc.faults = nil
	}
}

func (svc *fakeService) send(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	svc.mu.Lock()
	svc.sends++
	var now fault
	if len(svc.faults) > 0 {
		now = svc.faults[0]
		svc.faults = svc.faults[1:]
	}
	svc.mu.Unlock()
	do := func() {
		svc.mu.Lock()
		defer svc.mu.Unlock()
		if svc.effects == nil {
			svc.effects = map[string]int{}
			svc.bodies = map[string]string{}
		}
		if svc.effects[r.Key] == 0 || !svc.dedupes {
			svc.effects[r.Key]++
			svc.bodies[r.Key] = string(r.Intent.Payload)
		}
	}
	if now != nil {
		return now(ctx, r, do)
	}
	do()
	return &receipt.Receipt{Reference: "tx-" + r.Key}, nil
}

// lookup is the service's receipt.Lookup.
func (svc *fakeService) lookup(_ context.Context, r receipt.Request) (*receipt.Receipt, error) {
	if svc.effectCount(r.Key) == 0 {
		return nil, receipt.ErrAbsent
	}
	return &receipt.Receipt{Reference: "tx-" + r.Key}, nil
}

func (svc *fakeService) effectCount(key string) int {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.effects[key]
}

func (svc *fakeService) effectCounts() map[string]int {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return maps.Clone(svc.effects)
}

func (svc *fakeService) sent() int {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.sends
}

func (svc *fakeService) target(c receipt.Contract) intentlog.Target {
	return intentlog.Target{Contract: c, Send: svc.send}
}

// withoutBreaker returns a target for a test that needs many actions in a row to fail.
func withoutBreaker(target intentlog.Target) intentlog.Target {
	target.BreakerThreshold = -1
	return target
}

// fault handles one request in place of the service. Calling do makes the effect.
type fault func(ctx context.Context, r receipt.Request, do func()) (*receipt.Receipt, error)

// Common faults. Without a fault, a request takes effect and gets its receipt.
var (
	errReset = errors.New("connection reset")

	loseResponse fault = func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
		do()
		return nil, errReset
	}
	loseRequest fault = func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) { return nil, errReset }
	throttle    fault = func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
		return nil, receipt.ErrUnprocessed
	}
	refuse fault = func(context.Context, receipt.Request, func()) (*receipt.Receipt, error) {
		return nil, receipt.ErrRejected
	}
)

var keysForDay = receipt.Contract{KeyTTL: 24 * time.Hour}

var keysForHour = receipt.Contract{KeyTTL: time.Hour}

// pay returns a payment of the given amount.
func pay(amount int) intent.Intent {
	return intent.POST("bank", "/payments", map[string]int{"amount": amount})
}

// respondLate takes effect, calls meanwhile, and then returns a receipt with the given
// reference.
func respondLate(reference string, meanwhile func()) fault {
	return func(_ context.Context, _ receipt.Request, do func()) (*receipt.Receipt, error) {
		do()
		meanwhile()
		return &receipt.Receipt{Reference: reference}, nil
	}
}

// leaveOpen leaves each job open: its response is lost, and its caller times out.
func leaveOpen(t *testing.T, w *worker.Worker, svc *fakeService, jobs ...string) {
	t.Helper()
	for _, id := range jobs {
		svc.next(loseResponse)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		_, err := w.Do(ctx, id, "charge", pay(1))
		cancel()
		require.Error(t, err)
	}
}

// roundTrip is a transport without a network.
type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// isJSON is a FromService for a service whose gateway responds with HTML.
func isJSON(resp receipt.Response) bool { return resp.Header.Get("Content-Type") == "application/json" }

func status(code int, header ...string) *http.Response {
	h := http.Header{}
	for i := 0; i < len(header); i += 2 {
		h.Set(header[i], header[i+1])
	}
	return &http.Response{StatusCode: code, ProtoMajor: 2, Header: h, Body: http.NoBody}
}

// respondWith returns a function that builds a response with one header. The value "date"
// stands for the time in three seconds.
func respondWith(status int, name, value, body string) func() *http.Response {
	return func() *http.Response {
		if value == "date" {
			value = time.Now().Add(3 * time.Second).UTC().Format(http.TimeFormat)
		}
		return &http.Response{StatusCode: status, Header: http.Header{name: {value}}, Body: io.NopCloser(strings.NewReader(body))}
	}
}

var errDisk = errors.New("no space left on device")

// hookStore is an in-memory store whose appends a test can intercept.
type hookStore struct {
	*memstore.Store
	mu     sync.Mutex
	append func(events []store.Event, do func() error) error
}

func (s *hookStore) onAppend(fn func(events []store.Event, do func() error) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.append = fn
}

func (s *hookStore) Append(ctx context.Context, job string, after store.Head, events []store.Event, x store.Index) (now time.Time, err error) {
	s.mu.Lock()
	fn := s.append
	s.mu.Unlock()
	do := func() error {
		now, err = s.Store.Append(ctx, job, after, events, x)
		return err
	}
	if fn == nil || len(events) == 0 {
		return now, do()
	}
	err = fn(events, do)
	return now, err
}

func newHookStore(st *memstore.Store) *hookStore { return &hookStore{Store: st.Reopen()} }

// hasEvent reports whether one of the events is of the type.
func hasEvent(events []store.Event, typ string) bool {
	for i := range events {
		if events[i].Type == typ {
			return true
		}
	}
	return false
}

// countEvents returns how many events of a type, or of any if typ is empty, the log has.
func countEvents(t *testing.T, st *memstore.Store, typ string) (n int) {
	t.Helper()
	require.NoError(t, st.Reopen().Scan(t.Context(), true, func(h store.History) error {
		for i := range h.Records {
			if typ == "" || h.Records[i].Type == typ {
				n++
			}
		}
		return nil
	}))
	return n
}

// eventsOf returns the events of a job.
func eventsOf(t *testing.T, w *worker.Worker, job string) (events []store.Event) {
	t.Helper()
	h, err := w.Log().Load(t.Context(), job)
	require.NoError(t, err)
	for _, r := range h.Records {
		events = append(events, r.Event)
	}
	return events
}

// formatHistory formats the events of an action's job, for failure messages.
func formatHistory(t *testing.T, st *memstore.Store, action string) (lines []string) {
	t.Helper()
	job, _, _ := strings.Cut(action, "/")
	h, err := st.Reopen().Load(t.Context(), job)
	require.NoError(t, err)
	for _, r := range h.Records {
		id := strings.Split(r.EventID, ".")
		lines = append(lines, fmt.Sprintf("%s %s.%.4s/%d %s %s %.200s", time.UnixMilli(r.CommitMS).Format("05.000"),
			id[0], id[1], r.Step, r.Type, r.ActionID, strings.ReplaceAll(r.Detail, "\n", " ")))
	}
	return lines
}

func logText(t *testing.T, st *memstore.Store) string {
	t.Helper()
	var all strings.Builder
	require.NoError(t, st.Reopen().Scan(t.Context(), true, func(h store.History) error {
		for _, r := range h.Records {
			all.WriteString(r.ActionID + r.Detail + "\n")
		}
		return nil
	}))
	return all.String()
}

// enqueue adds intents to a job without a claim, as a user's transaction does.
func enqueue(t *testing.T, st *memstore.Store, job string, intents map[string]intent.Intent, order ...string) {
	t.Helper()
	h, err := st.Reopen().Load(t.Context(), job)
	require.NoError(t, err)
	j, err := history.Read(&h)
	require.NoError(t, err)
	call := uuid.New().String()
	var batch []store.Event
	add := func(e store.Event) {
		attempt := max(1, j.Attempt)
		step := h.Events + int32(len(batch)) + 1
		e.JobID = job
		e.EventID = ids.Event(job, attempt, call, step)
		e.Attempt = attempt
		e.Step = step
		e.EmittedAtMS = time.Now().UnixMilli()
		require.NoError(t, j.Apply(&store.Record{CommitMS: time.Now().UnixMilli(), Event: e}))
		batch = append(batch, e)
	}
	if h.Events == 0 {
		add(store.Event{Type: store.Started, Detail: "{}"})
	}
	for _, name := range order {
		in := intents[name]
		in.Action = ids.Action(job, name)
		detail, err := history.Request{Intent: in}.Encode()
		require.NoError(t, err)
		add(store.Event{Type: store.ActionRequested, ActionID: in.Action, PayloadDigest: intent.Digest(in.Payload), Detail: detail})
	}
	for len(batch) > 0 {
		part := batch[:min(len(batch), store.MaxEvents)]
		batch = batch[len(part):]
		_, err = st.Reopen().Append(t.Context(), job, h.Head, part, j.Index())
		require.NoError(t, err)
		h.Head = store.Head{Events: part[len(part)-1].Step, Last: part[len(part)-1].EventID}
	}
}

// deleteJobs deletes finished jobs, as another worker's Retention would.
func deleteJobs(t *testing.T, st *memstore.Store, jobs ...string) {
	t.Helper()
	require.NoError(t, st.Reopen().Delete(t.Context(), jobs...))
}

// corruptJob appends an event that makes the job's history corrupt.
func corruptJob(t *testing.T, st *memstore.Store, job string) {
	t.Helper()
	h, err := st.Reopen().Load(t.Context(), job)
	require.NoError(t, err)
	_, err = st.Reopen().Append(t.Context(), job, h.Head, []store.Event{{
		JobID: job, EventID: fmt.Sprintf("%s/1.0b9bb3d4-7d1b-4a6e-9df1-9a46b9c64e01/%d", job, h.Events+1), Attempt: 1, Step: h.Events + 1, Type: store.Completed,
	}}, store.Index{})
	require.NoError(t, err)
}

// byAda returns an operator's decision.
func byAda(v intentlog.Verdict) intentlog.Resolution {
	return intentlog.Resolution{Verdict: v, By: "ada", Why: "asked the bank"}
}

// operator decides through the store alone, as intentctl does.
type operator struct{ log store.WorkerStore }

func (c operator) resolve(t *testing.T, hold string, v intentlog.Verdict) error {
	ctx := t.Context()
	e := engine.New(c.log, engine.Options{Lifetime: engine.Lifetime{Open: ctx, Requests: ctx, Log: ctx}})
	return e.Resolve(ctx, history.Resolution{Hold: hold, Decision: string(v), By: "ada", Reason: "asked"})
}

// requestCheck makes a job due now.
func (c operator) requestCheck(t *testing.T, job string) error {
	h, err := c.log.View(t.Context(), job)
	if err != nil {
		return err
	}
	return c.log.Postpone(t.Context(), job, h.Events, 0)
}

// webService is an HTTP service without a network. It notes each request that it receives.
type webService struct {
	respond func(r *http.Request, n int) (*http.Response, error) // n counts from 1

	mu       sync.Mutex
	requests []webRequest
}

type webRequest struct {
	*http.Request
	body string
	at   time.Time
}

const bankURL = "https://bank.example"

// answering returns a service that gives the responses in order, and then the last one again. A nil
// response is lost.
func answering(responses ...func() *http.Response) *webService {
	return &webService{respond: func(_ *http.Request, n int) (*http.Response, error) {
		if respond := responses[min(n, len(responses))-1]; respond != nil {
			return respond(), nil
		}
		return nil, errReset
	}}
}

// reply returns a function that builds a response. Its body is JSON, unless header says otherwise.
func reply(code int, body string, header ...string) func() *http.Response {
	return func() *http.Response {
		resp := status(code, append([]string{"Content-Type", "application/json"}, header...)...)
		resp.Body = io.NopCloser(io.LimitReader(strings.NewReader(body), int64(len(body)))) // in parts, as from a network
		return resp
	}
}

func (s *webService) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	s.mu.Lock()
	s.requests = append(s.requests, webRequest{r, string(body), time.Now()})
	n := len(s.requests)
	s.mu.Unlock()
	return s.respond(r, n)
}

func (s *webService) received() []webRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

// lines returns the method and the path of each request.
func (s *webService) lines() (lines []string) {
	for _, r := range s.received() {
		lines = append(lines, r.Method+" "+r.URL.RequestURI())
	}
	return lines
}

func (s *webService) target(c receipt.Contract) intentlog.Target {
	return intentlog.Target{Base: bankURL, Contract: c, Transport: s}
}

// outcomeOf names the outcome that an error of Do stands for.
func outcomeOf(err error) string {
	held, isHeld := errors.AsType[*intentlog.HeldError](err)
	rejected, isRejected := errors.AsType[*intentlog.RejectedError](err)
	switch {
	case err == nil:
		return "confirmed"
	case errors.Is(err, receipt.ErrPending):
		return "pending"
	case errors.Is(err, intentlog.ErrAbandoned):
		return "abandoned"
	case isRejected && errors.Is(err, intentlog.ErrNoEffect):
		return string(rejected.Reason)
	case isHeld && held.MayHaveArrived:
		return "in doubt: " + string(held.Reason)
	case isHeld:
		return "unsent: " + string(held.Reason)
	}
	return "error: " + err.Error()
}

// recorded names the outcome that the log has for the action order/charge.
func recorded(t *testing.T, w *worker.Worker) string {
	_, err := w.Receipt(t.Context(), "order", "charge")
	return outcomeOf(err)
}

// send makes a request as an SDK would, and returns an error for a status from 300. line has the
// method and the path, or a URL.
func send(ctx context.Context, w *worker.Worker, line, body string, header ...string) error {
	method, url, _ := strings.Cut(line, " ")
	if url[0] == '/' {
		url = bankURL + url
	}
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := w.Client().Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = errors.New("SDK: " + resp.Status)
	}
	return err
}
