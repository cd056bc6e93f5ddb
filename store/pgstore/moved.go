package pgstore

import (
	"sync"

	"github.com/intentlog/intentlog/internal/storeadmin"
)

// lastServer remembers which server the latest connection has reached.
type lastServer struct {
	mu       sync.Mutex
	instance string // as in serverState; empty before the first connection
}

// noteServer drops all connections, and the reading of the pauses, if a new connection has reached
// another server than the one before it.
//
// After a promotion, the old primary may go on answering the connections that it has. Unless it
// waits for a synchronous standby, a check for a pause would succeed there and miss a new pause,
// while the request's claim is stored by the new primary.
func (s *Store) noteServer(instance string) {
	// No other new connection may be used until this is done.
	s.lastServer.mu.Lock()
	defer s.lastServer.mu.Unlock()

	if before := s.lastServer.instance; before != "" && before != instance {
		s.resetPools() // This comes first, so that the next reading gets a new connection.
		storeadmin.Of(s).Readings.Store(nil)
	}
	s.lastServer.instance = instance
}
