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
	// Save waits until the record is durable. If the store takes no writes, saved is false, and the key is bound only in memory.
	// After an error the call must not be sent: its time is up, or another process is about to take over.
	Save(ctx context.Context, hash uint64, member string, ttl time.Duration) (saved bool, err error)
	// Forget cancels the earlier Saves of a hash, including those that have failed. It does not block.
	Forget(hash uint64)
	// Recall returns the member and the remaining time of a record that an earlier process has saved. The member is empty without one.
	Recall(hash uint64) (member string, ttl time.Duration, err error)
}

// UseJournal must precede the first call to a region.
func (s *Routers) UseJournal(j Journal) { s.table.journal = j }

// saveMargin extends a record, so that it also covers the repeats that follow soon.
const saveMargin = time.Minute

// saveKey precedes each attempt of a keyed call. The member's memory of the key starts at the commit, which may be at the deadline.
func (r *Router) saveKey(ctx context.Context, call routedCall, member mesh.Peer) error {
	journal := r.bindings.table.journal
	if journal == nil || call.soleMember {
		return nil
	}
	now, ttl := r.clock.Monotonic(), keyTTL+mesh.TimeLeft(ctx, env.RealClock())
	if r.bindings.ofKey(call.key).savedUntil >= now+ttl {
		return nil
	}
	saved, err := journal.Save(ctx, keyHash(r.journalPrefix+call.key), member.Name, ttl+saveMargin)
	if saved {
		r.bindings.markSaved(call.key, member, now+ttl+saveMargin)
	}
	return err
}

// releaseKey ends an attempt, and cancels the record of a key that has not run. It reports whether the key stays bound.
func (r *Router) releaseKey(call routedCall, member mesh.Peer, how outcome) bool {
	return r.bindings.releaseThen(call.key, member, how, func() {
		if journal := r.bindings.table.journal; journal != nil && !call.soleMember {
			journal.Forget(keyHash(r.journalPrefix + call.key))
		}
	})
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
