package httpfault

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/test/faultproxy"
	"github.com/intentlog/intentlog/recovery"
)

// faults are the failures of one frame. Delayed frames wait until the channel is
// closed.
var faults = []struct {
	name     string
	response bool // of a response, or else of a request
	silent   bool // the connection stays open until the worker times out
	late     bool // it arrives later
	do       func(f faultproxy.Frame, later <-chan struct{}) faultproxy.Action
}{
	{"request lost", false, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Drop: true, Cut: true}
	}},
	{"request dropped silently", false, true, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Drop: true}
	}},
	{"request cut", false, false, false, func(f faultproxy.Frame, _ <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Replace: f.Bytes[:len(f.Bytes)-9], Cut: true}
	}},
	{"request cut in its head", false, false, false, func(f faultproxy.Frame, _ <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Replace: f.Bytes[:30], Cut: true}
	}},
	{"request arrives late", false, false, true, func(_ faultproxy.Frame, later <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Hold: later, Cut: true}
	}},
	{"request slow", false, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Delay: 30 * time.Millisecond}
	}},
	{"response lost", true, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Drop: true, Cut: true}
	}},
	{"response dropped silently", true, true, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Drop: true}
	}},
	{"response cut", true, false, false, func(f faultproxy.Frame, _ <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Replace: f.Bytes[:len(f.Bytes)-9], Cut: true}
	}},
	{"response cut in its head", true, false, false, func(f faultproxy.Frame, _ <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Replace: f.Bytes[:20], Cut: true}
	}},
	{"response is garbage", true, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Replace: []byte("\x00\x01\xff garbage \r\n\r\n\r\n"), Cut: true}
	}},
	{"response shorter than its length", true, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Replace: rawResponse("200 OK", "application/json", 1<<40, "{"), Cut: true}
	}},
	{"response is a proxy's page", true, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return whole("200 OK", "text/html", "<h1>Sign in</h1>")
	}},
	{"response is a bare 404", true, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return whole("404 Not Found", "text/plain", "no such page")
	}},
	{"response is a 502", true, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return whole("502 Bad Gateway", "text/html", "<h1>Bad Gateway</h1>")
	}},
	{"response slow", true, false, false, func(faultproxy.Frame, <-chan struct{}) faultproxy.Action {
		return faultproxy.Action{Delay: 30 * time.Millisecond}
	}},
}

// rawResponse returns an HTTP/1.1 response whose Content-Length may exceed its body.
func rawResponse(status, mediaType string, length int64, body string) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 %s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", status, mediaType, length, body)
}

func whole(status, mediaType, body string) faultproxy.Action {
	return faultproxy.Action{Replace: rawResponse(status, mediaType, int64(len(body)), body)}
}

// places are where in a call a fault may strike. To get there, the first request or
// its response is lost.
var places = []struct {
	name              string
	lost              string
	request, response int // the number of the frame at that place
}{
	{"call", "", 1, 1},
	{"lookup of an effect", "response", 2, 2},
	{"lookup of nothing", "request", 2, 1},
	{"second call", "request", 3, 2},
}

// Each fault occurs at each point of a call, once or persistently. Then the network
// heals, and a restarted worker recovers. A late request arrives before or after that.
// The service's ledger must have one effect.
func TestDoNetworkFaults(t *testing.T) {
	var count atomic.Int64
	t.Cleanup(func() {
		t.Log("faulty calls:", count.Load())
		t.Log("kinds of faults:", len(faults))
	})
	for _, fault := range faults {
		for _, place := range places {
			for variant := range 8 {
				ever := variant&1 != 0
				after := variant&2 != 0
				usesClaims := variant&4 != 0
				if after && !fault.late {
					continue
				}
				name := fmt.Sprintf("%s/%s/ever=%t/late-after-recovery=%t/claims=%t", fault.name, place.name, ever, after, usesClaims)
				t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
					t.Parallel()
					w := newWorld(t)
					w.usesClaims = usesClaims
					later := make(chan struct{})
					requests := 0
					responses := 0
					hits := 0
					w.proxy.SetHook(func(f faultproxy.Frame) faultproxy.Action {
						number := &requests
						at := place.request
						kind := "request"
						if f.Response {
							number = &responses
							at = place.response
							kind = "response"
						}
						*number++
						switch {
						case *number == 1 && place.lost == kind:
							return faultproxy.Action{Drop: true, Cut: true}
						case f.Response == fault.response && (*number == at || (ever && *number > at)):
							hits++
							return fault.do(f, later)
						}
						return faultproxy.Action{}
					})
					timeout := 20 * time.Second
					if fault.silent {
						timeout = time.Second
					}
					first := w.open(timeout)
					_, called := first.do()
					require.NoError(t, first.Close())
					w.proxy.SetHook(nil)
					require.Positive(t, hits, "the fault happened: %v", called)
					deliver := func(now bool) {
						if fault.late && now {
							close(later)
							if place.lost == "request" {
								requests--
							}
							w.arrived(first.who, requests)
						}
					}
					deliver(!after)

					second := w.open(20 * time.Second)
					defer second.Close()
					outcomes := second.recoverOnce()
					deliver(after)

					require.Equal(t, 1, w.effects(), "first %v, then %v", called, outcomes)
					r, err := recovery.Receipt(t.Context(), w.log, job, "followup")
					require.NoError(t, err)
					require.Equal(t, "followup-1", r.Reference)
					w.verify()
					count.Add(1)
				})
			}
		}
	}
}
