package http

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/http/jsonbody"
	"github.com/selvedge-db/selvedge/internal/textinput"
	"github.com/selvedge-db/selvedge/value"
)

// request is one request under way, with the buffers it borrows. It goes back
// to the pool at its end, so nothing may keep it or its buffers.
type request struct {
	server       *Server
	w            http.ResponseWriter // sent
	sent         meteredWriter
	hr           *http.Request
	call         api.Call
	envelope     api.Envelope
	api          api.Request // has pointers to call and envelope
	path         path
	mount        mount
	operation    *route // nil while it is not known, and for paths that there are not
	query        query
	started      time.Duration
	status       int
	body         []byte          // pooled
	out          []byte          // pooled
	ctx          context.Context // with the deadline of the request
	cancel       context.CancelFunc
	stream       bool               // it lasts as long as its reader wants, which is no latency
	relay        *relay             // w, when another location has forwarded the request
	recorded     bool               // w keeps the reply of a job, or of a part of a batch
	fenced       *fencedReply       // nil for a command, and in a location of one machine
	whole        bool               // body has all of the body
	parsed       value.Value        // the body, if Object has parsed it
	oversize     []jsonbody.Refusal // see parseLong
	upload       *upload            // the body, when its handler reads it as a stream
	errorMembers []value.Member     // what an error reply says besides the error

	record   func(status int, text []byte) error // see handleOnce
	redeemed string                              // the Authorization that stands in for a ticket
	signing  struct{ tenant, user string }       // who signs in, or is meant by somebody who cannot

	isCommand  bool // the handler runs before authorisation; see commands.go
	dispatched bool // it has called run
	session    dispatch.Session
	message    [1]api.StreamMessage // spares the publishing of one message an allocation
	elsewhere  *api.Elsewhere       // where an opaque request belongs
	rerouted   bool                 // another attempt answers it
}

const pooledMost = 1 << 20 // bigger buffers are left to the collector

// begin takes a request from the pool.
func (s *Server) begin(w http.ResponseWriter, hr *http.Request) *request {
	q := s.pool.Get().(*request)
	q.server, q.hr, q.started, q.query = s, hr, s.service.Monotonic(), query(hr.URL.RawQuery)
	q.sent = meteredWriter{w, hr.Context(), &q.call}
	q.w = &q.sent
	q.api.Envelope, q.api.Call, q.api.Codec = &q.envelope, &q.call, q
	q.relay, _ = w.(*relay)
	_, q.recorded = w.(*recorder)
	if s.warning != nil {
		if text := s.warning(); text != "" {
			w.Header().Set(warningHeader, text)
		}
	}
	return q
}

// end counts and logs the request and gives it back.
func (q *request) end() {
	s := q.server
	if q.relay != nil && q.relay.request.Region == q.envelope.Region { // the vector of a region means nothing in its parent
		api.Report(&q.call, &q.relay.reply)
	}
	if q.cancel != nil {
		q.cancel()
	}
	if !q.rerouted {
		s.record(q)
	}
	body, out := q.body, q.out
	if cap(body) > pooledMost {
		body = nil
	}
	if cap(out) > pooledMost {
		out = nil
	}
	*q = request{}
	q.body, q.out = body[:0], out[:0]
	s.pool.Put(q)
}

// record adds an answered request to the metrics and the access log.
func (s *Server) record(q *request) {
	took := s.service.Monotonic() - q.started
	s.metrics.count(q.hr.Method, q.status, took)
	if q.operation != nil {
		q.operation.answered[classOf(q.status)].Add(1)
	}
	if !q.stream {
		s.metrics.latency.count(took)
	}
	if s.log.Enabled(q.hr.Context(), levelAccess) {
		s.log.LogAttrs(q.hr.Context(), levelAccess, "request", accessAttrs(q, took)...)
	}
}

// query searches the text of a query string; for the few parameters that
// there are this is cheaper than a map.
type query string

// get finds a parameter. One without a value, or with an empty one, counts as
// absent, as clients send those for options they do not set.
func (s query) get(name string) string {
	rest := string(s)
	for rest != "" {
		var part string
		part, rest, _ = strings.Cut(rest, "&")
		key, val, _ := strings.Cut(part, "=")
		if key == name && val != "" {
			if strings.ContainsAny(val, "%+") {
				if plain, err := url.QueryUnescape(val); err == nil {
					return plain
				}
			}
			return val
		}
	}
	return ""
}

// choice is get for one of several words. Drivers in JavaScript spell out
// options that are not set; that counts as absent.
func (s query) choice(name string) string {
	switch v := s.get(name); v {
	case "undefined", "null":
		return ""
	default:
		return v
	}
}

// flag reads a boolean: true, false, 1, 0, yes, no, in any case.
func (s query) flag(name string, absent bool) (bool, error) {
	switch v := s.choice(name); v {
	case "":
		return absent, nil
	case "true", "True", "TRUE", "1", "yes", "on":
		return true, nil
	case "false", "False", "FALSE", "0", "no", "off":
		return false, nil
	default:
		return absent, api.Fail(api.BadParameter, "%s=%s: want true or false", name, quote(v))
	}
}

// flags reads several booleans into their places, which hold the defaults.
func (s query) flags(set ...flagPlace) error {
	if s == "" {
		return nil
	}
	for _, f := range set {
		v, err := s.flag(f.name, *f.to)
		if err != nil {
			return err
		}
		*f.to = v
	}
	return nil
}

type flagPlace struct {
	name string
	to   *bool
}

// number reads a decimal integer within bounds.
func (s query) number(name string, absent, least, most int) (int, error) {
	v := s.choice(name)
	if v == "" {
		return absent, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < least || n > most {
		return 0, api.Fail(api.BadParameter, "%s=%s: want a number from %d to %d", name, quote(v), least, most)
	}
	return n, nil
}

// context gives the request's context with its deadline.
func (q *request) context() (context.Context, error) {
	ctx, cancel, err := q.server.service.WithDeadline(q.hr.Context(), q.api.Operation, q.header(deadlineHeader))
	if err != nil {
		return nil, err
	}
	q.ctx, q.cancel = ctx, cancel
	return q.ctx, nil
}

// header gives the first value of a header whose name is in canonical form.
func (q *request) header(name string) string {
	if v := q.hr.Header[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// again looks whether the caller of a stream may still read it: the credential and the fabric as they are now.
func (q *request) again(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	return api.Reauthenticate(ctx, q.server.service, &q.call, q.envelope)
}

// The headers that name a transaction, in canonical form; the second is that of drivers of the AQL family.
const (
	transactionHeader      = "X-Gdn-Trxid"
	otherTransactionHeader = "X-Arango-Trx-Id"
)

func (q *request) transaction() string {
	if id := q.header(transactionHeader); id != "" {
		return id
	}
	return q.header(otherTransactionHeader)
}

func (q *request) fill() {
	e := &q.envelope
	e.Authorization, e.Address = q.header("Authorization"), ""
	basic := q.basic()
	e.Local = (basic || e.Authorization == "") && q.local() // keys and tokens mean the same from everywhere
	if basic && q.foreign() {                               // a browser may have added the password by itself, for a page of another site
		e.Authorization = ""
	} else if basic {
		e.Address = q.address()
	}
	if q.redeemed == "" && q.operation != nil && q.operation.Class == operation.Streams {
		if ticket := q.query.get("ticket"); ticket != "" {
			q.redeemed = q.server.service.RedeemAny(ticket)
		}
	}
	if q.redeemed != "" {
		e.Authorization, e.Local = q.redeemed, false
	}
	e.Tenant, e.Fabric = q.path.tenant, q.path.fabric
	e.Session = q.header("Selvedge-Session")
	e.Consistency, e.Durability = q.header("Selvedge-Consistency"), q.header(durabilityHeader)
	if e.Consistency == "" {
		e.Consistency = q.query.get("consistency")
	}
	e.Idempotency, e.Deadline = q.header("Idempotency-Key"), q.header(deadlineHeader)
	e.CopyRun = q.query.get("copyRun")
	redirect := e.Routing.Redirect
	e.Routing = q.routing()
	e.Routing.Redirect = cmp.Or(redirect, e.Routing.Redirect)
}

// local tells whether the peer is on this machine and is no page of another
// site in a browser here: CORS lets every page call, so a development planet
// that is open must not take them for its owner.
func (q *request) local() bool {
	at, err := netip.ParseAddrPort(q.hr.RemoteAddr)
	return err == nil && at.Addr().Unmap().IsLoopback() && !q.foreign()
}

// basic tells whether the credentials are a user and a password.
func (q *request) basic() bool {
	scheme, _, _ := strings.Cut(q.header("Authorization"), " ")
	return strings.EqualFold(scheme, "basic")
}

// address is that of the caller, or of the last proxy.
func (q *request) address() string {
	if host, port, _ := strings.Cut(q.hr.RemoteAddr, ":"); !strings.Contains(port, ":") { // IPv4 needs no allocation
		return host
	}
	if at, err := netip.ParseAddrPort(q.hr.RemoteAddr); err == nil {
		return at.Addr().Unmap().String()
	}
	return q.hr.RemoteAddr
}

// read reads the whole body, as UTF-8 without a byte order mark, into the pooled buffer. It waits as long as something comes.
func (q *request) read() ([]byte, error) {
	if q.whole {
		return textinput.UTF8(q.body), nil
	}
	limit := q.server.service.Limits().BodyBytes
	length := q.hr.ContentLength
	if length > limit {
		return nil, api.Fail(api.BodyTooLarge, "%d bytes, at most %d", length, limit)
	}
	buf := q.body[:0]
	if length > 0 && int64(cap(buf)) < length+1 && length <= pooledMost {
		buf = make([]byte, 0, length+1)
	}
	control := http.NewResponseController(q.w)
	for {
		if len(buf) == cap(buf) {
			buf = append(buf, 0)[:len(buf)]
		}
		_ = control.SetReadDeadline(deadlineIn(q.server.clock, stallTimeout))
		n, err := q.hr.Body.Read(buf[len(buf):cap(buf)])
		buf = buf[:len(buf)+n]
		if int64(len(buf)) > limit {
			return nil, api.Fail(api.BodyTooLarge, "at most %d bytes", limit)
		}
		if errors.Is(err, io.EOF) {
			_ = control.SetReadDeadline(time.Time{})
			if w, ok := q.sent.ResponseWriter.(interface{ EnableFullDuplex() error }); ok {
				_ = w.EnableFullDuplex() // spares net/http its attempt to drain the body
			}
			q.body, q.whole, q.api.BodyBytes = buf, true, len(buf)
			q.call.Received(len(buf))
			return textinput.UTF8(buf), q.api.Recheck()
		}
		if err != nil {
			return nil, api.Fail(api.BadParameter, "the body ended early: %v", err)
		}
	}
}

// json reads the body as one JSON value. The value keeps no part of the
// pooled buffer: Parse copies what it needs.
func (q *request) json() (value.Value, error) {
	if !q.parsed.IsNull() {
		return q.parsed, nil
	}
	text, err := q.read()
	if err != nil {
		return value.Null(), err
	}
	if len(text) >= jsonbody.LongBytes && q.operation != nil {
		return q.parseLong(text)
	}
	v, err := value.Parse(text, value.Limits{Bytes: int(q.server.service.Limits().BodyBytes)})
	if err != nil {
		return value.Null(), api.AsError(err)
	}
	return v, nil
}

// jsonOr is json for paths where the body may be absent.
func (q *request) jsonOr(absent value.Value) (value.Value, error) {
	if q.hr.ContentLength == 0 {
		return absent, nil
	}
	text, err := q.read()
	if err != nil {
		return absent, err
	}
	if len(text) == 0 {
		return absent, nil
	}
	v, err := value.Parse(text, value.Limits{Bytes: int(q.server.service.Limits().BodyBytes)})
	if err != nil {
		return absent, api.AsError(err)
	}
	return v, nil
}

func quote(text string) string {
	const most = 60
	if len(text) > most {
		text = text[:most] + "..."
	}
	return strconv.Quote(strings.ToValidUTF8(text, "\uFFFD"))
}
