package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// A client can be given the addresses of several locations. It calls the first, fails over to the next when that stops serving, and
// fails back once the first is healthy again. Two kinds of call must stay at one location: the retry of a write that may have
// committed there (call.held), and a call that uses state which exists only there (Client.bound).

// Failover settings of a client with several locations.
const (
	checkInterval        = 10 * time.Second // between health checks of the first location after a failover
	checkTimeout         = 3 * time.Second
	checksBeforeFailback = 3 // consecutive good checks before the client returns to it
	answerTimeout        = 10 * time.Second
	keyRetention         = 10 * time.Minute // as long as the server remembers an Idempotency-Key
)

// locations holds the addresses that a client may call, in order of preference. Copies of a
// client for other fabrics share it.
type locations struct {
	list []string

	mu         sync.Mutex
	current    int           // mu guards this and the following fields
	goodChecks int           // consecutive good checks of the first location
	lastCheck  time.Duration // when the last check began
	checking   bool          // a check is running
	// pinned maps an Idempotency-Key to the location of a write with an unknown outcome. pinnedOld is the previous generation,
	// replaced at rotatedAt; the servers have forgotten its keys by the time it is dropped.
	pinned, pinnedOld map[string]string
	rotatedAt         time.Duration
}

// parseLocations parses a comma-separated list of addresses.
func parseLocations(text string) (*locations, error) {
	l := &locations{pinned: map[string]string{}}
	for part := range strings.SplitSeq(text, ",") {
		base, err := parseBase(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		l.list = append(l.list, base)
	}
	return l, nil
}

// active returns the location that calls go to.
func (l *locations) active() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.list[l.current]
}

// checkDue reports whether the first location should be checked now, and records the check.
func (l *locations) checkDue(now time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == 0 || now-l.lastCheck < checkInterval {
		return false
	}
	l.lastCheck = now
	return true
}

// failOverFrom fails over to the next location, unless the client has already left this one.
func (l *locations) failOverFrom(address string, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.list[l.current] == address {
		l.current = (l.current + 1) % len(l.list)
		l.goodChecks, l.lastCheck = 0, now
	}
}

// recordCheck counts a check of the first location. Failing back needs several good checks
// in a row, so that the client does not follow a flapping location.
func (l *locations) recordCheck(good bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.goodChecks++; !good {
		l.goodChecks = 0
	}
	if l.goodChecks >= checksBeforeFailback {
		l.current, l.goodChecks = 0, 0
	}
}

// pin records where the write with a key may have happened.
func (l *locations) pin(key, address string, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now-l.rotatedAt > keyRetention {
		l.pinned, l.pinnedOld, l.rotatedAt = map[string]string{}, l.pinned, now
	}
	l.pinned[key] = address
}

func (l *locations) pinnedLocation(key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if address := l.pinned[key]; address != "" {
		return address
	}
	return l.pinnedOld[key]
}

// tryBeginCheck reports whether a health check may start. Only one runs at a time.
func (l *locations) tryBeginCheck() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	idle := !l.checking
	l.checking = true
	return idle
}

func (l *locations) endCheck() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checking = false
}

// reads reports whether the call changes nothing, so that any location may answer it.
func (k *call) reads() bool {
	return k.method == http.MethodGet || k.method == http.MethodHead || k.repeat == repeatRead
}

// hasCallerKey reports whether the caller supplied the Idempotency-Key, and so may reuse it. k.made marks a generated key.
func (k *call) hasCallerKey() bool { return k.key != "" && !k.made }

// target picks the location of the next attempt: the one that the client (c.bound) or the call (k.held) is pinned to, or else the active one.
func (c *Client) target(k *call) string {
	l := c.locations
	if len(l.list) == 1 {
		return l.list[0]
	}
	if k.held == "" && k.hasCallerKey() {
		k.held = l.pinnedLocation(k.key)
	}
	switch {
	case c.bound != "":
		return c.bound
	case k.held != "":
		return k.held
	}
	address := l.active() // read before the check starts, so that its result affects only later calls
	if l.checkDue(c.machine.Clock.Monotonic()) {
		c.checkAsync(l.list[0], l.recordCheck)
	}
	return address
}

// checkAsync checks a location in the background, unless a check is running.
func (c *Client) checkAsync(base string, report func(good bool)) {
	if c.locations.tryBeginCheck() {
		go func() {
			defer c.locations.endCheck()
			report(c.isHealthy(base))
		}()
	}
}

// isHealthy reports whether a location serves and accepts writes. A read-only location may lack
// recent writes.
func (c *Client) isHealthy(base string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/health/ready", nil)
	if err != nil {
		return false
	}
	response, err := c.http.Do(request)
	if err != nil {
		return false
	}
	defer drain(response.Body)
	var health struct {
		ReadOnly string `json:"readOnly"`
	}
	_ = json.NewDecoder(response.Body).Decode(&health) // a proxy may answer with another body
	return response.StatusCode == http.StatusOK && health.ReadOnly == ""
}

// failed handles a failed attempt at the location k.at, and reports whether the next attempt goes to another location. A write
// that may have committed is pinned to its location (k.held), because only that location knows its Idempotency-Key.
func (c *Client) failed(k *call, err error) (moved bool) {
	l := c.locations
	if len(l.list) == 1 {
		return false
	}
	now := c.machine.Clock.Monotonic()
	if !k.reads() && mayHaveHappened(err) {
		c.hold(k)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded): // the location may be the cause of the timeout
		c.checkAsync(k.at, func(good bool) {
			if !good {
				l.failOverFrom(k.at, now)
			}
		})
		return false
	case !isStillServing(err, k):
		l.failOverFrom(k.at, now)
	}
	return c.bound == "" && k.held == "" && l.active() != k.at
}

// hold pins a write to the location that may have committed it. Later calls with the same caller-supplied key go there too.
func (c *Client) hold(k *call) {
	if k.held = k.at; k.hasCallerKey() {
		c.locations.pin(k.key, k.at, c.machine.Clock.Monotonic())
	}
}

// behind reports whether a location timed out while it may be lagging behind writes that the client has seen elsewhere. For a
// read, it then also fails over to the next location.
func (c *Client) behind(k *call, err error) bool {
	l := c.locations
	if len(l.list) == 1 || c.bound != "" || StatusOf(err) != http.StatusGatewayTimeout || !c.session.elsewhere(k.at) {
		return false
	}
	if k.reads() {
		l.failOverFrom(k.at, c.machine.Clock.Monotonic())
	}
	return true
}

// isStillServing reports whether the location is likely to answer further calls after a failure.
func isStillServing(err error, k *call) bool {
	switch e := err.(type) {
	case *dialError:
		return false
	case *UnreachableError: // a write is retried at the same location, and that attempt shows whether it is down
		return !k.reads()
	case *Error:
		return !isBadGateway(e)
	case *busyError: // a refusal without an error number comes from a proxy without a backend, or answers a HEAD
		n := e.refusal.ErrorNum
		return n != numShuttingDown && n != numReadOnly && (n != 0 || k.method == http.MethodHead)
	}
	return true
}

// mayHaveHappened reports whether a write that failed with err may have been committed.
func mayHaveHappened(err error) bool {
	switch e := err.(type) {
	case *dialError:
		return false
	case *busyError:
		return e.inDoubt
	case *Error:
		return e.Status == http.StatusGatewayTimeout || e.Status == http.StatusBadGateway || e.Status == http.StatusInternalServerError
	}
	return true
}

// boundTo returns a client that calls only one location, for state that exists only there.
func (c *Client) boundTo(address string) *Client {
	// The address need not be a configured one: requests for geo-partitioned rows can be routed to a location that stores them.
	if !slices.Contains(c.locations.list, address) {
		other := *c
		other.locations, other.bound = &locations{list: []string{address}, pinned: map[string]string{}}, ""
		return &other
	}
	if len(c.locations.list) == 1 {
		return c
	}
	other := *c
	other.bound = address
	return &other
}

// single returns an error if the client could fail over. It guards calls that change the location that receives them.
func (c *Client) single(what string) error {
	if len(c.locations.list) == 1 || c.bound != "" {
		return nil
	}
	return fmt.Errorf("%s changes the location that receives it, and the client has %d: give the URL of a single location", what, len(c.locations.list))
}

// answerTimeout is how long the call waits for its reply to begin, or zero for no limit. k.long marks a read that may take as
// long as a query.
func (k *call) answerTimeout(c *Client) time.Duration {
	if len(c.locations.list) == 1 || c.bound != "" || !k.reads() || k.long {
		return 0
	}
	return answerTimeout + c.cfg.Deadline
}

// withAnswerTimeout limits how long a read waits for the response headers if another
// location could answer. Closing the body cancels the returned context.
func (c *Client) withAnswerTimeout(ctx context.Context, k *call) (context.Context, func(*http.Response, error) error) {
	limit := k.answerTimeout(c)
	if limit == 0 {
		return ctx, func(_ *http.Response, err error) error { return err }
	}
	attemptCtx, cancel := context.WithCancel(ctx)
	waiting, answered := context.WithCancel(ctx)
	go watch(waiting, c.machine.Clock, limit, nil, cancel)
	return attemptCtx, func(response *http.Response, err error) error {
		answered()
		if err == nil {
			response.Body = &cancelBody{response.Body, cancel}
			return nil
		}
		if attemptCtx.Err() != nil && ctx.Err() == nil {
			err = fmt.Errorf("nothing came for %s", limit)
		}
		cancel()
		return err
	}
}

// cancelBody cancels the context of its request when it is closed.
type cancelBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b *cancelBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}
