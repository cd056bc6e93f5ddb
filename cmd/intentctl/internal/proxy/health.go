package proxy

import (
	"context"
	"encoding/json"
	"net/http"
	"time"
)

// healthPath is the address of the health endpoint. It needs no token, because probes and load
// balancers have none, so its response reveals only a one-word status.
const healthPath = "/-/health"

// health reports whether the proxy can use its log. It doesn't check the services, because the
// proxy keeps accepting requests while they are down.
func (p *proxy) health(w http.ResponseWriter, r *http.Request) {
	// Concurrent probes share one check, so that anonymous clients can't flood the log.
	result, _, _ := p.healthChecks.Do("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), 5*time.Second)
		defer cancel()

		stats, err := p.worker.Stats(ctx)
		switch {
		case stats.LogRegressed:
			return "log_regressed", nil
		case err != nil:
			return "log_unreachable", nil
		}
		return "ok", nil
	})

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if result != "ok" {
		w.WriteHeader(http.StatusServiceUnavailable)
	}

	_ = json.NewEncoder(w).Encode(map[string]any{"status": result}) // The client may have disconnected.
}
