package provider_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/bothapis"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store/memstore"
)

// A permission lapses for ten minutes. Its requests wait for an operator, whatever InDoubt says, and
// don't open the circuit breaker for the others.
func TestErrorAboutOneResource(t *testing.T) {
	t.Parallel()
	settings := map[string]intentlog.InDoubt{"default": 0, "AtLeastOnce": intentlog.AtLeastOnce, "AtMostOnce": intentlog.AtMostOnce}
	for contract, phrases := range map[string][]string{
		"slack":  {"no_permission", "ekm_access_denied", `"access_denied"`, "accesslimited"},
		"openai": {"does not have access", "must be verified"},
		"sqs":    {"you do not have access", "on resource", "KmsDisabled", "KMS.AccessDenied"},
		"s3":     {"KMS.Disabled"},
		"stripe": {"test mode key"},
		"resend": {"domain is not verified", "not authorized to send"},
		"ses": {
			"address is not verified", "MailFromDomainNotVerified", "on resource", "MAIL_FROM",
			"ACCOUNT_SUSPENDED", "ACCOUNT_THROTTLED", "ACCOUNT_DAILY", "CONFIGURATION_SET_SENDING_PAUSED", `[{"Status":"TRANSIENT_FAILURE"`,
		},
	} {
		for _, phrase := range phrases {
			for setting, inDoubt := range settings {
				bothapis.Run(t, contract+"/"+phrase+"/"+setting, func(t *testing.T, api bothapis.API) {
					refusal := firstRow(t, contract, func(r row) bool { return strings.Contains(r.steps[0], phrase) })
					success := firstRow(t, contract, func(r row) bool { return strings.HasPrefix(r.verdict, "confirmed") })
					lapse(t, api, intentlog.Target{Contract: contracts[contract](), InDoubt: inDoubt}, refusal, success)
				})
			}
		}
	}
}

// An entry's Error has the recipient's address, which doesn't belong in a hold's message.
func TestSESBulkQuotesOnlyStatus(t *testing.T) {
	body := `{"BulkEmailEntryResults":[{"Status":"MESSAGE_REJECTED","Error":"ann@example.com is not verified"},{"Status":"ACCOUNT_THROTTLED"}]}`
	_, err := contracts["ses"]().HTTP.ParseResponse(receipt.Request{}, receipt.Response{StatusCode: http.StatusOK, Body: []byte(body)})
	require.EqualError(t, err, "no email was sent: entry 1 of 2 has the status MESSAGE_REJECTED")
}

func lapse(t *testing.T, api bothapis.API, target intentlog.Target, refusal, success row) {
	const refused, healthy = 20, 39
	current := refusal
	sent := 0
	target.Base = "https://service.test"
	target.Transport = transport(func(req *http.Request) (*http.Response, error) {
		if req.Method != http.MethodGet {
			sent++
		}
		return current.response(current.steps[0])
	})
	log := memstore.New(nil)
	p := api.Open(t, log, target)

	for i := range refused {
		require.Equal(t, "held forbidden", verdictOf(p.Do(fmt.Sprint("refused-", i), name, refusal.intent())))
	}
	current = success
	for i := range healthy {
		_, err := p.Do(fmt.Sprint("healthy-", i), name, success.intent())
		require.NoError(t, err)
	}

	for _, wait := range []time.Duration{10 * time.Minute, 31 * 24 * time.Hour} {
		time.Sleep(wait)
		p.Recover("refused-0")
		require.Equal(t, "held forbidden", verdictOf(p.Receipt("refused-0", name)))
		require.Equal(t, refused+healthy, sent)
	}

	_, err := p.Receipt("refused-0", name)
	held, _ := errors.AsType[*intentlog.HeldError](err)
	require.NoError(t, recovery.Resolve(t.Context(), log, held.ID, intentlog.Resolution{Verdict: intentlog.Resend, By: "ada", Why: "permitted again"}))
	p.Recover("refused-0")
	_, err = p.Receipt("refused-0", name)
	require.NoError(t, err)
	require.Equal(t, refused+healthy+1, sent)
}

// A lookup that lacks a permission only delays a retry that the key makes safe.
func TestForbiddenLookup(t *testing.T) {
	bothapis.Run(t, "resend", func(t *testing.T, api bothapis.API) {
		var lookupErr error = receipt.ReasonForbidden
		contract := contracts["resend"]()
		contract.Lookup = func(context.Context, receipt.Request) (*receipt.Receipt, error) { return nil, lookupErr }

		email := row{request: "POST /emails {}", steps: []string{"lost", `200 {"id":"e1"}`}}
		sent := 0
		p := api.Open(t, memstore.New(nil), intentlog.Target{Contract: contract, Transport: transport(func(*http.Request) (*http.Response, error) {
			sent++
			return email.response(email.steps[sent-1])
		})})
		require.Equal(t, "held unexpected_response", verdictOf(p.Do(job, name, email.intent())))

		lookupErr = receipt.ErrAbsent
		time.Sleep(time.Hour)
		p.Recover(job)
		require.Equal(t, "confirmed e1", verdictOf(p.Receipt(job, name)))
		require.Equal(t, 2, sent)
	})
}

func firstRow(t *testing.T, contract string, match func(row) bool) row {
	for _, r := range readTable(t, contract) {
		if match(r) {
			return r
		}
	}
	t.Fatalf("%s.txt has no such case", contract)
	return row{}
}
