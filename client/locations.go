package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

// How a client with several locations moves between them.
const (
	checkEvery  = 10 * time.Second // while it is away from the first location
	checkTime   = 3 * time.Second
	checksToGo  = 3 // in a row that the first location passes before the client returns to it
	answerTime  = 10 * time.Second
	rememberKey = 10 * time.Minute // as long as the server remembers an Idempotency-Key
)

// locations are the addresses that a client may call, in the order in which it prefers them. The copies of a client for
// other fabrics share them.
type locations struct {
	list []string

	mu      sync.Mutex
	current int           // guarded by mu, as all below
	passed  int           // checks in a row that the first location has passed
	checked time.Duration // when the last check began
	asking  bool          // a check runs
	// held says by Idempotency-Key where a write may have happened that was not answered; older has the keys of the time
	// before turned, which were forgotten by the servers when it is replaced.
	held, older map[string]string
	turned      time.Duration
}

// parseLocations reads addresses with commas between them.
func parseLocations(text string) (*locations, error) {
	l := &locations{held: map[string]string{}}
	for part := range strings.SplitSeq(text, ",") {
		base, err := parseBase(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		l.list = append(l.list, base)
	}
	return l, nil
}

// now is the location that calls go to.
func (l *locations) now() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.list[l.current]
}

// due tells whether it is time to check the first location, and notes that this is done.
func (l *locations) due(now time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == 0 || now-l.checked < checkEvery {
		return false
	}
	l.checked = now
	return true
}

// leave goes on to the next location, unless the client has left this one already.
func (l *locations) leave(at string, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.list[l.current] == at {
		l.current = (l.current + 1) % len(l.list)
		l.passed, l.checked = 0, now
	}
}

// returns counts a check of the first location. The client goes back to it after several good ones in a row, so that a
// location that comes and goes does not take it along.
func (l *locations) returns(good bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.passed++; !good {
		l.passed = 0
	}
	if l.passed >= checksToGo {
		l.current, l.passed = 0, 0
	}
}

// hold notes where the write with a key may have happened.
func (l *locations) hold(key, at string, now time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now-l.turned > rememberKey {
		l.held, l.older, l.turned = map[string]string{}, l.held, now
	}
	l.held[key] = at
}

func (l *locations) holder(key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at := l.held[key]; at != "" {
		return at
	}
	return l.older[key]
}

// begin lets one check run at a time.
func (l *locations) begin() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	free := !l.asking
	l.asking = true
	return free
}

func (l *locations) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asking = false
}

// reads tells whether the call changes nothing, so that any location may answer it.
func (k *call) reads() bool {
	return k.method == http.MethodGet || k.method == http.MethodHead || k.repeat == repeatRead
}

// own tells whether the call has an Idempotency-Key that the caller may use again.
func (k *call) own() bool { return k.key != "" && !k.made }

// place chooses the location of the next try: the one that the client or the call is bound to, else the current one.
func (c *Client) place(k *call) string {
	l := c.locations
	if len(l.list) == 1 {
		return l.list[0]
	}
	if k.held == "" && k.own() {
		k.held = l.holder(k.key)
	}
	switch {
	case c.bound != "":
		return c.bound
	case k.held != "":
		return k.held
	}
	at := l.now() // a check decides on later calls only, however fast it is
	if l.due(c.machine.Clock.Monotonic()) {
		c.ask(l.list[0], l.returns)
	}
	return at
}

// ask checks a location beside the calls.
func (c *Client) ask(base string, then func(good bool)) {
	if c.locations.begin() {
		go func() {
			defer c.locations.end()
			then(c.check(base))
		}()
	}
}

// check asks a location whether it serves, and takes writes: one that does not may lack what others have taken since.
func (c *Client) check(base string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), checkTime)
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
	_ = json.NewDecoder(response.Body).Decode(&health) // what is between may answer with another text
	return response.StatusCode == http.StatusOK && health.ReadOnly == ""
}

// failed draws the conclusions of a try that went wrong, and tells whether the next one goes to another location. A write
// that may have happened stays with its location, which alone knows its Idempotency-Key.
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
	case errors.Is(err, context.DeadlineExceeded): // the caller's time is over, which may be the location's fault
		c.ask(k.at, func(good bool) {
			if !good {
				l.leave(k.at, now)
			}
		})
		return false
	case !serves(err, k):
		l.leave(k.at, now)
	}
	return c.bound == "" && k.held == "" && l.now() != k.at
}

// hold binds a write to the location that may have it, and later calls with the caller's own key too.
func (c *Client) hold(k *call) {
	if k.held = k.at; k.own() {
		c.locations.hold(k.key, k.at, c.machine.Clock.Monotonic())
	}
}

// behind tells whether a location could not answer in time, and the client has seen writes at another one that this one may
// lack. A read moves on then.
func (c *Client) behind(k *call, err error) bool {
	l := c.locations
	if len(l.list) == 1 || c.bound != "" || StatusOf(err) != http.StatusGatewayTimeout || !c.session.elsewhere(k.at) {
		return false
	}
	if k.reads() {
		l.leave(k.at, c.machine.Clock.Monotonic())
	}
	return true
}

// serves tells whether the location can still be expected to answer calls after a failure.
func serves(err error, k *call) bool {
	switch e := err.(type) {
	case *dialError:
		return false
	case *UnreachableError: // a write is tried again where it was, which shows more
		return !k.reads()
	case *busyError: // without a number it is of a proxy that has no location behind it, or the answer to HEAD
		n := e.refusal.ErrorNum
		return n != numShuttingDown && n != numReadOnly && (n != 0 || k.method == http.MethodHead)
	}
	return true
}

// mayHaveHappened tells whether a write that failed so may be committed all the same.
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

// boundTo gives a client whose calls all go to one location, as what they speak of is there alone.
func (c *Client) boundTo(at string) *Client {
	if len(c.locations.list) == 1 {
		return c
	}
	other := *c
	other.bound = at
	return &other
}

// single refuses calls that change the location that they go to, which must not be another one by chance.
func (c *Client) single(what string) error {
	if len(c.locations.list) == 1 || c.bound != "" {
		return nil
	}
	return fmt.Errorf("%s changes the location that receives it, and the client has %d: give the URL of a single location", what, len(c.locations.list))
}

// patient limits how long a read waits for the beginning of an answer when another location could give it. The request
// carries the context; the end of the body ends it.
func (c *Client) patient(ctx context.Context, k *call) (context.Context, func(*http.Response, error) error) {
	if len(c.locations.list) == 1 || c.bound != "" || !k.reads() || k.long {
		return ctx, func(_ *http.Response, err error) error { return err }
	}
	limit := answerTime + c.cfg.Deadline
	try, cancel := context.WithCancel(ctx)
	waiting, answered := context.WithCancel(ctx)
	go watch(waiting, c.machine.Clock, limit, nil, cancel)
	return try, func(response *http.Response, err error) error {
		answered()
		if err == nil {
			response.Body = &endingBody{response.Body, cancel}
			return nil
		}
		if try.Err() != nil && ctx.Err() == nil {
			err = fmt.Errorf("nothing came for %s", limit)
		}
		cancel()
		return err
	}
}

// endingBody ends the context of its request when it is closed.
type endingBody struct {
	io.ReadCloser
	end context.CancelFunc
}

func (b *endingBody) Close() error {
	defer b.end()
	return b.ReadCloser.Close()
}
