package fluss

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/intentlog/intentlog/internal/fluss/msg"
	"github.com/intentlog/intentlog/internal/fluss/record"
)

// SecurityToken asks for temporary credentials for the cluster's remote storage.
func (c *Client) SecurityToken(ctx context.Context) (msg.SecurityTokenResponse, error) {
	var m msg.SecurityTokenResponse
	err := c.query(ctx, &msg.SecurityTokenRequest{}, &m)
	return m, wrap(err, "get credentials for remote storage")
}

// remote reads the next batches from a segment in remote storage. As in a server's response,
// the last one may be truncated.
func (r *reader) remote(ctx context.Context, m *msg.RemoteLog) ([]byte, error) {
	if r.t.c.o.ReadRemote == nil || len(m.Segments) == 0 {
		return nil, fmt.Errorf("segments in %.200q", m.Dir)
	}
	ctx, cancel := context.WithTimeout(ctx, r.t.c.o.RetryTimeout)
	defer cancel()
	s, at := m.Segments[0], int64(m.FirstPos)
	path := fmt.Sprintf("%s/%s/%020d.log", m.Dir, s.ID, s.Start)
	left := int64(s.Size) - at
	for size := int64(r.size); left > 0; size *= 4 {
		buf := make([]byte, min(max(size, shortFetch), left, int64(r.t.c.o.MaxFrame)))
		n, err := r.t.c.o.ReadRemote(ctx, path, buf, at)
		if n < len(buf) {
			return nil, fmt.Errorf("%.300q at %d: %w", path, at, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		// Read more if the buffer has no complete batch after r.next.
		for scan := record.NewScanner(buf); ; {
			b, err := scan.Next()
			if err == nil && b.NextOffset() > r.next || err != nil && err != record.ErrCut && err != io.EOF {
				return buf, nil
			}
			if err != nil {
				break
			}
		}
		if n == r.t.c.o.MaxFrame || int64(n) == left {
			break
		}
	}
	return nil, fmt.Errorf("%.300q has no offset %d", path, r.next)
}
