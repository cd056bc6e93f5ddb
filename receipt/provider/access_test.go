package provider_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/test/bothapis"
	"github.com/intentlog/intentlog/store/memstore"
)

// Errors about one resource don't open the circuit breaker for the others.
func TestErrorAboutOneResource(t *testing.T) {
	for contract, phrases := range map[string][]string{
		"slack":  {"no_permission", "ekm_access_denied"},
		"openai": {"does not have access", "must be verified"},
		"sqs":    {"you do not have access", "on resource", "KmsDisabled"},
		"stripe": {"test mode key"},
		"resend": {"domain is not verified", "not authorized to send"},
		"ses":    {"MailFromDomainNotVerified", "on resource"},
	} {
		for _, phrase := range phrases {
			bothapis.Run(t, contract+"/"+phrase, func(t *testing.T, api bothapis.API) {
				refusal := firstRow(t, contract, func(r row) bool { return strings.Contains(r.steps[0], phrase) })
				success := firstRow(t, contract, func(r row) bool { return strings.HasPrefix(r.verdict, "confirmed") })

				current := refusal
				sent := 0
				service := transport(func(req *http.Request) (*http.Response, error) {
					if req.Method != http.MethodGet {
						sent++
					}
					return current.response(current.steps[0])
				})
				p := api.Open(t, memstore.New(nil), intentlog.Target{Contract: contracts[contract](), Base: "https://service.test", Transport: service})

				for i := range 20 {
					require.Equal(t, "held unclear_refusal", verdictOf(p.Do(fmt.Sprint("refused-", i), name, refusal.intent())))
				}
				current = success
				for i := range 39 {
					_, err := p.Do(fmt.Sprint("healthy-", i), name, success.intent())
					require.NoError(t, err)
				}

				time.Sleep(time.Hour)
				p.Recover("refused-0")
				require.Equal(t, 20+39, sent)
			})
		}
	}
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
