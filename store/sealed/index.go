package sealed

import (
	"cmp"
	"context"
	"crypto/cipher"
	"crypto/hmac"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/store"
)

// Untrusted is the Reason of an index entry whose target or reason failed
// authentication, or whose key is missing. A target that failed is returned empty.
// [Store.List] and [Store.Count] treat Untrusted like any other reason.
//
// The store reports such entries instead of an error, so that one bad entry doesn't
// hide the others. The next append to the job replaces the entry.
const Untrusted = "untrusted"

// The sealed fields of the index. Each is stored as one line:
//
//	sign 2026-a hnJ8tQ3s1Yb2kG5cXv0eRg pay
//	aead 2026-a Tq0cK1mX9sYb2kG5cXv0eQ 7f3V
//
// The line has the mode, the key ID, the tag, and the value or its AES-CTR ciphertext.
// The tag is the first half of an HMAC-SHA256 of mode, log, field and value, and is
// also the IV. The encoding is deterministic, so the inner store can group and filter
// by it.
const (
	target = "target"
	reason = "reason"
)

// sealField returns the sealed form of an index field.
func (s *Store) sealField(mode Mode, key, field, value string) (string, error) {
	k, err := s.keys(key)
	if err != nil || value == "" {
		return "", err
	}
	tag := s.fieldTag(k, mode, field, value)
	if mode == Encrypt {
		value = b64.EncodeToString(crypt(k, tag, []byte(value)))
	}
	return mode.String() + " " + key + " " + b64.EncodeToString(tag) + " " + value, nil
}

// openField is the inverse of sealField.
func (s *Store) openField(field, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	words := strings.SplitN(text, " ", 4)
	if len(words) != 4 {
		return "", errors.New("not sealed")
	}
	mode, err := parseMode(words[0])
	if err != nil {
		return "", err
	}
	k, err := s.keys(words[1])
	if err != nil {
		return "", err
	}
	tag, value := make([]byte, 16), words[3]
	ok := decode(tag, words[2])
	if ok && mode == Encrypt {
		hidden, err := b64.DecodeString(value)
		ok, value = err == nil, string(crypt(k, tag, hidden))
	}
	if !ok || !hmac.Equal(tag, s.fieldTag(k, mode, field, value)) {
		return "", fmt.Errorf("%w: wrong tag", ErrUntrusted)
	}
	return value, nil
}

func (s *Store) fieldTag(k *keyset, mode Mode, field, value string) []byte {
	return sum(k.siv, join(mode.String(), s.log, field, value))[:16]
}

func crypt(k *keyset, iv, text []byte) []byte {
	cipher.NewCTR(k.fields, iv).XORKeyStream(text, text)
	return text
}

// sealIndex returns the sealed form of an index entry.
func (s *Store) sealIndex(x store.Index) (_ store.Index, err error) {
	key := s.ring.Current()
	if x.Target, err = s.sealField(s.opts.Mode, key, target, x.Target); err == nil {
		x.Reason, err = s.sealField(s.opts.Mode, key, reason, x.Reason)
	}
	return x, err
}

// openFields unseals the target and the reason of an entry or a group in place.
func (s *Store) openFields(inTarget, inReason *string) {
	t, targetErr := s.openField(target, *inTarget)
	r, reasonErr := s.openField(reason, *inReason)
	if targetErr != nil || reasonErr != nil {
		r = Untrusted
	}
	*inTarget, *inReason = t, r
}

// eachEncoding calls fn for each combination of mode and key.
func (s *Store) eachEncoding(fn func(mode Mode, key string) error) error {
	for _, key := range s.ring.IDs() {
		for mode := range modes {
			if err := fn(Mode(mode), key); err != nil {
				return err
			}
		}
	}
	return nil
}

// Due implements [store.Store].
func (s *Store) Due(ctx context.Context, limit int, lease time.Duration, skip []string) ([]store.Entry, error) {
	var hidden []string
	for _, t := range skip {
		err := s.eachEncoding(func(mode Mode, key string) error {
			word, err := s.sealField(mode, key, target, t)
			hidden = append(hidden, word)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	entries, err := s.inner.Due(ctx, limit, lease, hidden)
	for i := range entries {
		s.openFields(&entries[i].Target, &entries[i].Reason)
	}
	return entries, err
}

// List implements [store.Store].
func (s *Store) List(ctx context.Context, f store.Filter) (entries []store.Entry, err error) {
	f.Limit = cmp.Or(f.Limit, 100)
	switch {
	case f.Reason == Untrusted:
		return s.listUntrusted(ctx, f)
	case f.Target == "" && f.Reason == "":
		entries, err = s.inner.List(ctx, f)
	default:
		err = s.eachEncoding(func(mode Mode, key string) (err error) {
			hidden := f
			if hidden.Target, err = s.sealField(mode, key, target, f.Target); err != nil {
				return err
			}
			if hidden.Reason, err = s.sealField(mode, key, reason, f.Reason); err != nil {
				return err
			}
			page, err := s.inner.List(ctx, hidden)
			entries = append(entries, page...)
			return err
		})
		slices.SortFunc(entries, func(a, b store.Entry) int {
			return cmp.Or(a.Since.Compare(b.Since), strings.Compare(a.Job, b.Job))
		})
		entries = entries[:min(len(entries), f.Limit)]
	}
	if err != nil {
		return nil, err
	}
	for i := range entries {
		s.openFields(&entries[i].Target, &entries[i].Reason)
	}
	return entries, nil
}

// listUntrusted reads all entries, because the inner store can't filter for untrusted
// ones.
func (s *Store) listUntrusted(ctx context.Context, f store.Filter) (found []store.Entry, err error) {
	all := f
	all.Reason, all.Limit = "", 1000
	for len(found) < f.Limit {
		page, err := s.List(ctx, all)
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			return found, nil
		}
		all.After = page[len(page)-1]
		found = append(found, slices.DeleteFunc(page, func(e store.Entry) bool { return e.Reason != Untrusted })...)
	}
	return found[:f.Limit], nil
}

// Count implements [store.Store].
func (s *Store) Count(ctx context.Context, f store.Filter) ([]store.Group, error) {
	plain := f
	plain.Target, plain.Reason = "", "" // the inner store has only their sealed forms
	sealed, err := s.inner.Count(ctx, plain)
	if err != nil {
		return nil, err
	}
	var groups []store.Group
	for _, g := range sealed {
		s.openFields(&g.Target, &g.Reason)
		if cmp.Or(f.Target, g.Target) != g.Target || cmp.Or(f.Reason, g.Reason) != g.Reason {
			continue
		}
		i := slices.IndexFunc(groups, func(o store.Group) bool {
			sameCause := o.Target == g.Target && o.Reason == g.Reason
			return sameCause && o.State == g.State && o.Manual == g.Manual
		})
		if i < 0 {
			groups = append(groups, g)
			continue
		}
		groups[i].Jobs += g.Jobs
		if g.Oldest.Before(groups[i].Oldest) {
			groups[i].Oldest = g.Oldest
		}
	}
	return groups, nil
}

// CheckRetention returns an error if the inner store has a retention of its own, as
// flussstore does, and d conflicts with it.
func (s *Store) CheckRetention(d time.Duration) error {
	if inner, ok := s.inner.(interface{ CheckRetention(time.Duration) error }); ok {
		return inner.CheckRetention(d)
	}
	return nil
}

// SetIndexer sets the function that derives a job's index entry, for inner stores that
// need one, such as flussstore. The function sees unsealed histories. SetIndexer does
// nothing for other stores.
func (s *Store) SetIndexer(index func(*store.History) (store.Index, error)) {
	inner, ok := s.inner.(interface {
		SetIndexer(func(*store.History) (store.Index, error))
	})
	if !ok {
		return
	}
	inner.SetIndexer(func(h *store.History) (store.Index, error) {
		plain, err := s.open(h.Job, *h)
		if err != nil {
			// Make the job due now. The worker that loads it gets the error.
			return s.sealIndex(store.Index{State: store.Held, Reason: Untrusted})
		}
		x, err := index(&plain)
		if err != nil {
			return x, err
		}
		return s.sealIndex(x)
	})
}
