package flusstest

import (
	"time"

	"github.com/intentlog/intentlog/internal/fluss/msg"
)

// Request is a request as a hook sees it.
type Request struct {
	Serial  int    // position among all requests of the fake, from 1
	Nth     int    // position among the requests of the same API, from 1
	Addr    string // the server that received it
	Key     msg.Key
	Version int16
	Message msg.Request // nil when the fake does not know the API or cannot decode the request
}

// Action determines how the fake handles a request. With the zero Action, it
// responds like a real server. The fields apply in order.
type Action struct {
	// DropRequest discards the request, without an effect or a response.
	DropRequest bool
	// Skip prevents the request's effect. Code, BucketCode or Raw determines the
	// response.
	Skip bool
	// Duplicate applies the request twice, and sends the first response.
	Duplicate bool
	// Edit, when set, may change the response.
	Edit func(response msg.Message)
	// Code, when set, is returned for the request as a whole, after its effect
	// unless Skip is set.
	Code msg.Code
	// BucketCode, when set, is returned for each bucket of the request, after its
	// effect unless Skip is set.
	BucketCode msg.Code
	// Raw, when set, is written in place of a response.
	Raw []byte
	// Delay and Until hold the response back. Later requests of the connection are not
	// held up.
	Delay time.Duration
	Until <-chan struct{}
	// DropResponse discards the response.
	DropResponse bool
	// Half writes only the first half of the response and closes the connection.
	Half bool
	// Close closes the connection in place of a response.
	Close bool
}

// Refuse returns an Action that skips the request and responds with an error code
// for every bucket.
func Refuse(code msg.Code) Action { return Action{Skip: true, BucketCode: code} }

// EditFetch is the Action that changes each bucket of a FetchLog response.
func EditFetch(edit func(*msg.FetchLogResult)) Action {
	return Action{Edit: func(m msg.Message) {
		response, ok := m.(*msg.FetchLogResponse)
		if !ok {
			return
		}
		for i := range response.Tables {
			for j := range response.Tables[i].Buckets {
				edit(&response.Tables[i].Buckets[j])
			}
		}
	}}
}

// refuseBuckets returns a response to req with the code in each bucket, or false if
// the API has no buckets.
func refuseBuckets(req msg.Request, code msg.Code) (msg.Message, bool) {
	fail := msg.Failure{Code: code, Message: "as the hook wants it"}
	switch m := req.(type) {
	case *msg.ProduceLogRequest:
		var out msg.ProduceLogResponse
		for _, b := range m.Buckets {
			out.Buckets = append(out.Buckets, msg.ProduceLogResult{Bucket: b.Bucket, Failure: fail, BaseOffset: -1})
		}
		return &out, true
	case *msg.PutKvRequest:
		var out msg.PutKvResponse
		for _, b := range m.Buckets {
			out.Buckets = append(out.Buckets, msg.PutKvResult{Bucket: b.Bucket, Failure: fail, BaseOffset: -1})
		}
		return &out, true
	case *msg.FetchLogRequest:
		var out msg.FetchLogResponse
		for _, t := range m.Tables {
			res := msg.FetchLogTableResult{TableID: t.TableID}
			for _, b := range t.Buckets {
				res.Buckets = append(res.Buckets, msg.FetchLogResult{Bucket: b.Bucket, Failure: fail, HighWatermark: -1})
			}
			out.Tables = append(out.Tables, res)
		}
		return &out, true
	case *msg.ListOffsetsRequest:
		var out msg.ListOffsetsResponse
		for _, b := range m.Buckets {
			out.Buckets = append(out.Buckets, msg.ListOffsetsResult{Bucket: b, Failure: fail, Offset: -1})
		}
		return &out, true
	case *msg.LookupRequest:
		var out msg.LookupResponse
		for _, b := range m.Buckets {
			out.Buckets = append(out.Buckets, msg.LookupResult{Bucket: b.Bucket, Failure: fail})
		}
		return &out, true
	case *msg.LimitScanRequest:
		return &msg.LimitScanResponse{Failure: fail}, true
	}
	return nil, false
}
