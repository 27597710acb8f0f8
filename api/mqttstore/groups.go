package mqttstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// MQTT clients that subscribe to $share/GROUP/FILTER are the members of a group, and each message goes to one of them. Messages are
// stored in streams, so a group is backed by a durable subscription in each stream that it reads. A local subscription divides the
// messages among the members at one location, and a global one among the members at all locations.

const (
	// groupLease is how long a member may hold a message. A member returns its
	// messages when it leaves, and leases end with the process, so the lease only has to outlast a slow client.
	groupLease  = 12 * time.Hour
	pullTimeout = time.Minute
	// pullRetryInterval is how often a member retries an exclusive subscription that another consumer holds.
	pullRetryInterval = time.Second
	// declareTimeout limits the wait for other locations when a global group is extended to another stream.
	declareTimeout = 5 * time.Second
)

// ErrNotDeclared means that a global group could not create its subscription in a further stream. The error also wraps the cause.
var ErrNotDeclared = errors.New("the global group could not be declared")

// GroupRequest is a request to join a group in one stream.
type GroupRequest struct {
	Stream        Stream
	Group, Filter string
	Window        int   // the most messages that the member holds unacknowledged
	Create        bool  // the subscription of the group is created if it does not exist
	Since         int64 // where a new subscription begins, in Unix milliseconds; 0 for the end of the stream
	// A wildcard filter can span several streams. A new subscription is global, or open to other callers, if the group's one in TemplateStream is.
	TemplateStream string
	Suffix         string // of the name of a local subscription that a region keeps for another location
}

// groupName names the subscription of a group. The name is that of the group, so that consumers over HTTP can join. If the filter covers only a
// part of the stream, the name includes the filter.
func groupName(streamName, group, filter string) string {
	name := group
	if !coversStream(filter, streamName) {
		name += ":" + strings.ReplaceAll(filter, "/", ":")
	}
	if len(name) > 64 {
		h := fnv.New64a()
		_, _ = h.Write([]byte(name))
		name = name[:40] + ":" + strconv.FormatUint(h.Sum64(), 16)
	}
	return name
}

// coversStream reports whether a filter matches every message of a stream. A topic begins with the name of its stream, except in
// api.TopicsStream, the default stream for all other topics.
func coversStream(filter, streamName string) bool {
	if streamName == api.TopicsStream {
		return filter == "#"
	}
	return filter == streamName+"/#"
}

// Group is one client's consumer of an MQTT shared subscription in one stream. It is attached to a local stream subscription,
// or pulls leased messages from a global one. Only one goroutine may call Next.
type Group struct {
	store  *Store
	call   *api.Call
	stream Stream
	name   string
	window int
	local  *api.StreamConsumer    // nil if the subscription is global
	pulled []stream.LeasedMessage // leased from a global subscription and not yet returned by Next
	freed  chan struct{}          // signalled when inFlight has decreased

	mu       sync.Mutex
	leases   map[stream.Holder]int // the number of messages of each pull that are not finished
	inFlight int                   // their sum
}

// Join makes a client a member of a group. It returns nil if the group does not exist and r.Create is false. The Group retains c.
func (s *Store) Join(ctx context.Context, c *api.Call, r GroupRequest) (*Group, error) {
	if c.RestrictsReading(r.Stream.Name) {
		return nil, api.Fail(api.Forbidden, "a role restricts the caller to a part of %q, so it cannot share messages with a group: subscribe without $share", r.Stream.Name)
	}
	consumers, limits := api.ConsumersOf(s.service), s.service.Limits().Streams
	name, spec, err := s.findGroup(c, r.Stream.Name, &r)
	if err != nil || spec == nil && !r.Create {
		return nil, err
	}
	g := &Group{store: s, call: c, stream: r.Stream, name: name, window: min(r.Window, limits.Window, limits.Messages), freed: make(chan struct{}, 1),
		leases: map[stream.Holder]int{}}
	request := api.ConsumerRequest{Stream: r.Stream.Name, Subscription: name, Window: g.window}
	global := spec != nil && spec.Scope == api.ScopeGlobal
	if spec == nil {
		like, err := s.findTemplate(c, &r)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotDeclared, err)
		}
		request.CreateIfMissing, request.Change = true, func(p *api.SubscriptionSpec) {
			p.Private = p.Private && (like == nil || like.Private)
			if p.Type = "shared"; !coversStream(r.Filter, r.Stream.Name) {
				p.Filter = r.Filter
			}
		}
		if r.Since != 0 {
			request.From = time.UnixMilli(r.Since).UTC().Format(time.RFC3339Nano)
		}
		if global = like != nil && like.Scope == api.ScopeGlobal && !r.Stream.local; global {
			if err := s.declareGlobal(ctx, c, &r, &request); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrNotDeclared, err)
			}
		}
	}
	if global {
		g.name = strings.TrimSuffix(name, r.Suffix)
		return g, nil
	}
	if g.local, err = consumers.Consume(ctx, c, request); err != nil {
		return nil, err
	}
	return g, nil
}

// findGroup returns the name of a group's subscription in a stream, and its declaration if it exists. Different groups and
// filters can have the same groupName, but must not share a subscription, because a member acknowledges the messages that its
// filter rejects. On a collision, the later group gets a name with a hash.
func (s *Store) findGroup(c *api.Call, streamName string, r *GroupRequest) (string, *api.SubscriptionSpec, error) {
	plain := groupName(streamName, r.Group, r.Filter)
	name, spec, err := s.findSubscription(c, streamName, plain, r.Suffix)
	if err != nil || coversStream(r.Filter, streamName) || spec != nil && spec.Filter == r.Filter {
		return name, spec, err
	}
	sum := sha256.Sum256([]byte(r.Group + "/" + r.Filter))
	distinct := plain[:min(len(plain), 31)] + "#" + hex.EncodeToString(sum[:16]) // no groupName has text after a #
	distinct, second, err := s.findSubscription(c, streamName, distinct, r.Suffix)
	if err != nil || second != nil {
		return distinct, second, err
	}
	// Earlier versions and declarations over HTTP store no filter.
	ambiguous := strings.Contains(r.Group+r.Filter, ":") && !c.Rights.MaySubscribe(streamName, "#")
	if spec == nil || spec.Filter == "" && !ambiguous {
		return name, spec, nil
	}
	return distinct, nil, nil
}

// findSubscription returns the global subscription of a name, or else the local one of the client's location.
func (s *Store) findSubscription(c *api.Call, streamName, name, suffix string) (string, *api.SubscriptionSpec, error) {
	consumers := api.ConsumersOf(s.service)
	spec, err := consumers.MayConsume(c, streamName, name)
	if suffix == "" || err == nil && spec != nil && spec.Scope == api.ScopeGlobal {
		return name, spec, err
	}
	spec, err = consumers.MayConsume(c, streamName, name+suffix)
	return name + suffix, spec, err
}

// findTemplate returns the group's subscription in GroupRequest.TemplateStream, or nil if the caller cannot use one there.
func (s *Store) findTemplate(c *api.Call, r *GroupRequest) (*api.SubscriptionSpec, error) {
	if r.TemplateStream == r.Stream.Name {
		return nil, nil
	}
	_, like, err := s.findGroup(c, r.TemplateStream, r)
	if err != nil && api.AsError(err).Status < http.StatusInternalServerError {
		return nil, nil
	}
	return like, err
}

// declareGlobal declares a new subscription as global. After a failure the caller must not fall back to a local subscription: it
// would persist, and the group would get each message at every location.
func (s *Store) declareGlobal(ctx context.Context, c *api.Call, r *GroupRequest, request *api.ConsumerRequest) error {
	ctx, cancel := context.WithTimeout(ctx, declareTimeout)
	defer cancel()
	_, err := api.StreamsOf(s.service).Declare(ctx, c, request.Stream, strings.TrimSuffix(request.Subscription, r.Suffix), request.From, func(p *api.SubscriptionSpec) {
		request.Change(p)
		p.Scope = api.ScopeGlobal
	})
	return err
}

// IsLocal reports whether only this location stores the position of the group.
func (g *Group) IsLocal() bool { return g.local != nil }

// GroupMessage is a message that a member holds until it calls Done, passes it to Session.TransferFromGroups, or leaves.
type GroupMessage struct {
	Message
	group   *Group
	receipt stream.Receipt
}

// Next waits for a message. It fails with ErrGone if the stream was dropped.
func (g *Group) Next(ctx context.Context) (*GroupMessage, error) {
	purges := g.stream.log.Purges()
	m, err := g.next(ctx)
	if err == nil {
		out := &GroupMessage{Message: g.message(m.Message), group: g, receipt: m.Receipt}
		out.purges = purges
		return out, nil
	}
	if _, exists := g.store.StreamByID(g.stream.ID); !exists {
		return nil, ErrGone
	}
	return nil, translate(err)
}

func (g *Group) message(m delivery.Message) Message {
	if m.ID.Recalled() { // a delayed or retried message that was stored outside the stream
		return g.stream.unparkedMessage(&m, g.store.clock.WallMs())
	}
	return g.stream.message(&m)
}

func (g *Group) next(ctx context.Context) (m stream.LeasedMessage, err error) {
	if g.local != nil {
		m.Delivery, err = g.local.Consumer.Next(ctx)
		m.Receipt = stream.Receipt{Holder: g.local.Holder, ID: m.ID}
		return m, err
	}
	for {
		for len(g.pulled) == 0 {
			if err := g.pull(ctx); err != nil {
				return m, err
			}
		}
		dropped, err := g.pulled[0].DropIfPurged()
		if err != nil {
			return m, err
		}
		if m, g.pulled = g.pulled[0], g.pulled[1:]; !dropped {
			return m, nil
		}
		(&GroupMessage{group: g, receipt: m.Receipt}).finish(nil)
	}
}

// pull leases as many messages as the window has room for, or waits for room.
func (g *Group) pull(ctx context.Context) error {
	g.mu.Lock()
	room := g.window - g.inFlight
	g.mu.Unlock()
	if room == 0 {
		return g.waitForWindow(ctx, groupLease)
	}
	got, err := api.ConsumersOf(g.store.service).Pull(ctx, g.call, api.PullRequest{Stream: g.stream.Name, Subscription: g.name, Max: room, Lease: groupLease, Wait: pullTimeout})
	if err != nil && api.AsError(err).Code == api.SubscriptionInUse {
		return g.waitForWindow(ctx, pullRetryInterval)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range got.Leased {
		g.leases[got.Leased[i].Receipt.Holder]++
	}
	if g.pulled, g.inFlight = got.Leased, g.inFlight+len(got.Leased); err != nil {
		return err
	}
	return ctx.Err()
}

func (g *Group) waitForWindow(ctx context.Context, limit time.Duration) error {
	timer := g.store.clock.Timer(limit)
	defer timer.Stop()
	select {
	case <-g.freed:
	case <-timer.C():
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Leave returns the unacknowledged messages to the group. Next must have returned.
func (g *Group) Leave() {
	if g.local != nil {
		g.local.Leave(false)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for holder := range g.leases {
		stream.Receipt{Holder: holder}.EndLease()
	}
}

// Done acknowledges the message. The acknowledgement becomes durable in the background.
func (m *GroupMessage) Done() {
	if k := m.receipt.Consumer(); k != nil {
		_ = k.Done(m.receipt.ID) // it fails if the message has gone to another consumer
	}
	m.finish(nil)
}

// finish frees the message's slot in the window. After a failure the message goes back to the group.
func (m *GroupMessage) finish(failure error) {
	if failure != nil {
		m.receipt.Release()
	}
	g := m.group
	if g.local != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight--
	if g.leases[m.receipt.Holder]--; g.leases[m.receipt.Holder] == 0 {
		delete(g.leases, m.receipt.Holder)
	}
	select {
	case g.freed <- struct{}{}:
	default:
	}
}
