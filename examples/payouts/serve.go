package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"
)

// serve runs the service until ctx ends. It then stops the HTTP server, the worker and the log, in
// that order, because each uses the next.
func serve(ctx context.Context, file, address, bankURL string) error {
	s, err := openService(ctx, file, bankURL)
	if err != nil {
		return err
	}
	defer s.close()

	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Printf("Open http://%s\n", listener.Addr())

	// Run sends the payouts, polls those that are pending, and recovers after a crash.
	go s.worker.Run(ctx)

	server := &http.Server{Handler: s.handler(), ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}

	deadline, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(deadline))
}
