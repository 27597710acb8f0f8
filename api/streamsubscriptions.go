package api

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/fabric"
)

// SubscriptionSpec declares a subscription. It is stored as JSON.
type SubscriptionSpec struct {
	Type       string `json:"type"`                 // exclusive (default), failover, shared or key-shared
	AckTimeout int64  `json:"ackTimeout,omitempty"` // milliseconds; 0 for none
	RetryDelay int64  `json:"retryDelay,omitempty"` // milliseconds before the second delivery; doubles up to a minute
	Attempts   int    `json:"attempts,omitempty"`   // deliveries before a message is dead; 0 for any number
	DeadLetter string `json:"deadLetter,omitempty"` // the stream for dead messages
	Filter     string `json:"filter,omitempty"`     // which messages its consumers want, as a gateway writes it; the others are acknowledged unseen
	Scope      string `json:"scope,omitempty"`      // ScopeGlobal when all locations share it; empty for one of this location alone
	Pipeline   string `json:"pipeline,omitempty"`   // the pipeline that handles the messages; empty for consumers
	Creator    string `json:"creator,omitempty"`    // see creatorOf; set by the database, and empty in what earlier versions stored
	Private    bool   `json:"private,omitempty"`    // only the creator and administrators of the stream may consume
}

// SubscriptionInfo describes a subscription.
type SubscriptionInfo struct {
	Name string
	SubscriptionSpec
	Consumers int         // at this location
	Backlog   int64       // messages that are not acknowledged
	Skipped   int64       // messages that retention removed before they were
	Slices    []SliceInfo // of a global subscription: those with a home
	Worker    bool        // it belongs to a function or pipeline, so no caller can use or change it
}

var subscriptionTypes = map[string]subscription.Mode{"exclusive": subscription.Exclusive, "failover": subscription.Failover,
	"shared": subscription.Shared, "key-shared": subscription.KeyShared}

const (
	mostAckTimeout  = int64(24 * time.Hour / time.Millisecond)
	defaultRetry    = int64(1000)
	longestBackoff  = time.Minute
	deadLetterEnd   = "-DLQ"
	positionPace    = 200 * time.Millisecond
	defaultWindow   = 1000
	subscriptionMax = 64
)

// check completes a normalized declaration, and refuses what it cannot be. A stream for dead messages that the caller names is one that the
// caller may write to.
func (p *SubscriptionSpec) check(c *Call, stream, name string) error {
	if name == "" || len(name) > subscriptionMax || strings.ContainsAny(name, "\x00/") {
		return Fail(BadName, "a subscription has a name of 1 to %d bytes without slashes", subscriptionMax)
	}
	switch _, ok := subscriptionTypes[p.Type]; {
	case !ok:
		return Fail(BadParameter, "type %s: want exclusive, failover, shared or key-shared", quote(p.Type))
	case p.Scope != "" && p.Scope != ScopeGlobal:
		return Fail(BadParameter, "scope %s: want local or global", quote(p.Scope))
	case p.AckTimeout < 0 || p.AckTimeout > mostAckTimeout || p.RetryDelay < 0 || p.RetryDelay > mostAckTimeout:
		return Fail(BadParameter, "ackTimeout and retryDelay are from 0 to %d milliseconds", mostAckTimeout)
	case p.Attempts < 0 || p.Attempts > 1000:
		return Fail(BadParameter, "attempts is %d, want 0 to 1000", p.Attempts)
	case p.Attempts == 0 && p.DeadLetter != "":
		return Fail(BadParameter, "deadLetter needs attempts: say after how many deliveries a message is dead")
	case p.Attempts == 0:
		return nil
	}
	if p.DeadLetter == "" {
		p.DeadLetter = defaultDeadLetter(stream, name)
	} else if c.Rights != nil && !c.Rights.Collection(p.DeadLetter).Right().Has(policy.Write) {
		return AsError(policy.Missing(policy.Write, p.DeadLetter))
	}
	if err := mayRequest(c, p.DeadLetter); err != nil {
		return err
	}
	if err := checkName("stream for dead messages", p.DeadLetter, false); err != nil {
		return err
	}
	if in, ok := c.Fabric.Collection(p.DeadLetter); ok && in.Stream == nil || p.DeadLetter == stream {
		return Fail(BadParameter, "deadLetter %s: want another stream, or one that does not exist yet", quote(p.DeadLetter))
	}
	return mayDerive(c, p.DeadLetter)
}

func (p *SubscriptionSpec) config(window int) streaming.Config {
	retry := p.RetryDelay
	if retry == 0 {
		retry = defaultRetry
	}
	return streaming.Config{Pace: positionPace, Config: subscription.Config{Mode: subscriptionTypes[p.Type], Timeout: time.Duration(p.AckTimeout) * time.Millisecond,
		Backoff: time.Duration(retry) * time.Millisecond, BackoffMost: max(longestBackoff, time.Duration(retry)*time.Millisecond), Attempts: uint16(p.Attempts), Window: window}}
}

// subscriptionOf finds a subscription, which may not exist yet. The name is that of the Book.
func subscriptionOf(c *Call, stream, name string) (*storedStream, string, error) {
	v, in, err := streamFor(c, stream, policy.Read)
	if err != nil {
		return nil, "", err
	}
	shut(v)
	s := &storedStream{fabric: c.Fabric, core: c.Fabric.Core(), name: stream, id: in.ID(), subscription: name}
	return s, strings.Join([]string{c.Tenant, c.FabricName, in.ID(), name}, "\x00"), nil
}

// Subscribe is Declare with all members of the declaration.
func (s Streams) Subscribe(ctx context.Context, c *Call, stream, name, from string, spec SubscriptionSpec) (SubscriptionInfo, error) {
	if spec.Pipeline != "" { // no request can set it: the call deploys that pipeline
		c.OwnSubscription = name
	}
	return s.Declare(ctx, c, stream, name, from, func(p *SubscriptionSpec) { *p = spec })
}

// Declare makes a subscription that begins at a place in the stream: FromLatest when empty. One that exists keeps its position, and gets
// the change while it has no consumers. Seek moves it.
func (s Streams) Declare(ctx context.Context, c *Call, stream, name, from string, change SubscriptionChange) (SubscriptionInfo, error) {
	at, key, err := subscriptionOf(c, stream, name)
	if err != nil {
		return SubscriptionInfo{}, err
	}
	stored, err := at.declaration()
	if err != nil {
		return SubscriptionInfo{}, err
	}
	spec, err := revise(c, at, stored, change)
	if err != nil {
		return SubscriptionInfo{}, err
	}
	if spec.Scope == ScopeGlobal {
		return globalVerbs{s}.share(ctx, c, at, from, change)
	}
	if err := notGlobal(at); err != nil {
		return SubscriptionInfo{}, err
	}
	if stored == nil || *stored != spec {
		if err := s.service.streams.Alone(ctx, key, func() error { return s.declareLocal(ctx, c, at, from, change) }); err != nil {
			return SubscriptionInfo{}, streamError(err)
		}
	}
	return s.Subscription(ctx, c, stream, name)
}

// declareLocal loads a local subscription that has no consumers, and changes or creates it.
func (s Streams) declareLocal(ctx context.Context, c *Call, at *storedStream, from string, change SubscriptionChange) error {
	stored, err := at.loadDeclaration()
	if err != nil {
		return err
	}
	spec, err := revise(c, at, stored, change)
	if err != nil || stored != nil && *stored == spec {
		return err
	}
	if err := s.admitDeadLetters(c, &spec); err != nil {
		return err
	}
	if stored != nil {
		return s.declare(ctx, c, at, "", spec)
	}
	return s.createSubscription(ctx, c, at, func() error {
		if err := s.oneMoreLocal(c, at); err != nil {
			return err
		}
		return s.declare(ctx, c, at, cmp.Or(from, FromLatest), spec)
	})
}

// oneMoreLocal refuses a local subscription beyond the limits.
func (s Streams) oneMoreLocal(c *Call, at *storedStream) error {
	v, in, err := at.open()
	if err != nil {
		return err
	}
	defer shut(v)
	all := 0
	if err := v.Positions(in, func(fabric.Position) bool { all++; return true }); err != nil {
		return err
	}
	return admitSubscription(c, at.name, all, s.service.limits.Streams.Subscriptions, func(creator string) (own int, failed error) {
		err := v.Positions(in, func(p fabric.Position) bool {
			var r subscriptionRecord
			if r, failed = readSubscription(p.Data); r.Creator == creator {
				own++
			}
			return failed == nil
		})
		return own, cmp.Or(err, failed)
	})
}

// declare stores the declaration of a subscription that has no consumers, and moves it to a place unless that is empty.
func (s Streams) declare(ctx context.Context, c *Call, at *storedStream, from string, spec SubscriptionSpec) error {
	if from != "" {
		v, in, err := at.open()
		if err != nil {
			return err
		}
		defer shut(v)
		if err := c.settle(ctx, v); err != nil {
			return err
		}
		if at.record, err = startAt(v, in, from, c.Fabric.Seen()); err != nil {
			return err
		}
		at.passed = at.record.Position.Upto.Number
	}
	if spec.DeadLetter != "" { // so that it can be read and subscribed to before a message is dead
		if err := ensureDerived(ctx, c.Fabric, spec.DeadLetter, true, at.name); err != nil {
			return err
		}
	}
	at.record.SubscriptionSpec = spec
	t, err := at.transaction()
	if err != nil {
		return err
	}
	_, err = s.service.carryOut(ctx, c, t)
	return err
}

func noSubscription(stream, name string) error {
	return Fail(SubscriptionNotFound, "the stream %s has no subscription %s", quote(stream), quote(name))
}

// Subscriptions lists the subscriptions of a stream by name.
func (s Streams) Subscriptions(ctx context.Context, c *Call, stream string) ([]SubscriptionInfo, error) {
	return s.subscriptions(ctx, c, stream, "")
}

// Subscription describes one subscription.
func (s Streams) Subscription(ctx context.Context, c *Call, stream, name string) (SubscriptionInfo, error) {
	all, err := s.subscriptions(ctx, c, stream, name)
	if err != nil {
		return SubscriptionInfo{}, err
	}
	if len(all) == 0 {
		return SubscriptionInfo{}, noSubscription(stream, name)
	}
	return all[0], nil
}

func (s Streams) subscriptions(ctx context.Context, c *Call, stream, only string) (out []SubscriptionInfo, err error) {
	v, in, err := streamFor(c, stream, policy.Read)
	if err != nil {
		return nil, err
	}
	defer shut(v)
	var failed error
	err = v.Positions(in, func(p fabric.Position) bool {
		if only != "" && p.Name != only {
			return p.Name < only
		}
		r, err := readSubscription(p.Data)
		if err != nil {
			failed = err
			return false
		}
		one := SubscriptionInfo{Name: p.Name, SubscriptionSpec: r.SubscriptionSpec, Skipped: int64(p.Skipped)}
		if one.Backlog, err = countAfter(v, in, r.Position.Upto); err != nil {
			failed = err
		}
		one.Backlog += int64(len(r.Position.Left))
		one.Consumers = s.service.streams.Consumers(strings.Join([]string{c.Tenant, c.FabricName, in.ID(), p.Name}, "\x00"))
		out = append(out, one)
		return failed == nil
	})
	if err == nil {
		err = failed
	}
	if err == nil {
		out, err = globalVerbs{s}.withGlobal(c, v, in, only, out)
	}
	if err != nil {
		return nil, AsError(err)
	}
	for i := range out {
		out[i].Worker = notOfWorker(stream, out[i].Name, &out[i].SubscriptionSpec) != nil
	}
	return out, c.settle(ctx, v)
}

// Declared finds the subscriptions with a name in all streams that the caller may read.
func (s Streams) Declared(ctx context.Context, c *Call, name string) (map[string]SubscriptionSpec, error) {
	streams, err := s.List(ctx, c)
	if err != nil {
		return nil, err
	}
	out := map[string]SubscriptionSpec{}
	for i := range streams {
		at, _, err := subscriptionOf(c, streams[i].Name, name)
		if err != nil {
			continue // the stream was dropped, or the caller may not read it
		}
		found, err := at.load()
		if err != nil {
			return nil, streamError(err)
		}
		if found {
			out[at.name] = at.record.SubscriptionSpec
		}
	}
	return out, nil
}

// Unsubscribe removes a subscription that has no consumers, and tells whether it was there.
func (s Streams) Unsubscribe(ctx context.Context, c *Call, stream, name string) (found bool, err error) {
	if g, err := sharedOf(c, stream, name, mayManage); err != nil || g != nil {
		if err == nil {
			err = globalVerbs{s}.removeGlobal(ctx, c, g)
		}
		return err == nil, err
	}
	err = s.alone(ctx, c, stream, name, func(*storedStream) error {
		_, err := s.service.carryOut(ctx, c, fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: stream, Name: name}}})
		return err
	})
	if err != nil && AsError(err).Code == SubscriptionNotFound {
		return false, nil
	}
	return err == nil, err
}

// SkipBacklog moves a subscription that has no consumers to a place; FromLatest acknowledges all of its messages.
func (s Streams) SkipBacklog(ctx context.Context, c *Call, stream, name, to string) error {
	if g, err := sharedOf(c, stream, name, mayManage); err != nil || g != nil {
		if err == nil {
			err = globalVerbs{s}.moveGlobal(ctx, c, g, to)
		}
		return err
	}
	return s.alone(ctx, c, stream, name, func(at *storedStream) error {
		return s.declare(ctx, c, at, to, at.record.SubscriptionSpec)
	})
}

// OnAll runs Unsubscribe or another verb for the subscriptions of all streams that have the name, or for all when it is empty, except
// those of functions and pipelines. It goes on after an error, and returns the first.
func (s Streams) OnAll(ctx context.Context, c *Call, name string, verb func(stream, name string) error) error {
	streams, err := s.List(ctx, c)
	for i := range streams {
		list, failed := s.subscriptions(ctx, c, streams[i].Name, name)
		if err == nil && failed != nil && AsError(failed).Code != Forbidden {
			err = failed
		}
		for k := range list {
			if name == "" && list[k].Worker {
				continue
			}
			if failed := verb(streams[i].Name, list[k].Name); err == nil {
				err = failed
			}
		}
	}
	return err
}

// alone changes a local subscription that has no consumers, for a caller who may manage it.
func (s Streams) alone(ctx context.Context, c *Call, stream, name string, do func(*storedStream) error) error {
	at, key, err := subscriptionOf(c, stream, name)
	if err != nil {
		return err
	}
	return streamError(s.service.streams.Alone(ctx, key, func() error {
		if err := at.loadToManage(c); err != nil {
			return err
		}
		return do(at)
	}))
}

// loadToManage loads a local subscription that has to exist. It repeats the check of the caller, as another caller may have created
// the subscription again.
func (s *storedStream) loadToManage(c *Call) error {
	stored, err := s.loadDeclaration()
	if err != nil {
		return err
	}
	if stored == nil {
		return noSubscription(s.name, s.subscription)
	}
	return mayManage(c, s, stored)
}
