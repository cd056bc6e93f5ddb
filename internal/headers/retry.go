package headers

import (
	"net/http"
	"strconv"
	"strings"
	"time"
)

// RetryAfter returns how long the service asks the client to wait. It reads Retry-After, which
// holds seconds or a date, and falls back to the time at which an exhausted rate limit resets. The
// result is capped, so that one bad response can't stop a target for years. ok reports whether the
// headers name a wait at all, even one that is already over. Zero seconds name none, because some
// services put that on every response.
func RetryAfter(h http.Header) (wait time.Duration, ok bool) {
	const longest = time.Hour
	const year2001 = 1e9 // A smaller number isn't a Unix time, and its meaning varies by service.

	reset, _ := strconv.ParseInt(h.Get("X-Ratelimit-Reset"), 10, 64)
	isExhausted := reset >= year2001 && h.Get("X-Ratelimit-Remaining") == "0"

	value := strings.TrimSpace(h.Get("Retry-After"))
	if seconds, err := strconv.ParseFloat(value, 64); err == nil && seconds >= 0 { // Shopify sends 2.0
		return time.Duration(min(seconds, longest.Seconds()) * float64(time.Second)), seconds > 0 || isExhausted
	}

	until, err := http.ParseTime(value)
	if err != nil {
		if !isExhausted {
			return 0, false
		}
		until = resetTime(reset)
	}
	return min(max(time.Until(until), 0), longest), true
}

// resetTime converts the Unix time in X-RateLimit-Reset, whose unit varies: GitHub sends seconds,
// but Rocket.Chat and Upstash send milliseconds. A number that is too large for seconds is read as
// milliseconds, microseconds or nanoseconds. It is rounded up to a second, so that the wait doesn't
// end before the reset.
func resetTime(reset int64) time.Time {
	const tooLarge = 1e12 // the year 33658 in seconds, and 2001 in milliseconds
	for reset >= tooLarge {
		reset = (reset-1)/1000 + 1
	}
	return time.Unix(reset, 0)
}
