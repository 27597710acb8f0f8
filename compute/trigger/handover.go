package trigger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A function gets a new subscription of a stream when it is attached again, or when an earlier concurrent deployment arrives. A location
// that has not heard of that goes on with the old one. So a trigger skips the messages that another subscription of its function has
// handled, and that subscription stays until the new one has passed them.

// handledTest reports whether another subscription has handled a message.
type handledTest func(parking.Ref) (bool, error)

// unhandled implements consumer.Consumer.Unhandled.
func (t *trigger) unhandled(ctx context.Context, messages []stream.LeasedMessage) ([]stream.LeasedMessage, error) {
	coll, exists := t.env.Fabric.FindStream(t.consumer.Stream)
	if !exists || len(messages) == 0 {
		return messages, nil
	}
	var tests []handledTest
	var err error
	if l := stream.NewLog(t.env.Fabric, t.consumer.Stream, coll.ID()); coll.Local {
		tests, err = t.otherLocalSubscriptions(l)
	} else {
		tests, err = t.otherGlobalSubscriptions(ctx, l, messages)
	}
	for _, isHandled := range tests {
		messages = slices.DeleteFunc(messages, func(m stream.LeasedMessage) bool {
			handled, testErr := isHandled(parking.Ref{Stamp: m.Stamp, Index: m.ID.Index})
			if err = errors.Join(err, testErr); handled && testErr == nil {
				m.Receipt.Done()
			}
			return handled
		})
	}
	return messages, err
}

// otherGlobalSubscriptions first claims the partitions of the messages, so that no other location is handling them.
func (t *trigger) otherGlobalSubscriptions(ctx context.Context, l stream.Log, messages []stream.LeasedMessage) (tests []handledTest, err error) {
	var others []*partition.Subscription
	err = partition.EachOther(l, Subscription(t.function, ""), t.consumer.Subscription, func(s *partition.Subscription) error {
		others = append(others, s)
		return nil
	})
	if err != nil || len(others) == 0 {
		return nil, err
	}
	var origins []clock.Origin
	for i := range messages {
		if origin := messages[i].Stamp.Origin; !slices.Contains(origins, origin) {
			origins = append(origins, origin)
		}
	}
	for _, other := range others {
		for _, p := range partition.All(0, origins) {
			if err := t.env.Streams.Set(other).Claim(ctx, p); err != nil {
				return nil, err
			}
			isHandled, err := other.Handled(p)
			if err != nil {
				return nil, err
			}
			tests = append(tests, func(m parking.Ref) (bool, error) {
				if m.Stamp.Origin != p.Origin {
					return false, nil
				}
				return isHandled(m)
			})
		}
	}
	return tests, nil
}

func (t *trigger) otherLocalSubscriptions(l stream.Log) (tests []handledTest, err error) {
	v, coll, err := l.Open()
	if err != nil {
		return nil, err
	}
	prefix, tags := Subscription(t.function, ""), []string(nil)
	err = v.Positions(coll, func(p fabric.Position) bool {
		tag, isOwn := strings.CutPrefix(p.Name, prefix)
		if isOwn && tag != t.tag {
			tags = append(tags, strings.Clone(tag))
		}
		return isOwn || p.Name < prefix
	})
	if err = errors.Join(err, v.Close()); err != nil {
		return nil, err
	}
	for _, tag := range tags {
		other := l.Cursor(prefix + tag)
		if _, err := other.Load(); err != nil {
			return nil, err
		}
		startMs, _ := strconv.ParseInt(tag, 36, 64) // see function.Function.StreamTag
		tests = append(tests, func(m parking.Ref) (bool, error) {
			v, coll, err := l.Open()
			if err != nil {
				return false, err
			}
			number, found, err := v.BatchOf(coll, m.Stamp)
			if err = errors.Join(err, v.Close()); err != nil || !found || m.Stamp.Time.Millis() < startMs {
				return false, err
			}
			return other.IsAcknowledged(subscription.ID{Number: number, Index: m.Index}, m)
		})
	}
	return tests, nil
}

var errNotHandedOver = fmt.Errorf("the function's new subscription still has to skip the messages of the obsolete one: %w", compute.ErrRestart)

// checkHandedOver fails while a trigger needs an obsolete subscription to tell which messages are handled.
func checkHandedOver(env compute.Env, obsolete compute.SubscriptionID) error {
	triggers, _, err := storedTriggers(env)
	if err != nil {
		return err
	}
	for _, t := range triggers {
		coll, exists := env.Fabric.FindStream(t.consumer.Stream)
		if !exists || !strings.HasPrefix(obsolete.Name, Subscription(t.function, "")) || !env.Fabric.Schema().SameStream(t.consumer.Stream, obsolete.Stream) {
			continue
		}
		hasPassed := hasPassedGlobal
		if coll.Local {
			hasPassed = hasPassedLocal
		}
		if passed, err := hasPassed(stream.NewLog(env.Fabric, t.consumer.Stream, coll.ID()), t.consumer.Subscription, obsolete.Name); err != nil {
			return err
		} else if !passed {
			return errNotHandedOver
		}
	}
	return nil
}

func hasPassedGlobal(l stream.Log, name, obsolete string) (bool, error) {
	current, err := partition.Lookup(l, name)
	if err != nil || current == nil {
		return false, err
	}
	other, err := partition.Lookup(l, obsolete)
	if err != nil || other == nil {
		return true, err
	}
	return current.HasPassed(other)
}

func hasPassedLocal(l stream.Log, name, obsolete string) (bool, error) {
	current, other := l.Cursor(name), l.Cursor(obsolete)
	if found, err := current.Load(); err != nil || !found {
		return false, err
	}
	if found, err := other.Load(); err != nil || !found {
		return true, err
	}
	if left := current.Position.Left; len(left) > 0 && !other.Position.Upto.Less(left[0].ID) {
		return false, nil
	}
	v, coll, err := l.Open()
	if err != nil {
		return false, err
	}
	defer func() { _ = v.Close() }()
	// Two positions can differ and have no message between them.
	remaining, err := stream.CountAfter(v, coll, current.Position.Upto)
	theirs, otherErr := stream.CountAfter(v, coll, other.Position.Upto)
	return remaining <= theirs, errors.Join(err, otherErr)
}
