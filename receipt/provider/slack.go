package provider

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
)

// Slack returns the contract for Slack's Web API, which doesn't support idempotency keys. Its base
// URL is https://slack.com/api, so paths look like /chat.postMessage. Set Target.Auth to
// intentlog.Bearer with your token. That also works for SDKs that send the token in the body, where
// it is not recorded.
//
// Slack reports errors in the body, with the status 200. The common errors of the messaging methods
// reject the action, and recovery keeps retrying after an error about the token. Other errors need
// manual review, and one such as no_permission, access_denied or accesslimited is held with
// [receipt.ReasonForbidden]. not_in_channel rejects the action, so that your program can join the
// channel and post again under a new name. The receipt's Reference is the message's ts.
//
// The lookup finds a message from chat.postMessage among the latest 1,000 in its channel, or the
// first 1,000 in its thread. The request must name the channel by its ID, and one of the values in
// its metadata's event_payload must be the action's ID. The message must have the same metadata,
// and come from the token's user or bot. The token needs the scope to read the channel's history,
// such as channels:history. The lookup stops at the first match, so it doesn't notice a duplicate.
//
// Sources: https://docs.slack.dev/apis/web-api/ and
// https://docs.slack.dev/reference/methods/chat.postMessage.
func Slack() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Lookup:    lookUpSlack,
		Reference: "ts",
		HTTP: receipt.HTTP{
			Base:      "https://slack.com/api",
			KeyHeader: "-",
			FromService: func(resp receipt.Response) bool {
				var body struct{ OK *bool }
				return json.Unmarshal(resp.Body, &body) == nil && body.OK != nil
			},
			FromServiceHint: `JSON with an "ok" field`,
			ParseResponse: func(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
				if resp.StatusCode != http.StatusOK {
					return nil, nil
				}
				return nil, slackError(resp.Body)
			},
			ObjectIsResponse: alwaysResponse,
			NoEffect: []string{
				"/api.test", "/auth.test", "/oauth.v2.access", "/bots.info", "/team.info", "/emoji.list", "/chat.getPermalink",
				"/files.info", "/files.list", "/conversations.history", "/conversations.info", "/conversations.list",
				"/conversations.members", "/conversations.replies", "/users.conversations", "/users.info", "/users.list",
				"/users.lookupByEmail", "/users.profile.get", "/usergroups.list", "/usergroups.users.list", "/reactions.get",
				"/search.messages",
			},
			SecretFields: []string{"token"},
			BearerField:  "token",
		},
	})
}

var slackErrors = errorCodes{
	final: []string{
		// Any method may return these.
		"deprecated_endpoint", "invalid_arg_name", "invalid_arguments", "invalid_array_arg", "invalid_charset",
		"invalid_form_data", "invalid_json", "invalid_post_type", "json_not_object", "method_deprecated", "missing_post_type",
		"unknown_method",

		// These come from the methods for messages, reactions and channels.
		"already_reacted", "cannot_reply_to_message", "cant_delete_message", "cant_update_message", "channel_not_found",
		"edit_window_closed", "invalid_attachments", "invalid_blocks", "invalid_blocks_format", "invalid_metadata_format",
		"invalid_metadata_schema", "invalid_name", "invalid_name_maxlength", "invalid_name_punctuation", "invalid_name_required",
		"invalid_name_specials", "is_archived", "message_not_found", "messages_tab_disabled", "metadata_too_large",
		"msg_too_long", "name_taken", "no_text", "not_in_channel", "restricted_action", "too_many_attachments",
	},
	// The last two are returned while a workspace is being migrated.
	throttled: []string{"ratelimited", "rate_limited", "team_added_to_org", "org_login_required"},
	auth: []string{
		"invalid_auth", "not_authed", "account_inactive", "token_expired", "token_revoked", "missing_scope", "not_allowed_token_type",
	},
	access: []string{"no_permission", "access_denied", "accesslimited", "ekm_access_denied", "team_access_not_granted"},
}

// slackServerErrors may be returned after some or all of the work was done.
var slackServerErrors = []string{"", "fatal_error", "internal_error", "unknown_error", "request_timeout", "service_unavailable"}

// slackError returns what the body of a response proves, or nil if it reports a success.
func slackError(body []byte) error {
	if decode[struct{ OK bool }](body).OK {
		return nil
	}

	switch code := field(body, "error"); {
	case slices.Contains(slackServerErrors, code):
		return outcomef(receipt.ReasonTransport, "error %q", code)
	case slices.Contains(slackErrors.auth, code):
		return unprocessed(receipt.ReasonAuth, code)
	case slices.Contains(slackErrors.throttled, code):
		return unprocessed(receipt.ReasonThrottled, code)
	case slices.Contains(slackErrors.final, code):
		return outcomef(receipt.ErrRejected, "%s", code)
	case slices.Contains(slackErrors.access, code):
		return forbidden(code)
	default:
		// Some codes, such as failed_for_some_users, are returned after a partial effect.
		return unclear("%s", code)
	}
}

// slackMessage is a message, or the request that posts one.
type slackMessage struct {
	Channel  string
	Thread   string `json:"thread_ts"`
	Metadata slackMetadata
	TS, User string
	Bot      string `json:"bot_id"`
}

type slackMetadata struct {
	Type    string         `json:"event_type"`
	Payload map[string]any `json:"event_payload"`
}

// slackMessageOf decodes a request, whose body is either JSON or a form.
func slackMessageOf(r receipt.Request) slackMessage {
	if json.Valid(r.Intent.Payload) {
		return decode[slackMessage](r.Intent.Payload)
	}

	form, _ := url.ParseQuery(string(r.Intent.Payload)) // a malformed form has no metadata to look for
	return slackMessage{
		Channel:  form.Get("channel"),
		Thread:   form.Get("thread_ts"),
		Metadata: decode[slackMetadata]([]byte(form.Get("metadata"))),
	}
}

func lookUpSlack(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	const pages = 5

	want := slackMessageOf(r)
	hasAction := false
	for _, value := range want.Metadata.Payload {
		hasAction = hasAction || value == r.Intent.Action
	}
	if !matches(r, "/chat.postMessage") || !hasAction {
		return nil, receipt.ReasonNoLookup
	}

	var self struct {
		User string `json:"user_id"`
		Bot  string `json:"bot_id"`
	}
	if err := getSlack(ctx, r, "/auth.test", &self); err != nil {
		return nil, err
	}

	method := "/conversations.history"
	query := url.Values{"channel": {want.Channel}, "include_all_metadata": {"true"}, "limit": {"200"}}
	if want.Thread != "" {
		method = "/conversations.replies"
		query.Set("ts", want.Thread)
	}

	for range pages {
		var page struct {
			Messages []json.RawMessage
			Next     struct {
				Cursor string `json:"next_cursor"`
			} `json:"response_metadata"`
		}
		if err := getSlack(ctx, r, method+"?"+query.Encode(), &page); err != nil {
			return nil, err
		}

		for _, object := range page.Messages {
			m := decode[slackMessage](object)
			isOurs := (m.User != "" && m.User == self.User) || (m.Bot != "" && m.Bot == self.Bot)
			if isOurs && reflect.DeepEqual(m.Metadata, want.Metadata) {
				// Rebuild the response of chat.postMessage, so that an SDK can decode it.
				response, err := json.Marshal(map[string]any{"ok": true, "channel": want.Channel, "ts": m.TS, "message": object})
				return found(response), err
			}
		}

		if page.Next.Cursor == "" {
			break
		}
		query.Set("cursor", page.Next.Cursor)
	}
	return nil, receipt.ReasonNoLookup
}

// getSlack is like getJSON, but also fails if the body reports an error.
func getSlack(ctx context.Context, r receipt.Request, path string, v any) error {
	var body json.RawMessage
	if err := getJSON(ctx, r, path, &body); err != nil {
		return err
	}

	switch err := slackError(body); {
	case errors.Is(err, receipt.ErrRejected), errors.Is(err, receipt.ReasonUnclearRefusal),
		errors.Is(err, receipt.ReasonForbidden), field(body, "error") == "missing_scope":
		// Slack has refused the lookup, which says nothing about the action.
		return outcomef(receipt.ReasonNoLookup, "%s", field(body, "error"))
	case err != nil:
		return err
	}
	return httpbody.Unmarshal(body, v)
}
