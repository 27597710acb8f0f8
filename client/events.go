package client

import (
	"bufio"
	"bytes"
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
	defaultSilence = 45 * time.Second
	maxFeedLine    = 256 << 20
)

// events is a connection on which a location tells what happens. It is made anew when it breaks, at another location if need be.
type events struct {
	client  *Client
	silence time.Duration
	failed  int  // tries since the last message
	moves   int  // to other locations since then
	moved   bool // the last try failed so that the next goes to another location
	down    bool // Config.Outage was given a cause, and no connection has been made since

	body   io.ReadCloser // nil while not connected
	lines  *bufio.Reader
	cancel context.CancelFunc
	alive  chan struct{}
}

// insist tries until it goes well, is refused for good or the context ends.
func (e *events) insist(ctx context.Context, try func() error) error {
	for {
		if err := ctx.Err(); err != nil {
			e.disconnect()
			return err
		}
		err := try()
		if err == nil {
			e.failed, e.moves = 0, 0
			return nil
		}
		connected := e.body != nil
		e.disconnect()
		var refusal *Error
		if errors.As(err, &refusal) && refusal.Status != http.StatusServiceUnavailable {
			return refusal
		}
		var broken *brokenMessageError
		if errors.As(err, &broken) {
			return err
		}
		if e.moved && e.moves < len(e.client.locations.list)-1 {
			e.moved = false
			e.moves++
			continue
		}
		if !connected && ctx.Err() == nil { // a connection that breaks is no outage yet
			e.report(err)
		}
		if err := e.client.pause(ctx, e.client.backoff(e.failed)); err != nil {
			return err
		}
		e.failed++
	}
}

// report calls Config.Outage when an outage begins or, without a cause, ends.
func (e *events) report(cause error) {
	if outage := e.client.cfg.Outage; outage != nil && e.down != (cause != nil) {
		e.down = cause != nil
		outage(cause)
	}
}

// brokenMessageError is an event that is complete and not understood; asking
// again would bring it again.
type brokenMessageError struct{ err error }

func (e *brokenMessageError) Error() string {
	return fmt.Sprintf("message not understood: %v", e.err)
}
func (e *brokenMessageError) Unwrap() error { return e.err }

// open connects for good, to the location whose turn it is.
func (e *events) open(ctx context.Context, k *call) (http.Header, error) {
	body, err := encodeBody(k.body)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", k.method, k.path, err)
	}
	k.header = http.Header{"Accept": {"text/event-stream"}}
	// Values such as a trace of the caller travel on, its end does not.
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	response, err := e.client.once(life, k, body)
	stop()
	if err != nil {
		cancel()
		e.moved = e.client.failed(k, err)
		return nil, documented(err)
	}
	e.report(nil)
	e.body, e.cancel = response.Body, cancel
	e.lines = bufio.NewReaderSize(response.Body, 64<<10)
	e.alive = make(chan struct{}, 1)
	silence := e.silence
	if silence <= 0 {
		silence = defaultSilence
	}
	go watch(life, e.client.machine.Clock, silence, e.alive, cancel)
	return response.Header, nil
}

// read waits for the next event. The connection outlives the call, so the call's context ends it only while read runs.
func (e *events) read(ctx context.Context) (event, error) {
	stop := context.AfterFunc(ctx, e.cancel)
	defer stop()
	return readEvent(e.lines, e.sign)
}

// watch ends a connection that is silent for too long.
func watch(life context.Context, clock env.Clock, silence time.Duration, alive <-chan struct{}, cancel context.CancelFunc) {
	timer := clock.Timer(silence)
	defer timer.Stop()
	for {
		select {
		case <-life.Done():
			return
		case <-alive:
			timer.Reset(silence)
		case <-timer.C():
			cancel()
			return
		}
	}
}

// sign notes that something came from the server.
func (e *events) sign() {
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
	waiting  []string // locations that a comment names
}

// readEvent reads up to the empty line that ends an event; comments are signs
// of life, and may say for whom the feed waits.
func readEvent(lines *bufio.Reader, sign func()) (event, error) {
	var e event
	seen := false
	for {
		line, err := readLine(lines)
		if err != nil {
			return event{}, err
		}
		sign()
		if len(line) == 0 {
			if seen {
				return e, nil
			}
			continue
		}
		field, rest, _ := bytes.Cut(line, []byte(":"))
		rest = bytes.TrimPrefix(rest, []byte(" "))
		switch string(field) {
		case "":
			if names, waits := bytes.CutPrefix(rest, []byte("waiting for ")); waits {
				e.waiting, seen = strings.Split(string(names), ", "), true
			}
		case "id":
			e.id, seen = string(rest), true
		case "event":
			e.name, seen = string(rest), true
		case "data":
			if e.data != nil {
				e.data = append(e.data, '\n')
			}
			e.data, seen = append(e.data, rest...), true
			if len(e.data) > maxFeedLine {
				return event{}, fmt.Errorf("change feed: a message is longer than %d bytes", maxFeedLine)
			}
		}
	}
}

// readLine returns a line without its end; LF and CRLF both end one.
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
