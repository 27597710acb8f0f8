package mqtt

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/clientregistry"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/value"
)

// An MQTT client can leave a will, typically "offline", to be published if its connection breaks. A device that loses its link to Paris
// may reconnect in Berlin before Paris notices. The locations therefore replicate the time of each client's latest connection (package
// clientregistry), and a location drops a will if it knows of a newer connection.

// will is the message that is published for a client whose connection ends without a normal DISCONNECT.
// storedwills.go keeps a copy on disk.
type will struct {
	packet      packets.Packet
	size        int   // the bytes that it keeps in memory
	connectedAt int64 // orders its connection among those of the client; 0 until the connection is accepted
	discarded   bool  // the client has disconnected normally

	store        *mqttstore.Store
	record       string          // its key in store
	stored       *mqttstore.Will // the content of that record
	recovered    bool            // its connection has ended with an earlier process
	lacksMessage bool            // it is recovered, and its region has yet to supply the message
	repeatable   bool            // an attempt with an unknown outcome can be repeated, because a region publishes it only once
	lifetime     context.Context // ends its delay without an effect

	storing  atomic.Bool // a goroutine retries to store it, and owns stored and the next two fields
	recorded bool        // store has its record
	copyAt   string      // the member of its region that has the message

	// These fields are set when the connection ends. They are copies, so that a delayed will does not keep the session in memory.
	key, client string
	message     api.Publication
	request     api.Request
	envelope    api.Envelope
	// In a location of several machines, the fabric can move from one to another. attachment makes that move wait for the will.
	attachment *attachment

	endDelay context.CancelCauseFunc // drops the will, unless the cause is errSessionEnded
	done     chan struct{}           // closed when a delayed will is published or dropped
	waited   time.Duration           // total backoff so far while a location was unavailable
}

const (
	maxDelayedWillBytes = 64 << 20 // for each tenant
	willOverhead        = 4 << 10
	maxWillWait         = time.Hour // how long a will is retried while a location is unavailable
)

// errSessionEnded, as the cause of endDelay, publishes a delayed will at once.
var errSessionEnded = errors.New("a clean start has ended the session")

// errWillDropped leaves the record of a will to the client's next connection, or to the fabric's next machine.
var errWillDropped = errors.New("the delay of the will was ended")

// willScheduler publishes the wills of connections that have ended.
type willScheduler struct {
	server   *Server
	registry *clientregistry.Registry
	maxBytes int // of the delayed wills of a tenant
	lifetime context.Context
	end      context.CancelFunc // called by close
	waiters  sync.WaitGroup

	connections atomic.Uint64 // numbers the stored wills

	mu      sync.Mutex
	delayed map[string]*will // by session key
	bytes   map[string]int   // of the delayed wills, by tenant
	// deleting has the fabrics, as keys like those of Server.hubs, for which deleteEndedCopies runs. True asks for another round.
	deleting map[any]bool
	closed   bool
}

func newWillScheduler(s *Server) *willScheduler {
	all := &willScheduler{server: s, registry: clientregistry.New(s.clock, s.log), maxBytes: maxDelayedWillBytes,
		delayed: map[string]*will{}, bytes: map[string]int{}, deleting: map[any]bool{}}
	all.lifetime, all.end = context.WithCancel(context.Background())
	return all
}

// readWill stores the will of CONNECT. A client with a device credential, or with roles that restrict its topics, is refused
// now if it may not publish its will, because it cannot be told later. Other clients expect to connect with any will, so their
// permission is checked only when the will is due.
func (n *session) readWill(p *packets.Packet) packets.Code {
	c := &p.Connect
	if !c.WillFlag {
		return packets.CodeSuccess
	}
	w := &will{packet: packets.Packet{TopicName: c.WillTopic, Payload: c.WillPayload, Properties: c.WillProperties}, size: p.FixedHeader.Remaining + willOverhead}
	w.packet.FixedHeader = packets.FixedHeader{Type: packets.Publish, Qos: c.WillQos, Retain: c.WillRetain}
	message, code := n.toPublication(&w.packet)
	if code != packets.CodeSuccess {
		return code
	}
	var err error
	if n.envelope.Device != nil || n.call.Rights.HasTopics() {
		if err = authorizePublish(&n.request, &message); err == nil {
			err = message.CheckContent(&n.call)
		}
	}
	if err == nil {
		// Data residency rules may confine the message to certain locations, and forbid publishing it from this one.
		err = api.StreamsOf(n.server.service).CheckDestination(&n.call, &message)
	}
	switch {
	case err == nil:
		n.will = w
	case c.WillTopic != bridgeStateTopic(n.clientID): // a Mosquitto bridge sets that will by default; it may connect without it
		n.connectErr = err
	}
	return codeOf(n.connectErr)
}

// supersedeWills drops the delayed will of the client's previous connection, and tells the other locations to drop theirs. A clean start
// ends the previous session, so it publishes that will instead.
func (n *session) supersedeWills(clean bool) {
	all := n.server.wills
	all.mu.Lock()
	previous := all.delayed[n.key]
	all.mu.Unlock()
	if previous != nil {
		var cause error
		if clean {
			cause = errSessionEnded
		}
		previous.endDelay(cause)
		<-previous.done // a will that is being committed must come before the messages of this connection
	}
	at := n.server.clock.WallMs()
	if !n.emptyClientID {
		at = all.registry.Register(&n.call, n.key)
	}
	if n.will != nil {
		n.will.connectedAt, n.will.lifetime = at, context.Background()
	}
	n.storeWill()
}

// releaseWill publishes the will of a connection that has ended, or starts its delay. The delay is capped at the session expiry interval.
func (n *session) releaseWill() {
	w := n.will
	if n.will = nil; w == nil || w.connectedAt == 0 {
		return
	}
	w.key, w.client, w.request, w.envelope, w.attachment = n.key, n.clientID, n.request, n.envelope, n.attachment
	w.request.Envelope, w.request.Call = &w.envelope, n.copyCall()
	if w.discarded {
		n.server.wills.finish(w, nil)
		return
	}
	var code packets.Code
	if w.message, code = n.toPublication(&w.packet); code != packets.CodeSuccess {
		n.server.wills.finish(w, code)
		return
	}
	delay := time.Duration(min(w.packet.Properties.WillDelayInterval, n.expirySeconds)) * time.Second
	if n.locationCtx.Err() != nil {
		delay = 0 // the location stops, and the will should come before the client's messages at another location
	}
	n.server.wills.schedule(w, delay)
}

// schedule publishes a will after a delay. If the will cannot wait, it is published early instead of being lost.
func (all *willScheduler) schedule(w *will, delay time.Duration) {
	if delay > 0 && all.postpone(w, delay) {
		return
	}
	_, err := all.tryPublish(w, true)
	if wait := w.retryDelay(err); wait == 0 || !all.postpone(w, wait) {
		all.finish(w, err)
	}
}

// retryDelay returns the time until the next attempt after an error, or 0 if there is none. Unless the will is repeatable, a missed
// deadline is final, because the will may have been committed.
func (w *will) retryDelay(err error) time.Duration {
	if wait := api.RateLimitDelay(err); wait > 0 || err == nil {
		return wait
	}
	e := api.AsError(err)
	notWritten := e.Status == http.StatusServiceUnavailable && (!e.InDoubt || e.Code != api.RegionUnreachable && e.Code != api.ShuttingDown)
	if dispatch.IsRefusal(err) || !notWritten && !w.repeatable || w.waited >= maxWillWait {
		return 0
	}
	wait := max(time.Duration(e.RetryAfter)*time.Second, time.Second, min(w.waited, time.Minute))
	w.waited += wait
	return wait
}

// postpone starts the delay of a will. It reports false if the server is closed or the tenant has too many delayed wills.
func (all *willScheduler) postpone(w *will, delay time.Duration) bool {
	tenant := w.request.Call.Tenant
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed || all.bytes[tenant]+w.size > all.maxBytes {
		return false
	}
	var ctx context.Context
	ctx, w.endDelay = context.WithCancelCause(w.lifetime)
	w.done = make(chan struct{})
	all.delayed[w.key] = w
	all.bytes[tenant] += w.size
	w.attachment.retain()
	all.waiters.Go(func() {
		defer w.attachment.release()
		defer close(w.done)
		if err := all.publishAfter(ctx, w, delay); !errors.Is(err, errWillDropped) {
			all.finish(w, err)
		}
		all.mu.Lock()
		defer all.mu.Unlock()
		delete(all.delayed, w.key)
		if all.bytes[tenant] -= w.size; all.bytes[tenant] == 0 {
			delete(all.bytes, tenant)
		}
	})
	return true
}

// publishAfter waits and publishes a will, unless endDelay drops it first. During a long delay it checks for newer connections before their
// records expire.
func (all *willScheduler) publishAfter(ctx context.Context, w *will, delay time.Duration) error {
	for {
		step := min(delay, clientregistry.Retention/2)
		timer := all.server.clock.Timer(step)
		select {
		case <-ctx.Done():
			if timer.Stop(); !errors.Is(context.Cause(ctx), errSessionEnded) {
				return errWillDropped
			}
			_, err := all.tryPublish(w, true)
			return err
		case <-all.lifetime.Done():
			timer.Stop()
			_, err := all.tryPublish(w, true)
			return err
		case <-w.attachment.moving():
			timer.Stop()
			_, err := all.tryPublish(w, true)
			return err
		case <-timer.C():
		}
		delay -= step
		superseded, err := all.tryPublish(w, delay == 0)
		if delay == 0 {
			delay = w.retryDelay(err)
		}
		if superseded || delay == 0 {
			return err
		}
	}
}

// tryPublish reports whether the client has a newer connection. If it has none and the will is due, tryPublish publishes the
// will with the client's current rights.
func (all *willScheduler) tryPublish(w *will, due bool) (superseded bool, err error) {
	s := all.server
	ctx, cancel := s.detachedContext()
	defer cancel()
	if err := w.signInRecovered(); err != nil {
		return false, err
	}
	err = w.request.DoWrite(ctx, publishOperation.ID, w.message.Stream, func(ctx context.Context, r *api.Request) error {
		if superseded = all.registry.Latest(r.Call, w.key) > w.connectedAt; superseded || !due {
			return nil
		}
		if found, err := all.loadMessage(ctx, r.Call, w); !found {
			return err
		}
		m := w.message
		if seconds := w.packet.Properties.MessageExpiryInterval; seconds > 0 {
			m.Properties = m.Properties.With(expiresAt, value.String(expiryText(s.clock.WallMs(), seconds)))
		}
		t := &transaction{messages: []api.Publication{m}, records: w.store.WillRemoval(w.record)} // so that no crash repeats the will
		if err := s.publish(ctx, r, t); !errors.Is(err, errNotAtomic) {
			w.repeatable = false
			return err
		}
		if stream := s.service.Scopes.Placed(r.Call, t.messages[0].Stream); stream != nil && w.hasRegionForCopy(r.Call) {
			return all.publishInRegion(ctx, r, w, t.messages[0], stream)
		}
		return s.produce(ctx, r, dispatch.Messages{List: t.messages})[0].Err
	})
	return superseded, err
}

// finish logs the error, if any, for which a will was not published. Unless the location is at fault, it removes the stored will. Otherwise
// the next start of the fabric publishes it.
func (all *willScheduler) finish(w *will, err error) {
	if err != nil {
		all.server.log.Warn("the will of an MQTT client was not published", "client", w.client, "error", err)
	}
	if err == nil || dispatch.IsRefusal(err) && api.RateLimitDelay(err) == 0 {
		all.removeRecord(w.request.Call, w.store, w.record)
	}
}

// close publishes the delayed wills at once, and waits for them.
func (all *willScheduler) close() {
	all.mu.Lock()
	all.closed = true
	all.end()
	all.mu.Unlock()
	all.waiters.Wait()
	all.registry.Close()
}
