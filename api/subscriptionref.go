package api

import (
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// subscriptionRef is the subscription that a request names. It may not exist.
type subscriptionRef struct {
	*stream.Cursor                         // the subscription's stored position; not loaded yet
	global         *partition.Subscription // set by resolve if the subscription is global: shared by all locations
	coordinator    *partition.Coordinator  // runs the delivery of the fabric's subscriptions
}

// locate returns a reference to a subscription, if the caller may read its
// stream.
func (s Streams) locate(c *Call, streamName, name string) (*subscriptionRef, error) {
	v, coll, err := openMessages(c, streamName, policy.Read)
	if err != nil {
		return nil, err
	}
	shut(v)
	coordinator, err := s.service.delivery(c.Tenant, c.FabricName)
	return &subscriptionRef{Cursor: stream.NewLog(c.Fabric, coll.Name, coll.ID()).Cursor(name), coordinator: coordinator}, err
}

// resolve is locate followed by authorize, which is authorizeManage or authorizeConsume. A subscription that does not exist passes, and the caller reports that it is missing.
func (s Streams) resolve(c *Call, streamName, name string, authorize func(*Call, *stream.Cursor, *SubscriptionSpec) error) (*subscriptionRef, error) {
	ref, err := s.locate(c, streamName, name)
	if err != nil {
		return nil, err
	}
	local, err := loadSpec(ref.Log.Cursor(name))
	if err != nil {
		return nil, stream.Translate(err)
	}
	if local != nil {
		if err := authorize(c, ref.Cursor, local); err != nil {
			return nil, err
		}
	}
	// Another location may have declared a global subscription with the name of a local one. The global one takes precedence.
	if ref.global, err = partition.Lookup(ref.Log, name); err != nil || ref.global == nil {
		return ref, stream.Translate(err)
	}
	return ref, authorize(c, ref.Cursor, &ref.global.Spec)
}

// storedSpec reads the declaration of a local subscription, or else of a global one, without loading the cursor. It is nil when there is neither.
func storedSpec(cursor *stream.Cursor) (*SubscriptionSpec, error) {
	if spec, err := loadSpec(cursor.Log.Cursor(cursor.Subscription)); err != nil || spec != nil {
		return spec, stream.Translate(err)
	}
	g, err := partition.Lookup(cursor.Log, cursor.Subscription)
	if err != nil || g == nil {
		return nil, stream.Translate(err)
	}
	return &g.Spec, nil
}

// loadSpec loads a local subscription and returns a copy of its declaration, or nil when there is none.
func loadSpec(cursor *stream.Cursor) (*SubscriptionSpec, error) {
	if found, err := cursor.Load(); err != nil || !found {
		return nil, err
	}
	spec := cursor.Spec
	return &spec, nil
}

// loadToManage loads a local subscription that has to exist. It checks the caller again, because another caller may have replaced the
// subscription.
func loadToManage(c *Call, cursor *stream.Cursor) error {
	if err := cursor.LoadExisting(); err != nil {
		return err
	}
	return authorizeManage(c, cursor, &cursor.Spec)
}
