package locationroute

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

// Journal stores the members of idempotency keys, so that they outlast a restart or a takeover among the machines of this location.
type Journal interface {
	// Save waits until the record is durable. After an error the call must not be sent, because a repeat could reach another member.
	Save(ctx context.Context, hash uint64, member string, ttl time.Duration) error
	// Forget cancels the earlier Saves of a hash, including those that have failed. It does not block.
	Forget(hash uint64)
	// Recall returns the member and the remaining time of a record that an earlier process has saved. The member is empty without one.
	Recall(hash uint64) (member string, ttl time.Duration, err error)
}

// UseJournal must precede the first call to a region.
func (s *Routers) UseJournal(j Journal) { s.table.journal = j }

// saveMargin extends a record, so that it also covers the repeats that follow soon.
const saveMargin = time.Minute

// soleRecord says that any key may have gone to the only member of a region. It has the empty key, and spares each call a write.
type soleRecord struct {
	member string
	until  time.Duration // monotonic
}

// saveKey precedes each attempt of a keyed call. The member's memory of the key starts at the commit, which may be at the deadline.
func (r *Router) saveKey(ctx context.Context, call routedCall, member mesh.Peer) error {
	journal := r.bindings.table.journal
	if journal == nil {
		return nil
	}
	now, ttl := r.clock.Monotonic(), keyTTL+mesh.TimeLeft(ctx, env.RealClock())
	if call.soleMember {
		return r.saveSole(ctx, member.Name, now, ttl)
	}
	if r.bindings.ofKey(call.key).savedUntil >= now+ttl {
		return nil
	}
	err := journal.Save(ctx, keyHash(r.journalPrefix+call.key), member.Name, ttl+saveMargin)
	if err == nil {
		r.bindings.markSaved(call.key, member, now+ttl+saveMargin)
	}
	return err
}

func (r *Router) saveSole(ctx context.Context, member string, now, ttl time.Duration) error {
	r.mu.Lock()
	if r.sole.member == member && r.sole.until >= now+ttl {
		r.mu.Unlock()
		return nil
	}
	r.mu.Unlock()
	err := r.bindings.table.journal.Save(ctx, keyHash(r.journalPrefix), member, ttl+saveMargin)
	if err == nil {
		r.mu.Lock()
		r.sole = soleRecord{member, now + ttl + saveMargin}
		r.mu.Unlock()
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

// recallKey binds a key to the member that an earlier process may have sent it to, if there is one.
func (r *Router) recallKey(key string, members []string) error {
	journal := r.bindings.table.journal
	if key == "" || journal == nil {
		return nil
	}
	member, ttl, err := journal.Recall(keyHash(r.journalPrefix + key))
	sole, soleErr := r.recallSole()
	if left := sole.until - r.clock.Monotonic(); member == "" && left > 0 && len(members) > 1 && sole.member != r.location && slices.Contains(members, sole.member) {
		member, ttl = sole.member, left
	}
	if err = cmp.Or(err, soleErr); err != nil {
		e := errcode.Fail(errcode.RegionUnreachable, "%s cannot read which member of region %q has got this idempotency key", r.location, r.region)
		e.Region, e.InDoubt = r.region, true
		return e.WithCause(err)
	}
	if member != "" {
		r.bindings.restore(key, mesh.Peer{Name: member}, ttl)
	}
	return nil
}

// recallSole reads the Journal once, because the first saveSole hides the record of an earlier process.
func (r *Router) recallSole() (soleRecord, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.hasInherited {
		member, ttl, err := r.bindings.table.journal.Recall(keyHash(r.journalPrefix))
		if err != nil {
			return soleRecord{}, err
		}
		r.inherited, r.hasInherited = soleRecord{member, r.clock.Monotonic() + ttl}, true
	}
	return r.inherited, nil
}
