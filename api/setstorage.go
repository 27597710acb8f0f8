package api

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/errcode"
)

// shareTimeout is short, because uploads wait while the first set divides the room.
const shareTimeout = 2 * time.Second

// storedBytes estimates what a tenant stores in all sets. A set that is down counts with lastStored.
func (s *Sets) storedBytes(tenant string) int64 {
	total := estimateStoredBytes(s.service, tenant)
	if !s.Several() {
		return total
	}
	var elsewhere atomic.Int64
	s.Transport.EachOther(func(set string) {
		last := s.lastStored(tenant, set)
		if reply, err := s.askWithin(set, setRequest{Method: methodStorage, Tenant: tenant}, setTimeout); err == nil {
			last.Store(reply.StoredBytes)
		}
		elsewhere.Add(last.Load())
	})
	return total + elsewhere.Load()
}

// lastStored is a set's last answer about a tenant's stored bytes, plus the room that it is known to have taken since.
func (s *Sets) lastStored(tenant, set string) *atomic.Int64 {
	sets, _ := s.stored.LoadOrStore(tenant, new(sync.Map))
	last, _ := sets.(*sync.Map).LoadOrStore(set, new(atomic.Int64))
	return last.(*atomic.Int64)
}

// ForgetTenant follows the removal of a tenant.
func (s *Sets) ForgetTenant(tenant string) { s.stored.Delete(tenant) }

// takeRoom counts the bytes of a request as stored, or refuses them. It goes from a follower to its owner, and from a further set whose share
// is too small to the first.
func (s *Sets) takeRoom(ctx context.Context, r setRequest) (err error) {
	meter := s.service.tenants
	ctx, cancel := context.WithTimeout(ctx, setTimeout)
	defer cancel()
	switch {
	case s.CallOwner != nil:
		_, err = r.send(func(message []byte) ([]byte, error) { return s.CallOwner(ctx, message) })
	case s.service.Routes.InFirstSet():
		if err = meter.TakeRoom(r.Tenant, r.Demand, otherSets{s}); err == nil && r.Set != "" {
			s.lastStored(r.Tenant, r.Set).Add(r.Demand.Bytes)
		}
	case !meter.TakeShare(r.Tenant, r.Demand):
		r.Set = s.Name
		if _, err = s.ask(ctx, machineroute.FirstSet, r); hasCode(err, ShuttingDown) {
			if meter.AssumeShare(r.Tenant, otherSets{s}.Count()); meter.TakeShare(r.Tenant, r.Demand) {
				return nil
			}
			err = &metering.SilentSetError{Set: machineroute.FirstSet}
		}
	}
	if silent, ok := errors.AsType[*metering.SilentSetError](err); ok {
		return Fail(ShuttingDown, "the file needs more than this replica set's share of stored-bytes of tenant %s, and %v", quote(r.Tenant), silent).
			WithHelp("Repeat the upload when that set is back, or replace the set if it is lost.")
	}
	return limitError(&Call{Tenant: r.Tenant}, err)
}

// otherSets implements metering.Sets.
type otherSets struct{ sets *Sets }

func (o otherSets) Count() int {
	if o.sets.Transport == nil {
		return 1
	}
	return o.sets.Transport.Count()
}

func (o otherSets) EachOther(call func(set string)) { o.sets.Transport.EachOther(call) }

func (o otherSets) Stored(tenant string) int64 { return o.sets.storedBytes(tenant) }

func (o otherSets) SetShare(set, tenant string, share metering.Share) (metering.ShareUse, error) {
	reply, err := o.sets.askWithin(set, setRequest{Method: methodShareRoom, Tenant: tenant, Share: share}, shareTimeout)
	if hasCode(err, errcode.UpgradeNeeded) { // a set of 0.4.0 holds no share
		err = nil
	}
	o.sets.lastStored(tenant, set).Add(reply.ShareUse.Bytes)
	return reply.ShareUse, err
}
