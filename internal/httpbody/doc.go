// Package httpbody reads the bodies of HTTP requests and responses: their encodings, the ends
// of streams, error messages, fields with credentials, and whether two bodies are equal.
package httpbody
