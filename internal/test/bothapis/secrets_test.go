package bothapis

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/memstore"
)

const (
	random = "51Hq7Zk2VbX9rT4mXwPa8LcN"
	token  = "sk_live_" + random
)

func TestPartOfCredentialInError(t *testing.T) {
	const user, scope = "billing@shop.example.com", "eu-central-1/execute-api"
	inQuery := func(r *http.Request) error {
		r.URL.RawQuery = "api_key=" + token
		return nil
	}

	for kind, row := range map[string]struct {
		auth     func(*http.Request) error
		quoted   string
		isSecret bool
	}{
		"bearer":        {intentlog.Bearer(token), random, true},
		"middle":        {intentlog.Bearer(token), random[3:19], true},
		"header":        {intentlog.HeaderAuth("X-Api-Key", token), random, true},
		"password":      {intentlog.BasicAuth(user, token), random, true},
		"key as user":   {intentlog.BasicAuth(token, ""), random, true},
		"named":         {intentlog.HeaderAuth("Authorization", "Token token="+token), random, true},
		"cookie":        {intentlog.HeaderAuth("Cookie", "lang=en; session="+token), random, true},
		"query":         {inQuery, random, true},
		"body":          {intentlog.BodyField("api_key", token), random, true},
		"user":          {intentlog.BasicAuth(user, token), "sales@shop.example.com", false},
		"user's header": {intentlog.HeaderAuth("X-Auth-Email", user), "sales@shop.example.com", false},
		"scope":         {intentlog.HeaderAuth("Authorization", "AWS4-HMAC-SHA256 Credential=AKIA/20000101/"+scope+"/aws4_request, Signature=ab"), scope, false},
		"other header":  {intentlog.HeaderAuth("X-Tenant", "acme-corporation-europe"), "acme-corporation-asia", false},
	} {
		for _, status := range []int{200, 400, 401} {
			Run(t, fmt.Sprint(kind, "/", status), func(t *testing.T, api API) {
				s := &service{write: reply{status: status, body: `{"error":"unknown: ` + row.quoted + `."}`}}
				log := memstore.New(nil)
				target := s.target(receipt.Contract{HTTP: receipt.HTTP{SecretFields: []string{"api_key"}}})
				target.Auth = row.auth

				_, err := api.Open(t, log, target).Do(job, name, order)
				if !row.isSecret {
					require.ErrorContains(t, err, row.quoted)
					return
				}
				require.ErrorContains(t, err, "unknown: "+strings.Repeat("x", len(row.quoted))+".")
				require.NotContains(t, recorded(t, log), row.quoted)
			})
		}
	}
}

func TestCredentialInSuccess(t *testing.T) {
	const user = "billing@shop.example.com"
	object := func(key string) string {
		return `{"id":7,"key":"` + key + `","sibling":"` + token[:20] + `","user":"` + user + `","tenant":"acme-corporation"}`
	}

	for kind, auth := range map[string]func(*http.Request) error{"bearer": intentlog.Bearer(token), "basic": intentlog.BasicAuth(user, token)} {
		for source, write := range map[string]reply{
			"response": {body: object(token), header: "Location: /keys/" + token},
			"lookup":   {isLost: true},
		} {
			Run(t, kind+"/"+source, func(t *testing.T, api API) {
				s := &service{write: write, read: reply{body: `{"tickets":[` + object(token) + `]}`}}
				log := memstore.New(nil)
				target := s.target(receipt.Contract{Reference: "id", Lookup: findByKey})
				target.Auth = func(r *http.Request) error {
					r.Header.Set("X-Tenant", "acme-corporation")
					return auth(r)
				}

				p := api.Open(t, log, target)
				got, err := p.Do(job, name, order)
				require.NoError(t, err)
				if source == "response" || p.Worker != nil { // Otherwise Do has read the log after a pass of Recover.
					require.Equal(t, object(token), string(got.Body))
				}

				got, err = p.Do(job, name, order)
				require.NoError(t, err)
				require.Equal(t, object(strings.Repeat("x", len(token))), string(got.Body))
				require.NotContains(t, recorded(t, log), token)
				require.EqualValues(t, 1, s.writes.Load())
			})
		}
	}

	Run(t, "the user's name in a pending object", func(t *testing.T, api API) {
		const shop = "shop-berlin-01"
		s := &service{write: reply{body: `{"url":"` + shop + `/7","status":"processing"}`, header: "Location: /" + shop + "/7"}}
		log := memstore.New(nil)
		target := s.target(receipt.Contract{ParseObject: receipt.ByField("status", map[string]error{"processing": receipt.ErrPending})})
		target.Auth = intentlog.BasicAuth(shop, "")

		var pending *intentlog.PendingError
		_, err := api.Open(t, log, target).Do(job, name, order)
		require.ErrorAs(t, err, &pending)
		require.Equal(t, s.write.body, string(pending.Receipt.Body))
		require.Equal(t, "/"+shop+"/7", pending.Receipt.Header.Get("Location"))
		require.NotContains(t, recorded(t, log), shop)
	})
}
