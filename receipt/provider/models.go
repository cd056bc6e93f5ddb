package provider

import (
	"cmp"

	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
)

// OpenAI returns the contract for OpenAI's API, which documents neither idempotency keys nor a
// lookup. Its base URL is https://api.openai.com/v1, so paths look like /responses, without the
// version. Set Target.Auth to intentlog.Bearer with your API key.
//
// The effect of a request is its cost, together with the response that your program acts on. For a
// batch or a background response, the effect is that the work has started. Common validation errors
// reject the action. While the account is over its quota or billing limit, or the key lacks a
// permission, recovery keeps retrying. A request for a model to which the project has no access, or
// that needs a verified organization, is held with [receipt.ReasonForbidden].
//
// A stream has taken effect only if it includes its final event, such as [DONE] or
// response.completed, and no error. If a response has failed, the outcome is unknown.
//
// Sources: https://platform.openai.com/docs/guides/error-codes and
// https://platform.openai.com/docs/api-reference/responses-streaming.
func OpenAI() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Reference: "id",
		HTTP: receipt.HTTP{
			Base:      "https://api.openai.com/v1",
			KeyHeader: "-",
			// Many gateways set X-Request-Id too, but without OpenAI's prefix.
			FromService: func(resp receipt.Response) bool {
				return hasHeader("Openai-Version", "")(resp) || hasHeader("X-Request-Id", "req_")(resp)
			},
			FromServiceHint:    "an OpenAI-Version header, or an X-Request-Id header that begins with req_",
			ParseResponse:      parseOpenAIResponse,
			NoEffect:           []string{"POST /responses/input_tokens", "POST /moderations", "POST /vector_stores/{id}/search"},
			SignificantHeaders: []string{"Openai-Organization", "Openai-Project"},
		},
	})
}

// openAIErrors classifies an error's code, or its type if it has no code.
var openAIErrors = errorCodes{
	final: []string{
		"invalid_request_error", "context_length_exceeded", "model_not_found", "previous_response_not_found", "invalid_prompt",
		"content_policy_violation", "moderation_blocked", "invalid_type", "invalid_value", "missing_required_parameter",
		"unknown_parameter", "unsupported_parameter", "unsupported_value", "invalid_json_schema", "invalid_function_parameters",
		"invalid_image_format", "invalid_image_url", "empty_array", "empty_string", "array_above_max_length", "string_above_max_length",
		"integer_above_max_value", "integer_below_min_value", "decimal_above_max_value", "decimal_below_min_value",
	},
	throttled:    []string{"billing_hard_limit_reached", "insufficient_quota"},
	authMessages: []string{"insufficient permissions"},

	accessMessages: []string{"does not have access to model", "organization must be verified"},
}

// openAIStreamEnds lists the final events of OpenAI's streams. HTTP.StreamEnd can name only one.
var openAIStreamEnds = []string{
	"[DONE]", "response.completed", "response.incomplete", "image_generation.completed", "image_edit.completed",
}

func parseOpenAIResponse(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	if !isSuccess(resp) {
		return nil, openAIErrors.judge(resp, cmp.Or(field(resp.Body, "error.code"), field(resp.Body, "error.type")))
	}

	if httpbody.MediaType(resp.Header.Get("Content-Type")) != "text/event-stream" {
		if field(resp.Body, "object") == "response" && field(resp.Body, "status") == "failed" {
			return nil, unclear("the response has failed: %s", field(resp.Body, "error.message"))
		}
		return nil, nil
	}

	hasEvent := func(names ...string) bool { return new(httpbody.EventScanner).Find(resp.Body, names...) }
	switch {
	case hasEvent("response.failed"):
		return nil, unclear("the response has failed")
	case !hasEvent(openAIStreamEnds...) && httpbody.StreamError(resp.Header, resp.Body) == nil:
		return nil, outcomef(receipt.ReasonTransport, "the stream ended before its final event")
	}
	return nil, nil
}

// Anthropic returns the contract for Anthropic's API, which documents neither idempotency keys nor
// a lookup. Its base URL is https://api.anthropic.com, so paths look like /v1/messages. Send your
// API key in the X-Api-Key header. Version 2 of anthropic-sdk-go sends it as a bearer token instead,
// so with that, use intentlog.Bearer as Target.Auth.
//
// The effect of a request is its cost, together with the response that your program acts on.
// Invalid requests are rejected. Recovery keeps retrying while the API is overloaded (529), and
// while the account is out of credit or over its spending limit. A stream has taken effect only if
// it includes the message_stop event.
//
// Sources: https://platform.claude.com/docs/en/api/errors and
// https://platform.claude.com/docs/en/build-with-claude/streaming.
func Anthropic() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Reference: "id",
		HTTP: receipt.HTTP{
			Base:               "https://api.anthropic.com",
			KeyHeader:          "-",
			FromService:        isFromAnthropic,
			FromServiceHint:    "a Request-Id header that begins with req_",
			ParseResponse:      parseAnthropicResponse,
			StreamEnd:          "message_stop",
			NoEffect:           []string{"POST /v1/messages/count_tokens"},
			SignificantHeaders: []string{"Anthropic-Version", "Anthropic-Beta"},
		},
	})
}

// isFromAnthropic also accepts an error without a request ID, since the API's edge servers send
// some, such as a 413.
func isFromAnthropic(resp receipt.Response) bool {
	isError := !isSuccess(resp) && field(resp.Body, "type") == "error" && field(resp.Body, "error.type") != ""
	return isError || hasHeader("Request-Id", "req_")(resp)
}

// anthropicErrors classifies the types of errors. Anthropic has no finer codes.
var anthropicErrors = errorCodes{
	final:     []string{"invalid_request_error", "not_found_error", "request_too_large"},
	throttled: []string{"billing_error"},
}

// anthropicAccountMessages identify problems with the account that Anthropic reports as an
// invalid_request_error.
var anthropicAccountMessages = []string{"credit balance is too low", "API usage limits", "organization has been disabled"}

func parseAnthropicResponse(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	const statusOverloaded = 529

	message := field(resp.Body, "error.message")
	switch {
	case resp.StatusCode == statusOverloaded:
		return nil, unprocessed(receipt.ReasonThrottled, "the API is overloaded")
	case resp.StatusCode/100 == 4 && containsAny(message, anthropicAccountMessages):
		return nil, unprocessed(receipt.ReasonThrottled, message)
	}
	return nil, anthropicErrors.judge(resp, field(resp.Body, "error.type"))
}
