package fluss

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"

	"github.com/intentlog/intentlog/internal/fluss/wire"
)

const (
	connectTimeout  = 10 * time.Second // to dial, negotiate and authenticate
	progressTimeout = 15 * time.Second // for a read that gets no records
	maxBatchBytes   = 1 << 20          // a batch of this size accepts no more calls

	// fetchWait is how long the server delays an empty response. With one replica it waits that
	// long even if rows arrive.
	fetchWait = 100 * time.Millisecond
)

// Options configure a client. Only Bootstrap is required.
type Options struct {
	// Bootstrap lists host:port addresses of servers in the cluster. The client tries
	// them in order until one returns the cluster's metadata.
	Bootstrap []string
	// Dial opens connections. Defaults to a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// TLS enables TLS on all connections, for a proxy in front of Fluss. Its ServerName
	// defaults to the host of each address.
	TLS *tls.Config
	// Credentials enables SASL/PLAIN. A server could announce any address, so the password is
	// sent only to hosts of Bootstrap, to addresses that AllowAddr accepts, and to hosts with
	// a verified certificate.
	Credentials *Credentials
	// AllowPlaintextCredentials allows sending the password without TLS to non-loopback
	// addresses.
	AllowPlaintextCredentials bool
	// AllowAddr checks each address that the cluster announces, before it is dialed. It may be
	// nil.
	AllowAddr func(addr string) error

	// RequestTimeout limits one request on one connection. The server waits for
	// replicas for two thirds of that time. Defaults to 15 s.
	RequestTimeout time.Duration
	// RetryTimeout limits a call with all its retries, even if its context has no
	// deadline. Defaults to 60 s.
	RetryTimeout time.Duration

	// MaxFrame is the largest frame in bytes that is sent or accepted. Defaults to 64
	// MiB.
	MaxFrame int
	// FetchBytes is the number of bytes that one fetch requests. Defaults to 2 MiB.
	FetchBytes int

	// ReadRemote reads bytes of a segment that the cluster has moved to remote
	// storage, like an io.ReaderAt. The path is a URL or a file, as the cluster names
	// it. Nil means that reads end at such a segment.
	ReadRemote func(ctx context.Context, path string, p []byte, offset int64) (int, error)

	// Logger receives reconnects, retries and discarded writers. If nil, logging is disabled.
	Logger *slog.Logger
}

func (o Options) withDefaults() *Options {
	if o.Dial == nil {
		o.Dial = (&net.Dialer{}).DialContext
	}
	setDefault(&o.RequestTimeout, 15*time.Second)
	setDefault(&o.RetryTimeout, 60*time.Second)
	setDefault(&o.MaxFrame, wire.DefaultMaxFrame)
	setDefault(&o.FetchBytes, 2<<20)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &o
}

func setDefault[T int | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}

// serverWait returns the server's timeout for appends and puts. It is shorter than the
// client's, so that the server's response arrives in time.
func (o *Options) serverWait() int32 {
	return int32(min(o.RequestTimeout*2/3, time.Hour).Milliseconds())
}
