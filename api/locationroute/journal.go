package locationroute

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

// Journal stores the members of idempotency keys, so that they outlast a restart or a takeover among the machines of this location.
type Journal interface {
	// Save returns when the record is durable.
	Save(ctx context.Context, hash uint64, member string, ttl time.Duration) error
	// Recall returns the member and the remaining time of a record that an earlier process has saved. The member is empty without one.
	Recall(hash uint64) (member string, ttl time.Duration, err error)
}

// UseJournal must precede the first call to a region.
func (s *Routers) UseJournal(j Journal) { s.table.journal = j }

// saveKey precedes each attempt of a keyed call. The member's memory of the key starts at the commit, which may be at the deadline.
func (r *Router) saveKey(ctx context.Context, call routedCall, member string) error {
	journal := r.bindings.table.journal
	if journal == nil || call.soleMember {
		return nil
	}
	if journal.Save(ctx, keyHash(r.journalPrefix+call.key), member, keyTTL+mesh.TimeLeft(ctx, env.RealClock())) != nil {
		return Declined("was not asked, because " + r.location + " cannot store the idempotency key")
	}
	return nil
}

// recallKey binds a key to the member that an earlier process has sent it to, if there is one.
func (r *Router) recallKey(key string) error {
	journal := r.bindings.table.journal
	if key == "" || journal == nil {
		return nil
	}
	member, ttl, err := journal.Recall(keyHash(r.journalPrefix + key))
	if err != nil {
		e := errcode.Fail(errcode.RegionUnreachable, "%s cannot read which member of region %q has got this idempotency key", r.location, r.region)
		e.Region, e.InDoubt = r.region, true
		return e.WithCause(err)
	}
	if member != "" {
		r.bindings.restore(key, mesh.Peer{Name: member}, ttl)
	}
	return nil
}
