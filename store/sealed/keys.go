package sealed

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/intentlog/intentlog/internal/ids"
)

// KeySize is the length of every key in bytes.
const KeySize = 32

// Keyring provides the keys of a log. It must be safe for concurrent use.
//
// To rotate keys, add the new key to every process, and then make it the current one.
// Keep an old key for as long as the log has events that it sealed.
type Keyring interface {
	// Current returns the ID of the key that seals new events. The ID is stored
	// unencrypted, and must follow the rules for job IDs.
	Current() string
	// IDs returns the IDs of all keys that may have sealed an open job.
	IDs() []string
	// Key returns the key with the given ID: [KeySize] random bytes that never change.
	// If it fails, reading the events that the key sealed returns [ErrKey].
	Key(id string) ([]byte, error)
}

// Keys is an in-memory [Keyring]. Printing it does not reveal the keys.
type Keys struct {
	Use  string            // the ID of the current key
	ByID map[string][]byte // all keys, [KeySize] bytes each
}

// Current implements [Keyring].
func (k Keys) Current() string { return k.Use }

// IDs implements [Keyring].
func (k Keys) IDs() []string { return slices.Sorted(maps.Keys(k.ByID)) }

// Key implements [Keyring].
func (k Keys) Key(id string) ([]byte, error) {
	key, ok := k.ByID[id]
	if !ok {
		return nil, errors.New("not in the key ring")
	}
	return key, nil
}

// String returns the number of keys and the ID of the current one.
func (k Keys) String() string { return fmt.Sprintf("%d keys, using %q", len(k.ByID), k.Use) }

// Format prints the text of String for every verb. Package fmt does not call it for a
// value in an unexported field.
func (k Keys) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, k.String()) }

// MarshalJSON keeps keys out of JSON documents.
func (k Keys) MarshalJSON() ([]byte, error) { return json.Marshal(k.String()) }

// keyset has the subkeys that are derived from one key, one for each purpose.
type keyset struct {
	mac     []byte        // authenticates events
	data    []byte        // derives the encryption keys
	details *detailCipher // encrypts details if there is no JobKey
	siv     []byte        // authenticates index fields
	fields  cipher.Block  // encrypts index fields
}

// detailCipher encrypts the details of one job, or of a whole log.
type detailCipher struct {
	aead   cipher.AEAD
	nonce  []byte // derives nonces
	digest []byte // masks payload digests, which would confirm a guessed payload
}

// keys returns the keyset for a key ID, and caches it.
func (s *Store) keys(id string) (*keyset, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.keysets[id]; k != nil {
		return k, nil
	}
	if err := ids.Check("key", id, ids.Max); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrKey, err)
	}
	key, err := s.ring.Key(id)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %q: %w", ErrKey, id, err)
	case len(key) != KeySize:
		return nil, fmt.Errorf("%w: %q has %d bytes, want %d", ErrKey, id, len(key), KeySize)
	}
	k := &keyset{
		mac: derive(key, nil, "mac"), data: derive(key, nil, "data"),
		siv: derive(key, nil, "index"), fields: newCipher(derive(key, nil, "index encrypt")),
	}
	k.details = newDetailCipher(k.data, nil)
	s.keysets[id] = k
	return k, nil
}

// cipherFor returns the cipher for the details of a job.
func (s *Store) cipherFor(k *keyset, job string) (*detailCipher, error) {
	if s.opts.JobKey == nil {
		return k.details, nil
	}
	key, err := s.opts.JobKey(job)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w of job %q: %w", ErrKey, job, err)
	case len(key) != KeySize:
		return nil, fmt.Errorf("%w of job %q: %d bytes, want %d", ErrKey, job, len(key), KeySize)
	}
	return newDetailCipher(k.data, key), nil
}

func newDetailCipher(root, salt []byte) *detailCipher {
	aead, err := cipher.NewGCM(newCipher(derive(root, salt, "encrypt")))
	if err != nil {
		panic(err) // only for other ciphers
	}
	return &detailCipher{aead: aead, nonce: derive(root, salt, "nonce"), digest: derive(root, salt, "digest")}
}

func newCipher(key []byte) cipher.Block {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err) // only for keys of another length
	}
	return block
}

func derive(key, salt []byte, use string) []byte {
	out, err := hkdf.Key(sha256.New, key, salt, "intentlog sealed/1 "+use, KeySize)
	if err != nil {
		panic(err) // only for lengths that SHA-256 cannot make
	}
	return out
}

// sum returns the HMAC-SHA256 of the concatenated parts. All parts but the last must be
// self-delimiting.
func sum(key []byte, parts ...string) []byte {
	mac := hmac.New(sha256.New, key)
	for _, p := range parts {
		mac.Write([]byte(p))
	}
	return mac.Sum(nil)
}
