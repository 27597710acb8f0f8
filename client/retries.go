package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"
)

// Some writes need the cooperation of one particular location. These error numbers mean that the server could not reach it.
const (
	numHomeUnreachable   = 30020 // the only location that may write the document
	numRightsUnreachable = 30029 // a location that holds a needed share of a bounded counter, such as stock split among locations
	numDeputyUnreachable = 30091 // with failover, a location that must confirm the answer
)

// reportsOutage reports whether an error is due to a network partition. A partition usually outlasts all retries, so only
// a caller that has set a deadline waits for its end.
func reportsOutage(err error) bool {
	var busy *busyError
	return errors.As(err, &busy) && slices.Contains([]int{numHomeUnreachable, numRightsUnreachable, numDeputyUnreachable}, busy.refusal.ErrorNum)
}

// isEviction reports whether a location refuses a call until it has rejoined the fabric, which can take an hour.
func isEviction(err error) bool {
	busy, ok := errors.AsType[*busyError](err)
	return ok && busy.refusal.Reason == "evicted"
}

// isProxyFailure reports whether a reverse proxy answered in place of the server behind it. An error from the server has an ErrorNum, or
// has Function set if it is the reply of a user's server-side function.
func isProxyFailure(e *Error) bool {
	return e.ErrorNum == 0 && e.Function == nil && e.Status >= http.StatusBadGateway && e.Status <= http.StatusGatewayTimeout
}

// isBadGateway reports whether a proxy got no answer from the server. The request may have arrived there.
func isBadGateway(e *Error) bool { return e.Status == http.StatusBadGateway && isProxyFailure(e) }

// keepDoubt chooses the error to report after retries. earlier, if not nil, is the error of an attempt whose write may have
// committed, and normally wins. last wins if it rejects the write's content, which proves that the write has not happened.
func keepDoubt(earlier, last error) error {
	if e, ok := last.(*Error); ok && e.ErrorNum != 0 {
		switch e.Status {
		case http.StatusBadRequest, http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnprocessableEntity:
			return last
		}
	}
	return cmp.Or(earlier, last)
}

// pauseBeforeRetry waits between two attempts of a call. It records in k.spent how much of Config.Deadline is used up, so that the
// next attempt gets the rest. It returns false, at once if possible, when that attempt would begin after Config.Deadline or after
// the end of the context.
func (c *Client) pauseBeforeRetry(ctx context.Context, k *call, pause time.Duration) bool {
	if end, ok := ctx.Deadline(); ok && end.UnixMilli()-c.machine.Clock.WallMs() <= pause.Milliseconds() {
		return false
	}
	if c.cfg.Deadline > 0 {
		k.spent = (c.machine.Clock.Monotonic() - k.began + pause).Truncate(time.Millisecond)
		if k.spent >= c.cfg.Deadline {
			return false
		}
	}
	return c.pause(ctx, pause) == nil
}
