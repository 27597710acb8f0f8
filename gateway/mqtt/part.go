package mqtt

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/internal/env"
)

// part is the connection's end of a session's part in one region (parts.go). Its goroutine opens the part, and then queues its output.
type part struct {
	session  *session
	stop     context.CancelFunc // nil until the goroutine starts
	done     chan struct{}
	retry    chan struct{} // ends the pause between two attempts to open it
	changed  chan struct{} // an attempt has ended, or a call was answered
	unwanted atomic.Bool   // its end does not close the connection

	// The fields below are guarded by sender.lock.
	mqttstore.Part
	established bool      // the part has been open, so the session stores it
	stale       bool      // its subscriptions may differ from those of the session
	input       partInput // not sent yet
	calls       uint64
	popped      uint64        // counts the messages that have left the connection's queue
	gone        []uint64      // the numbers of those that the last recheck has found deleted
	recheckedAt time.Duration // monotonic

	mu sync.Mutex
	partState
	messages []relayedMessage
	released []byte
}

// partState is what the goroutine of a part has learned.
type partState struct {
	source   regionfeed.Source[partOutput] // nil until the part is open
	member   string
	attempts int   // that have failed
	failure  error // of the last attempt, or of the source
	answered uint64
	refusal  byte     // of the call that was answered last
	lastGone []uint64 // of the same
}

const (
	firstPartRetry = 50 * time.Millisecond
	maxPartRetry   = 5 * time.Second
	// partCloseTimeout is how long the end of a connection waits for its parts to be stored.
	partCloseTimeout = 3 * time.Second
)

func newPart(n *session, stored mqttstore.Part) *part {
	return &part{session: n, Part: stored, stale: true, done: make(chan struct{}), retry: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
}

func (p *part) state() partState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.partState
}

func (p *part) update(change func()) {
	p.mu.Lock()
	change()
	p.mu.Unlock()
	signal(p.changed)
}

// openPart opens a part, and returns the member that has it.
func (n *session) openPart(ctx context.Context, c *api.Call, at mqttstore.Part, r partRequest) (regionfeed.Source[partOutput], string, error) {
	ctx, cancel := context.WithTimeout(ctx, n.server.service.Limits().Deadline)
	defer cancel()
	route, err := n.server.service.Scopes.RouteToPart(ctx, c, at.Region, at.Member)
	if err != nil {
		return nil, "", err
	}
	r.Name, r.Suffix = api.PartName(n.name), route.Suffix
	source, err := partFeed.Open(ctx, route.Caller, at.Region, r)
	return source, route.Member, err
}

// start starts the goroutine, which outlives the connection's context so that the last acknowledgements reach the part.
func (p *part) start(r partRequest, wakeup chan<- struct{}) {
	n, at, call := p.session, p.Part, p.session.copyCall()
	var ctx context.Context
	ctx, p.stop = context.WithCancel(context.Background())
	go func() {
		defer close(p.done)
		if source := p.open(ctx, call, at, r); source != nil {
			err := p.read(ctx, source, wakeup)
			if p.update(func() { p.failure = err }); !p.unwanted.Load() {
				n.stop(partEndCode(err))
			}
		}
	}()
}

// open tries until it succeeds, while the other parts deliver. It returns nil once the part is stopped.
func (p *part) open(ctx context.Context, c *api.Call, at mqttstore.Part, r partRequest) regionfeed.Source[partOutput] {
	server := p.session.server
	for pause := firstPartRetry; ctx.Err() == nil; pause = min(2*pause, maxPartRetry) {
		source, member, err := p.session.openPart(ctx, c, at, r)
		if err == nil {
			p.update(func() { p.source, p.member, p.failure = source, member, nil })
			return source
		}
		if pause == firstPartRetry && ctx.Err() == nil {
			server.log.Warn("an MQTT session does not read a region", "fabric", c.FabricName, "region", at.Region, "error", api.AsError(err).Code)
		}
		p.update(func() { p.attempts, p.failure = p.attempts+1, err })
		waitFor(ctx, server.clock, pause, p.retry)
	}
	return nil
}

func waitFor(ctx context.Context, clock env.Clock, limit time.Duration, event <-chan struct{}) {
	timer := clock.Timer(limit)
	defer timer.Stop()
	select {
	case <-event:
	case <-timer.C():
	case <-ctx.Done():
	}
}

func (p *part) read(ctx context.Context, source regionfeed.Source[partOutput], wakeup chan<- struct{}) error {
	for {
		signal(wakeup)
		out, err := source.Next(ctx)
		if err != nil {
			return err
		}
		for i := range out.Messages {
			out.Messages[i].arrivedAt = p.session.server.clock.Monotonic()
		}
		p.update(func() {
			p.messages, p.released = append(p.messages, out.Messages...), append(p.released, out.Released...)
			if out.Answered != 0 {
				p.answered, p.refusal, p.lastGone = out.Answered, out.Refusal, out.Gone
			}
		})
	}
}

// partEndCode returns the reason with which the end of a part closes the connection.
func partEndCode(err error) packets.Code {
	if code := api.AsError(err).Code; code == api.Forbidden || code == api.OutsideRegion {
		return packets.ErrNotAuthorized
	}
	return packets.ErrServerBusy
}

// await waits until the part's state is as wanted.
func (p *part) await(ctx context.Context, reached func(partState) bool) (partState, error) {
	for {
		state := p.state()
		if reached(state) {
			return state, nil
		}
		select {
		case <-p.changed:
		case <-p.session.ctx.Done():
			return state, context.Cause(p.session.ctx)
		case <-ctx.Done():
			return state, ctx.Err()
		}
	}
}

// flush sends the acknowledgements, with the call that p.input may have. The part must be open.
func (p *part) flush() {
	if in := &p.input; in.Sync != nil || in.Subscribe != nil || in.Recheck {
		p.calls++
		in.Call = p.calls
	} else if len(in.Acks) == 0 && in.Written == 0 && in.Close == nil {
		return
	}
	data, _ := json.Marshal(&p.input) // texts and numbers cannot fail
	p.input = partInput{}
	p.state().source.(regionfeed.Receiver).Receive(data)
}

// awaitAnswer waits for the answer to the last call. Without one, the subscriptions of the part are unknown, so the connection ends.
func (p *part) awaitAnswer(ctx context.Context) (refusal byte, _ error) {
	state, err := p.await(ctx, func(s partState) bool { return s.answered == p.calls })
	if err != nil {
		p.session.stop(packets.ErrServerBusy)
	}
	return state.refusal, err
}

// acknowledge queues a PUBACK, PUBREC or PUBCOMP for the part.
func (p *part) acknowledge(kind byte, f *flight, refused bool) {
	p.input.Acks = append(p.input.Acks, partAck{kind, byte(f.PacketID), refused})
}

// close ends the part with an expiry, and reports whether it was open and working until then.
func (p *part) close(expiry uint32) (intact bool) {
	if p.stop == nil {
		return false
	}
	state := p.state()
	if intact = state.source != nil && state.failure == nil; intact {
		p.input.Close = &expiry
		p.flush()
		waitFor(context.Background(), p.session.server.clock, partCloseTimeout, p.done)
	}
	p.stop()
	<-p.done
	if source := p.state().source; source != nil {
		source.Close()
	}
	return intact
}

// abandon removes a part that has delivered nothing.
func (p *part) abandon() {
	p.unwanted.Store(true)
	p.close(0)
}
