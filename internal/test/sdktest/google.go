package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	firebase "firebase.google.com/go/v4"
	"firebase.google.com/go/v4/errorutils"
	"firebase.google.com/go/v4/messaging"
	"google.golang.org/api/calendar/v3"
	"google.golang.org/api/googleapi"
	"google.golang.org/api/option"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// Google's clients ignore their credentials if they have a custom HTTP client.
// Target.Auth adds them, for reads too.
func setupCalendar(ctx context.Context, w *intentlog.Worker) (*calendar.Service, error) {
	return calendar.NewService(ctx, option.WithHTTPClient(w.Client()))
}

// calendarContract is a custom contract. An event with a caller-chosen ID is created
// only once: a second request gets 409, and the lookup reads the event.
func calendarContract() receipt.Contract {
	id := func(in intent.Intent) string { return field(in.Payload, "id") }
	return receipt.Contract{
		Repeatable: func(in intent.Intent) bool { return id(in) != "" },
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			path, _, _ := strings.Cut(r.Intent.Path, "?")
			a, err := r.Get(ctx, path+"/"+id(r.Intent))
			switch {
			case id(r.Intent) == "":
				return nil, receipt.ReasonNoLookup
			case a.Code == http.StatusNotFound:
				return nil, receipt.ErrAbsent
			case err != nil:
				return nil, err
			}
			return &receipt.Receipt{Reference: id(r.Intent), Response: a}, nil
		},
		HTTP: receipt.HTTP{Base: "https://www.googleapis.com/calendar/v3", KeyHeader: "-", FinalStatuses: []int{400, 404, 409}},
	}
}

func calendarClient() client {
	return client{
		name: "google calendar", found: true, setup: "setupCalendar",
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
		do: func(ctx context.Context, w *intentlog.Worker) (string, error) {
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

func setupFirebase(ctx context.Context, w *intentlog.Worker) (*messaging.Client, error) {
	app, err := firebase.NewApp(ctx, &firebase.Config{ProjectID: "shop"}, option.WithHTTPClient(w.Client()))
	if err != nil {
		return nil, err
	}
	return app.Messaging(ctx)
}

func firebaseClient() client {
	return client{
		name: "firebase messaging", setup: "setupFirebase",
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
		do: func(ctx context.Context, w *intentlog.Worker) (string, error) {
			c, err := setupFirebase(ctx, w)
			if err != nil {
				return "", err
			}
			return c.Send(ctx, &messaging.Message{Token: "device", Notification: &messaging.Notification{Title: "Shipped"}})
		},
		own: func(err error) bool { return errorutils.IsInvalidArgument(err) || errorutils.IsResourceExhausted(err) },
	}
}
