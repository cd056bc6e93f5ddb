package sdktest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/elastic/elastic-transport-go/v8/elastictransport"
	"github.com/elastic/go-elasticsearch/v9/esapi"
	"github.com/go-resty/resty/v2"
	"github.com/hashicorp/go-retryablehttp"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
	"github.com/intentlog/intentlog/worker/intenttest"
)

const shop = "https://shop.example"

// web is a service that takes an Idempotency-Key and has no client of its own.
func web(name string, post func(ctx context.Context, w *worker.Worker) (status int, body []byte, err error)) client {
	return client{
		name: name, pattern: "POST /orders", keys: true,
		target: intentlog.Target{Base: shop, Auth: intentlog.Bearer("test"), Contract: receipt.Contract{
			KeyTTL: time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{422}},
		}},
		vendor: vendor{
			effect: func(r *http.Request, _ []byte) bool { return r.Method == http.MethodPost && r.URL.Path == "/orders" },
			done: func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
				if r.Header.Get("Authorization") != "Bearer test" {
					respond(w, 401, `{"message":"who are you?"}`)
					return
				}
				respond(w, 201, `{"id":"o%d","note":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) { respond(w, 422, `{"message":"sold out"}`) },
			busy: func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", "1")
				respond(w, 429, `{"message":"later"}`)
			},
			other: func(w http.ResponseWriter, _ *http.Request, _ []effect) {
				respond(w, 200, `{"access_token":"test","token_type":"Bearer","expires_in":3600}`)
			},
		},
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			status, body, err := post(ctx, w)
			switch {
			case err != nil:
				return "", err
			case status >= 300:
				return "", statusError(status)
			}
			return field(body, "id"), nil
		},
		own: isA[statusError],
	}
}

// read returns a response as net/http gives it.
func read(resp *http.Response, err error) (int, []byte, error) {
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}

// order is a request whose body has no known length, as many clients make it.
func order(ctx context.Context) *http.Request {
	r, w := io.Pipe()
	go func() { _ = w.CloseWithError(func() error { _, err := io.WriteString(w, `{"item":1}`); return err }()) }()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, shop+"/orders", r)
	if err != nil {
		panic(err)
	}
	req.Header.Set("Content-Type", "application/json")
	return req
}

func setupPlain(w *worker.Worker) *http.Client { return w.Client() }

func plainClient() client {
	return web("net/http", func(ctx context.Context, w *worker.Worker) (int, []byte, error) {
		return read(setupPlain(w).Do(order(ctx)))
	})
}

func setupResty(w *worker.Worker) *resty.Client {
	return resty.NewWithClient(w.Client()).SetRetryCount(3).SetBaseURL(shop)
}

func restyClient() client {
	return web("resty", func(ctx context.Context, w *worker.Worker) (int, []byte, error) {
		resp, err := setupResty(w).R().SetContext(ctx).SetBody(map[string]int{"item": 1}).Post("/orders")
		if err != nil {
			return 0, nil, err
		}
		return resp.StatusCode(), resp.Body(), nil
	})
}

func setupRetryable(w *worker.Worker) *retryablehttp.Client {
	c := retryablehttp.NewClient()
	c.HTTPClient = w.Client()
	c.Logger = nil
	return c
}

func retryableClient() client {
	return web("go-retryablehttp", func(ctx context.Context, w *worker.Worker) (int, []byte, error) {
		c := setupRetryable(w)
		c.RetryMax = 2
		c.ErrorHandler = retryablehttp.PassthroughErrorHandler
		req, err := retryablehttp.NewRequestWithContext(ctx, http.MethodPost, shop+"/orders", []byte(`{"item":1}`))
		if err != nil {
			return 0, nil, err
		}
		return read(c.Do(req))
	})
}

// The client that fetches the token and the one that uses it are both the worker's, and
// the token is fetched under the context of the call.
func setupOAuth2(ctx context.Context, w *worker.Worker) *http.Client {
	config := &clientcredentials.Config{ClientID: "me", ClientSecret: "secret", TokenURL: "https://login.example/oauth/token"}
	return config.Client(context.WithValue(ctx, oauth2.HTTPClient, w.Client()))
}

func oauth2Client() client {
	return web("oauth2", func(ctx context.Context, w *worker.Worker) (int, []byte, error) {
		return read(setupOAuth2(ctx, w).Do(order(ctx)))
	})
}

// A real TokenSource serves as Target.Auth. It caches its token, and nothing is sent if it fails.
func TestTokenSource(t *testing.T) {
	s := newWorld(t, plainClient(), false)
	logins := 0
	loginWorks := false
	login := roundTripper(func(r *http.Request) (*http.Response, error) {
		logins++
		if !loginWorks {
			return nil, io.ErrUnexpectedEOF
		}
		return s.transport().RoundTrip(r)
	})
	config := &clientcredentials.Config{ClientID: "me", ClientSecret: "secret", TokenURL: "https://login.example/token", AuthStyle: oauth2.AuthStyleInHeader}
	source := config.TokenSource(context.WithValue(t.Context(), oauth2.HTTPClient, &http.Client{Transport: login}))
	w := intenttest.Open(t, &worker.Options{Targets: intentlog.Targets{"shop": {Base: shop, Transport: s.transport(), Auth: intentlog.TokenSource(source)}}})
	do := func(job string) error {
		_, err := w.Do(t.Context(), job, "order", intent.POST("shop", "/orders", 1))
		return err
	}
	held, ok := errors.AsType[*intentlog.HeldError](do("order-1"))
	require.True(t, ok)
	require.Equal(t, receipt.ReasonAuth, held.Reason)
	require.False(t, held.MayHaveArrived)

	logins = 0
	loginWorks = true
	require.NoError(t, errors.Join(do("order-1"), do("order-2")))
	require.NoError(t, s.count(2, 2))
	require.Equal(t, 1, logins)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func setupOtelAbove(w *worker.Worker) *http.Client {
	return &http.Client{Transport: otelhttp.NewTransport(w.Client().Transport)}
}

func otelAboveClient() client {
	return web("otelhttp above", func(ctx context.Context, w *worker.Worker) (int, []byte, error) {
		return read(setupOtelAbove(w).Do(order(ctx)))
	})
}

// Below the worker, it traces every request that is sent. Set Target.Transport to
// otelhttp.NewTransport(http.DefaultTransport).
func otelBelowClient() client {
	c := web("otelhttp below", func(ctx context.Context, w *worker.Worker) (int, []byte, error) {
		return read(w.Client().Do(order(ctx)))
	})
	c.below = func(rt http.RoundTripper) http.RoundTripper { return otelhttp.NewTransport(rt) }
	return c
}

// This is the API and the transport that elasticsearch.New puts together. Its package also imports
// the typed API, which takes minutes to compile. With it, pass elastictransport.WithTransport to
// elasticsearch.WithTransportOptions.
func setupElastic(w *worker.Worker) (*esapi.API, error) {
	transport, err := elastictransport.NewClient(
		elastictransport.WithURLs(&url.URL{Scheme: "https", Host: "search.example"}),
		elastictransport.WithAPIKey("test"),
		elastictransport.WithTransport(w.Client().Transport),
	)
	if err != nil {
		return nil, err
	}
	return esapi.New(transport), nil
}

func elasticClient() client {
	c := web("go-elasticsearch", func(ctx context.Context, w *worker.Worker) (int, []byte, error) {
		es, err := setupElastic(w)
		if err != nil {
			return 0, nil, err
		}
		resp, err := es.Index("orders", strings.NewReader(`{"item":1}`), es.Index.WithContext(ctx), es.Index.WithDocumentID("1"))
		if err != nil {
			return 0, nil, err
		}
		defer resp.Body.Close()

		// elasticsearch.Client checks this too, so a replayed response must have the header.
		if !resp.IsError() && resp.Header.Get("X-Elastic-Product") != "Elasticsearch" {
			return 0, nil, errors.New("the response is not from Elasticsearch")
		}
		body, err := io.ReadAll(resp.Body)
		return resp.StatusCode, body, err
	})
	c.keys = false
	c.pattern = "PUT /{index}/_doc/{id}"
	c.target.Base = "https://search.example"
	c.target.Auth = intentlog.HeaderAuth("Authorization", "APIKey test")
	c.vendor.effect = nil
	c.vendor.done = func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
		w.Header().Set("X-Elastic-Product", "Elasticsearch")
		respond(w, 201, `{"id":"%d","_id":"1","result":"created","note":%q}`, e.n, pad)
	}
	header := func(next func(http.ResponseWriter, *http.Request)) func(http.ResponseWriter, *http.Request) {
		return func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Elastic-Product", "Elasticsearch")
			next(w, r)
		}
	}
	c.vendor.refuse = header(c.vendor.refuse)
	c.vendor.busy = header(c.vendor.busy)
	return c
}
