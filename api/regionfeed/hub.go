// Package regionfeed carries a stream of items from the machine that runs a region to a reader elsewhere, and merges the streams of
// several regions. It is for readers that hold something at the member: consumers and MQTT sessions their leases, and a long export its
// snapshot. All others use package tail, unless a location runs 0.4.0.
//
// Regions are reached by calls that have one reply. A Hub builds byte streams, its pipes, from them. A reader fetches from its pipe
// until that is empty. The next bytes then come with a long poll, which all pipes between two machines for one region share, so that
// idle readers use no calls. Nothing is sent twice: a lost reply breaks the pipe, and the reader opens another from its own position.
package regionfeed

import (
	"bytes"
	"context"
	"encoding/gob"
	"io"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// pipeCall has the version of request and reply in its name. The owner of a Hub admits the opening of each pipe.
var pipeCall = call.Call[request, reply]{Method: "pipe/1", From: call.AnyLocation, To: call.Region, Tunnel: true, Request: call.Gob[request](), Reply: call.Gob[reply]()}

const (
	pollWait    = 2 * time.Second
	callTimeout = 15 * time.Second
	sessionTTL  = 15 * time.Second // without a poll, after which a member closes the pipes of a reader that has gone
	bufferBytes = 256 << 10        // of a pipe; a full one blocks its producer
	pollBytes   = 4 << 20
)

type step uint8

const (
	stepConnect step = iota + 1
	stepPoll
	stepOpen
	stepFetch
	stepSend
	stepClose
	stepPurges
)

type request struct {
	Step      step
	Session   string
	Pipe      uint64
	Body      []byte   // of stepOpen
	Dated     bool     // of stepOpen: the reader wants a date before each item
	Messages  [][]byte // of stepSend
	Abandoned []uint64 // of stepPoll: pipes whose stepClose may not have arrived
}

type reply struct {
	Session, Location string            // of stepConnect
	Data              map[uint64][]byte // by pipe; in a poll, an empty entry says that the pipe has ended
	Now               time.Duration     // the member's monotonic clock; zero if it runs 0.4.0, which dates no items
	Purges            uint64            // of stepPurges
}

// Producer is the end of a pipe in the region.
type Producer interface {
	Receiver
	// Produce writes until it fails or ctx ends, and then frees the producer. The reader gets its error.
	Produce(ctx context.Context, w io.Writer, dated bool) error
	// Purges returns fabric.Streams.Purges of the region, or fails if that may miss an erasure. It may be called at any time.
	Purges() (uint64, error)
}

// Receiver takes messages from a reader, such as acknowledgements. Receive may be called while the reader waits for an item.
type Receiver interface{ Receive(message []byte) }

// Directory is the part of regional.Directory that a Hub uses.
type Directory interface {
	call.Registry
	call.Transport
}

// Hub has both ends of the pipes of one machine. It is safe for concurrent use.
type Hub struct {
	directory Directory
	clock     env.Clock
	location  string
	open      func(context.Context, regional.Inbound) (Producer, error)
	sessions  *lease.Book[*session]
	ctx       context.Context
	cancel    context.CancelFunc
	work      sync.WaitGroup

	mu    sync.Mutex
	links map[destination]*link
}

// NewHub registers a hub with a directory. clock dates the items, and open gets the body of each Dial.
func NewHub(machine env.Env, clock env.Clock, directory Directory, location string, open func(context.Context, regional.Inbound) (Producer, error)) *Hub {
	h := &Hub{directory: directory, clock: clock, location: location, open: open, links: map[destination]*link{}}
	h.sessions = lease.New(machine, 0, func(s *session) { s.cancel() })
	h.ctx, h.cancel = context.WithCancel(context.Background())
	pipeCall.Handle(directory, h.serve)
	return h
}

// Close breaks all pipes. The hub may be nil.
func (h *Hub) Close() {
	if h == nil {
		return
	}
	h.mu.Lock()
	h.cancel()
	h.mu.Unlock()
	h.sessions.Close()
	h.work.Wait()
}

// spawn runs work in the background. After Close it runs it at once, with contexts that have ended.
func (h *Hub) spawn(work func()) {
	h.mu.Lock()
	closed := h.ctx.Err() != nil
	if !closed {
		h.work.Go(work)
	}
	h.mu.Unlock()
	if closed {
		work()
	}
}

// Interruption returns the error of a source that has lost its region.
func Interruption(region string) error {
	e := errcode.Fail(errcode.RegionUnreachable, "the connection to region %s has ended: the region has moved, or its member has gone", region)
	e.Region = region
	return e
}

// Interrupted reports whether opening a source again may overcome its error.
func Interrupted(err error) bool { return tail.Interrupted(err) }

// Encode returns the wire form of a request or a reply.
func Encode(v any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(v)
	return b.Bytes(), err
}

// Decode is the inverse of Encode.
func Decode(data []byte, v any) error {
	if gob.NewDecoder(bytes.NewReader(data)).Decode(v) != nil {
		return errcode.Fail(errcode.BadParameter, "a message between regions is malformed")
	}
	return nil
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
