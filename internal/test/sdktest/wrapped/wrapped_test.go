package wrapped

import (
	"crypto/md5"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/test/testenv"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
	"github.com/intentlog/intentlog/worker"
)

// The tests mostly wait for the SDKs' backoffs.
func TestMain(m *testing.M) { testenv.IOBound(m, 16) }

func forEachSDK(t *testing.T, test func(*testing.T, sdk)) {
	t.Parallel()
	for _, k := range []sdk{stripeSDK, githubSDK, slackSDK, sqsSDK} {
		t.Run(k.name, func(t *testing.T) {
			t.Parallel()
			test(t, k)
		})
	}
}

// deliver runs the program once, as a queue's handler would.
func (k sdk) deliver(t *testing.T, c *http.Client) (string, error) {
	return k.call(worker.WithID(t.Context(), id), c)
}

// finish delivers the message until the program succeeds.
func (k sdk) finish(t *testing.T, c *http.Client) string {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		created, err := k.deliver(t, c)
		if err == nil {
			return created
		}
		require.True(t, time.Now().Before(deadline), "the last error: %v", err)
	}
}

func TestRedelivery(t *testing.T) {
	forEachSDK(t, func(t *testing.T, k sdk) {
		before := newService(t, k.serve)
		first := k.finish(t, before.plain())
		require.NotEqual(t, first, k.finish(t, before.plain()))
		require.Equal(t, counts{writes: 2, effects: 2}, before.counts())

		after := newService(t, k.serve)
		client, _ := after.wrapped(t, k.target)
		for range 5 {
			created, err := k.deliver(t, client)
			require.NoError(t, err)
			require.Equal(t, first, created)
		}
		require.Equal(t, counts{writes: 1, effects: 1}, after.counts())
	})
}

// Stripe's SDK retries with its own key, and GitHub and Slack are asked with the credentials of the
// next call. At SQS, the SDK's retry would be a duplicate, so an operator has to decide.
func TestLostResponse(t *testing.T) {
	forEachSDK(t, func(t *testing.T, k sdk) {
		before := newService(t, k.serve, lose)
		k.finish(t, before.plain())
		require.Equal(t, 2, before.counts().writes)
		if k.name != stripeSDK.name {
			require.Equal(t, 2, before.counts().effects)
		}

		after := newService(t, k.serve, lose)
		client, w := after.wrapped(t, k.target)
		if !k.settles {
			_, err := k.deliver(t, client)
			require.ErrorAs(t, err, new(*intentlog.HeldError))
			_, err = k.deliver(t, client)
			held, ok := errors.AsType[*intentlog.HeldError](err)
			require.True(t, ok, err)

			body := fmt.Sprintf(`{"MessageId":"m1","MD5OfMessageBody":"%x"}`, md5.Sum([]byte("shipped")))
			require.NoError(t, w.Resolve(t.Context(), held.ID, intentlog.Resolution{
				Verdict: intentlog.Confirm, By: "ada", Why: "the consumer has it", Response: &receipt.Response{Body: []byte(body)},
			}))
		}

		require.Equal(t, k.finish(t, newService(t, k.serve).plain()), k.finish(t, client))
		require.Equal(t, 1, after.counts().effects)
	})
}

func TestRefusal(t *testing.T) {
	forEachSDK(t, func(t *testing.T, k sdk) {
		_, want := k.deliver(t, newService(t, k.serve, refuse).plain())
		require.True(t, k.isRefusal(want), want)

		after := newService(t, k.serve, refuse)
		client, _ := after.wrapped(t, k.target)
		_, err := k.deliver(t, client)
		require.True(t, k.isRefusal(err), err)
		require.EqualError(t, err, want.Error())

		_, err = k.deliver(t, client) // This one is replayed.
		require.True(t, k.isRefusal(err), err)
		require.Equal(t, counts{writes: 1}, after.counts())
	})
}

// SQS's SDK makes three attempts, each with a new signature and another order of attributes.
func TestRateLimit(t *testing.T) {
	forEachSDK(t, func(t *testing.T, k sdk) {
		before := newService(t, k.serve, slices.Repeat([]fault{busy}, 10)...)
		_, err := k.deliver(t, before.plain())
		require.True(t, k.isBusy(err), err)
		attempts := before.counts().writes

		after := newService(t, k.serve, slices.Repeat([]fault{busy}, attempts)...)
		client, _ := after.wrapped(t, k.target)
		_, err = k.deliver(t, client)
		require.True(t, k.isBusy(err), err)
		require.Equal(t, before.counts(), after.counts())

		k.finish(t, client)
		require.Equal(t, counts{writes: attempts + 1, effects: 1}, after.counts())
	})
}

// All of the SDK's attempts lose their responses, and it makes up a new key for the next delivery.
func TestStripeRandomKey(t *testing.T) {
	t.Parallel()
	before := newService(t, serveStripe, lose, lose, lose)
	stripeSDK.finish(t, before.plain())
	require.Equal(t, 2, before.counts().effects)

	after := newService(t, serveStripe, lose, lose, lose)
	client, _ := after.wrapped(t, stripeSDK.target)
	require.Equal(t, "pi_1", stripeSDK.finish(t, client))
	require.Equal(t, 1, after.counts().effects)
}

// The release before the wrapping has made the payment, and died before it acknowledged the message.
func TestStripeOwnKey(t *testing.T) {
	t.Parallel()
	s := newService(t, serveStripe)
	first, err := pay(t.Context(), s.plain(), new("charge-order-1"))
	require.NoError(t, err)

	client, w := s.wrapped(t, stripeSDK.target)
	for range 2 {
		again, err := pay(worker.WithID(t.Context(), id), client, new("charge-order-1"))
		require.NoError(t, err)
		require.Equal(t, first, again)
	}
	require.Equal(t, counts{writes: 2, effects: 1}, s.counts())

	got, err := w.Receipt(t.Context(), id, "call")
	require.NoError(t, err)
	require.Equal(t, first, got.Reference)
}

// A consumer shares the producer's client. Its requests are writes, but have no ID.
func TestSQSConsumer(t *testing.T) {
	t.Parallel()
	s := newService(t, serveSQS)
	client, _ := s.wrapped(t, sqsSDK.target)
	sent := sqsSDK.finish(t, client)

	api := newSQS(client)
	got, err := api.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: new(queueURL)})
	require.NoError(t, err)
	require.Len(t, got.Messages, 1)
	require.Equal(t, sent, *got.Messages[0].MessageId)

	_, err = api.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: new(queueURL), ReceiptHandle: got.Messages[0].ReceiptHandle})
	require.NoError(t, err)
	got, err = api.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: new(queueURL)})
	require.NoError(t, err)
	require.Empty(t, got.Messages)
}

// provider.SQSFIFO refuses the program's own deduplication ID, unless HTTP.Key returns it.
func TestSQSOwnDeduplicationID(t *testing.T) {
	t.Parallel()
	target := intentlog.Target{Base: sqsURL, Contract: provider.SQSFIFO()}
	s := newService(t, serveSQS, lose)
	client, _ := s.wrapped(t, target)
	_, err := enqueue(worker.WithID(t.Context(), id), client, new("shipped-order-1"))
	require.ErrorIs(t, err, intent.ErrInvalid)
	require.Zero(t, s.counts())

	target.Contract.HTTP.Key = func(action string) string {
		order, _, _ := strings.Cut(action, "/effect/")
		return "shipped-" + order
	}
	client, _ = s.wrapped(t, target)
	sent, err := enqueue(worker.WithID(t.Context(), id), client, new("shipped-order-1"))
	require.NoError(t, err)
	require.Equal(t, "m1", sent)
	require.Equal(t, counts{writes: 2, effects: 1}, s.counts())
}
