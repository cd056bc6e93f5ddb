package workertest

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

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
		now, svc.faults = svc.faults[0], svc.faults[1:]
	}
	svc.mu.Unlock()
	do := func() {
		svc.mu.Lock()
		defer svc.mu.Unlock()
		if svc.effects == nil {
			svc.effects, svc.bodies = map[string]int{}, map[string]string{}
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
func leaveOpen(t *testing.T, w *intentlog.Worker, svc *fakeService, jobs ...string) {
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
