package provider

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/headers"
	"github.com/intentlog/intentlog/receipt"
)

// GitHub returns the contract for GitHub's REST API, which doesn't support idempotency keys. Its
// base URL is https://api.github.com, so paths look like /repos/OWNER/REPO/issues. For GitHub
// Enterprise Server, set Target.Base to https://HOST/api/v3. Set Target.Auth to intentlog.Bearer
// with a token.
//
// A 404, a 410 and most failed validations reject the action. GitHub also answers 404 if the token
// has no access to a private repository. Recovery retries after a rate limit, and when GitHub asks
// it to. It also retries for the first ten minutes if a validation fails because GitHub can't find
// the issue, which happens just after the issue was created.
//
// The receipt's Reference is the object's id, not its number. A 202, as for a fork, confirms the
// action, but means only that GitHub has started the work. For a deployment, a 202 means that
// GitHub has merged the default branch instead of deploying, so the action is held.
//
// The lookup finds a new issue or pull request among the latest 1,000, and a comment among the
// first 3,000 of its issue. The request's title or body must contain the action's ID as a separate
// word, for example in an HTML comment. The object must have the same title and body, and the
// token's user as its author. With an installation token, any app counts as the author. The lookup
// stops at the first match, so it doesn't notice a duplicate.
//
// Sources: https://docs.github.com/en/rest/using-the-rest-api/troubleshooting-the-rest-api,
// https://docs.github.com/en/rest/using-the-rest-api/rate-limits-for-the-rest-api and
// https://docs.github.com/en/rest/issues.
func GitHub() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Lookup:    lookUpGitHub,
		Reference: "id",
		HTTP: receipt.HTTP{
			Base:            "https://api.github.com",
			KeyHeader:       "-",
			FromService:     hasHeader("X-Github-Request-Id", ""),
			FromServiceHint: "an X-GitHub-Request-Id header",
			ParseResponse:   parseGitHubResponse,
			// A pull request from a list lacks some details, such as the number of commits.
			ObjectIsResponse: alwaysResponse,
			FinalStatuses:    []int{http.StatusNotFound, http.StatusGone}, // these have no codes, and only one meaning
			NoEffect:         []string{"POST /app/installations/{id}/access_tokens", "POST /markdown", "POST /markdown/raw"},
		},
	})
}

// Only GitHub's validation errors have codes. Other errors are recognized by their messages.
var (
	// gitHubFinalCodes omits "custom", which GitHub also uses for temporary conditions.
	gitHubFinalCodes = []string{"already_exists", "invalid", "missing", "missing_field", "unprocessable"}

	gitHubFinalMessages = []string{
		"Problems parsing JSON", "Body should be a JSON object", "Invalid request.", "Reference already exists",
		"Reference does not exist", "Pull Request is not mergeable", "Head branch was modified", "A pull request already exists",
		"No commits between",
	}
	gitHubRetryMessages = []string{"Base branch was modified", "was submitted too quickly"}
)

func parseGitHubResponse(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	switch {
	case resp.StatusCode/100 == 4:
		return nil, judgeGitHubError(r, resp)
	case resp.StatusCode == http.StatusAccepted && matches(r, "POST /repos/{owner}/{repo}/deployments"):
		return nil, unclear("GitHub merged the default branch and created no deployment; send the request again, or set auto_merge to false")
	case isSuccess(resp) && matches(r, "POST /graphql"):
		// A mutation may have run in part.
		if failures := decode[struct{ Errors []struct{ Message string } }](resp.Body).Errors; len(failures) > 0 {
			return nil, unclear("%s", failures[0].Message)
		}
	}
	return nil, nil
}

// judgeGitHubError returns what a 4xx response proves, or nil to decide by the status.
func judgeGitHubError(r receipt.Request, resp receipt.Response) error {
	message := field(resp.Body, "message")
	_, namesWait := headers.RetryAfter(http.Header{"Retry-After": resp.Header.Values("Retry-After")})
	isRateLimit := namesWait || strings.Contains(message, "rate limit")
	if (resp.StatusCode == http.StatusForbidden && isRateLimit) || containsAny(message, gitHubRetryMessages) {
		return unprocessed(receipt.ReasonThrottled, message)
	}

	// An element of "errors" is usually an object, but sometimes just a string.
	details := decode[struct{ Errors []json.RawMessage }](resp.Body).Errors
	allFinal := len(details) > 0
	for _, detail := range details {
		if containsAny(string(detail), gitHubRetryMessages) {
			return unprocessed(receipt.ReasonThrottled, message+": "+string(detail))
		}
		if mayBeGitHubLag(r, detail) {
			return unprocessed(receipt.ReasonThrottled, message+": "+field(detail, "message"))
		}

		isFinal := slices.Contains(gitHubFinalCodes, field(detail, "code")) || containsAny(field(detail, "message"), gitHubFinalMessages)
		allFinal = allFinal && isFinal
	}

	switch {
	case containsAny(message, gitHubFinalMessages):
		return outcomef(receipt.ErrRejected, "status %d: %s", resp.StatusCode, message)
	case allFinal && resp.StatusCode == http.StatusUnprocessableEntity:
		return outcomef(receipt.ErrRejected, "status %d: %s: %s", resp.StatusCode, message, details[0])
	}
	return nil
}

// mayBeGitHubLag reports whether an error may only mean that an issue is too new for all of
// GitHub's servers to know it. The issue is older than the request that names it, so after a while
// the same error means a wrong number.
func mayBeGitHubLag(r receipt.Request, detail []byte) bool {
	const maxLag = 10 * time.Minute
	isUnknown := containsAny(field(detail, "message"), []string{"Could not resolve to a node", "Issue not found"})
	return isUnknown && (r.Recorded.IsZero() || time.Since(r.Recorded) < maxLag)
}

// gitHubPost is an issue, pull request or comment, or the request that creates one.
type gitHubPost struct {
	Title, Body string
	User        gitHubUser
	PullRequest json.RawMessage `json:"pull_request"` // set for a pull request in a list of issues
}

type gitHubUser struct{ Login, Type string }

func lookUpGitHub(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	const pageSize = 100

	query := url.Values{"per_page": {strconv.Itoa(pageSize)}}
	var pages int
	switch {
	case matches(r, "POST /repos/{owner}/{repo}/issues", "POST /repos/{owner}/{repo}/pulls"):
		query.Set("state", "all")
		pages = 10 // newest first
	case matches(r, "POST /repos/{owner}/{repo}/issues/{number}/comments"):
		pages = 30 // oldest first, whatever the query says
	default:
		return nil, receipt.ReasonNoLookup
	}

	want := decode[gitHubPost](r.Intent.Payload)
	if !hasWord(want.Title+"\n"+want.Body, r.Intent.Action) {
		return nil, receipt.ReasonNoLookup
	}

	isAuthor, err := gitHubAuthor(ctx, r)
	if err != nil {
		return nil, err
	}

	for page := 1; page <= pages; page++ {
		query.Set("page", strconv.Itoa(page))
		var objects []json.RawMessage
		if err := getJSON(ctx, r, pathOf(r)+"?"+query.Encode(), &objects); err != nil {
			return nil, err
		}

		for _, object := range objects {
			post := decode[gitHubPost](object)
			if post.hasTextOf(want) && post.PullRequest == nil && isAuthor(post.User) {
				return found(object), nil
			}
		}
		if len(objects) < pageSize {
			break
		}
	}
	return nil, receipt.ReasonNoLookup
}

func (p gitHubPost) hasTextOf(other gitHubPost) bool {
	return strings.TrimSpace(p.Title) == strings.TrimSpace(other.Title) && strings.TrimSpace(p.Body) == strings.TrimSpace(other.Body)
}

// gitHubAuthor returns a function that reports whether the target's token can post as a user.
func gitHubAuthor(ctx context.Context, r receipt.Request) (func(gitHubUser) bool, error) {
	resp, err := r.Get(ctx, "/user")
	login := field(resp.Body, "login")

	switch {
	case resp.StatusCode == http.StatusForbidden && strings.Contains(field(resp.Body, "message"), "not accessible by integration"):
		return func(u gitHubUser) bool { return u.Type == "Bot" }, nil
	case err != nil:
		return nil, err
	case login == "":
		return nil, errors.New("GET /user returned no login")
	}
	return func(u gitHubUser) bool { return u.Login == login }, nil
}

// hasWord reports whether text contains an action's ID as a separate word. For example, 1/mail is
// found neither in 11/mail nor in 1/mail-2.
func hasWord(text, action string) bool {
	return regexp.MustCompile(`(^|[^\w.:/~-]|<!--)` + regexp.QuoteMeta(action) + `[.:]?($|[^\w.:/~-]|-->)`).MatchString(text)
}
