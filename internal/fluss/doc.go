// Package fluss is a client for Apache Fluss 0.9.1 and 1.0. It handles connections, routing and
// retries. Package wire encodes frames, msg messages, and row and record the data.
//
//	c := fluss.New(fluss.Options{Bootstrap: []string{"127.0.0.1:9123"}})
//	defer c.Close()
//	t, err := c.Table(ctx, fluss.Path{Database: "app", Table: "events"})
//	base, err := t.Append(ctx, 0, values)
//	err = t.Read(ctx, 0, 0, base+1, func(r *fluss.Records) error {
//		for r.Next() {
//			use(r.Offset(), r.Row())
//		}
//		return nil // a damaged row ends the loop and fails the read
//	})
//
// An append is stored, not stored or in doubt; see [AppendError]. Each bucket has one batch in
// flight, and a retry has the same writer ID and sequence, so it can't store rows twice. A read
// delivers all records of its range in order, or returns an error. Every call returns eventually,
// even without a deadline. Canceling a call proves nothing about its effect.
//
// Each bucket buffers one batch of about 1 MiB, and each read two responses of
// about Options.FetchBytes. Partitioned tables and projections are not supported.
package fluss
