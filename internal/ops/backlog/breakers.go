package backlog

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/limit"
	"github.com/intentlog/intentlog/internal/ops/display"
	"github.com/intentlog/intentlog/internal/storeadmin"
	"github.com/intentlog/intentlog/store"
)

// staleHeartbeat is the age at which a heartbeat is ignored, because its worker has probably died.
// By default, a worker sends one every 15 seconds.
const staleHeartbeat = 2 * time.Minute

// openBreakers returns the circuit breakers that running workers have reported as open for the
// targets of q, oldest first. It finds none in a store that is implemented outside this module.
func openBreakers(ctx context.Context, log store.WorkerStore, q Query) ([]limit.Breaker, error) {
	listWorkers := storeadmin.Of(log).Workers
	if listWorkers == nil {
		return nil, nil
	}
	workers, err := listWorkers(ctx)
	if err != nil {
		return nil, err
	}

	running := slices.DeleteFunc(workers, func(w store.Incarnation) bool { return w.Silent > staleHeartbeat })
	return slices.DeleteFunc(limit.BreakersOf(running), func(b limit.Breaker) bool { return !q.HasTarget(b.Target) && !b.Covers(q.Target) }), nil
}

func hasBreaker(breakers []limit.Breaker, target string) bool {
	return slices.ContainsFunc(breakers, func(b limit.Breaker) bool { return b.Covers(target) })
}

// describeBreakers returns one warning for each target that has an open breaker. Every worker has
// its own breaker for each endpoint, so a single outage usually opens several.
func (o *Overview) describeBreakers(oldestFirst []limit.Breaker) []string {
	var oldest []limit.Breaker // of each target
	endpoints := map[string][]string{}
	for _, b := range oldestFirst {
		if endpoints[b.Target] == nil {
			oldest = append(oldest, b)
		}
		endpoints[b.Target] = append(endpoints[b.Target], display.Line(b.Endpoint, 100))
	}

	var warnings []string
	for i, b := range oldest {
		if i == maxWarnings {
			return append(warnings, "Circuit breakers are also open for "+display.Count(len(oldest)-i, "other target", "other targets")+".")
		}

		failing := slices.Compact(slices.Sorted(slices.Values(endpoints[b.Target])))
		name := display.TargetName(b.Target)
		if strings.HasSuffix(b.Target, "*") {
			name = "The service of the targets " + display.Plain(b.Target)
		}

		problem := name + " keeps failing (" + strings.Join(failing, ", ") + ")."
		remedy := "the service responds again"
		if slices.Equal(failing, []string{limit.ReadyEndpoint}) {
			problem = name + " isn't ready: the program's health check keeps failing, so the service is down, or that check is wrong."
			remedy = "the check passes"
		}
		warnings = append(warnings, problem+" Its circuit breaker has been open since "+display.Clock(b.Since, time.Now())+", and "+
			display.Count(b.Waiting(o.counts), "request is", "requests are")+" waiting. Sending resumes automatically once "+remedy+", except for wrapped clients, which must call again.")
	}
	return warnings
}
