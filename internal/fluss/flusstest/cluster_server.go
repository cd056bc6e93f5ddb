package flusstest

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/intentlog/intentlog/internal/test/javatest"
)

// Server is the coordinator or a tablet server of a [Cluster]. It keeps its address
// and data across restarts. Its methods are safe for concurrent use.
type Server struct {
	cluster  *Cluster
	name     string
	id       int // of a tablet server; -1 for the coordinator
	addr     string
	saslAddr string
	dir      string
	command  javatest.Command

	mu   sync.Mutex        // serializes starting and stopping
	proc *javatest.Process // the last one started, perhaps ended; nil before the first
}

// Addr returns the server's address without authentication, as host:port.
func (s *Server) Addr() string { return s.addr }

// DataDir returns the directory of a tablet server's logs and tables.
func (s *Server) DataDir() string { return filepath.Join(s.dir, "data") }

// Pid returns the ID of the server's process.
func (s *Server) Pid() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.proc.Pid()
}

// Kill ends the server as kill -9 does and returns when its process is gone. The rest
// of the cluster notices when its ZooKeeper session expires, about six seconds later.
func (s *Server) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		s.proc.Kill()
	}
}

// Stop sends SIGTERM and waits for the server to exit. It kills the server after a
// timeout.
func (s *Server) Stop(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		s.proc.Stop(ctx)
	}
}

// Restart starts a server that was killed or stopped, with the data it left, and
// returns when the cluster uses it again. A server that still runs is stopped first.
// After a Kill this takes as long as the old ZooKeeper session lasts.
func (s *Server) Restart(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		s.proc.Stop(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := s.launch(); err != nil {
		return fmt.Errorf("restart %s: %w", s.name, err)
	}
	if err := s.awaitReady(ctx, 1); err != nil {
		return fmt.Errorf("restart %s: %w", s.name, err)
	}
	return nil
}

func (s *Server) launch() error {
	p, err := javatest.Start(s.command)
	if err != nil {
		return err
	}
	s.proc = p
	return nil
}

// awaitReady waits until the server says that it knows at least n tablet servers,
// itself among them if it is one. A tablet server learns of the others, and of itself,
// only from a coordinator that has accepted it.
func (s *Server) awaitReady(ctx context.Context, n int) error {
	return s.proc.Await(ctx, fmt.Sprintf("metadata of %d tablet servers", n), func(ctx context.Context) error {
		ids, err := liveTabletServers(ctx, s.addr)
		if err != nil {
			return err
		}
		if len(ids) < n || s.id >= 0 && !ids[s.id] {
			return fmt.Errorf("it knows %d tablet servers: %v", len(ids), ids)
		}
		return nil
	})
}
