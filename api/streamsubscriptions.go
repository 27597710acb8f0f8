package api

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// SubscriptionSpec declares a subscription: a durable consumer group, either local to one location or global (shared by all of them).
type SubscriptionSpec = stream.Spec

// SubscriptionInfo describes a subscription.
type SubscriptionInfo struct {
	Name string
	SubscriptionSpec
	Consumers  int             // at this location
	Backlog    int64           // messages that are not acknowledged
	Skipped    int64           // messages that retention removed before they were acknowledged
	Partitions []PartitionInfo // if global: the partitions that a location has claimed or that have a backlog
	Worker     bool            // it feeds a stored function or a pipeline (streaming SQL), so no caller can use or change it
}

// Subscribe is Declare with a whole spec, which replaces the stored one.
func (s Streams) Subscribe(ctx context.Context, c *Call, streamName, name, from string, spec SubscriptionSpec) (SubscriptionInfo, error) {
	if spec.Pipeline != "" { // clients cannot set this field, so the call is deploying that pipeline
		c.OwnSubscription = name
	}
	return s.Declare(ctx, c, streamName, name, from, func(p *SubscriptionSpec) { *p = spec })
}

// Declare creates a subscription that begins at a position in the stream, by
// default FromLatest. An existing one keeps its position, which Seek moves, and
// accepts the change only while it has no consumers.
func (s Streams) Declare(ctx context.Context, c *Call, streamName, name, from string, change SubscriptionChange) (SubscriptionInfo, error) {
	if span, err := s.spanAllSets(ctx, c, streamName); err != nil {
		return SubscriptionInfo{}, err
	} else if span != nil {
		return span.declare(ctx, name, from, change)
	}
	ref, err := s.locate(c, streamName, name)
	if err != nil {
		return SubscriptionInfo{}, err
	}
	stored, err := storedSpec(ref.Cursor)
	if err != nil {
		return SubscriptionInfo{}, err
	}
	spec, err := applySpecChange(c, ref.Cursor, stored, change)
	if err != nil {
		return SubscriptionInfo{}, err
	}
	if spec.Scope == ScopeGlobal {
		return s.declareGlobal(ctx, c, ref, from, change)
	}
	if g, err := partition.Lookup(ref.Log, name); err != nil || g != nil { // a global subscription may have this name
		return SubscriptionInfo{}, cmp.Or(stream.Translate(err), errIsGlobal(name))
	}
	if stored == nil || *stored != spec {
		if err := ref.whileIdle(ctx, func() error { return s.declareLocal(ctx, c, ref, from, change) }); err != nil {
			return SubscriptionInfo{}, err
		}
	}
	return s.Subscription(ctx, c, streamName, name)
}

// whileIdle changes a local subscription, and fails if it has consumers.
func (ref *subscriptionRef) whileIdle(ctx context.Context, change func() error) error {
	return stream.Translate(ref.coordinator.Subscriptions().WhileIdle(ctx, ref.Key(), change))
}

// ImportSubscription creates a local subscription from another copy of a fabric, unless its name is taken. It passes
// stream.ErrRepeatedTransfer on.
func ImportSubscription(ctx context.Context, s *Service, tenant, fabricName, source string, t *stream.Transfer) (created bool, err error) {
	f, err := s.planet.Fabric(tenant, fabricName)
	if err != nil {
		return false, err
	}
	coordinator, err := s.delivery(tenant, fabricName)
	if err != nil {
		return false, err
	}
	key := stream.NewLog(f, t.Stream, t.StreamID).Cursor(t.Name).Key()
	err = coordinator.Subscriptions().WhileIdle(ctx, key, func() (err error) {
		created, err = t.Import(ctx, f, source)
		return err
	})
	if errors.Is(err, delivery.ErrBusy) {
		err = t.Decline(ctx, f, source)
	}
	if errors.Is(err, stream.ErrRepeatedTransfer) {
		return false, err
	}
	return created, stream.Translate(err)
}

// declareLocal loads a local subscription that has no consumers, and changes or creates it.
func (s Streams) declareLocal(ctx context.Context, c *Call, ref *subscriptionRef, from string, change SubscriptionChange) error {
	stored, err := loadSpec(ref.Cursor)
	if err != nil {
		return err
	}
	spec, err := applySpecChange(c, ref.Cursor, stored, change)
	if err != nil || stored != nil && *stored == spec {
		return err
	}
	if err := s.admitDeadLetters(c, &spec); err != nil {
		return err
	}
	if stored != nil {
		return s.storeLocal(ctx, c, ref.Cursor, "", spec)
	}
	return createSubscription(ctx, c, ref, func() error {
		if err := s.admitLocal(c, ref.Log); err != nil {
			return err
		}
		return s.storeLocal(ctx, c, ref.Cursor, cmp.Or(from, FromLatest), spec)
	})
}

// admitLocal refuses a local subscription beyond the limits.
func (s Streams) admitLocal(c *Call, l stream.Log) error {
	v, coll, err := l.Open()
	if err != nil {
		return err
	}
	defer shut(v)
	total := 0
	if err := v.Positions(coll, func(fabric.Position) bool { total++; return true }); err != nil {
		return err
	}
	return admitSubscription(c, l.Name, total, s.service.limits.Streams.Subscriptions, func(creator string) (own int, decodeErr error) {
		err := v.Positions(coll, func(p fabric.Position) bool {
			var r stream.Record
			if r, decodeErr = stream.DecodeRecord(p.Data); r.Spec.Creator == creator {
				own++
			}
			return decodeErr == nil
		})
		return own, cmp.Or(err, decodeErr)
	})
}

// storeLocal stores the declaration of a local subscription that has no
// consumers, and moves it to a position unless that is empty.
func (s Streams) storeLocal(ctx context.Context, c *Call, cursor *stream.Cursor, from string, spec SubscriptionSpec) error {
	if err := c.checkPosition(from); err != nil {
		return err
	}
	if from != "" {
		v, coll, err := cursor.Open()
		if err != nil {
			return err
		}
		defer shut(v)
		if err := c.settle(ctx, v); err != nil { // waits until the snapshot is durable
			return err
		}
		if from, err = c.visibleMessages(v, coll).Resolve(ctx, from); err != nil {
			return err
		}
		if err := cursor.Seek(v, coll, from); err != nil {
			return err
		}
	}
	if spec.DeadLetter != "" { // create it first, so that callers can subscribe before the first dead letter
		if err := stream.EnsureDerived(ctx, c.Fabric, spec.DeadLetter, true, cursor.Name); err != nil {
			return err
		}
	}
	cursor.Spec = spec
	t, err := cursor.Transaction()
	if err != nil {
		return err
	}
	_, err = s.service.commitAsCaller(ctx, c, t)
	return err
}

// Subscriptions lists the subscriptions of a stream by name, with its MQTT sessions up to a limit.
func (s Streams) Subscriptions(ctx context.Context, c *Call, streamName string) ([]SubscriptionInfo, error) {
	return s.subscriptions(ctx, c, streamName, "", s.service.Sessions.listed)
}

// Subscription describes one subscription.
func (s Streams) Subscription(ctx context.Context, c *Call, streamName, name string) (SubscriptionInfo, error) {
	all, err := s.subscriptions(ctx, c, streamName, name, 1)
	if err != nil {
		return SubscriptionInfo{}, err
	}
	if len(all) == 0 {
		return SubscriptionInfo{}, stream.NoSubscription(streamName, name)
	}
	return all[0], nil
}

// subscriptions describes all subscriptions of a stream or, if the argument only is set, the one of that name.
func (s Streams) subscriptions(ctx context.Context, c *Call, streamName, only string, maxSessions int) (out []SubscriptionInfo, err error) {
	if span, err := s.span(ctx, c, streamName); err != nil {
		return nil, err
	} else if span != nil {
		return span.subscriptions(ctx, only, maxSessions)
	}
	v, coll, err := openMessages(c, streamName, policy.Read)
	if err != nil {
		return nil, err
	}
	defer shut(v)
	coordinator, err := s.service.delivery(c.Tenant, c.FabricName)
	if err != nil {
		return nil, err
	}
	l := stream.NewLog(c.Fabric, streamName, coll.ID())
	part := c.visibleMessages(v, coll)
	restricted := c.RestrictsReading(streamName)
	var visitErr error
	err = v.Positions(coll, func(p fabric.Position) bool {
		if only != "" && p.Name != only {
			return p.Name < only
		}
		var r stream.Record
		if r, visitErr = stream.DecodeRecord(p.Data); visitErr != nil {
			return false
		}
		if restricted && !ownsRestricted(c, &r.Spec) {
			return true
		}
		info := SubscriptionInfo{Name: p.Name, SubscriptionSpec: r.Spec, Consumers: coordinator.Subscriptions().Consumers(l.Cursor(p.Name).Key())}
		info.Backlog, info.Skipped, visitErr = l.Backlog(v, coll, &p, &r)
		if restricted {
			info.Skipped = min(info.Skipped, 1) // deleted messages cannot be told apart
		}
		if part.Filter != nil && visitErr == nil {
			visitErr = hideCounts(ctx, part, r.Position.Upto, &info)
		}
		out = append(out, info)
		return visitErr == nil
	})
	if err = cmp.Or(err, visitErr); err == nil && !restricted {
		out, err = s.appendGlobalSubscriptions(c, v, coll, only, out)
	}
	if sessions := s.service.Sessions.gateway.Load(); err == nil && !restricted && sessions != nil && (only == "" || IsSessionSubscription(only)) {
		var list []SubscriptionInfo
		list, err = (*sessions).List(ctx, c, streamName, only, maxSessions)
		out = append(out, list...)
		slices.SortStableFunc(out, func(a, b SubscriptionInfo) int { return cmp.Compare(a.Name, b.Name) })
	}
	if err != nil {
		return nil, AsError(err)
	}
	for i := range out {
		out[i].Worker = refuseWorkerSubscription(streamName, out[i].Name, &out[i].SubscriptionSpec) != nil
	}
	return out, c.settle(ctx, v)
}

// Unsubscribe removes a subscription that has no consumers, and reports whether it existed.
func (s Streams) Unsubscribe(ctx context.Context, c *Call, streamName, name string) (found bool, err error) {
	if span, err := s.spanAllSets(ctx, c, streamName); err != nil {
		return false, err
	} else if span != nil {
		return span.unsubscribe(ctx, name)
	}
	ref, err := s.resolve(c, streamName, name, authorizeManage)
	if err != nil {
		return false, err
	}
	if ref.global != nil {
		err = s.RemoveGlobal(ctx, c, ref.global)
		return err == nil, err
	}
	found, err = s.service.Sessions.manage(ctx, c, ref, func(m MQTTSessions) error { return m.Remove(ctx, c, streamName, name) })
	if !found && err == nil { // it is not an MQTT session, so remove its stored position
		err = ref.whileIdle(ctx, func() error {
			if err := loadToManage(c, ref.Cursor); err != nil {
				return err
			}
			_, err := s.service.commitAsCaller(ctx, c, fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: streamName, Name: name}}})
			return err
		})
	}
	if err != nil && AsError(err).Code == SubscriptionNotFound {
		return false, nil
	}
	return err == nil, err
}

// SkipBacklog moves a subscription that has no consumers to a position;
// FromLatest acknowledges all of its messages.
func (s Streams) SkipBacklog(ctx context.Context, c *Call, streamName, name, to string) error {
	if span, err := s.spanAllSets(ctx, c, streamName); err != nil {
		return err
	} else if span != nil {
		_, err = span.move(ctx, verbSkip, SeekRequest{Subscription: name, After: to})
		return err
	}
	ref, err := s.resolve(c, streamName, name, authorizeManage)
	if err != nil {
		return err
	}
	if ref.global != nil {
		return s.moveGlobal(ctx, c, ref, to)
	}
	if found, err := s.service.Sessions.manage(ctx, c, ref, func(m MQTTSessions) error { return m.Move(ctx, c, streamName, name, to) }); found || err != nil {
		return err
	}
	return ref.whileIdle(ctx, func() error {
		if err := loadToManage(c, ref.Cursor); err != nil {
			return err
		}
		return s.storeLocal(ctx, c, ref.Cursor, to, ref.Spec)
	})
}

// ForEachSubscription runs Unsubscribe or another operation for the subscription called name in every stream. An empty name selects all subscriptions except those
// of functions and pipelines. It continues after an error, and returns the first.
func (s Streams) ForEachSubscription(ctx context.Context, c *Call, name string, verb func(streamName, name string) error) error {
	streams, err := s.List(ctx, c)
	for i := range streams {
		list, listErr := s.subscriptions(ctx, c, streams[i].Name, name, math.MaxInt)
		if err == nil && listErr != nil && !hasCode(listErr, Forbidden) && !hasCode(listErr, OutsideRegion) {
			err = listErr
		}
		for k := range list {
			if name != "" || !list[k].Worker {
				err = cmp.Or(err, verb(streams[i].Name, list[k].Name))
			}
		}
	}
	return err
}
