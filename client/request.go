package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/region"
)

// repeat says when a call may be sent again.
type repeat uint8

const (
	// repeatUnsent calls go again only if they certainly had no effect: no
	// connection came about, or the server refused with 503.
	repeatUnsent repeat = iota
	// repeatSafe calls have the same effect once or twice: reads, and
	// writes that set a state.
	repeatSafe
	// repeatRead calls change nothing, though their method may. GET and HEAD
	// need no such word.
	repeatRead
	// repeatKeyed calls carry an Idempotency-Key, so the server knows the
	// second try of the same call.
	repeatKeyed
)

// call is one request as the verbs describe it.
type call struct {
	method    string
	path      string // below the fabric's /_api unless absolute
	absolute  bool
	anonymous bool // send no credentials
	query     url.Values
	header    http.Header
	body      any // nil, []byte as it is, otherwise encoded as JSON
	repeat    repeat
	key       string        // Idempotency-Key of the caller's choice, repeatKeyed only
	made      bool          // the key was made for this call
	at        string        // the location of the last try
	held      string        // the location that may have the write, to which all further tries go
	long      bool          // a read that may take as long as a query
	refused   []Item        // of the last refusal, where the server lists the items beside it
	began     time.Duration // monotonic time of the first try
	spent     time.Duration // of Config.Deadline, before the next try

	progress func(sent, total int64) // of the body in each try; may be nil
}

const (
	maxAnswer     = 1 << 30
	firstPause    = 50 * time.Millisecond
	longestPause  = 5 * time.Second
	longestServer = 10 * time.Second // of a Retry-After
)

// do sends the call, repeats it as allowed, and decodes the answer into out
// unless out is nil.
func (c *Client) do(ctx context.Context, k *call, out any) error {
	_, err := c.doHeader(ctx, k, out)
	return err
}

// doHeader is do for callers that need the answer's headers too.
func (c *Client) doHeader(ctx context.Context, k *call, out any) (http.Header, error) {
	var text []byte
	response, err := routedCall{k, c}.send(ctx, func(response *http.Response) error {
		defer drain(response.Body)
		var err error
		if text, err = io.ReadAll(io.LimitReader(response.Body, maxAnswer)); err != nil {
			return transportError(ctx, k.at, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if raw, ok := out.(*[]byte); ok {
		*raw = text
		return response.Header, nil
	}
	if out == nil || k.method == http.MethodHead {
		return response.Header, nil
	}
	if err := decodeAnswer(text, out); err != nil {
		return nil, fmt.Errorf("%s %s: the answer is not what it should be: %w", k.method, k.path, err)
	}
	return response.Header, nil
}

// stream sends the call and leaves the answer's body to the caller, who
// closes it.
func (c *Client) stream(ctx context.Context, k *call) (*http.Response, error) {
	return routedCall{k, c}.send(ctx, func(*http.Response) error { return nil })
}

// send repeats tries until one gives an answer with a status below 400 that
// consume accepts, or until it may not try again.
func (c *Client) send(ctx context.Context, k *call, consume func(*http.Response) error) (*http.Response, error) {
	body, err := encodeBody(k.body)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", k.method, k.path, err)
	}
	if k.repeat == repeatKeyed && c.transaction != "" { // which knows no keys
		k.repeat = repeatUnsent
	}
	if k.repeat == repeatKeyed && k.key == "" {
		k.key, k.made = c.newKey(), true
	}
	if k.began == 0 {
		k.began = c.machine.Clock.Monotonic()
	}
	moves := 0
	late := false // a call waits for two deadlines at most: the second tells of most writes, and for a session it is in vain
	for try := 0; ; try++ {
		response, err := c.once(ctx, k, body)
		if err == nil {
			if err = consume(response); err == nil {
				return response, nil
			}
		}
		if isFunctionError(err) {
			return nil, err
		}
		moved := c.failed(k, err)
		again, atLeast := mayRepeat(err, k.repeat)
		again = again && (c.cfg.Deadline > 0 || !reportsOutage(err))
		k.spent = 0 // another location gets the whole deadline
		overdue := StatusOf(err) == http.StatusGatewayTimeout
		if c.behind(k, err) && ctx.Err() == nil {
			if k.reads() && moves < len(c.locations.list)-1 && c.cfg.Retries > 0 {
				moves++
				continue // another location may have what this one lacks
			}
			if c.cfg.AllowStale && (again || k.reads()) && c.session.forget(k.at) {
				continue
			}
		}
		if ctx.Err() != nil || !again || late && overdue || try >= c.cfg.Retries {
			return nil, c.locations.gaveUp(err, moves)
		}
		late = late || overdue
		if moved && moves < len(c.locations.list)-1 && c.cfg.Retries > 0 { // another location need not be waited for
			moves++
			try--
			continue
		}
		if !c.pauseBeforeRetry(ctx, k, max(c.backoff(try), atLeast)) {
			return nil, c.locations.gaveUp(err, moves)
		}
	}
}

// once is one try.
func (c *Client) once(ctx context.Context, k *call, body []byte) (*http.Response, error) {
	k.at = c.target(k)
	try, began := c.withAnswerTimeout(ctx, k)
	request, err := c.request(try, k, body)
	if err != nil {
		return nil, began(nil, err)
	}
	var sent []string
	if !c.cfg.Sessionless && !k.absolute {
		if sent = c.session.current(); len(sent) > 0 {
			request.Header.Set("Selvedge-Session", strings.Join(sent, tokenSeparator))
		}
	}
	response, err := c.http.Do(request)
	if err = began(response, err); err != nil {
		return nil, transportError(ctx, k.at, err)
	}
	if !c.cfg.Sessionless && !k.absolute {
		c.session.answered(sent, response.Header.Get("Selvedge-Session"))
		if lost := response.Header.Get("Selvedge-Session-Lost"); lost != "" && c.cfg.SessionLost != nil {
			c.cfg.SessionLost(strings.Split(lost, ", "))
		}
	}
	if response.StatusCode < http.StatusBadRequest && response.StatusCode != http.StatusPermanentRedirect {
		c.session.served(k.at)
		return response, nil
	}
	defer drain(response.Body)
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxAnswer))
	refusal := errorFrom(response.StatusCode, text)
	k.refused = itemsOf(text)
	k.followMove(response)
	if response.StatusCode == http.StatusServiceUnavailable && refusal.Function == nil {
		return nil, &busyError{refusal: refusal, after: retryAfter(response.Header), inDoubt: isInDoubt(text)}
	}
	return nil, refusal
}

// itemsOf reads the items of a call with many of which none was written.
func itemsOf(refusal []byte) []Item {
	var answer struct {
		Result []Item `json:"result"`
	}
	if json.Unmarshal(refusal, &answer) != nil {
		return nil
	}
	return answer.Result
}

func (c *Client) request(ctx context.Context, k *call, body []byte) (*http.Request, error) {
	target := k.at + k.path
	if !k.absolute {
		target = k.at + "/_fabric/" + url.PathEscape(c.cfg.Fabric) + "/_api" + k.path
	}
	if len(k.query) > 0 {
		target += "?" + k.query.Encode()
	}
	request, err := http.NewRequestWithContext(ctx, k.method, target, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", k.method, k.path, err)
	}
	if k.progress != nil {
		request.Body = &progressBody{ReadCloser: request.Body, total: request.ContentLength, report: k.progress}
	}
	for name, values := range k.header {
		request.Header[name] = values
	}
	if len(body) > 0 && request.Header.Get("Content-Type") == "" {
		request.Header.Set("Content-Type", "application/json")
	}
	if k.repeat == repeatKeyed {
		// net/http repeats requests with this header by itself when a connection breaks, unless the name is in lower case. If its repetition
		// was refused, the client would report a failure although the first attempt may have written.
		request.Header["idempotency-key"] = []string{k.key}
	}
	if c.cfg.Deadline > 0 {
		request.Header.Set("Selvedge-Deadline", (c.cfg.Deadline - k.spent).String())
	}
	if c.cfg.Durability > 1 {
		request.Header.Set("Selvedge-Durability", strconv.Itoa(c.cfg.Durability))
	}
	if c.cfg.Consistency != "" {
		request.Header.Set("Selvedge-Consistency", c.cfg.Consistency)
	}
	if c.transaction != "" && !k.absolute {
		request.Header.Set("x-gdn-trxid", c.transaction)
	}
	if c.region != "" && !k.absolute {
		request.Header.Set(region.Header, c.region)
	}
	if !k.anonymous {
		c.cfg.authorise(request)
	}
	return request, nil
}

func (cfg *Config) authorise(request *http.Request) {
	switch {
	case cfg.APIKey != "":
		request.Header.Set("Authorization", "apikey "+cfg.APIKey)
	case cfg.Token != "":
		request.Header.Set("Authorization", "bearer "+cfg.Token)
	case cfg.User != "":
		request.SetBasicAuth(cfg.User, cfg.Password)
	}
}

func encodeBody(body any) ([]byte, error) {
	switch b := body.(type) {
	case nil:
		return nil, nil
	case []byte:
		return b, nil
	case json.RawMessage:
		return b, nil
	}
	text, err := json.Marshal(body)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	return text, nil
}

// busyError is a 503: refused, without effect unless the server says that it cannot tell.
type busyError struct {
	refusal *Error
	after   time.Duration
	inDoubt bool
}

func isInDoubt(refusal []byte) bool {
	var answer struct {
		InDoubt bool `json:"inDoubt"`
	}
	return json.Unmarshal(refusal, &answer) == nil && answer.InDoubt
}

func (e *busyError) Error() string { return e.refusal.Error() }

// dialError is a connection that did not come about.
type dialError struct{ *UnreachableError }

func transportError(ctx context.Context, at string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	unreachable := &UnreachableError{URL: at, Err: errors.Unwrap(err)}
	if unreachable.Err == nil {
		unreachable.Err = err
	}
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return &dialError{unreachable}
	}
	return unreachable
}

func mayRepeat(err error, class repeat) (bool, time.Duration) {
	switch e := err.(type) {
	case *busyError:
		return !e.inDoubt || class != repeatUnsent, e.after
	case *Error: // a write that ran into its deadline may still be committed, and the repeat tells
		return class == repeatKeyed && e.Status == http.StatusGatewayTimeout, 0
	case *dialError:
		return true, 0
	case *UnreachableError:
		return class != repeatUnsent, 0
	}
	return false, 0
}

// gaveUp is documented for a call that several locations were asked.
func (l *locations) gaveUp(err error, moves int) error {
	err = documented(err)
	if e, ok := err.(*UnreachableError); ok && moves > 0 {
		return &UnreachableError{URL: strings.Join(l.list, ", "), Err: e.Err}
	}
	return err
}

// documented gives callers the documented types only.
func documented(err error) error {
	switch e := err.(type) {
	case *busyError:
		return e.refusal
	case *dialError:
		return e.UnreachableError
	}
	return err
}

// backoff doubles from try to try and is spread over its whole length, so
// that clients that failed together do not come back together.
func (c *Client) backoff(try int) time.Duration {
	limit := longestPause
	if try < 7 {
		limit = min(firstPause<<try, longestPause)
	}
	share := time.Duration(c.machine.Rand.Uint64() % 1024)
	return limit/4 + share*(limit-limit/4)/1024
}

// newKey is an Idempotency-Key that nobody else will ever have.
func (c *Client) newKey() string {
	return fmt.Sprintf("%016x%016x", c.machine.Rand.Uint64(), c.machine.Rand.Uint64())
}

func retryAfter(h http.Header) time.Duration {
	seconds, err := strconv.ParseUint(h.Get("Retry-After"), 10, 16)
	if err != nil {
		return 0
	}
	return min(time.Duration(seconds)*time.Second, longestServer)
}

// drain lets the connection be used again if little is left to read.
func drain(body io.ReadCloser) {
	_, _ = io.CopyN(io.Discard, body, 64<<10)
	_ = body.Close()
}
