package action

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// An action is a user-defined function that does not run as one transaction, so it can wait for HTTP responses. This file implements its
// JavaScript fetch. In a dry run (a trial), requests are recorded instead of sent.

// Limits of the requests of one call.
const (
	MaxFetches     = 200
	MaxConnections = 16               // more requests wait
	ReadAheadBytes = 4 << 20          // of a body that the code has not read yet
	FetchTimeout   = 30 * time.Second // for the head with its redirects, and for each part of the body
)

// fetchOverhead estimates the memory of a request besides its contents.
const fetchOverhead = 16 << 10

var errHeldBack = errors.New("the request may not leave")

type pendingFetch struct {
	host   string
	cancel context.CancelFunc
	demand chan struct{} // the code asks for the next part of the body
}

// fetchResult is the response, a part of the body or the error of a fetch, as the JavaScript code receives it.
type fetchResult struct {
	ID       int       `json:"id"`
	Response *response `json:"response,omitempty"`
	Error    string    `json:"error,omitempty"`
	Part     []byte    `json:"part,omitempty"`
	More     bool      `json:"more,omitempty"` // the body continues
}

type response struct {
	Status     int         `json:"status"`
	StatusText string      `json:"statusText"`
	Headers    [][2]string `json:"headers"`
	Body       []byte      `json:"body"`
	URL        string      `json:"url"`
	Redirected bool        `json:"redirected"`
}

// SetSpan makes a span the parent of the spans of later requests.
func (c *Call) SetSpan(span *tracing.Span) { c.span = span }

// fetch starts a request of the given size in bytes.
func (c *Call) fetch(id int, f requests.Fetch, size int) error {
	if err := f.Check(c.config.Hosts); err != nil {
		return err
	}
	if c.fetchCount++; c.fetchCount > MaxFetches {
		return fmt.Errorf("an action sends at most %d requests: publish a message for the rest of the work", MaxFetches)
	}
	if record := c.config.RecordFetch; record != nil {
		return cmp.Or(record(dryRunArguments(&f)), errors.New("a trial sends no request: deploy the action and call it"))
	}
	memory := &reservation{call: c}
	if err := memory.grow(size + fetchOverhead); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(tracing.NewContext(c.ctx, c.span))
	pending := pendingFetch{f.Host(), cancel, make(chan struct{}, 1)}
	c.pending[id] = pending
	c.senders.Go(func() {
		defer memory.free()
		if wait := c.config.BeforeFetch; wait != nil {
			if err := wait(ctx); err != nil {
				if ctx.Err() == nil {
					c.cancel(errors.Join(errHeldBack, err))
				}
				return
			}
		}
		select {
		case c.connectionSlots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		t := &transfer{pendingFetch: pending, call: c, id: id, memory: memory, releaseSlot: sync.OnceFunc(func() { <-c.connectionSlots })}
		t.run(ctx, &f)
	})
	return nil
}

// dryRunArguments encodes a request as the arguments of fetch, for a dry run. It does not escape HTML, because secrets would then escape redaction.
func dryRunArguments(f *requests.Fetch) []byte {
	headers := map[string]string{}
	for _, h := range f.Headers {
		headers[h[0]] = h[1]
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode([]any{f.URL, map[string]any{"method": f.Method, "headers": headers, "body": string(f.Body)}}) // strings cannot fail
	return []byte(strings.TrimSpace(text.String()))
}

// cancelFetch removes a request from c.pending, and cancels it if it is still running.
func (c *Call) cancelFetch(id int) {
	if p, found := c.pending[id]; found {
		p.cancel()
		delete(c.pending, id)
	}
}

func (c *Call) demandPart(id int) {
	select {
	case c.pending[id].demand <- struct{}{}:
	default:
	}
}

func responseOf(resp *http.Response, url string, redirected bool) *response {
	_, reason, _ := strings.Cut(resp.Status, " ")
	r := &response{Status: resp.StatusCode, StatusText: byteString(reason), URL: url, Redirected: redirected}
	for name, values := range resp.Header {
		for _, text := range values {
			r.Headers = append(r.Headers, [2]string{name, byteString(text)})
		}
	}
	return r
}

// byteString maps each byte to one code point, as the Fetch API represents headers.
func byteString(text string) string {
	characters := make([]rune, len(text))
	for i := range characters {
		characters[i] = rune(text[i])
	}
	return string(characters)
}

// reservation tracks the memory that one request has charged to its call.
type reservation struct {
	call  *Call
	bytes int
}

func (r *reservation) grow(bytes int) error {
	err := r.call.reserve(bytes)
	if err == nil {
		r.bytes += bytes
	}
	return err
}

// Write reserves memory for a chunk of the response body.
func (r *reservation) Write(part []byte) (int, error) { return len(part), r.grow(len(part)) }

func (r *reservation) shrink(bytes int) {
	r.call.registry.reserve(r.call, -bytes)
	r.bytes -= bytes
}

func (r *reservation) free() { r.shrink(r.bytes) }
