package sdktest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	firebase "firebase.google.com/go/v4"
	"firebase.google.com/go/v4/errorutils"
	"firebase.google.com/go/v4/messaging"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/calendar/v3"
	"google.golang.org/api/googleapi"
	"google.golang.org/api/option"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// Google's clients ignore their credentials if they have a custom HTTP client.
// Target.Auth adds them, for reads too.
func setupCalendar(ctx context.Context, w *worker.Worker) (*calendar.Service, error) {
	return calendar.NewService(ctx, option.WithHTTPClient(w.Client()))
}

// calendarContract is a custom contract. The lookup reads an event by the ID that its request has
// chosen.
func calendarContract() receipt.Contract {
	id := func(in intent.Intent) string { return field(in.Payload, "id") }
	return receipt.Contract{
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			path, _, _ := strings.Cut(r.Intent.Path, "?")
			if id(r.Intent) == "" {
				return nil, receipt.ReasonNoLookup
			}
			a, err := r.Get(ctx, path+"/"+id(r.Intent))
			switch {
			case a.StatusCode == http.StatusNotFound:
				return nil, receipt.ErrAbsent
			case err != nil:
				return nil, err
			}
			return &receipt.Receipt{Reference: id(r.Intent), Response: a}, nil
		},
		HTTP: receipt.HTTP{
			Base:          "https://www.googleapis.com/calendar/v3",
			KeyHeader:     "-",
			FinalStatuses: []int{400, 404, 409},

			// Reading an event returns the same object as creating it.
			ObjectIsResponse: func(receipt.Request, []byte) bool { return true },
		},
	}
}

func calendarClient() client {
	return client{
		name: "google calendar", pattern: "POST /calendars/{id}/events", found: true,
		target: intentlog.Target{Contract: calendarContract(), Auth: intentlog.Bearer("ya29.test")},
		vendor: google(vendor{
			key: func(_ *http.Request, body []byte) string { return field(body, "id") },
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"id":%q,"status":"confirmed","description":%q}`, field(e.body, "id"), pad)
			},
			other: func(w http.ResponseWriter, r *http.Request, effects []effect) {
				for _, e := range effects {
					if strings.HasSuffix(r.URL.Path, "/"+field(e.body, "id")) {
						respond(w, 200, `{"id":%q,"status":"confirmed"}`, field(e.body, "id"))
						return
					}
				}
				respond(w, 404, `{"error":{"code":404,"message":"Not Found"}}`)
			},
		}),
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c, err := setupCalendar(ctx, w)
			if err != nil {
				return "", err
			}
			if _, err := c.Events.Get("primary", "none").Context(ctx).Do(); !isA[*googleapi.Error](err) { // a read goes first
				return "", fmt.Errorf("an event that is not there: %w", err)
			}
			event, err := c.Events.Insert("primary", &calendar.Event{Id: "order1effect", Summary: "Delivery"}).Context(ctx).Do()
			if err != nil {
				return "", err
			}
			return event.Id, nil
		},
		own: isA[*googleapi.Error],
	}
}

// google responds as Google's services do.
func google(v vendor) vendor {
	v.refuse = func(w http.ResponseWriter, _ *http.Request) {
		respond(w, 400, `{"error":{"code":400,"message":"Invalid value","status":"INVALID_ARGUMENT"}}`)
	}
	v.busy = func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		respond(w, 429, `{"error":{"code":429,"message":"Quota exceeded","status":"RESOURCE_EXHAUSTED"}}`)
	}
	v.allow = func(r *http.Request) bool { return r.Header.Get("Authorization") == "Bearer ya29.test" }
	v.deny = func(w http.ResponseWriter) {
		respond(w, 401, `{"error":{"code":401,"message":"Login required","status":"UNAUTHENTICATED"}}`)
	}
	return v
}

func setupFirebase(ctx context.Context, w *worker.Worker) (*messaging.Client, error) {
	app, err := firebase.NewApp(ctx, &firebase.Config{ProjectID: "shop"}, option.WithHTTPClient(w.Client()))
	if err != nil {
		return nil, err
	}
	return app.Messaging(ctx)
}

func firebaseClient() client {
	return client{
		name: "firebase messaging", pattern: "POST /v1/projects/{project}/messages:send",
		target: intentlog.Target{
			Base: "https://fcm.googleapis.com", Auth: intentlog.Bearer("ya29.test"),
			Contract: receipt.Contract{HTTP: receipt.HTTP{KeyHeader: "-", FinalStatuses: []int{400, 404}}},
		},
		vendor: google(vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"name":"projects/shop/messages/%d","pad":%q}`, e.n, pad)
			},
			other: notFound,
		}),
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c, err := setupFirebase(ctx, w)
			if err != nil {
				return "", err
			}
			return c.Send(ctx, &messaging.Message{Token: "device", Notification: &messaging.Notification{Title: "Shipped"}})
		},
		own: func(err error) bool { return errorutils.IsInvalidArgument(err) || errorutils.IsResourceExhausted(err) },
	}
}

// notifyAll sends a message to several devices. SendEachForMulticast makes a request for each, so
// it can't be one action.
func notifyAll(ctx context.Context, w *worker.Worker, fcm *messaging.Client, event string, devices []string) (err error) {
	request := intent.Match("service", "POST /v1/projects/{project}/messages:send")
	for _, device := range devices {
		job := event + "/" + intent.Digest([]byte(device))
		err = errors.Join(err, w.Call(ctx, job, "push", request, func(ctx context.Context) error {
			_, err := fcm.Send(ctx, &messaging.Message{Token: device})
			return err
		}))
	}
	return err
}

func TestMulticast(t *testing.T) {
	s := newWorld(t, firebaseClient(), false)
	fcm, err := setupFirebase(t.Context(), s.worker)
	require.NoError(t, err)
	devices := []string{"a", "b", "c"}
	for range 2 {
		require.NoError(t, notifyAll(t.Context(), s.worker, fcm, "order-1", devices))
	}
	require.NoError(t, s.count(3, 3))

	// The SDK reports failures only in its result. Call reports the refusal.
	err = s.worker.Call(t.Context(), "order-2", "push", requestOf(s.pattern), func(ctx context.Context) error {
		_, err := fcm.SendEachForMulticast(ctx, &messaging.MulticastMessage{Tokens: devices})
		return err
	})
	require.ErrorIs(t, err, intentlog.ErrActionReused)
	require.NoError(t, s.count(4, 4))

	// One recipient's hold doesn't block the others.
	s.next(lose)
	require.Error(t, notifyAll(t.Context(), s.worker, fcm, "order-3", devices))
	require.NoError(t, s.count(7, 7))
}
