package wrapped

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/bradleyfalzon/ghinstallation/v2"
	"github.com/google/go-github/v94/github"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/worker"
)

// These SDKs log in under the context of the write that needs the credentials, so the login has
// the write's ID. If it were recorded under that ID, the log would keep the credentials and say
// "confirmed", and the write would never be sent.
//
// Each delivery makes a new client, as a restarted program does, so each one logs in.

// warnings collects what a worker logs as a warning or an error.
type warnings struct {
	mu    sync.Mutex
	lines []string
}

func (w *warnings) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (w *warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, string(line))
	return len(line), nil
}

func (w *warnings) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.lines, "")
}

// recorded returns the text of the whole log. It adds the bodies of the actions as they were sent
// and received, because an event may hold them in an encoding that a search would miss.
func recorded(t *testing.T, w *worker.Worker) string {
	var text strings.Builder
	var jobs []string
	require.NoError(t, w.Log().Scan(t.Context(), true, func(h store.History) error {
		jobs = append(jobs, h.Job)
		for _, r := range h.Records {
			text.WriteString(r.Detail)
		}
		return nil
	}))

	for _, job := range jobs {
		actions, err := w.Actions(t.Context(), job)
		require.NoError(t, err)
		for _, a := range actions {
			text.Write(a.Intent.Payload)
			if a.Receipt != nil {
				text.Write(a.Receipt.Response.Body)
			}
		}
	}
	return text.String()
}

const identityToken = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJvcmRlcnMifQ.c2lnbmF0dXJl"

var roleKeys = aws.Credentials{AccessKeyID: "ASIAEXAMPLE", SecretAccessKey: "roleSecretKey", SessionToken: "roleSessionToken"}

type webIdentity struct{}

func (webIdentity) GetIdentityToken() ([]byte, error) { return []byte(identityToken), nil }

// enqueueAsRole sends a message as a pod on EKS does. If endpoint isn't nil, both STS and SQS are
// there.
//
// The configuration is a literal, because config.LoadDefaultConfig would search the environment,
// the home directory and EC2's metadata service for real credentials.
func enqueueAsRole(ctx context.Context, c *http.Client, endpoint *string) (string, error) {
	config := aws.Config{Region: region, HTTPClient: c, BaseEndpoint: endpoint}
	role := stscreds.NewWebIdentityRoleProvider(sts.NewFromConfig(config), "arn:aws:iam::1:role/orders", webIdentity{})
	config.Credentials = aws.NewCredentialsCache(role)

	out, err := sqs.NewFromConfig(config).SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: new(queueURL), MessageBody: new("shipped")})
	if err != nil {
		return "", err
	}
	return aws.ToString(out.MessageId), nil
}

func serveSTSAndSQS(s *service, w http.ResponseWriter, r *http.Request, body []byte) {
	form, _ := url.ParseQuery(string(body))
	switch {
	case form.Get("Action") != "AssumeRoleWithWebIdentity":
		serveSQS(s, w, r, body)
		return
	case form.Get("WebIdentityToken") != identityToken:
		http.Error(w, `<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>`, http.StatusForbidden)
		return
	}

	s.logins++
	w.Header().Set("X-Amzn-Requestid", "r0")
	w.Header().Set("Content-Type", "text/xml")
	fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>`+
		`<Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>%s</SecretAccessKey><SessionToken>%s</SessionToken>`+
		`<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
		roleKeys.AccessKeyID, roleKeys.SecretAccessKey, roleKeys.SessionToken)
}

func TestAWSWebIdentity(t *testing.T) {
	t.Parallel()
	const shared = "https://aws.example" // like LocalStack, which has all services at one address
	for _, c := range []struct {
		name     string
		targets  intentlog.Targets
		endpoint *string
	}{
		{"STS under no target", intentlog.Targets{"sqs": sqsSDK.target}, nil},
		{"STS as a target", intentlog.Targets{"sqs": sqsSDK.target, "sts": {Base: "https://sts." + region + ".amazonaws.com"}}, nil},
		{"STS at the endpoint of SQS", intentlog.Targets{"sqs": {Base: shared, Contract: provider.SQS()}}, new(shared)},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var warned warnings
			s := newService(t, serveSTSAndSQS)
			client, w := s.wrappedWith(t, &worker.Options{Targets: c.targets, Logger: warned.logger()})
			for range 2 {
				sent, err := enqueueAsRole(worker.WithID(t.Context(), id), client, c.endpoint)
				require.NoError(t, err)
				require.Equal(t, "m1", sent)
			}
			require.Equal(t, counts{writes: 1, effects: 1, logins: 2}, s.counts())
			require.Empty(t, warned.String())

			log := recorded(t, w)
			require.Contains(t, log, `"MessageId":"m1"`)
			for _, secret := range []string{roleKeys.SecretAccessKey, roleKeys.SessionToken, identityToken} {
				require.NotContains(t, log, secret)
			}
		})
	}
}

const appToken = "ghs_installationToken"

var appKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

// asApp returns a transport that has yet to fetch the token of a GitHub App's installation.
func asApp(t *testing.T, next http.RoundTripper) http.RoundTripper {
	key, err := appKey()
	require.NoError(t, err)
	return ghinstallation.NewFromAppsTransport(ghinstallation.NewAppsTransportFromPrivateKey(next, 1, key), 2)
}

func serveGitHubApp(s *service, w http.ResponseWriter, r *http.Request, body []byte) {
	w.Header().Set("X-Github-Request-Id", "r1")
	switch auth := r.Header.Get("Authorization"); {
	case r.URL.Path == "/app/installations/2/access_tokens" && strings.HasPrefix(auth, "Bearer eyJ"):
		s.logins++
		respond(w, "", 201, `{"token":%q,"expires_at":"2100-01-01T00:00:00Z"}`, appToken)
	case r.Method == http.MethodDelete && auth == "token "+appToken:
		s.write()
		s.commit(body)
		w.WriteHeader(http.StatusNoContent)
	default:
		serveGitHub(s, w, r, body)
	}
}

// forEachOrder runs a write twice with ghinstallation above Wrap, and twice with it below.
func forEachOrder(t *testing.T, target intentlog.Target, write func(context.Context, *testing.T, *github.Client)) {
	for _, order := range []string{"above", "below"} {
		t.Run(order, func(t *testing.T) {
			t.Parallel()
			var warned warnings
			s := newService(t, serveGitHubApp)
			client, w := s.wrappedWith(t, &worker.Options{Targets: intentlog.Targets{"github": target}, Logger: warned.logger()})
			for range 2 {
				transport := asApp(t, client.Transport)
				if order == "below" {
					transport = w.Wrap(asApp(t, s.plain().Transport))
				}
				api, err := github.NewClient(github.WithTransport(transport))
				require.NoError(t, err)
				write(worker.WithID(t.Context(), id), t, api)
			}

			want := counts{writes: 1, effects: 1, logins: 2}
			if order == "below" {
				want.logins = 1 // The replay never reaches ghinstallation.
			}
			require.Equal(t, want, s.counts())
			require.Empty(t, warned.String())

			log := recorded(t, w)
			require.Contains(t, log, "/repos/o/r/issues")
			require.NotContains(t, log, appToken)
		})
	}
}

// plainGitHub has the zero contract, which doesn't list the request for a token in HTTP.NoEffect.
var plainGitHub = intentlog.Target{Base: "https://api.github.com"}

func TestGitHubApp(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]intentlog.Target{"built-in contract": githubSDK.target, "zero contract": plainGitHub} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachOrder(t, target, func(ctx context.Context, t *testing.T, api *github.Client) {
				issue, _, err := api.Issues.Create(ctx, "o", "r", github.CreateIssueRequest{Title: "It broke", Body: new("<!-- " + action + " -->")})
				require.NoError(t, err)
				require.Equal(t, 1, issue.GetNumber())
			})
		})
	}
}

// Below Wrap, the worker sees two requests where it has passed on one, and must not stop the second
// as a resend. That is hardest here: the write has neither a key nor a body to be recognized by,
// and the trace of HTTP/1.1, which the fake speaks, has no method or path.
func TestGitHubAppWithoutBody(t *testing.T) {
	t.Parallel()
	forEachOrder(t, plainGitHub, func(ctx context.Context, t *testing.T, api *github.Client) {
		resp, err := api.Issues.DeleteComment(ctx, "o", "r", 7)
		require.NoError(t, err)
		require.Equal(t, http.StatusNoContent, resp.StatusCode)
	})
}
