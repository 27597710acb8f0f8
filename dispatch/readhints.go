package dispatch

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/region"
)

const readHintLifetime = 250 * time.Millisecond

// readHints remembers where a caller's reads of a collection have gone: from a follower whose replica cannot serve them to a machine, or
// from an outsider to a region. A hint saves the attempt here, which at a follower takes a round trip to the owner. A wrong hint only
// costs a hop, because the receiver checks the request from the start.
type readHints struct {
	seed  maphash.Seed
	slots [256]atomic.Pointer[readHint] // by hash
}

// readHintKey has the credential because the tenant is not known before authentication.
type readHintKey struct{ authorization, tenant, fabric, collection, region string }

type readHint struct {
	hash    uint64
	route   *api.CachedRoute
	expires time.Duration // monotonic
	refuted atomic.Bool
}

func newReadHints() *readHints { return &readHints{seed: maphash.MakeSeed()} }

func (h *readHints) put(key readHintKey, route *api.CachedRoute, now time.Duration) {
	if route == nil {
		return
	}
	hash := maphash.Comparable(h.seed, key)
	h.slots[uint8(hash)].Store(&readHint{hash: hash, route: route, expires: now + readHintLifetime})
}

// get returns nil if there is no hint.
func (h *readHints) get(key readHintKey, now time.Duration) *readHint {
	hash := maphash.Comparable(h.seed, key)
	hint := h.slots[uint8(hash)].Load()
	if hint == nil || hint.hash != hash || now >= hint.expires || hint.refuted.Load() {
		return nil
	}
	return hint
}

// hintKey reports whether a command may use hints. They are ignored after the first hop, so that stale ones form no loop, and for
// passwords, which the owner must throttle.
func (s *Session) hintKey(b *Backend, t *api.Target) (key readHintKey, ok bool) {
	op := s.trip.Operation
	if op.Machine != operation.OnAnyMachine || s.Address != "" {
		return key, false
	}
	key = readHintKey{authorization: s.Authorization, tenant: s.Tenant, fabric: s.Fabric, collection: t.Collection}
	if b.Service.Routes.Follower() {
		return key, s.hops == 0
	}
	key.region, ok = region.OfKey(t.Key)
	if !ok || op.Regional != operation.ByKey || !s.trip.Repeatable || s.Authorization == "" {
		return key, false
	}
	// Each of these has a say in the choice of the region or its member.
	return key, s.Region == "" && t.Region == "" && s.Transaction == "" && s.Idempotency == "" && s.Routing.From == "" && s.Routing.Redirect == ""
}

// followHint returns nil unless a hint says where the command belongs. After a hint has failed, the next attempt follows none.
func (s *Session) followHint(b *Backend, key readHintKey) *api.Elsewhere {
	hint := b.readHints.get(key, s.trip.began)
	if hint == nil || s.hint != nil {
		return nil
	}
	s.hint = hint
	return hint.route.Follow(s.request)
}

// checkHint follows a request to another location, which may know newer definitions. It returns ErrDeclined if the request must be routed
// again without its hint.
func (s *Session) checkHint(err error) error {
	if s.hint == nil || err == nil {
		return err
	}
	code := api.AsError(err).Code
	if code == api.DocumentNotFound || code == api.KeyNotFound {
		return err
	}
	s.hint.refuted.Store(true)
	if code != api.WrongScope && code != api.RegionNotFound && code != api.OutsideRegion {
		return err
	}
	s.remote = nil
	return ErrDeclined
}
