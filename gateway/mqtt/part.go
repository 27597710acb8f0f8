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
	done     chan struct{}      // closed when the goroutine has ended
	retry    chan struct{}      // ends the pause between two attempts to open it
	changed  chan struct{}      // an attempt has ended, or a call was answered
	unwanted atomic.Bool        // its end does not close the connection

	// The fields below are guarded by sender.lock.
	mqttstore.Part
	established bool      // the part has been open, so the session stores it
	stale       bool      // its subscriptions may differ from those of the session
	input       partInput // not sent yet
	calls       uint64
	popped      uint64        // counts the messages that have left the connection's queue
	gone        []uint64      // the numbers of those that the last recheck has found deleted
	recheckedAt time.Duration // monotonic
	startedAt   time.Duration // monotonic
	startPause  time.Duration // grows while the part is interrupted soon after each start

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

	// These fields outlast an interruption.
	hasOutput     bool
	progress      *partProgress // of the last output
	subscriptions []mqttstore.Subscription

	interrupted bool // the source has failed, and sources.reopen continues the part
}

const (
	firstPartRetry = 50 * time.Millisecond
	maxPartRetry   = 5 * time.Second
	// partCloseTimeout is how long the end of a connection waits for its parts to be stored.
	partCloseTimeout = 3 * time.Second
)

func newPart(n *session, stored mqttstore.Part) *part {
	return &part{session: n, Part: stored, stale: true, retry: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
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
	n, at, call, old := p.session, p.Part, p.session.copyCall(), p.state()
	p.update(func() {
		p.partState = partState{attempts: old.attempts, hasOutput: old.hasOutput, progress: old.progress, subscriptions: old.subscriptions}
	})
	now := n.server.clock.Monotonic()
	if now > p.startedAt+2*maxPartRetry {
		p.startPause = 0
	}
	p.startedAt, p.startPause = now, min(max(2*p.startPause, firstPartRetry), maxPartRetry)
	ctx, stop := context.WithCancel(context.Background())
	done, pause := make(chan struct{}), p.startPause
	p.stop, p.done = stop, done
	go func() {
		defer close(done)
		if old.interrupted {
			old.source.Close()
			waitFor(ctx, n.server.clock, pause, p.retry)
		}
		source, err := p.open(ctx, call, at, r, old.interrupted)
		if source != nil {
			err = p.read(ctx, source, wakeup, old.hasOutput)
		}
		if source == nil && ctx.Err() != nil {
			return
		}
		last := p.state()
		continues := source != nil && (last.progress != nil || !last.hasOutput) && regionfeed.Interrupted(err)
		if p.update(func() { p.failure, p.interrupted = err, continues }); !continues && !p.unwanted.Load() {
			n.stop(partEndCode(err))
		}
		signal(wakeup)
	}()
}

// open tries until it succeeds or the part is stopped, while the other parts deliver. A part that was open before gives up on a refusal.
func (p *part) open(ctx context.Context, c *api.Call, at mqttstore.Part, r partRequest, again bool) (regionfeed.Source[partOutput], error) {
	server := p.session.server
	for pause := firstPartRetry; ctx.Err() == nil; pause = min(2*pause, maxPartRetry) {
		source, member, err := p.session.openPart(ctx, c, at, r)
		if err == nil {
			p.update(func() { p.source, p.member, p.failure = source, member, nil })
			return source, nil
		}
		if again && !regionfeed.Interrupted(err) {
			return nil, err
		}
		if pause == firstPartRetry && ctx.Err() == nil {
			server.log.Warn("an MQTT session does not read a region", "fabric", c.FabricName, "region", at.Region, "error", api.AsError(err).Code)
		}
		p.update(func() { p.attempts, p.failure = p.attempts+1, err })
		waitFor(ctx, server.clock, pause, p.retry)
	}
	return nil, ctx.Err()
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

func (p *part) read(ctx context.Context, source regionfeed.Source[partOutput], wakeup chan<- struct{}, again bool) error {
	for {
		signal(wakeup)
		out, err := source.Next(ctx)
		if err != nil {
			return err
		}
		if again && out.Progress == nil { // a member of 0.4.0 has ignored the handover, and would use packet ids twice
			return errNoHandover
		}
		again = false
		for i := range out.Messages {
			out.Messages[i].arrivedAt = p.session.server.clock.Monotonic()
		}
		p.update(func() {
			p.messages, p.released = append(p.messages, out.Messages...), append(p.released, out.Released...)
			if p.hasOutput, p.progress = true, out.Progress; out.Answered != 0 {
				p.answered, p.refusal, p.lastGone, p.subscriptions = out.Answered, out.Refusal, out.Gone, out.Subscriptions
			}
		})
	}
}

var (
	errNoHandover      = api.Fail(api.Refused, "the member of the region cannot continue the MQTT session")
	errPartInterrupted = packets.Code{Code: packets.ErrUnspecifiedError.Code, Reason: "a region has moved, or its member has gone: subscribe again"}
)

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

// flush sends the acknowledgements, with the call that p.input may have. They wait while the part is not open.
func (p *part) flush() {
	source := p.state().source
	if source == nil {
		return
	}
	if in := &p.input; in.Sync != nil || in.Subscribe != nil || in.Recheck {
		p.calls++
		in.Call = p.calls
	} else if len(in.Acks) == 0 && in.Written == 0 && in.Close == nil {
		return
	}
	data, _ := json.Marshal(&p.input) // texts and numbers cannot fail
	p.input = partInput{}
	source.(regionfeed.Receiver).Receive(data)
}

// awaitAnswer waits for the answer to the last call. Without one, the subscriptions of the part are unknown, so the connection ends,
// unless the part is interrupted and will be sent them again.
func (p *part) awaitAnswer(ctx context.Context) (refusal byte, _ error) {
	state, err := p.await(ctx, func(s partState) bool { return s.answered == p.calls || s.interrupted })
	if err != nil {
		p.session.stop(packets.ErrServerBusy)
	} else if state.answered != p.calls {
		return 0, errPartInterrupted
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
