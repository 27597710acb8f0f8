package requests

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"
)

// Answer is the HTTP response to a Request.
type Answer struct {
	Status     int
	Body       []byte        // only its beginning, unless Request.Reply is set
	Location   string        // where a redirect points
	RetryAfter time.Duration // the wait that the receiver asks for; 0 for none
}

// Errors of Send can wrap one of these.
var (
	ErrRetryable = errors.New("the request can be retried")      // the same request may succeed later
	ErrPermanent = errors.New("the request will not be retried") // the receiver has answered, and a repeat would not help
)

// maxRetryAfter is the longest Retry-After that is honoured. A longer one sends the request to the dead-letter stream, so that a person notices.
const maxRetryAfter = 24 * time.Hour

// Accepted reports whether the status is 2xx. A redirect does not count as accepted.
func (a *Answer) Accepted() bool { return a.Status/100 == 2 }

// RedirectHint returns a suffix for an error message if the answer is a redirect, and an empty string otherwise.
func (a *Answer) RedirectHint() string {
	if a.Location == "" {
		return ""
	}
	return fmt.Sprintf("; redirects are not followed: change the address to %.300q", a.Location)
}

// Temporary reports whether the status indicates a temporary failure, such as 429 or 5xx.
func (a *Answer) Temporary() bool { return a.temporaryError() != nil }

// temporaryError returns an error if the status reports a temporary condition. RFC 9110 counts 413 as one if it has Retry-After.
func (a *Answer) temporaryError() error {
	temporary := a.Status >= 500 || a.Status == http.StatusRequestTimeout || a.Status == http.StatusTooEarly || a.Status == http.StatusTooManyRequests ||
		a.Status == http.StatusRequestEntityTooLarge && a.RetryAfter > 0
	if !temporary {
		return nil
	}
	status := fmt.Sprint(a.Status, " ", http.StatusText(a.Status))
	switch {
	case a.RetryAfter > maxRetryAfter:
		return fmt.Errorf("%w: the answer is %s, and Retry-After is more than a day: retry the fault later", ErrPermanent, status)
	case a.RetryAfter > 0:
		return fmt.Errorf("%w in %s or later: the answer is %s", ErrRetryable, a.RetryAfter.Round(time.Second), status)
	}
	return fmt.Errorf("%w: the answer is %s", ErrRetryable, status)
}

// RetryAfter returns the wait that the headers of a response ask for (RFC 9110, 10.2.3), or 0 if they ask for none or are malformed. A date
// counts from the header Date if there is one, because the receiver's clock may be wrong.
func RetryAfter(header http.Header, nowMs int64) time.Duration {
	text := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 64); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(min(seconds, math.MaxInt32)) * time.Second
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		now = time.UnixMilli(nowMs)
	}
	return max(at.Sub(now), 0)
}
