package sdktest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

type message = structpb.Struct

// The service's methods, as generated code describes them.
var (
	createOrder  = connect.Spec{Procedure: "/shop.v1.Orders/Create", StreamType: connect.StreamTypeUnary}
	createOrders = connect.Spec{Procedure: "/shop.v1.Orders/CreateAll", StreamType: connect.StreamTypeServer}
)

func setupConnect(w *worker.Worker, opts ...connecthttp.Option) *connect.Client {
	return connect.NewClient(connecthttp.NewTransport(w.Client(), shop, opts...))
}

// connectClient is a client generated from protobuf, by the Connect protocol or, with
// connecthttp.WithGRPC, by gRPC. The service is a handler of the same library.
func connectClient(byGRPC bool) client {
	name := "connect"
	opts := []connecthttp.Option{}
	if byGRPC {
		name = "connect over gRPC"
		opts = append(opts, connecthttp.WithGRPC())
	}
	text := func(m *message, field string) string { return m.GetFields()[field].GetStringValue() }
	say := func(w http.ResponseWriter, r *http.Request, id, pad string, err error) {
		reply := func(_ context.Context, spec connect.Spec, s connect.ServerStream) error {
			if err := s.Receive(&message{}); err != nil {
				return err
			}
			if err != nil {
				return err
			}
			if spec.StreamType == connect.StreamTypeServer {
				return errors.Join(s.Send(&message{}), s.Send(&message{}), s.Send(&message{}))
			}
			m, _ := structpb.NewStruct(map[string]any{"id": id, "note": pad})
			return s.Send(m)
		}
		server := connect.NewServer()
		server.Register(connect.Method{Spec: createOrder, Handler: reply}, connect.Method{Spec: createOrders, Handler: reply})
		mux := http.NewServeMux()
		connecthttp.Mount(mux, server)
		mux.ServeHTTP(w, r)
	}
	return client{
		name: name, pattern: "POST /shop.v1.Orders/{method}", keys: true, http2: true, busyInDoubt: byGRPC,
		target: intentlog.Target{Base: shop, Contract: receipt.Contract{KeyTTL: time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{400}}}},
		vendor: vendor{
			done: func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
				say(w, r, fmt.Sprintf("o%d", e.n), pad, nil)
			},
			refuse: func(w http.ResponseWriter, r *http.Request) {
				say(w, r, "", "", connect.NewError(connect.CodeInvalidArgument, "sold out"))
			},
			busy: func(w http.ResponseWriter, r *http.Request) {
				say(w, r, "", "", connect.NewError(connect.CodeResourceExhausted, "later"))
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			item, _ := structpb.NewStruct(map[string]any{"item": 1})
			var resp message
			if err := setupConnect(w, opts...).CallUnary(ctx, createOrder, item, &resp); err != nil {
				return "", err
			}
			return text(&resp, "id"), nil
		},
		stream: func(ctx context.Context, w *worker.Worker) (n int, err error) {
			s, err := setupConnect(w, opts...).CallServerStream(ctx, createOrders, &message{})
			if err != nil {
				return 0, err
			}
			defer s.Close()
			for {
				err := s.Receive(&message{})
				if err == io.EOF { // an error that wraps it would be a stream that was cut
					return n, nil
				}
				if err != nil {
					return n, err
				}
				n++
			}
		},
		own: func(err error) bool {
			code := connect.CodeOf(err)
			return code == connect.CodeInvalidArgument || code == connect.CodeResourceExhausted
		},
	}
}
