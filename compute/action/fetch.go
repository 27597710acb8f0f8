package action

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// An action is a user-defined function that does not run as one transaction, so it can wait for HTTP responses. This file implements its
// JavaScript fetch. In a dry run (a trial), requests are recorded instead of sent.

// Limits of the requests of one call.
const (
	MaxFetches       = 200
	MaxConnections   = 16 // more requests wait
	MaxResponseBytes = 4 << 20
	FetchTimeout     = 30 * time.Second // includes redirects and the body
)

// fetchOverhead estimates the memory of a request besides its contents.
const fetchOverhead = 16 << 10

type pendingFetch struct {
	host   string
	cancel context.CancelFunc
}

// fetchResult is the response or the error of a fetch, as the JavaScript code receives it.
type fetchResult struct {
	ID       int       `json:"id"`
	Response *response `json:"response,omitempty"`
	Error    string    `json:"error,omitempty"`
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
	c.pending[id] = pendingFetch{f.Host(), cancel}
	c.senders.Go(func() {
		defer memory.free()
		select {
		case c.connectionSlots <- struct{}{}:
			defer func() { <-c.connectionSlots }()
		case <-ctx.Done():
			return
		}
		select {
		case c.fetchResults <- c.roundTrip(ctx, id, &f, memory):
		case <-ctx.Done():
		}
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

// roundTrip sends a request and reads the whole response.
func (c *Call) roundTrip(ctx context.Context, id int, f *requests.Fetch, memory *reservation) fetchResult {
	ctx, cancel := context.WithTimeoutCause(ctx, FetchTimeout, fmt.Errorf("no complete answer within %s", FetchTimeout))
	defer cancel()
	host := f.Host()
	resp, redirected, err := c.config.Sender.Fetch(ctx, f, c.config.Hosts)
	var body []byte
	if err == nil {
		body, err = io.ReadAll(io.TeeReader(io.LimitReader(resp.Body, MaxResponseBytes+1), memory))
		_ = resp.Body.Close() // reading has reported any error
	}
	if len(body) > MaxResponseBytes {
		err = fmt.Errorf("the answer has more than %d bytes: ask for less", MaxResponseBytes)
	}
	if err != nil {
		if redirected {
			host += " has redirected"
		}
		return fetchResult{ID: id, Error: fmt.Sprint(host, ": ", cmp.Or(context.Cause(ctx), err))}
	}
	_, reason, _ := strings.Cut(resp.Status, " ")
	r := &response{Status: resp.StatusCode, StatusText: byteString(reason), Body: body, URL: f.URL, Redirected: redirected}
	for name, values := range resp.Header {
		for _, text := range values {
			r.Headers = append(r.Headers, [2]string{name, byteString(text)})
		}
	}
	return fetchResult{ID: id, Response: r}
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

func (r *reservation) free() { r.call.registry.reserve(r.call, -r.bytes) }
