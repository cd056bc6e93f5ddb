package provider

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// GitHub returns the contract of GitHub's REST API, which has no idempotency keys. The
// lookup searches the latest 100 items, such as issues or comments, for one that
// contains the action's ID as a separate word. A 403 can mean a rate limit.
//
// https://docs.github.com/en/rest/using-the-rest-api/troubleshooting-the-rest-api,
// https://docs.github.com/en/rest/using-the-rest-api/rate-limits-for-the-rest-api
func GitHub() receipt.Contract {
	return receipt.Contract{
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			if r.Intent.Method != "POST" {
				return nil, receipt.ReasonNoLookup
			}
			return findInList(ctx, r, r.Intent.Path+"?state=all&sort=created&direction=desc&per_page=100", "", "id")
		},
		HTTP: receipt.HTTP{
			Base: "https://api.github.com", KeyHeader: "-", FinalStatuses: []int{400, 404, 410, 422},
			KeepHeaders: []string{"X-Github-Request-Id"},
			ParseResponse: referenceAt("id", func(a receipt.Response) error {
				if a.Code == 403 && (a.Header.Get("Retry-After") != "" || a.Header.Get("X-Ratelimit-Remaining") == "0") {
					return throttled(text(a.Body, "message"))
				}
				return nil
			}),
		},
	}
}

// GraphQL returns the contract of a GraphQL endpoint at the given URL. Queries have no
// effects and are not recorded. A response with errors and no data means that nothing
// was executed. If it has both, the outcome is unknown.
//
// https://spec.graphql.org/October2021/#sec-Response-Format
func GraphQL(url string) receipt.Contract {
	return receipt.Contract{HTTP: receipt.HTTP{
		Base: url, FinalStatuses: []int{400},
		IsQuery: func(in intent.Intent) bool {
			var doc struct{ Query, OperationName string }
			if json.Unmarshal(in.Payload, &doc) != nil || doc.Query == "" {
				return false
			}
			return !strings.Contains(doc.Query, "mutation") // every mutation contains the word
		},
		ParseResponse: func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
			var doc struct {
				Data   json.RawMessage
				Errors []struct{ Message string }
			}
			switch err := json.Unmarshal(a.Body, &doc); {
			case a.Code != 200:
				return nil, nil
			case err != nil:
				return nil, fmt.Errorf("%w: not a GraphQL response", receipt.ReasonUnexpectedResponse)
			case len(doc.Errors) == 0:
				return &receipt.Receipt{}, nil
			case doc.Data == nil:
				return nil, fmt.Errorf("%w: %s", receipt.ErrRejected, doc.Errors[0].Message)
			}
			return nil, fmt.Errorf("%w: %s", receipt.ReasonUnclearRefusal, doc.Errors[0].Message)
		},
	}}
}

// OpenAI returns the contract of OpenAI's API, which documents neither idempotency keys
// nor a lookup. The effect of a call is its cost, and the response that your program
// uses.
//
// https://platform.openai.com/docs/guides/error-codes
func OpenAI() receipt.Contract {
	return receipt.Contract{HTTP: receipt.HTTP{
		Base: "https://api.openai.com/v1", KeyHeader: "-", FinalStatuses: []int{400, 404, 422},
		SignificantHeaders: []string{"Openai-Organization", "Openai-Project"}, KeepHeaders: []string{"X-Request-Id"},
	}}
}

// Anthropic returns the contract of Anthropic's API, which is like that of [OpenAI].
// Its streams end with the event message_stop.
//
// https://platform.claude.com/docs/en/api/errors,
// https://platform.claude.com/docs/en/build-with-claude/streaming
func Anthropic() receipt.Contract {
	return receipt.Contract{HTTP: receipt.HTTP{
		Base: "https://api.anthropic.com", KeyHeader: "-", FinalStatuses: []int{400, 402, 404, 413}, StreamEnd: "message_stop",
		SignificantHeaders: []string{"Anthropic-Version", "Anthropic-Beta"}, KeepHeaders: []string{"Request-Id"},
		SafePaths: []string{"/v1/messages/count_tokens"},
	}}
}
