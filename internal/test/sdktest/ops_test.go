package sdktest

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/PagerDuty/go-pagerduty"
	influxdb2 "github.com/influxdata/influxdb-client-go/v2"
	influxhttp "github.com/influxdata/influxdb-client-go/v2/api/http"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
)

// The worker's client replaces that of rest.HTTPClientFor, so put the cluster's
// certificates in Target.Transport and its token in Target.Auth.
func setupKube(w *worker.Worker) (*typedcorev1.CoreV1Client, error) {
	config := &rest.Config{Host: "https://kube.example", ContentType: "application/json"}
	return typedcorev1.NewForConfigAndClient(config, w.Client())
}

func kubeClient() client {
	status := func(w http.ResponseWriter, code int, reason string) {
		respond(w, code, `{"kind":"Status","apiVersion":"v1","status":"Failure","reason":%q,"message":%q,"code":%d}`, reason, reason, code)
	}
	object := func(e effect, pad string) string {
		return fmt.Sprintf(`{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"order-1","namespace":"shop","uid":"u%d"},"data":{"item":"1"},"pad":%q}`, e.n, pad)
	}
	return client{
		name: "client-go", pattern: "POST /api/v1/namespaces/{namespace}/configmaps",
		target: intentlog.Target{Base: "https://kube.example", Auth: intentlog.Bearer("test"), Contract: receipt.Contract{
			HTTP: receipt.HTTP{KeyHeader: "-", FinalStatuses: []int{400, 404, 422}},
		}},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 201, "%s", object(e, pad))
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) { status(w, 422, "Invalid") },
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				status(w, 429, "TooManyRequests")
			},
			allow: func(r *http.Request) bool { return r.Header.Get("Authorization") == "Bearer test" },
			deny:  func(w http.ResponseWriter) { status(w, 401, "Unauthorized") },
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c, err := setupKube(w)
			if err != nil {
				return "", err
			}
			made, err := c.ConfigMaps("shop").Create(ctx, &corev1.ConfigMap{Name: "order-1", Data: map[string]string{"item": "1"}}, metav1.CreateOptions{})
			if err != nil {
				return "", err
			}
			return string(made.UID), nil
		},
		own: isA[*apierrors.StatusError],
	}
}

// The routing key is in the body and is not recorded. Set Target.Auth to
// intentlog.BodyField("routing_key", key).
func setupPagerDuty(w *worker.Worker) *pagerduty.Client {
	c := pagerduty.NewClient("")
	c.HTTPClient = w.Client()
	return c
}

func pagerdutyClient() client {
	return client{
		name: "go-pagerduty", pattern: "POST /v2/enqueue",
		target: intentlog.Target{Contract: provider.PagerDuty(), Auth: intentlog.BodyField("routing_key", "R0")},
		vendor: vendor{
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				if field(e.body, "routing_key") != "R0" {
					respond(w, 400, `{"status":"invalid event","message":"Event object is invalid","errors":["'routing_key' is missing"]}`)
					return
				}
				respond(w, 202, `{"status":"success","message":%q,"dedup_key":%q}`, "Event processed"+pad, field(e.body, "dedup_key"))
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"status":"invalid event","message":"Event object is invalid","errors":["'summary' is missing"]}`)
			},
			busy:  func(w http.ResponseWriter, _ *http.Request) { respond(w, 429, `{"status":"throttle exceeded"}`) },
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			r, err := setupPagerDuty(w).ManageEventWithContext(ctx, &pagerduty.V2Event{
				RoutingKey: "R0", Action: "trigger", DedupKey: job + "/" + name, Payload: &pagerduty.V2Payload{Summary: "It burns", Source: "shop", Severity: "critical"},
			})
			if err != nil {
				return "", err
			}
			return r.DedupKey, nil
		},
		own: func(err error) bool { return isA[pagerduty.APIError](err) || isA[pagerduty.EventsAPIV2Error](err) },
	}
}

func setupInflux(w *worker.Worker) influxdb2.Client {
	return influxdb2.NewClientWithOptions("https://influx.example", "test", influxdb2.DefaultOptions().SetHTTPClient(w.Client()))
}

func influxClient() client {
	return client{
		name: "influxdb-client-go", pattern: "POST /api/v2/write", keys: true, alwaysKeys: true,
		// A point with a timestamp overwrites itself. No status is final: a 400 can be a partial
		// write.
		target: intentlog.Target{Base: "https://influx.example", Contract: receipt.Contract{Repeatable: true}, Auth: intentlog.HeaderAuth("Authorization", "Token test")},
		vendor: vendor{
			key:  func(_ *http.Request, body []byte) string { return strings.TrimSpace(string(body)) },
			done: func(w http.ResponseWriter, _ *http.Request, _ effect, _ string) { w.WriteHeader(204) },
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"code":"invalid","message":"unable to parse"}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 503, `{"code":"unavailable","message":"busy"}`)
			},
			other: notFound,
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			point := influxdb2.NewPoint("orders", map[string]string{"shop": "a"}, map[string]any{"n": 1}, time.Unix(1700000000, 0))
			return "written", setupInflux(w).WriteAPIBlocking("shop", "orders").WritePoint(ctx, point)
		},
		own: isA[*influxhttp.Error],
	}
}
