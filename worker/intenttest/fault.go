package intenttest

import (
	"fmt"
	"strconv"
	"strings"
)

// A Fault is what happens to one request in place of a normal success. Use one of the constants, or
// the result of [Respond]. See [Service.Next].
//
// The empty Fault lets a request succeed, so Next("", LoseResponse) loses the second response.
type Fault string

// These are the faults other than an error response.
const (
	// LoseResponse records the effect, then closes the connection without responding.
	LoseResponse Fault = "lose response"

	// LoseRequest closes the connection without recording an effect.
	LoseRequest Fault = "lose request"

	// Crash records the effect, then simulates a crash of the workers that use the service: their
	// logs return errors from then on. Call [Reopen] to continue. The workers must have been
	// opened with [Open]; if there are none, the test fails. With package recovery, use
	// [LoseResponse] instead.
	Crash Fault = "crash"

	// Pending accepts the request, and leaves its result to [Service.Settle]. The response is
	// always an object like {"id":"effect-1","status":"pending"}. The contract must have a
	// ParseObject.
	Pending Fault = "pending"
)

// Respond returns a fault that responds with the given status and body, without recording an
// effect. A body that begins with <html is sent as a web page, like an error page from a gateway.
//
// The real contract judges the response, and most built-in contracts reject an action only for the
// error codes that they know. To simulate a rejection, use a body like the real service's:
//
//	intenttest.Respond(200, `{"ok":false,"error":"channel_not_found"}`) // Slack
//	intenttest.Respond(400, `{"__type":"MessageRejected"}`)             // Amazon SES
func Respond(status int, body string) Fault { return Fault(fmt.Sprintf("%d %s", status, body)) }

// Next injects faults into the next requests that ask for an effect, one fault per request.
func (s *Service) Next(faults ...Fault) {
	s.tb.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, fault := range faults {
		b, ok := fault.behavior()
		if !ok {
			s.tb.Errorf("intenttest: Next: unknown fault %q; use a constant such as LoseResponse, or call Respond", fault)
			continue
		}
		s.faults = append(s.faults, b)
	}
}

// behavior is how the service handles one request.
type behavior struct {
	effect  bool // the request takes effect
	pending bool // the effect waits for Service.Settle
	crash   bool // the workers crash

	// responds is false if the connection is closed without a response. If the request has no
	// effect, the response consists of status and body.
	responds bool
	status   int
	body     string
}

// noFault is what happens to a request by default.
var noFault = behavior{effect: true, responds: true}

// behavior returns what the fault makes the service do, and reports whether the fault is valid.
func (f Fault) behavior() (behavior, bool) {
	switch f {
	case "":
		return noFault, true
	case LoseResponse:
		return behavior{effect: true}, true
	case LoseRequest:
		return behavior{}, true
	case Crash:
		return behavior{effect: true, crash: true}, true
	case Pending:
		return behavior{effect: true, pending: true, responds: true}, true
	}

	code, body, _ := strings.Cut(string(f), " ")
	status, err := strconv.Atoi(code)
	return behavior{responds: true, status: status, body: body}, err == nil
}
