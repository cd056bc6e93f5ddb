package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/ids"
	"github.com/intentlog/intentlog/receipt"
)

// Terms are the promises of the service's contract when the intent was recorded. A later
// contract can weaken them for this intent, but never strengthen them.
type Terms struct {
	Key        string        // idempotency key; empty if it is the action ID
	KeyHeader  string        // request header for the key; empty for Idempotency-Key
	KeyTTL     time.Duration // how long the service deduplicates by key
	Margin     time.Duration // subtracted from KeyTTL; zero for a tenth of it
	Replays    bool          // a repeated request gets the response of the first one
	Settles    time.Duration // time after which a missing effect never appears
	Repeatable bool          // the request can be repeated without a second effect
	// Judged reports that the contract has a ParseObject. A reader without the contract then
	// can't distinguish an effect from an object that has failed.
	Judged bool
	// TestHost has the words of the service's host that suggest a test environment, as in [Sandbox].
	// It is no promise, but says where the request was meant to go.
	TestHost string
}

// TermsOf returns what a contract promises for a request. It leaves Key and TestHost empty.
func TermsOf(c receipt.Contract, r Request) Terms {
	e := c.EndpointOf(r.AsSent())
	return Terms{
		KeyHeader: c.HTTP.KeyHeader, KeyTTL: e.KeyTTL, Margin: e.Margin, Replays: e.Replays, Settles: e.SettlesWithin, Repeatable: e.Repeatable,
		Judged: c.ParseObject != nil,
	}
}

// fields returns the names and values of the terms in a request document.
func (t Terms) fields() (all [][2]string) {
	for _, f := range [][2]string{{"key", t.Key}, {"key-header", t.KeyHeader}, {"test-host", t.TestHost}} {
		if f[1] != "" {
			all = append(all, f)
		}
	}
	for _, f := range []struct {
		name  string
		value time.Duration
	}{{"key-ttl", t.KeyTTL}, {"margin", t.Margin}, {"settles", t.Settles}} {
		if f.value != 0 {
			all = append(all, [2]string{f.name, f.value.String()})
		}
	}
	if t.Replays {
		all = append(all, [2]string{"replays", "yes"})
	}
	if t.Repeatable {
		all = append(all, [2]string{"repeatable", "yes"})
	}
	if t.Judged {
		all = append(all, [2]string{"judged", "yes"})
	}
	return all
}

// MarshalJSON encodes the terms as an object with a string for each field.
func (t Terms) MarshalJSON() ([]byte, error) {
	all := map[string]string{}
	for _, f := range t.fields() {
		all[f[0]] = f[1]
	}
	return json.Marshal(all)
}

// UnmarshalJSON decodes the result of MarshalJSON.
func (t *Terms) UnmarshalJSON(text []byte) error {
	var all map[string]string
	if err := json.Unmarshal(text, &all); err != nil {
		return err
	}
	*t = Terms{}
	for name, value := range all {
		if err := t.parse(name, value); err != nil {
			return err
		}
	}
	return nil
}

// parse sets one field. It ignores unknown names, which a later version may have added.
func (t *Terms) parse(name, value string) error {
	var to *time.Duration
	switch name {
	case "key":
		t.Key = value
		return CheckKey(value)
	case "key-header":
		t.KeyHeader = value
		return nil
	case "test-host":
		t.TestHost = value
		return nil
	case "replays":
		t.Replays = value == "yes"
		return nil
	case "repeatable":
		t.Repeatable = value == "yes"
		return nil
	case "judged":
		t.Judged = value == "yes"
		return nil
	case "key-ttl":
		to = &t.KeyTTL
	case "settles":
		to = &t.Settles
	case "margin":
		to = &t.Margin
	default:
		return nil
	}

	d, err := time.ParseDuration(value)
	if err != nil || d < 0 {
		return fmt.Errorf("%s%s: invalid duration %.40q", docField, name, value)
	}
	*to = d
	return nil
}

// CheckKey returns an error if a key is too long, or can't be sent in a header.
func CheckKey(key string) error {
	if key == "" || len(key) > ids.MaxKey {
		return fmt.Errorf("key has %d bytes, want 1 to %d", len(key), ids.MaxKey)
	}
	for _, c := range []byte(key) {
		if c <= ' ' || c >= 0x7f {
			return fmt.Errorf("key %.40q has a character that is not printable ASCII", key)
		}
	}
	return nil
}

// Weaker returns the promises that the recorded terms and the current ones share. Key and
// KeyHeader stay as recorded, because the first request was sent with them.
func (t Terms) Weaker(now Terms) Terms {
	const usual = "Idempotency-Key"
	switch {
	case !strings.EqualFold(cmp.Or(t.KeyHeader, usual), cmp.Or(now.KeyHeader, usual)):
		// A retry would carry the key in a different header, so the service might not recognize it.
		t.KeyTTL = 0
		t.Margin = 0
	case now.Kept() < t.Kept():
		t.KeyTTL = now.KeyTTL
		t.Margin = now.Margin
	}

	t.Replays = t.Replays && now.Replays
	t.Repeatable = t.Repeatable && now.Repeatable
	if t.Settles > 0 && now.Settles > 0 {
		t.Settles = max(t.Settles, now.Settles)
	} else {
		t.Settles = 0
	}
	return t
}

// WithoutKey returns the terms of a request that reached the service without its idempotency key.
// The service can't deduplicate it, and a lookup by that key won't find its effect.
func (t Terms) WithoutKey() Terms {
	return Terms{Key: t.Key, KeyHeader: "-", Repeatable: t.Repeatable, Judged: t.Judged, TestHost: t.TestHost}
}

// Kept returns how long the request may be repeated after the first one: KeyTTL less the
// margin. Zero means that it may not.
func (t Terms) Kept() time.Duration {
	switch {
	case t.KeyTTL == receipt.Forever:
		return receipt.Forever
	case t.Margin > 0:
		return max(0, t.KeyTTL-t.Margin)
	}
	return t.KeyTTL - t.KeyTTL/10
}
