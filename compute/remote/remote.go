// Package remote connects the sources and sinks of pipelines to other MQTT brokers, to server-sent events and to S3. It stores nothing:
// the caller commits each message together with its Position and Object, and passes those to the next Source.
//
// # Guarantees
//
//   - Every connection is opened by Config.Dial, to the host that the program names.
//   - A source of S3 yields each row once, and so does one of server-sent events if the server numbers them and honours Last-Event-ID.
//   - A source of MQTT acknowledges a message only when the caller says so, so a crash can repeat it.
//   - A source holds a bounded number of bytes, whatever the other system sends. A message above MaxMessageBytes arrives as an error.
//
// An error ends a Source or a Broker. The caller opens a new one.
package remote

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/value"
)

// MaxMessageBytes limits the payload of a message, an event or a row that a source reads.
const MaxMessageBytes = 1 << 20

var errTooLarge = fmt.Errorf("the payload has more than %d bytes: divide it", MaxMessageBytes)

const (
	answerTimeout = 30 * time.Second

	// A source stops reading while this much waits for its caller.
	maxQueuedMessages = 5000
	maxQueuedBytes    = 2 << 20
)

// Config describes one source or sink.
type Config struct {
	*pipeline.Remote
	Stream  *pipeline.Stream
	ID      string            // identifies the source or sink, and is the same at all locations
	Secrets map[string]string // the values by name
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	Clock   env.Clock
	Objects Objects // the stored entries of a source of S3, which then owns the map
}

func (c *Config) tlsConfig() (*tls.Config, error) {
	return requests.TLSConfig(c.Secrets, c.CASecret, c.CertificateSecret, c.KeySecret)
}

// transport returns a transport that uses no proxy of the environment, and connects only through Dial.
func (c *Config) transport() (*http.Transport, error) {
	settings, err := c.tlsConfig()
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		return c.Dial(ctx, address)
	}
	return &http.Transport{DialContext: dial, TLSClientConfig: settings, DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
		IdleConnTimeout: answerTimeout, TLSHandshakeTimeout: answerTimeout, ResponseHeaderTimeout: answerTimeout}, err
}

// digest returns n hexadecimal digits that identify some texts.
func digest(n int, texts ...string) string {
	sum := sha256.Sum256([]byte(unicode15.Sprintf("%q", texts)))
	return hex.EncodeToString(sum[:])[:n]
}

// Position is where a source continues. It is stored as JSON.
type Position struct {
	// Of identifies what is read. A source ignores the position of an earlier program that read something else.
	Of string `json:"of"`
	// Mark is the topic filter of the MQTT session, or the id of the last event.
	Mark string `json:"mark,omitempty"`
	// Changes counts the changes of the Objects, so that the position changes with them. They are void under another Of.
	Changes uint64 `json:"changes,omitempty"`
}

// Message is what a source has read. Without Properties it is no message, and has only the members after them.
type Message struct {
	Key        string
	Payload    []byte
	Properties value.Value   // the transport properties, as an object
	Err        error         // what is wrong with the message, or was lost; it becomes a dead letter
	Position   *Position     // after the message; nil if it has not changed
	Object     *ObjectChange // unless nil, it is to be stored with the Position
	Ack        func()        // unless nil, it is to be called once the message cannot be lost
}

// Source reads in the background.
type Source struct {
	cfg     *Config
	stop    context.CancelFunc
	done    chan struct{} // closed once err is set
	err     error
	arrived chan struct{}
	taken   chan struct{}

	mu        sync.Mutex
	queue     []Message
	bytes     int
	connected bool
}

// OpenSource starts to read after a position, which is zero for a new source.
func OpenSource(ctx context.Context, cfg *Config, from Position) *Source {
	s := &Source{cfg: cfg, done: make(chan struct{}), arrived: make(chan struct{}, 1), taken: make(chan struct{}, 1)}
	ctx, s.stop = context.WithCancel(ctx)
	read, of := s.readEvents, digest(16, cfg.URL.String())
	switch cfg.Protocol {
	case pipeline.MQTT:
		read, of = s.readBroker, digest(16, cfg.URL.Host, cfg.clientID())
	case pipeline.S3:
		read, of = s.readBucket, digest(16, strings.ToLower(cfg.URL.Host), cfg.Bucket, cfg.Path)
		if format := cfg.Stream.Format(); format != pipeline.JSON { // a corrected map.type reads the objects again
			of = digest(16, of, fmt.Sprint(format))
		}
	}
	if from.Of != of {
		from = Position{Of: of}
	}
	go func() {
		defer close(s.done)
		s.err = read(ctx, from)
	}()
	return s
}

// Close ends the connection.
func (s *Source) Close() {
	s.stop()
	<-s.done
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (s *Source) setConnected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connected = true
}

// emit queues a message, and waits while the queue is full.
func (s *Source) emit(ctx context.Context, m Message) error {
	if len(m.Payload) > MaxMessageBytes {
		m.Payload, m.Err = nil, errTooLarge
	}
	for ctx.Err() == nil {
		s.mu.Lock()
		fits := len(s.queue) < maxQueuedMessages && s.bytes < maxQueuedBytes
		if fits {
			s.queue, s.bytes = append(s.queue, m), s.bytes+m.size()
		}
		s.mu.Unlock()
		if fits {
			signal(s.arrived)
			signal(s.taken) // another goroutine may wait for the same room
			return nil
		}
		select {
		case <-s.taken:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

func (m *Message) size() int {
	size := len(m.Key) + len(m.Payload)
	for _, p := range m.Properties.Members() {
		size += len(p.Value.Str())
	}
	if m.Position != nil {
		size += len(m.Position.Mark)
	}
	return size
}

// Wait waits for a message, but at most for a time. It reports whether the other system has answered yet. The error that has ended the
// source comes after the last message.
func (s *Source) Wait(ctx context.Context, limit time.Duration) (connected bool, err error) {
	timer := s.cfg.Clock.Timer(limit)
	defer timer.Stop()
	select {
	case <-s.arrived:
	case <-timer.C():
	case <-s.done:
		err = s.err
	case <-ctx.Done():
		return false, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) > 0 {
		err = nil
	}
	return s.connected, err
}

// Take removes the waiting messages and passes them to take, until that returns false.
func (s *Source) Take(take func(*Message) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for more := true; more && n < len(s.queue); n++ {
		s.bytes -= s.queue[n].size()
		more = take(&s.queue[n])
	}
	clear(s.queue[:n])
	if s.queue = s.queue[n:]; len(s.queue) > 0 {
		signal(s.arrived)
	}
	signal(s.taken)
}

func text(name, v string) value.Member { return value.Member{Name: name, Value: value.String(v)} }
