package sdktest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

type message = structpb.Struct

const procedure = "/shop.v1.Orders/Create"

func setupConnect(w *worker.Worker, opts ...connect.ClientOption) *connect.Client[message, message] {
	return connect.NewClient[message, message](w.Client(), shop+procedure, opts...)
}

// connectClient is a client generated from protobuf, by the Connect protocol or, with
// connect.WithGRPC, by gRPC. The service is a handler of the same library.
func connectClient(byGRPC bool) client {
	name := "connect"
	opts := []connect.ClientOption{}
	if byGRPC {
		name = "connect over gRPC"
		opts = append(opts, connect.WithGRPC())
	}
	text := func(m *message, field string) string { return m.GetFields()[field].GetStringValue() }
	say := func(w http.ResponseWriter, r *http.Request, id, pad string, err error) {
		if r.URL.Path != procedure {
			connect.NewServerStreamHandler(r.URL.Path, func(_ context.Context, _ *connect.Request[message], s *connect.ServerStream[message]) error {
				for range 3 {
					if err := s.Send(&message{}); err != nil {
						return err
					}
				}
				return err
			}).ServeHTTP(w, r)
			return
		}
		connect.NewUnaryHandler(procedure, func(context.Context, *connect.Request[message]) (*connect.Response[message], error) {
			m, _ := structpb.NewStruct(map[string]any{"id": id, "note": pad})
			return connect.NewResponse(m), err
		}).ServeHTTP(w, r)
	}
	return client{
		name: name, pattern: "POST /shop.v1.Orders/{method}", keys: true, http2: true, busyInDoubt: byGRPC,
		target: intentlog.Target{Base: shop, Contract: receipt.Contract{KeyTTL: time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{400}}}},
		vendor: vendor{
			done: func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
				say(w, r, fmt.Sprintf("o%d", e.n), pad, nil)
			},
			refuse: func(w http.ResponseWriter, r *http.Request) {
				say(w, r, "", "", connect.NewError(connect.CodeInvalidArgument, errors.New("sold out")))
			},
			busy: func(w http.ResponseWriter, r *http.Request) {
				say(w, r, "", "", connect.NewError(connect.CodeResourceExhausted, errors.New("later")))
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			item, _ := structpb.NewStruct(map[string]any{"item": 1})
			resp, err := setupConnect(w, opts...).CallUnary(ctx, connect.NewRequest(item))
			if err != nil {
				return "", err
			}
			return text(resp.Msg, "id"), nil
		},
		stream: func(ctx context.Context, w *worker.Worker) (n int, err error) {
			c := connect.NewClient[message, message](w.Client(), shop+"/shop.v1.Orders/CreateAll", opts...)
			s, err := c.CallServerStream(ctx, connect.NewRequest(&message{}))
			if err != nil {
				return 0, err
			}
			defer s.Close()
			for s.Receive() {
				n++
			}
			return n, s.Err()
		},
		own: func(err error) bool {
			code := connect.CodeOf(err)
			return code == connect.CodeInvalidArgument || code == connect.CodeResourceExhausted
		},
	}
}
