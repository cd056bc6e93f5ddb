package httpcall

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

type wrapper func(*http.Request) (*http.Response, error)

func (f wrapper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Only a transport that may dump its requests has to pay for walking the call stack.
func TestIsPlain(t *testing.T) {
	asSent := func(t http.RoundTripper) http.RoundTripper { return (&Service{Transport: t}).Redactor().Transport }
	logging := wrapper(http.DefaultTransport.RoundTrip)

	require.True(t, isPlain(asSent(&http.Transport{})))
	require.True(t, isPlain(asSent(clientTransport{&http.Client{}})))
	require.False(t, isPlain(asSent(logging)))
	require.False(t, isPlain(asSent(clientTransport{&http.Client{Transport: logging}})))
}
