// Package httpbody inspects the bodies of HTTP requests and responses. It decompresses them,
// detects streams and documents that report an error, extracts error messages, removes and restores
// fields that hold credentials, and compares two bodies by their meaning.
package httpbody
