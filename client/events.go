package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	defaultIdleTimeout = 45 * time.Second
	maxFeedLine        = 256 << 20
)

// events is a connection for server-sent events. It reconnects when it breaks, to another
// location if necessary.
type events struct {
	client     *Client
	silence    time.Duration // the idle timeout; 0 means defaultIdleTimeout
	failures   int           // failed attempts since the last message
	failovers  int           // failovers since the last message
	failedOver bool          // the last attempt caused a failover to a location not yet tried
	inOutage   bool          // Config.Outage was notified, and no connection has succeeded since

	region string // that a location has named in a 421, for a client without one

	body   io.ReadCloser // nil while not connected
	lines  *bufio.Reader
	cancel context.CancelFunc
	alive  chan struct{} // resets the idle timeout
}

// retry calls try until it succeeds, is refused permanently or the context ends.
func (e *events) retry(ctx context.Context, try func() error) error {
	for {
		if err := ctx.Err(); err != nil {
			e.disconnect()
			return err
		}
		err := try()
		if err == nil {
			e.failures, e.failovers = 0, 0
			return nil
		}
		connected := e.body != nil
		e.disconnect()
		var refusal *Error
		moved := connected && StatusOf(err) == http.StatusMisdirectedRequest // the next connection goes to a member, or is refused
		if errors.As(err, &refusal) && !moved && refusal.Status != http.StatusServiceUnavailable && !isBadGateway(refusal) {
			return refusal
		}
		var broken *brokenMessageError
		if errors.As(err, &broken) {
			return err
		}
		if e.failedOver {
			e.failedOver = false
			e.failovers++
			continue
		}
		if !connected && ctx.Err() == nil { // a broken connection is not an outage yet
			e.reportOutage(err)
		}
		if err := e.client.pause(ctx, e.client.backoff(e.failures)); err != nil {
			return err
		}
		e.failures++
	}
}

// reportOutage calls Config.Outage once when an outage begins, and once when it ends. A nil cause marks the end.
func (e *events) reportOutage(cause error) {
	if outage := e.client.cfg.Outage; outage != nil && e.inOutage != (cause != nil) {
		e.inOutage = cause != nil
		outage(cause)
	}
}

// brokenMessageError is a complete event that cannot be parsed. A retry would receive it again.
type brokenMessageError struct{ err error }

func (e *brokenMessageError) Error() string {
	return fmt.Sprintf("message not understood: %v", e.err)
}
func (e *brokenMessageError) Unwrap() error { return e.err }

// open connects to the current location. The connection outlives ctx.
func (e *events) open(ctx context.Context, k *call) (http.Header, error) {
	body, err := encodeBody(k.body)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", k.method, k.path, err)
	}
	k.header = http.Header{"Accept": {"text/event-stream"}}
	// The connection keeps the context's values, such as a trace, but not its cancellation.
	connCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	response, err := e.request(connCtx, k, body)
	stop()
	if err != nil {
		cancel()
		return nil, documented(err) // unwraps internal error types to the exported ones
	}
	e.reportOutage(nil)
	e.body, e.cancel = response.Body, cancel
	e.lines = bufio.NewReaderSize(response.Body, 64<<10)
	e.alive = make(chan struct{}, 1)
	idleTimeout := e.silence
	if idleTimeout <= 0 {
		idleTimeout = defaultIdleTimeout
	}
	go watch(connCtx, e.client.machine.Clock, idleTimeout, e.alive, cancel)
	return response.Header, nil
}

// request makes one attempt to connect. Client.InRegion limits a client to a region: a partition of the data that only certain locations
// store. Such a client picks one of them from its routing table, and reloads the table once if the location turns out not to store the region.
func (e *events) request(ctx context.Context, k *call, body []byte) (*http.Response, error) {
	c := e.client
	route := routedCall{k, c}
	connect := func(table *regionTable) (*http.Response, error) {
		target := route.clientForRegion(table, cmp.Or(c.region, e.region))
		response, err := target.once(ctx, k, body) // one attempt, without retries
		e.failedOver = err != nil && target.failed(k, err) && e.failovers < len(target.locations.list)-1
		return response, err
	}
	if route.isPinned() { // a pinned call must go to the client's own location
		return connect(nil)
	}
	if c.region == "" && e.region == "" {
		response, err := connect(nil)
		var refusal *Error
		if !errors.As(err, &refusal) || refusal.Status != http.StatusMisdirectedRequest || refusal.Region == "" {
			return response, err
		}
		e.region = refusal.Region
	}
	table, err := c.regions.table(ctx, c)
	// If the table is forbidden or missing, go on without it: the client's own location may store the region.
	if status := StatusOf(err); err != nil && status != http.StatusForbidden && status != http.StatusNotFound {
		return nil, err
	}
	response, err := connect(table)
	if StatusOf(err) != http.StatusMisdirectedRequest {
		return response, err
	}
	if table, err = c.regions.load(ctx, c); err != nil {
		return nil, err
	}
	return connect(table)
}

// read waits for the next event. ctx cancels the connection only while read runs.
func (e *events) read(ctx context.Context) (event, error) {
	stop := context.AfterFunc(ctx, e.cancel)
	defer stop()
	return readEvent(e.lines, e.markAlive)
}

// watch is an idle watchdog: it calls cancel if alive receives no signal for idleTimeout.
func watch(connCtx context.Context, clock env.Clock, idleTimeout time.Duration, alive <-chan struct{}, cancel context.CancelFunc) {
	timer := clock.Timer(idleTimeout)
	defer timer.Stop()
	for {
		select {
		case <-connCtx.Done():
			return
		case <-alive:
			timer.Reset(idleTimeout)
		case <-timer.C():
			cancel()
			return
		}
	}
}

// markAlive records that the server sent something.
func (e *events) markAlive() {
	select {
	case e.alive <- struct{}{}:
	default:
	}
}

func (e *events) disconnect() {
	if e.body == nil {
		return
	}
	e.cancel()
	_ = e.body.Close()
	e.body, e.lines, e.cancel = nil, nil, nil
}

// event is one server-sent event.
type event struct {
	id, name string
	data     []byte
	waiting  []string // the locations whose writes the server is waiting for
}

// readEvent reads up to the empty line that ends an event. SSE comment lines are keepalives, and may
// name the locations that a change feed waits for.
func readEvent(lines *bufio.Reader, markAlive func()) (event, error) {
	var e event
	hasFields := false
	for {
		line, err := readLine(lines)
		if err != nil {
			return event{}, err
		}
		markAlive()
		if len(line) == 0 {
			if hasFields {
				return e, nil
			}
			continue
		}
		field, rest, _ := bytes.Cut(line, []byte(":"))
		rest = bytes.TrimPrefix(rest, []byte(" "))
		switch string(field) {
		case "":
			if names, waits := bytes.CutPrefix(rest, []byte("waiting for ")); waits {
				e.waiting, hasFields = strings.Split(string(names), ", "), true
			}
		case "id":
			e.id, hasFields = string(rest), true
		case "event":
			e.name, hasFields = string(rest), true
		case "data":
			if e.data != nil {
				e.data = append(e.data, '\n')
			}
			e.data, hasFields = append(e.data, rest...), true
			if len(e.data) > maxFeedLine {
				return event{}, fmt.Errorf("change feed: a message is longer than %d bytes", maxFeedLine)
			}
		}
	}
}

// readLine returns a line without its LF or CRLF.
func readLine(lines *bufio.Reader) ([]byte, error) {
	var line []byte
	for {
		part, err := lines.ReadSlice('\n')
		line = append(line, part...)
		if err == nil {
			break
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return nil, err
		}
		if len(line) > maxFeedLine {
			return nil, fmt.Errorf("change feed: a line is longer than %d bytes", maxFeedLine)
		}
	}
	return bytes.TrimSuffix(line[:len(line)-1], []byte("\r")), nil
}
