package proxy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/duration"
	"github.com/intentlog/intentlog/internal/history"
	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/internal/httpcall"
	"github.com/intentlog/intentlog/internal/httpreq"
	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/internal/pattern"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
)

// config is a parsed and validated configuration file.
type config struct {
	token     string
	retention time.Duration
	targets   intentlog.Targets
	services  map[string]*httpcall.Service // the same targets, for requests that aren't recorded
}

func readConfig(path string) (*config, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	c, err := parseConfig(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

func parseConfig(text []byte) (*config, error) {
	var file struct {
		Token     string                `json:"token"`
		Retention retention             `json:"retention"`
		Targets   map[string]targetJSON `json:"targets"`
	}
	if err := decodeStrictly(text, &file); err != nil {
		return nil, err
	}

	if err := duration.Check("retention", time.Duration(file.Retention), history.MinRetention); err != nil {
		return nil, err
	}

	token, err := expand(file.Token)
	switch {
	case err != nil:
		return nil, fmt.Errorf("token: %w", err)
	case token == "":
		return nil, errors.New(`no token: add "token": "${PROXY_TOKEN}", a secret that each client must send`)
	case len(file.Targets) == 0:
		return nil, errors.New(`no targets: add at least one, as in "targets": {"payments": {"contract": "Stripe"}}`)
	}

	c := &config{token: token, retention: time.Duration(file.Retention), targets: intentlog.Targets{}, services: map[string]*httpcall.Service{}}
	for name, t := range file.Targets {
		if name == "" || name == "-" {
			return nil, fmt.Errorf("target name %s is reserved; choose another", ids.Quote(name))
		}
		target, err := t.target()
		c.targets[name] = target
		c.services[name] = &httpcall.Service{Contract: target.Contract, Base: target.Base, Auth: target.Auth}
		if err == nil {
			err = errors.Join(target.Contract.Check(), c.services[name].Check())
		}
		if err != nil {
			return nil, fmt.Errorf("target %s: %w", ids.Quote(name), err)
		}
	}
	return c, nil
}

// targetJSON is the JSON form of an [intentlog.Target].
type targetJSON struct {
	Contract  json.RawMessage `json:"contract"` // the name of a built-in contract, or a contractJSON
	Base      string          `json:"base"`
	InDoubt   string          `json:"in_doubt"`
	Parallel  int             `json:"parallel"`
	PerSecond float64         `json:"per_second"`

	// Credentials, which may refer to environment variables and files.
	Headers    map[string]string `json:"headers"`
	Basic      string            `json:"basic"` // USER:PASSWORD
	BodyFields map[string]string `json:"body_fields"`
}

func (t targetJSON) target() (target intentlog.Target, err error) {
	target = intentlog.Target{Auth: t.auth, Parallel: t.Parallel, PerSecond: t.PerSecond}
	target.Base, err = expand(t.Base)
	if err != nil {
		return target, err
	}

	target.Contract, err = parseContract(t.Contract)
	if err != nil {
		return target, fmt.Errorf("contract: %w", err)
	}

	target.Contract.HTTP.SecretFields = slices.AppendSeq(target.Contract.HTTP.SecretFields, maps.Keys(t.BodyFields))
	switch t.InDoubt {
	case "":
	case "at_least_once":
		target.InDoubt = intentlog.AtLeastOnce
	case "at_most_once":
		target.InDoubt = intentlog.AtMostOnce
	default:
		return target, fmt.Errorf("in_doubt is %s; use at_least_once or at_most_once, or omit it to hold the action", ids.Quote(t.InDoubt))
	}

	// If clients bring their own credentials, a 401 concerns only one of them. Leaving Auth unset
	// keeps it from delaying the whole target.
	if len(t.Headers)+len(t.BodyFields) == 0 && t.Basic == "" {
		target.Auth = nil
	}

	// Sign a dummy request, so that a missing variable or file is reported at startup.
	return target, t.auth(&http.Request{Header: http.Header{}})
}

// auth adds the credentials to a request. It reads their files each time, so that they can be
// rotated without a restart.
func (t targetJSON) auth(r *http.Request) error {
	for name, value := range t.Headers {
		value, err := expand(value)
		if err != nil {
			return err
		}
		r.Header.Set(name, value)
	}

	for _, name := range slices.Sorted(maps.Keys(t.BodyFields)) { // Sorted, so that a retry has the same bytes.
		value, err := expand(t.BodyFields[name])
		if err == nil {
			err = httpreq.SetField(r, name, value)
		}
		if err != nil {
			return err
		}
	}

	basic, err := expand(t.Basic)
	if err == nil && basic != "" {
		user, password, _ := strings.Cut(basic, ":")
		r.SetBasicAuth(user, password)
	}
	return err
}

// builtInContracts maps names to the contracts of package provider.
var builtInContracts = map[string]func() receipt.Contract{
	"Adyen": provider.Adyen, "Anthropic": provider.Anthropic, "SQSFIFO": provider.SQSFIFO, "GitHub": provider.GitHub, "OpenAI": provider.OpenAI,
	"PagerDuty": provider.PagerDuty, "PayPal": provider.PayPal, "Resend": provider.Resend, "S3": provider.S3, "SES": provider.SES,
	"SQS": provider.SQS, "SendGrid": provider.SendGrid, "Slack": provider.Slack, "Stripe": provider.Stripe, "Twilio": provider.Twilio,
}

// parseContract parses the name of a built-in contract, or a contractJSON. If text is nil, it
// returns the contract that guarantees nothing.
func parseContract(text json.RawMessage) (receipt.Contract, error) {
	if text == nil {
		return receipt.Contract{}, nil
	}

	var name string
	if json.Unmarshal(text, &name) != nil {
		var own contractJSON
		if err := decodeStrictly(text, &own); err != nil {
			return receipt.Contract{}, err
		}
		return own.contract()
	}
	if builtIn := builtInContracts[name]; builtIn != nil {
		return builtIn(), nil
	}
	return receipt.Contract{}, fmt.Errorf("%s isn't a built-in contract; describe your own in an object, or use one of %s", ids.Quote(name), strings.Join(slices.Sorted(maps.Keys(builtInContracts)), ", "))
}

// contractJSON is the JSON form of a [receipt.Contract].
type contractJSON struct {
	promisesJSON
	Endpoints []struct {
		Patterns []string `json:"patterns"`
		promisesJSON
	} `json:"endpoints"`

	KeyHeader          string   `json:"key_header"`
	SignificantHeaders []string `json:"significant_headers"`
	NoEffect           []string `json:"no_effect"`

	RetryStatuses []int  `json:"retry_statuses"`
	FinalStatuses []int  `json:"final_statuses"`
	ServiceHeader string `json:"service_header"` // a header that a gateway's responses lack

	Reference    string            `json:"reference"`
	StatusField  string            `json:"status_field"`
	Outcomes     map[string]string `json:"outcomes"` // by the value of StatusField
	PendingLimit Duration          `json:"pending_limit"`
	Trust2xx     []string          `json:"trust_2xx"` // patterns of the requests for which any 2xx is a success

	ObjectIsResponse bool `json:"object_is_response"`
}

type promisesJSON struct {
	KeyTTL     Duration `json:"key_ttl"`
	Replays    bool     `json:"replays"`
	Repeatable bool     `json:"repeatable"`
}

func (j contractJSON) contract() (receipt.Contract, error) {
	c := receipt.Contract{
		KeyTTL: time.Duration(j.KeyTTL), Replays: j.Replays, Repeatable: j.Repeatable, Reference: j.Reference, PendingLimit: time.Duration(j.PendingLimit),
		HTTP: receipt.HTTP{
			KeyHeader: j.KeyHeader, SignificantHeaders: j.SignificantHeaders, NoEffect: j.NoEffect,
			RetryStatuses: j.RetryStatuses, FinalStatuses: j.FinalStatuses,
		},
	}

	for _, e := range j.Endpoints {
		c.Endpoints = append(c.Endpoints, receipt.Endpoint{Patterns: e.Patterns, KeyTTL: time.Duration(e.KeyTTL), Replays: e.Replays, Repeatable: e.Repeatable})
	}
	if j.ObjectIsResponse {
		c.HTTP.ObjectIsResponse = func(receipt.Request, []byte) bool { return true }
	}
	if j.ServiceHeader != "" {
		if !httpguts.ValidHeaderFieldName(j.ServiceHeader) {
			return c, fmt.Errorf("service_header %s is not the name of a header; give only the name, such as Request-Id", ids.Quote(j.ServiceHeader))
		}
		c.HTTP.FromService = func(resp receipt.Response) bool { return resp.Header.Get(j.ServiceHeader) != "" }
		c.HTTP.FromServiceHint = "the header " + j.ServiceHeader + " (service_header)"
	}
	if len(j.Trust2xx) > 0 {
		for _, text := range j.Trust2xx {
			if _, err := pattern.Parse(text); err != nil {
				return c, fmt.Errorf("trust_2xx: %w", err)
			}
		}
		c.HTTP.ParseResponse = j.parseResponse
	}
	if (j.StatusField == "") != (len(j.Outcomes) == 0) {
		return c, errors.New("status_field and outcomes must be set together")
	}

	outcomes := map[string]error{}
	for value, name := range j.Outcomes {
		outcome, ok := map[string]error{"confirmed": nil, "pending": receipt.ErrPending, "rejected": receipt.ErrRejected}[name]
		if !ok {
			return c, fmt.Errorf("outcomes maps %s to %s; use confirmed, pending or rejected", ids.Quote(value), ids.Quote(name))
		}
		outcomes[value] = outcome
	}
	if j.StatusField != "" {
		c.ParseObject = receipt.ByField(j.StatusField, outcomes)
	}
	return c, nil
}

// parseResponse implements trust_2xx. A stream that ends in an error is still no success.
func (j contractJSON) parseResponse(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	isListed := pattern.MatchAny(j.Trust2xx, pattern.Request{Method: r.Intent.Method, Path: r.Intent.Path, Header: r.Intent.Header})
	if isListed && resp.StatusCode/100 == 2 && httpbody.StreamError(resp.Header, resp.Body) == nil {
		return &receipt.Receipt{}, nil
	}
	return nil, nil
}

// Duration is a [time.Duration] that may be given in days.
type Duration time.Duration

// UnmarshalText parses a non-negative duration, such as 90m or 30d.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := duration.Parse(string(text))
	*d = Duration(parsed)
	return err
}

// retention is a [Duration] after which jobs are deleted.
type retention time.Duration

// UnmarshalText refuses bare minutes, which may be meant as months.
func (r *retention) UnmarshalText(text []byte) error {
	parsed, err := duration.ParseRetention(string(text))
	if err != nil {
		return fmt.Errorf("retention: %w", err)
	}
	*r = retention(parsed)
	return nil
}

// decodeStrictly is like [json.Unmarshal], but an unknown field is an error.
func decodeStrictly(text []byte, v any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(v); err != nil {
		if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
			return errors.New("json: unknown field " + ids.Quote(strings.Trim(name, `"`)))
		}
		return err
	}
	if _, err := decoder.Token(); err != io.EOF {
		return errors.New("unexpected text follows the JSON value")
	}
	return nil
}

var variable = regexp.MustCompile(`\$\{[^}]*\}`)

// expand replaces ${NAME} with an environment variable, and ${/a/file} with a file's contents.
func expand(value string) (text string, err error) {
	text = variable.ReplaceAllStringFunc(value, func(match string) string {
		name := match[len("${") : len(match)-len("}")]
		if strings.HasPrefix(name, "/") {
			contents, readErr := os.ReadFile(name)
			err = errors.Join(err, readErr)
			return strings.TrimSpace(string(contents))
		}
		if os.Getenv(name) == "" {
			err = errors.Join(err, fmt.Errorf("environment variable %s is not set", name))
		}
		return os.Getenv(name)
	})
	return text, err
}
