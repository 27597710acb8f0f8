package http

import (
	"bytes"
	"cmp"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/listen"
)

// What pages of other sites may send and read: all headers that routes read, and those that browsers let published clients
// set; all headers that replies carry.
const (
	allowedHeaders = "authorization, charset, content-range, content-type, idempotency-key, if-match, if-none-match, if-range, last-event-id, range, " +
		"selvedge-consistency, selvedge-deadline, selvedge-durability, selvedge-region, selvedge-session, traceparent, tracestate, " +
		"x-arango-allow-dirty-read, x-arango-async, x-arango-driver, x-arango-queue-time-seconds, x-arango-trx-id, x-arango-version, " +
		"x-c8-async, x-c8-version, x-gdn-trxid"
	exposedHeaders = "accept-ranges, allow, content-disposition, content-range, etag, location, retry-after, " +
		"selvedge-feed-token, selvedge-file-id, selvedge-hidden-regions, selvedge-retry, selvedge-session, selvedge-session-lost, " +
		"selvedge-unreachable-regions, selvedge-warning, www-authenticate, x-arango-async-id, x-arango-queue-time-seconds, x-c8-async-id, x-c8-error-codes, x-c8-errors, " +
		"x-gdn-region, x-gdn-requestid, x-gdn-responsetime"
)

// Header values that never change; the slices are shared and nobody writes
// to them.
type fixedHeaders struct{ json, any, expose, queued []string }

func fixed() fixedHeaders {
	return fixedHeaders{json: []string{"application/json; charset=utf-8"}, any: []string{"*"},
		expose: []string{exposedHeaders}, queued: []string{"0"}}
}

// headers sets what every reply has.
func (q *request) headers() http.Header {
	h := q.occasionalHeaders()
	f := &q.server.metrics.fixed
	h["Access-Control-Allow-Origin"] = f.any
	h["Access-Control-Expose-Headers"] = f.expose
	var buf [320]byte // one array and one string carry all values that differ between requests
	text := q.appendRequestID(buf[:0])
	idEnd := len(text)
	text = q.appendResponseTime(text)
	timeEnd := len(text)
	all := string(q.appendSession(text))
	vals := &[4]string{all[:idEnd], all[idEnd:timeEnd], all[timeEnd:], q.location()}
	h["X-Gdn-Requestid"], h["X-Gdn-Responsetime"], h["X-Gdn-Region"] = vals[0:1:1], vals[1:2:2], vals[3:]
	if vals[2] != "" {
		h["Selvedge-Session"] = vals[2:3:3]
	}
	return h
}

// finalHeaders is headers for a reply whose header is written next. Where it can, it passes the fields that every reply has to the
// connection, so the result may lack them.
func (q *request) finalHeaders() http.Header {
	conn := listen.ConnOf(q.hr.Context())
	_, ownsConn := q.sent.ResponseWriter.(http.Hijacker) // a stream of HTTP/2 and a part of a batch have its context too
	if !q.isCommand || !ownsConn || !listen.TakesHeaderLines(conn) {
		return q.headers()
	}
	var room [1024]byte
	lines := append(room[:0], "Access-Control-Allow-Origin: *\r\nAccess-Control-Expose-Headers: "+exposedHeaders+"\r\n"...)
	fixedEnd := len(lines)
	lines = q.appendRequestID(append(lines, "X-Gdn-Requestid: "...))
	lines = q.appendResponseTime(append(lines, "\r\nX-Gdn-Responsetime: "...))
	lines = append(append(lines, "\r\nX-Gdn-Region: "...), q.location()...)
	breaks := 3 // of the lines that vary
	const sessionName = "\r\nSelvedge-Session: "
	if with := q.appendSession(append(lines, sessionName...)); len(with) > len(lines)+len(sessionName) {
		lines, breaks = with, breaks+1
	}
	lines = append(lines, "\r\n"...)
	varying := lines[fixedEnd:] // another machine or location may have supplied a value
	if bytes.Count(varying, []byte("\r")) != breaks || bytes.Count(varying, []byte("\n")) != breaks {
		return q.headers()
	}
	listen.AddHeaderLines(conn, lines)
	h := q.occasionalHeaders()
	h["Date"] = q.server.date.at(q.server.clock.WallMs())
	return h
}

func (q *request) appendRequestID(dst []byte) []byte {
	return strconv.AppendUint(dst, q.server.requests.Add(1), 16)
}

func (q *request) appendResponseTime(dst []byte) []byte {
	return appendMilliseconds(dst, q.server.service.Monotonic()-q.started)
}

func (q *request) appendSession(dst []byte) []byte {
	if remote := q.session.Remote(); remote != nil {
		return append(dst, remote.Token...)
	}
	return q.server.service.AppendSession(dst, &q.call)
}

// location returns the name of the location that has run the request.
func (q *request) location() string {
	if remote := q.session.Remote(); remote != nil {
		return cmp.Or(remote.Location, q.server.region[0])
	}
	return q.server.region[0]
}

// occasionalHeaders sets the fields that only some replies have.
func (q *request) occasionalHeaders() http.Header {
	h := q.w.Header()
	if _, user := q.caller(); user != "" && strings.HasPrefix(q.header("User-Agent"), "Mozilla/") {
		// A page without credentials could otherwise read the console's replies from the browser's cache.
		h["Vary"] = []string{"Authorization, Origin"}
	}
	if q.path.database { // drivers of the AQL family judge by it how busy the server is; here no request waits in a queue
		h["X-Arango-Queue-Time-Seconds"] = q.server.metrics.fixed.queued
	}
	if omitted := q.call.Omitted; omitted != nil {
		for name, regions := range map[string][]string{"Selvedge-Hidden-Regions": omitted.Hidden, "Selvedge-Unreachable-Regions": omitted.Unreachable} {
			if len(regions) > 0 {
				h.Set(name, strings.Join(regions, ", "))
			}
		}
	}
	remote, lost := q.session.Remote(), strings.Join(q.call.LostSeen(), ", ")
	if remote != nil {
		lost = remote.Lost
	}
	if q.call.SawLateRows || remote != nil && remote.SawLateRows {
		h.Add(warningHeader, api.LateRowsWarning)
	}
	if lost != "" {
		h[sessionLostHeader] = []string{lost}
	}
	return h
}

// appendMilliseconds appends a duration with three decimals.
func appendMilliseconds(dst []byte, d time.Duration) []byte {
	us := max(d.Microseconds(), 0)
	return append(strconv.AppendInt(dst, us/1000, 10), '.', byte('0'+us/100%10), byte('0'+us/10%10), byte('0'+us%10))
}

// dateCache has the header Date of the current second, which net/http would format for each reply.
type dateCache struct{ last atomic.Pointer[dateHeader] }

type dateHeader struct {
	second int64
	values []string // shared, so nobody writes to it
}

func (c *dateCache) at(wallMs int64) []string {
	d, second := c.last.Load(), wallMs/1000
	if d == nil || d.second != second {
		d = &dateHeader{second, []string{time.Unix(second, 0).UTC().Format(http.TimeFormat)}}
		c.last.Store(d)
	}
	return d.values
}
