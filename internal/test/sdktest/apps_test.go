package sdktest

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/bradleyfalzon/ghinstallation/v2"
	"github.com/google/go-github/v94/github"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/worker"
)

// appKey is the App's private key.
var appKey = sync.OnceValue(func() []byte {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
})

const installation = "/app/installations/2/access_tokens"

// githubAppClient is go-github with the token of a GitHub App, which is fetched by a transport
// below the worker, or above it under the context of the call.
func githubAppClient(below bool) client {
	c := githubClient()
	c.target.Auth = nil
	other := c.vendor.other
	c.vendor.effect = func(r *http.Request, _ []byte) bool { return r.Method == http.MethodPost && r.URL.Path != installation }
	c.vendor.other = func(w http.ResponseWriter, r *http.Request, effects []effect) {
		if r.URL.Path == installation {
			respond(w, 201, `{"token":"ghs_test","expires_at":"2100-01-01T00:00:00Z","permissions":{"issues":"write"},"repository_selection":"all"}`)
			return
		}
		if r.URL.Path == "/user" {
			respond(w, 403, `{"message":"Resource not accessible by integration"}`)
			return
		}
		other(w, r, effects)
	}
	c.vendor.allow = func(r *http.Request) bool {
		return r.URL.Path == installation || r.Header.Get("Authorization") == "token ghs_test"
	}
	c.vendor.deny = func(w http.ResponseWriter) { respond(w, 401, `{"message":"Bad credentials"}`) }
	app := func(rt http.RoundTripper) http.RoundTripper {
		t, err := ghinstallation.New(rt, 1, 2, appKey())
		if err != nil {
			panic(err)
		}
		return t
	}
	create := func(ctx context.Context, hc *http.Client) (string, error) {
		c, err := github.NewClient(github.WithTransport(hc.Transport))
		if err != nil {
			return "", err
		}
		issue, _, err := c.Issues.Create(ctx, "o", "r", github.CreateIssueRequest{Title: "It broke", Body: new("Seen by " + job + "/" + name)})
		if err != nil {
			return "", err
		}
		return fmt.Sprint(issue.GetID()), nil
	}
	if below {
		c.name = "ghinstallation below"
		c.below = app
		c.do = func(ctx context.Context, w *worker.Worker) (string, error) { return create(ctx, w.Client()) }
		return c
	}
	c.name = "ghinstallation above"
	c.found = false
	c.needsSDK = true // a recovery has no token
	c.do = func(ctx context.Context, w *worker.Worker) (string, error) {
		return create(ctx, &http.Client{Transport: app(w.Client().Transport)})
	}
	return c
}

type webIdentity string

func (t webIdentity) GetIdentityToken() ([]byte, error) { return []byte(t), nil }

// The SDK fetches a role's credentials with the same client. That is a login at another host, so
// it needs a target of its own.
func setupRole(w *worker.Worker) *sqs.Client {
	role := stscreds.NewWebIdentityRoleProvider(sts.New(sts.Options{Region: region, HTTPClient: w.Client()}), "arn:aws:iam::1:role/orders", webIdentity("jwt"))
	return sqs.New(sqs.Options{Region: region, Credentials: aws.NewCredentialsCache(role), HTTPClient: w.Client()})
}

func roleClient() client {
	c := sqsClient(false)
	c.name = "aws-sdk-go-v2 with a role"
	c.needsSDK = true
	c.target.Auth = nil // the SDK's own signature must arrive intact
	c.login = intentlog.Target{
		Base:     "https://sts." + region + ".amazonaws.com",
		Contract: receipt.Contract{HTTP: receipt.HTTP{NoEffect: []string{"POST /"}}},
	}
	sts := func(r *http.Request) bool { return strings.HasPrefix(r.Host, "sts.") }
	allow := c.vendor.allow
	c.vendor.allow = func(r *http.Request) bool { return sts(r) || allow(r) }
	c.vendor.effect = func(r *http.Request, _ []byte) bool { return !sts(r) }
	c.vendor.other = func(w http.ResponseWriter, _ *http.Request, _ []effect) {
		w.Header().Set("Content-Type", "text/xml")
		fmt.Fprint(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>`+
			`<Credentials><AccessKeyId>AKIDEXAMPLE</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken>`+
			`<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`)
	}
	c.do = func(ctx context.Context, w *worker.Worker) (string, error) {
		out, err := setupRole(w).SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: aws.String("https://sqs." + region + ".amazonaws.com/1/orders"), MessageBody: aws.String("shipped")})
		if err != nil {
			return "", err
		}
		return aws.ToString(out.MessageId), nil
	}
	return c
}
