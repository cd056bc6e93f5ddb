package ids

import "crypto/sha256"

// Sum returns the SHA-256 hash of prefix followed by text. Converting a long text to bytes would
// double the garbage of reading the log, so it hashes the text in pieces.
func Sum(prefix []byte, text string) (sum [sha256.Size]byte) {
	h := sha256.New()
	h.Write(prefix)

	var piece [1024]byte
	for text != "" {
		n := copy(piece[:], text)
		h.Write(piece[:n])
		text = text[n:]
	}
	h.Sum(sum[:0])
	return sum
}
