package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query"
)

// These helpers are for handlers in packages such as api/roles. Protocol gateways must not use those that bypass rights (listed in internal/lint).

// Access returns the users, keys and roles of all tenants.
func (s *Service) Access() *access.Access { return s.access }

// Planet returns the fabrics of all tenants.
func (s *Service) Planet() Planet { return s.planet }

// EndUserRegistry returns the registry that authenticates applications' users, who have a token but no database account.
func (s *Service) EndUserRegistry() *enduser.Registry { return s.endUsers }

// LimitsOf returns the limits of a tenant and of its queries.
func (s *Service) LimitsOf(tenant string) (TenantLimits, query.Limits) {
	return s.tenants.LimitsOf(tenant), s.queries.Limits()
}

// LoadRights looks up the caller's permissions, for a call that has bypassed Service.Do, the usual entry point of requests.
func (s *Service) LoadRights(c *Call) error { return s.entitle(c) }

// CheckLocations refuses unknown and repeated names of locations.
func (s *Service) CheckLocations(names []string) error { return knownLocations(s.planet, names) }

// CheckName applies the rules for the names of collections to another kind of object. system allows a leading underscore.
func CheckName(kind, name string, system bool) error { return checkName(kind, name, system) }

// Observe records that the reply shows the writes up to version vector v, so that later reads of the caller's session see them too.
func (c *Call) Observe(v clock.Vector) { c.saw(v) }

// ObserveDurable is Observe for the writes in the read snapshot v. It first waits until they are durable.
func (c *Call) ObserveDurable(ctx context.Context, v *fabric.View) error { return c.settle(ctx, v) }

// Work returns the meter of the call's processor time.
func (c *Call) Work() *metering.Work { return &c.work }

// Strong reports whether the caller has asked for linearizable reads.
func (c *Call) Strong() bool { return c.level.strong }

// MayReadWorker reports whether the caller may read the code of a function, pipeline or saved query.
func (c *Call) MayReadWorker(name string) bool { return readsWorker(c, name) }

// CheckVisible refuses the name of a collection that is hidden from the caller.
func (c *Call) CheckVisible(collection string) error { return c.open(collection) }

// EstimateSize estimates the bytes of a collection's documents, as the storage limit of a tenant counts them. It checks no right.
func (c *Call) EstimateSize(collection string) int64 {
	v := c.Fabric.View()
	defer shut(v)
	return estimateSize(v, collection)
}

// CheckExists is CheckVisible, and also refuses a collection that is missing. It accepts an empty name.
func (c *Call) CheckExists(collection string) error { return c.known(collection) }

// IsKeyValue reports whether the caller sees a key-value collection of this name.
func (c *Call) IsKeyValue(collection string) bool { return c.keyValue(collection) == nil }

// Request returns the request whose verb is running.
func (c *Call) Request() *Request { return c.request }

// AwaitReadable waits until documents can be read at the caller's level of consistency. Without keys that is the whole collection.
func (s *Service) AwaitReadable(ctx context.Context, c *Call, collection string, keys ...string) error {
	return s.awaitReadable(ctx, c, collection, keys...)
}

// AwaitHomes waits until this location has the newest state of some strong documents, whatever the level of the call is. If the reply
// then relies on that state, the caller must call confirm, which waits for a deputy.
func (s *Service) AwaitHomes(ctx context.Context, c *Call, collection string, keys []string) (confirm func(context.Context) error, _ error) {
	asked, deputy := c.level, c.deputy
	c.level.explicit, c.level.strong = true, true
	err := s.awaitReadable(ctx, c, collection, keys...)
	marked := c.deputy
	c.level, c.deputy = asked, deputy
	return func(ctx context.Context) error {
		c.deputy.add(marked)
		return c.ConfirmReads(ctx)
	}, err
}

// AwaitCreation precedes the read of a Redis database that is absent here. The first write of a strong one needs the anchor, which is
// therefore asked as a home is. If the collection is still absent, the caller must call Call.ConfirmReads before it replies.
func (s *Service) AwaitCreation(ctx context.Context, c *Call, collection string) error {
	if c.level.explicit && !c.level.strong {
		return nil
	}
	for asked := clock.Origin(0); ; {
		_, members := c.Fabric.Membership()
		if members.Anchor() == asked { // the anchor may have changed during the wait
			c.newest = true
			c.relyOnConstraint(false)
			return nil
		}
		asked = members.Anchor()
		need := readRequirement{strong: true, homeMayMove: true, includesNonStrong: true, collection: collection, homes: []clock.Origin{asked}}
		if err := s.awaitAndRecheckRights(ctx, c, &need); err != nil {
			return err
		}
	}
}

// CheckWriteLevel refuses a level of consistency or durability that writes to a collection cannot have.
func (c *Call) CheckWriteLevel(collection string) error { return c.checkWriteLevel(collection) }

// ObserveCommit is Observe for a commit of the call, which the wait for durability then covers.
func (c *Call) ObserveCommit(r *fabric.Receipt) { c.recordCommit(r) }

// DeclareCollections limits the transaction of RunTx to some collections.
func (s *Service) DeclareCollections(c *Call, r *TransactionRequest) error {
	c.joined.strict = r.Strict
	return c.joined.declare(s.Scopes.Parent(c), r)
}

// ObserveWrites makes the transaction of RunTx report the collections that it writes to.
func (c *Call) ObserveWrites(observe func(collection string)) { c.joined.onWrite = observe }
