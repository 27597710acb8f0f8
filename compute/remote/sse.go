package remote

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/textinput"
	"github.com/selvedge-db/selvedge/value"
)

// This file reads server-sent events, as the section "Server-sent events" of the HTML standard describes them.

const (
	maxRedirects  = 5
	maxFieldBytes = 4 << 10 // of an id or a type

	// The server's field retry chooses a delay between these.
	defaultRetry = time.Second
	minRetry     = 100 * time.Millisecond
	maxRetry     = 5 * time.Minute
)

// readEvents connects again whenever the server ends its response, or is silent for too long.
func (s *Source) readEvents(ctx context.Context, from Position) error {
	transport, err := s.cfg.transport()
	if err != nil {
		return err
	}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, CheckRedirect: s.cfg.checkRedirect}
	p := eventParser{lastID: from.Mark, retry: defaultRetry}
	for {
		if err := s.readResponse(ctx, client, &p, from.Of); err != nil {
			return err
		}
		if err := env.Sleep(ctx, s.cfg.Clock, p.retry); err != nil {
			return err
		}
	}
}

// readResponse makes one request, and emits its events.
func (s *Source) readResponse(ctx context.Context, client *http.Client, p *eventParser, of string) error {
	request, end := context.WithCancel(ctx)
	defer end()
	body, err := s.cfg.requestEvents(request, client, p.lastID)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // the response is over, so closing it loses nothing
	s.setConnected()
	return p.parse(idleReader{body, s.cfg.IdleTimeout, end}, func(m Message) error {
		m.Position = &Position{Of: of, Mark: p.lastID}
		return s.emit(ctx, m)
	})
}

// idleReader ends a request when one Read takes longer than a limit. The time between reads, in which the source waits for its caller, does not count.
type idleReader struct {
	body  io.Reader
	limit time.Duration
	end   func()
}

func (r idleReader) Read(p []byte) (int, error) {
	idle, cancel := context.WithTimeout(context.Background(), r.limit)
	defer cancel()
	defer context.AfterFunc(idle, r.end)()
	return r.body.Read(p)
}

// checkRedirect keeps the request, and so its credentials, at the server that the program names.
func (c *Config) checkRedirect(q *http.Request, via []*http.Request) error {
	if q.URL.Scheme != c.URL.Scheme || !strings.EqualFold(q.URL.Host, c.URL.Host) {
		return fmt.Errorf("the server redirects to %s://%.300s: write that address in receiver.url", q.URL.Scheme, q.URL.Host)
	}
	if len(via) > maxRedirects {
		return fmt.Errorf("the server redirects more than %d times", maxRedirects)
	}
	return nil
}

func (c *Config) requestEvents(ctx context.Context, client *http.Client, lastID string) (io.ReadCloser, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, c.URL.String(), nil)
	if err != nil {
		return nil, errors.New("receiver.url is malformed")
	}
	q.Header.Set("Accept", "text/event-stream")
	q.Header.Set("Cache-Control", "no-store")
	for _, h := range c.Headers {
		q.Header.Set(h.Name, h.Template)
	}
	if c.Secret != "" {
		q.Header.Set("Authorization", strings.TrimSpace(c.Secrets[c.Secret]))
	}
	if lastID != "" {
		q.Header.Set("Last-Event-ID", lastID)
	}
	response, err := client.Do(q)
	if failed := (*url.Error)(nil); errors.As(err, &failed) {
		return nil, failed.Err // without the address, whose query may have a key
	} else if err != nil {
		return nil, err
	}
	media, _, _ := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if response.StatusCode != http.StatusOK || media != "text/event-stream" {
		_ = response.Body.Close() // the status is the error
		return nil, fmt.Errorf("the server answers with the status %d and the type %.100q, want 200 and text/event-stream", response.StatusCode, media)
	}
	return response.Body, nil
}

// eventParser holds what outlasts a connection.
type eventParser struct {
	lastID string // as of the last complete event
	retry  time.Duration
}

// event collects the fields up to an empty line.
type event struct {
	id, kind string
	data     []byte // each line ends in \n
	err      error
}

// parse emits the events of a response until it ends or breaks off, and drops an incomplete last one. It returns only the errors of emit.
func (p *eventParser) parse(body io.Reader, emit func(Message) error) error {
	lines, e := lineReader{r: bufio.NewReader(textinput.NewReader(body))}, event{id: p.lastID}
	for lines.next() {
		if len(lines.line) > 0 {
			p.addField(&e, lines.line)
			continue
		}
		m, moved := Message{Err: e.err}, e.id != p.lastID
		if len(e.data) > 1 || e.err != nil { // an event with empty data keeps a connection alive
			m.Payload, m.Properties = bytes.TrimSuffix(e.data, []byte("\n")), value.Object(text("id", e.id), text("event", cmp.Or(e.kind, "message")))
		}
		if p.lastID, e = e.id, (event{id: e.id}); moved || !m.Properties.IsNull() {
			if err := emit(m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *eventParser) addField(e *event, line []byte) {
	name, content, _ := bytes.Cut(line, []byte(":"))
	content = bytes.TrimPrefix(content, []byte(" "))
	switch string(name) {
	case "data":
		if len(e.data)+len(content) > MaxMessageBytes {
			e.data, e.err = nil, errTooLarge
		} else if e.err == nil {
			e.data = append(append(e.data, content...), '\n')
		}
	case "event":
		e.kind = strings.ToValidUTF8(string(content[:min(len(content), maxFieldBytes)]), "\uFFFD")
	case "id":
		if len(content) <= maxFieldBytes && !bytes.ContainsFunc(content, func(r rune) bool { return r < ' ' || r == 0x7f }) { // it must fit a header
			e.id = strings.ToValidUTF8(string(content), "\uFFFD")
		}
	case "retry":
		if ms, err := strconv.ParseUint(string(content), 10, 32); err == nil {
			p.retry = min(max(time.Duration(ms)*time.Millisecond, minRetry), maxRetry)
		}
	}
}

// lineReader reads lines that end in \n, \r or both. It never waits for the byte after a \r, and cuts a line that is too long for any field.
type lineReader struct {
	r       *bufio.Reader
	line    []byte
	afterCR bool
}

func (l *lineReader) next() bool {
	for l.line = l.line[:0]; ; {
		b, err := l.r.ReadByte()
		continuesCR := l.afterCR && b == '\n'
		switch l.afterCR = b == '\r'; {
		case err != nil:
			return false
		case continuesCR:
		case b == '\n' || b == '\r':
			return true
		case len(l.line) <= MaxMessageBytes+len("data: "):
			l.line = append(l.line, b)
		}
	}
}
