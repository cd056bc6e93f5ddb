package sdktest

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sesv2"
	sestypes "github.com/aws/aws-sdk-go-v2/service/sesv2/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	sqstypes "github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/worker"
)

const region = "eu-central-1"

var keys = credentials.NewStaticCredentialsProvider("AKIDEXAMPLE", "secret", "")

// sigV4 is a Target.Auth for AWS. It signs each request, so that a recovery works after
// the SDK's own signature has expired.
func sigV4(keys aws.CredentialsProvider, service string) func(*http.Request) error {
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = service == "s3" })
	return func(r *http.Request) error {
		c, err := keys.Retrieve(r.Context())
		if err != nil {
			return err
		}
		sum := r.Header.Get("X-Amz-Content-Sha256")
		if r.Method == http.MethodGet || sum == "" {
			sum = sha256Of(r)
		}
		if service == "s3" {
			r.Header.Set("X-Amz-Content-Sha256", sum)
		}
		return signer.SignHTTP(r.Context(), c, r, sum, service, region, time.Now())
	}
}

func sha256Of(r *http.Request) string {
	h := sha256.New()
	if r.GetBody != nil {
		body, _ := r.GetBody() // it is in memory
		_, _ = io.Copy(h, body)
	}
	return hex.EncodeToString(h.Sum(nil))
}

func setupS3(w *worker.Worker) *s3.Client {
	return s3.New(s3.Options{Region: region, Credentials: keys, HTTPClient: w.Client()})
}

func s3Client() client {
	return client{
		name: "aws-sdk-go-v2 s3", pattern: "PUT /{key...}", found: true,
		target: intentlog.Target{Base: "https://orders.s3." + region + ".amazonaws.com", Contract: provider.S3(), Auth: sigV4(keys, "s3")},
		vendor: signedBy("s3", vendor{
			header: [2]string{"X-Amz-Request-Id", "r1"},
			done: func(w http.ResponseWriter, _ *http.Request, e effect, _ string) {
				w.Header().Set("Etag", fmt.Sprintf(`"%x"`, md5.Sum(unchunked(e.body))))
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) { xmlError(w, 400, "InvalidArgument") },
			busy:   func(w http.ResponseWriter, _ *http.Request) { xmlError(w, 503, "SlowDown") },
			other: func(w http.ResponseWriter, _ *http.Request, effects []effect) {
				if len(effects) == 0 {
					xmlError(w, 404, "NoSuchKey")
					return
				}
				content := unchunked(effects[0].body)
				w.Header().Set("Etag", fmt.Sprintf(`"%x"`, md5.Sum(content)))
				w.Header().Set("X-Amz-Meta-Action", job+"/"+name)
				_, _ = w.Write(content)
			},
		}),
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			out, err := setupS3(w).PutObject(ctx, &s3.PutObjectInput{
				Bucket: aws.String("orders"), Key: aws.String("1.json"), Body: strings.NewReader(`{"item":1}`),
				Metadata: map[string]string{"action": job + "/" + name},
			})
			if err != nil {
				return "", err
			}
			return aws.ToString(out.ETag), nil
		},
		own: isA[smithy.APIError],
	}
}

func setupSQS(w *worker.Worker) *sqs.Client {
	return sqs.New(sqs.Options{Region: region, Credentials: keys, HTTPClient: w.Client()})
}

func sqsClient(fifo bool) client {
	in := &sqs.SendMessageInput{QueueUrl: aws.String("https://sqs." + region + ".amazonaws.com/1/orders"), MessageBody: aws.String("shipped")}
	c := client{
		name: "aws-sdk-go-v2 sqs", pattern: "POST / X-Amz-Target:AmazonSQS.SendMessage",
		target: intentlog.Target{Base: "https://sqs." + region + ".amazonaws.com", Contract: provider.SQS(), Auth: sigV4(keys, "sqs")},
		vendor: signedBy("sqs", vendor{
			header: [2]string{"X-Amzn-Requestid", "r1"},
			key:    func(_ *http.Request, body []byte) string { return field(body, "MessageDeduplicationId") },
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"MessageId":"m%d","MD5OfMessageBody":"%x","Note":%q}`, e.n, md5.Sum([]byte(field(e.body, "MessageBody"))), pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"__type":"com.amazonaws.sqs#InvalidMessageContents","message":"no"}`)
			},
			busy: func(w http.ResponseWriter, _ *http.Request) {
				respond(w, 400, `{"__type":"com.amazonaws.sqs#RequestThrottled","message":"later"}`)
			},
			other: notFound,
		}),
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			out, err := setupSQS(w).SendMessage(ctx, in)
			if err != nil {
				return "", err
			}
			return aws.ToString(out.MessageId), nil
		},
		own: isA[smithy.APIError],
	}
	if fifo {
		c.name = "aws-sdk-go-v2 sqs fifo"
		c.keys = true
		c.alwaysKeys = true
		c.target.Contract = provider.SQSFIFO()
		in.MessageDeduplicationId = aws.String(job + "/" + name)
		in.MessageGroupId = aws.String("orders")
	}
	return c
}

// The SDK writes the members of a map in any order. That is still the same request, whether the
// action has completed or is still unsent.
func TestSQSFieldOrder(t *testing.T) {
	s := newWorld(t, sqsClient(false), false)
	attributes := map[string]sqstypes.MessageAttributeValue{}
	for i := range 10 {
		attributes[fmt.Sprint("a", i)] = sqstypes.MessageAttributeValue{DataType: aws.String("String"), StringValue: aws.String("x")}
	}
	bodies := map[string]bool{}
	watch := roundTripper(func(r *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		bodies[string(body)] = true
		r.Body = io.NopCloser(bytes.NewReader(body))
		return s.worker.Client().Transport.RoundTrip(r)
	})
	c := sqs.New(sqs.Options{Region: region, Credentials: keys, HTTPClient: &http.Client{Transport: watch}, RetryMaxAttempts: 1})
	s.next(busy)
	for i := range 20 {
		err := s.worker.Call(t.Context(), job, name, requestOf(s.pattern), func(ctx context.Context) error {
			_, err := c.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: aws.String("orders"), MessageBody: aws.String("shipped"), MessageAttributes: attributes})
			return err
		})
		require.Equal(t, i > 0, err == nil, "call %d: %v", i, err)
	}
	require.Greater(t, len(bodies), 1, "the SDK has always written the same bytes")
	require.NoError(t, s.count(2, 1))
}

// Claim.Do doesn't call Auth, and adds the recorded body and headers only after the program has
// signed its request.
func TestSigV4WithClaimDo(t *testing.T) {
	for _, hasBody := range []bool{false, true} {
		s := newWorld(t, sqsClient(false), false)
		in := intent.POST("service", "/", map[string]string{"QueueUrl": "orders", "MessageBody": "shipped"}).
			WithHeader("Content-Type", "application/x-amz-json-1.0").
			WithHeader("X-Amz-Target", "AmazonSQS.SendMessage")
		claim, err := recovery.Record(t.Context(), s.log, in.WithAction(job, name), s.target, nil)
		require.NoError(t, err)

		var body io.Reader
		if hasBody {
			body = bytes.NewReader(claim.Intent.Payload)
		}
		req, err := http.NewRequestWithContext(t.Context(), claim.Intent.Method, s.target.Base+claim.Intent.Path, body)
		require.NoError(t, err)
		maps.Copy(req.Header, claim.Intent.Header)
		require.NoError(t, sigV4(keys, "sqs")(req))

		_, err = claim.Do(&http.Client{Transport: s.transport()}, req)
		if hasBody {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "SignatureDoesNotMatch")
		}
	}
}

// The SDK sends the Content-Type that the documentation of provider.SQS names.
func TestSQSContentType(t *testing.T) {
	c := sqsClient(false)
	done := c.vendor.done
	c.vendor.done = func(w http.ResponseWriter, r *http.Request, e effect, pad string) {
		assert.Equal(t, "application/x-amz-json-1.0", r.Header.Get("Content-Type"))
		done(w, r, e, pad)
	}

	s := newWorld(t, c, false)
	require.NoError(t, s.worker.Call(t.Context(), job, name, requestOf(s.pattern), func(ctx context.Context) error {
		_, err := c.do(ctx, s.worker)
		return err
	}))
}

func sesClient() client {
	failure := func(w http.ResponseWriter, status int, code string) {
		w.Header().Set("X-Amzn-Errortype", code)
		respond(w, status, `{"message":"no"}`)
	}
	return client{
		name: "aws-sdk-go-v2 sesv2", pattern: "POST /v2/email/outbound-emails",
		target: intentlog.Target{Base: "https://email." + region + ".amazonaws.com", Contract: provider.SES(), Auth: sigV4(keys, "ses")},
		vendor: signedBy("ses", vendor{
			header: [2]string{"X-Amzn-Requestid", "r1"},
			done: func(w http.ResponseWriter, _ *http.Request, e effect, pad string) {
				respond(w, 200, `{"MessageId":"m%d","Note":%q}`, e.n, pad)
			},
			refuse: func(w http.ResponseWriter, _ *http.Request) { failure(w, 400, "MessageRejected") },
			busy:   func(w http.ResponseWriter, _ *http.Request) { failure(w, 429, "TooManyRequestsException") },
			other:  notFound,
		}),
		do: func(ctx context.Context, w *worker.Worker) (string, error) {
			c := sesv2.New(sesv2.Options{Region: region, Credentials: keys, HTTPClient: w.Client()})
			out, err := c.SendEmail(ctx, &sesv2.SendEmailInput{Content: &sestypes.EmailContent{Raw: &sestypes.RawMessage{Data: []byte("Subject: Shipped")}}})
			if err != nil {
				return "", err
			}
			return aws.ToString(out.MessageId), nil
		},
		own: isA[smithy.APIError],
	}
}

// signedBy makes a service refuse requests without a valid AWS signature.
func signedBy(service string, v vendor) vendor {
	v.allow = func(r *http.Request) bool { return signed(r, service) }
	v.deny = func(w http.ResponseWriter) { xmlError(w, 403, "SignatureDoesNotMatch") }
	return v
}

// signed verifies a signature as AWS does, by recomputing it from the received headers.
func signed(r *http.Request, service string) bool {
	got := r.Header.Get("Authorization")
	_, list, _ := strings.Cut(got, "SignedHeaders=")
	list, _, _ = strings.Cut(list, ",")
	again, err := http.NewRequest(r.Method, "https://"+r.Host+r.RequestURI, nil)
	if err != nil {
		return false
	}
	for name := range strings.SplitSeq(list, ";") {
		switch name {
		case "host":
		case "content-length":
			again.ContentLength = r.ContentLength
		default:
			again.Header[http.CanonicalHeaderKey(name)] = r.Header.Values(name)
		}
	}
	at, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	if err != nil || time.Since(at) > 5*time.Minute {
		return false
	}
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	sum := r.Header.Get("X-Amz-Content-Sha256")
	if plain := fmt.Sprintf("%x", sha256.Sum256(body)); sum == "" {
		sum = plain
	} else if len(sum) == 64 && sum != plain {
		return false
	}
	c, _ := keys.Retrieve(r.Context())
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = service == "s3" })
	return signer.SignHTTP(r.Context(), c, again, sum, service, region, at) == nil && again.Header.Get("Authorization") == got
}

func xmlError(w http.ResponseWriter, status int, code string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, `<?xml version="1.0" encoding="UTF-8"?><Error><Code>%s</Code><Message>%s</Message></Error>`, code, code)
}

// unchunked removes the SDK's chunk framing and checksum.
func unchunked(body []byte) []byte {
	if json.Valid(body) {
		return body
	}
	var plain []byte
	for {
		line, rest, _ := bytes.Cut(body, []byte("\r\n"))
		n, err := strconv.ParseInt(string(line), 16, 32)
		if err != nil || n <= 0 || int(n)+2 > len(rest) {
			return plain
		}
		plain = append(plain, rest[:n]...)
		body = rest[n+2:]
	}
}
