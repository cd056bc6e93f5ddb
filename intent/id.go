package intent

import (
	"regexp"

	"github.com/intentlog/intentlog/internal/ids"
)

var unreadable = regexp.MustCompile(`[^A-Za-z0-9._-]+`)

// ID turns any text into a job ID. Use it for an ID that comes from another system, such as an
// email address, a phone number or "#1001". Don't replace the invalid characters yourself: two
// orders could then get the same ID, and the second would be reported as done without being sent.
//
// A valid job ID, or an empty text, is returned unchanged, so applying ID twice changes nothing.
// Any other text becomes up to 40 readable characters, ":h:" and the first 32 hex digits of its
// SHA-256. ID compares bytes, so texts that differ only in case or in Unicode normalization get
// different IDs.
//
// The readable part survives recovery.Erase, which keeps job IDs. So don't name a job after an
// email address or a phone number that you may have to erase.
//
// The result never changes between releases, and [other languages] can compute it too. But if your
// program has been replacing characters, switching to ID renames its jobs, and a renamed job is
// sent again. Keep the old names for work that may already be recorded.
//
// [other languages]: https://github.com/intentlog/intentlog/blob/main/docs/other-languages.md#ids-from-other-systems
func ID(text string) string {
	const maxReadable, hashDigits = 40, 32
	if text == "" || ids.Check("job ID", text, ids.Max) == nil {
		return text
	}

	readable := unreadable.ReplaceAllString(text, "_")
	return readable[:min(len(readable), maxReadable)] + ":h:" + Digest([]byte(text))[:hashDigits]
}
