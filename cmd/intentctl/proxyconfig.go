package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/explain"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/receipt/provider"
)

// proxyConfig is the file that intentctl proxy reads. In a value, ${NAME} stands for an
// environment variable, and ${/a/file} for a file's contents. A file is read for each request,
// so a new credential needs no restart.
type proxyConfig struct {
	Listen    string                 `json:"listen"`    // defaults to 127.0.0.1:7777
	Token     string                 `json:"token"`     // authenticates callers; if empty, one is generated and printed
	Retention age                    `json:"retention"` // such as "30d"; empty keeps all jobs
	Targets   map[string]proxyTarget `json:"targets"`
}

type proxyTarget struct {
	Contract  string            `json:"contract"` // a function of package receipt/provider, such as Stripe
	KeyTTL    age               `json:"key_ttl"`  // how long the service keeps idempotency keys
	Base      string            `json:"base"`     // defaults to the contract's
	Headers   map[string]string `json:"headers"`  // credentials, such as "Authorization": "Bearer ${STRIPE_KEY}"
	Basic     string            `json:"basic"`    // or USER:PASSWORD
	InDoubt   string            `json:"in_doubt"` // at_least_once or at_most_once; empty: an operator decides
	Parallel  int               `json:"parallel"`
	PerSecond float64           `json:"per_second"`

	BodyFields    map[string]string `json:"body_fields"`    // credentials in the body, such as a routing_key
	FinalStatuses []int             `json:"final_statuses"` // refusals without an effect, such as 402
}

// contracts lists the contracts of package provider that take no argument.
var contracts = map[string]func() receipt.Contract{
	"Adyen": provider.Adyen, "Anthropic": provider.Anthropic, "FIFO": provider.FIFO, "GitHub": provider.GitHub, "InfluxDB": provider.InfluxDB,
	"Kubernetes": provider.Kubernetes, "OpenAI": provider.OpenAI, "PagerDuty": provider.PagerDuty, "PayPalOrders": provider.PayPalOrders,
	"PayPalPayments": provider.PayPalPayments, "Resend": provider.Resend, "S3": provider.S3, "SQS": provider.SQS, "SendGrid": provider.SendGrid,
	"Slack": provider.Slack, "Square": provider.Square, "Stripe": provider.Stripe, "Twilio": provider.Twilio,
}

// UnmarshalJSON parses a duration in the format of the flags.
func (a *age) UnmarshalJSON(text []byte) error {
	var s string
	if err := json.Unmarshal(text, &s); err != nil {
		return err
	}
	return a.Set(s)
}

func readProxyConfig(path string) (c proxyConfig, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return c, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&c); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	if c.Listen == "" {
		c.Listen = "127.0.0.1:7777"
	}
	if len(c.Targets) == 0 {
		return c, fmt.Errorf(`%s has no targets: want {"targets": {"payments": {"contract": "Stripe", …}}}`, path)
	}
	return c, nil
}

// targets returns the worker's targets, and their base URLs.
func (c proxyConfig) targets() (all intentlog.Targets, bases map[string]string, err error) {
	all, bases = intentlog.Targets{}, map[string]string{}
	for name, t := range c.Targets {
		target, err := t.target()
		if err != nil {
			return nil, nil, fmt.Errorf("target %q: %w", name, err)
		}
		if strings.Contains(name, "/") {
			return nil, nil, fmt.Errorf("target %q has a slash", name)
		}
		all[name], bases[name] = target, target.Base
	}
	return all, bases, nil
}

func (t proxyTarget) target() (out intentlog.Target, err error) {
	out = intentlog.Target{Parallel: t.Parallel, PerSecond: t.PerSecond}
	if out.Base, err = expand(t.Base); err != nil {
		return out, err
	}
	if t.Contract != "" {
		contract := contracts[t.Contract]
		if contract == nil {
			var names []string
			for name := range contracts {
				names = append(names, name)
			}
			slices.Sort(names)
			return out, fmt.Errorf("no contract %q%s: there are %s", t.Contract, explain.Nearest(t.Contract, names), strings.Join(names, ", "))
		}
		if out.Contract = contract(); out.Base == "" {
			out.Base = out.Contract.HTTP.Base
		}
	}
	c := &out.Contract
	c.KeyTTL = cmp.Or(time.Duration(t.KeyTTL), c.KeyTTL)
	c.HTTP.FinalStatuses = append(c.HTTP.FinalStatuses, t.FinalStatuses...)
	c.HTTP.SecretFields = slices.AppendSeq(c.HTTP.SecretFields, maps.Keys(t.BodyFields))
	switch t.InDoubt {
	case "":
	case "at_least_once":
		out.InDoubt = intentlog.AtLeastOnce
	case "at_most_once":
		out.InDoubt = intentlog.AtMostOnce
	default:
		return out, fmt.Errorf("in_doubt is %q, want at_least_once or at_most_once", t.InDoubt)
	}
	if out.Base == "" {
		return out, fmt.Errorf("no base")
	}
	if len(t.Headers)+len(t.BodyFields) > 0 || t.Basic != "" {
		out.Auth = t.sign
		return out, t.sign(&http.Request{Header: http.Header{}}) // report missing credentials at startup
	}
	return out, nil
}

// sign adds the credentials.
func (t proxyTarget) sign(r *http.Request) error {
	for name, value := range t.Headers {
		text, err := expand(value)
		if err != nil {
			return err
		}
		r.Header.Set(name, text)
	}
	for _, name := range slices.Sorted(maps.Keys(t.BodyFields)) {
		text, err := expand(t.BodyFields[name])
		if err == nil {
			err = intentlog.BodyField(name, text)(r)
		}
		if err != nil {
			return err
		}
	}
	if t.Basic != "" {
		text, err := expand(t.Basic)
		if err != nil {
			return err
		}
		user, password, _ := strings.Cut(text, ":")
		r.SetBasicAuth(user, password)
	}
	return nil
}

var variable = regexp.MustCompile(`\$\{[^}]*\}`)

// expand substitutes environment variables and file contents in a value.
func expand(value string) (text string, err error) {
	text = variable.ReplaceAllStringFunc(value, func(name string) string {
		name = name[2 : len(name)-1]
		if strings.HasPrefix(name, "/") {
			found, failed := os.ReadFile(name)
			if failed != nil {
				err = failed
			}
			return strings.TrimSpace(string(found))
		}
		found := os.Getenv(name)
		if found == "" {
			err = fmt.Errorf("the environment has no %s", name)
		}
		return found
	})
	return text, err
}
