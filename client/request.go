package client

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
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

	"github.com/selvedge-db/selvedge/internal/fastjson"
	"github.com/selvedge-db/selvedge/internal/multiplex"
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
	ifMatch   string
	body      any // nil, []byte as it is, otherwise encoded as JSON
	repeat    repeat
	key       string        // Idempotency-Key of the caller's choice
	made      bool          // the key was made for this call
	at        string        // the location of the last try
	set       *setRoute     // the replica set of that location that serves the call; may be nil
	held      string        // the location that may have the write, to which all further tries go
	long      bool          // a read that may take as long as a query
	diagnoses bool          // the caller asks what is wrong, so it does not wait for an evicted location to rejoin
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
		var err error
		if text, err = readBody(response); err != nil {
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
	if err := decodeAnswer(c.decoder, text, out); err != nil {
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
	if err := k.checkPath(); err != nil {
		return nil, err
	}
	body, err := encodeBody(k.body)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", k.method, k.path, err)
	}
	if k.repeat == repeatKeyed && c.transaction != "" { // older servers ignore keys there
		k.repeat = repeatUnsent
	}
	if k.repeat == repeatKeyed && k.key == "" {
		k.key, k.made = c.newKey(), true
	}
	if k.began == 0 {
		k.began = c.machine.Clock.Monotonic()
	}
	var doubt error // the error of a try that may have written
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
		if !k.reads() && mayHaveHappened(err) {
			doubt = err
		}
		again, atLeast := mayRepeat(err, k.repeat)
		if !errors.Is(ctx.Err(), context.Canceled) && k.leaveSet(err) && again && ctx.Err() == nil && (doubt == nil || c.cfg.Retries > 0) {
			if doubt != nil {
				c.hold(k)
			}
			try--
			continue
		}
		moved := c.failed(k, err)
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
			return nil, c.locations.gaveUp(keepDoubt(doubt, err), moves)
		}
		late = late || overdue
		if moved && moves < len(c.locations.list)-1 && c.cfg.Retries > 0 { // another location need not be waited for
			moves++
			try--
			continue
		}
		if k.diagnoses && isEviction(err) || !c.pauseBeforeRetry(ctx, k, max(c.backoff(try), atLeast)) {
			return nil, c.locations.gaveUp(keepDoubt(doubt, err), moves)
		}
	}
}

// checkPath refuses a write with an empty name or key. The server skips empty segments, so the write would reach another route.
func (k *call) checkPath() error {
	if k.reads() || !strings.HasSuffix(k.path, "/") && !strings.Contains(k.path, "//") {
		return nil
	}
	return &Error{Status: http.StatusBadRequest, ErrorNum: NumBadParameter, Code: "bad-parameter", Index: -1,
		Message: fmt.Sprintf("%s %s: a name or key is empty; give one", k.method, k.path)}
}

// once is one try.
func (c *Client) once(ctx context.Context, k *call, body []byte) (*http.Response, error) {
	k.at = c.target(k)
	k.chooseAddress()
	try := attempt{call: k, client: c, encoded: body}
	var sent []string
	if !c.cfg.Sessionless && !k.absolute {
		sent, try.session = c.session.snapshot()
	}
	response, err := try.roundTrip(ctx)
	if err != nil {
		return nil, err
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
	text, _ := readBody(response)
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

// fill sets the fields that a multiplexed and an ordinary request have in common.
func (a attempt) fill(f *multiplex.Fields) {
	c := a.client
	f[multiplex.Method], f[multiplex.Target] = a.method, a.path
	separator := "?"
	if len(a.query) > 0 {
		f[multiplex.Target] += "?" + a.query.Encode()
		separator = "&"
	}
	if c.copyRun != "" {
		f[multiplex.Target] += separator + "copyRun=" + url.QueryEscape(c.copyRun)
	}
	f[multiplex.Session], f[multiplex.Consistency], f[multiplex.IfMatch] = a.session, c.cfg.Consistency, a.ifMatch
	f[multiplex.IdempotencyKey] = a.key
	if c.cfg.Deadline > 0 {
		f[multiplex.Deadline] = (c.cfg.Deadline - a.spent).String()
	}
	if c.cfg.Durability > 1 {
		f[multiplex.Durability] = strconv.Itoa(c.cfg.Durability)
	}
	if !a.absolute {
		f[multiplex.Transaction], f[multiplex.Region] = c.transaction, c.region
	}
}

func (a attempt) request(ctx context.Context, fields *multiplex.Fields) (*http.Request, error) {
	prefix := ""
	if !a.absolute {
		prefix = "/_fabric/" + url.PathEscape(a.client.cfg.Fabric) + "/_api"
	}
	request, err := http.NewRequestWithContext(ctx, a.method, a.address()+prefix+fields[multiplex.Target], bytes.NewReader(a.encoded))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", a.method, a.path, err)
	}
	if a.progress != nil {
		request.Body = &progressBody{ReadCloser: request.Body, total: request.ContentLength, report: a.progress}
	}
	if header := fields.Header(); header != nil {
		request.Header = header
	}
	if key := request.Header["Idempotency-Key"]; key != nil {
		// net/http repeats requests with this header by itself when a connection breaks, unless the name is in lower case. If its repetition
		// was refused, the client would report a failure although the first attempt may have written.
		delete(request.Header, "Idempotency-Key")
		request.Header["idempotency-key"] = key
	}
	for name, values := range a.header {
		if request.Header[name] == nil {
			request.Header[name] = values
		}
	}
	if len(a.encoded) > 0 && request.Header.Get("Content-Type") == "" {
		request.Header.Set("Content-Type", "application/json")
	}
	if !a.anonymous {
		a.client.cfg.authorise(request)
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
	text, err := fastjson.Append(nil, body)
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
		if isBadGateway(e) {
			return class != repeatUnsent, 0
		}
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
	var key [16]byte
	binary.BigEndian.PutUint64(key[:], c.machine.Rand.Uint64())
	binary.BigEndian.PutUint64(key[8:], c.machine.Rand.Uint64())
	return hex.EncodeToString(key[:])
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
