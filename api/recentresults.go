package api

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

const (
	maxRecentResultBytes = 16 << 20
	recentResultOverhead = 512 // of its key and its entries
)

// RecentResults keeps in memory the results of keyed calls that their scope must not store, because they may show rows of another
// region. It drops the oldest first, and is safe for concurrent use.
type RecentResults struct {
	mu    sync.Mutex
	byKey map[recentResultKey]*recentResult
	queue []*recentResult
	bytes int
}

type recentResultKey struct {
	tenant, fabric string
	reply          ReplyKey
}

type recentResult struct {
	key      recentResultKey
	text     string
	expiryMs int64
}

// Put keeps the result of a call that has committed.
func (r *RecentResults) Put(c *Call, key ReplyKey, result []byte, nowMs int64) {
	if len(result) > MaxStoredReplyBytes {
		return
	}
	entry := &recentResult{recentResultKey{c.Tenant, c.FabricName, key}, string(result), nowMs + fabric.IdempotencyWindowMs}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byKey == nil {
		r.byKey = map[recentResultKey]*recentResult{}
	}
	r.byKey[entry.key], r.queue = entry, append(r.queue, entry)
	r.bytes += len(result) + recentResultOverhead
	for oldest := r.queue[0]; r.bytes > maxRecentResultBytes || oldest.expiryMs < nowMs; oldest = r.queue[0] {
		if r.byKey[oldest.key] == oldest {
			delete(r.byKey, oldest.key)
		}
		r.bytes -= len(oldest.text) + recentResultOverhead
		r.queue[0], r.queue = nil, r.queue[1:]
	}
}

// Recover replaces the error of a repeat whose result was not stored by that result, if it is still here. An erasure with the
// option now drops the results that its region has stored, so it drops these too.
func (r *RecentResults) Recover(ctx context.Context, s *Service, c *Call, key ReplyKey, err error) ([]byte, error) {
	r.mu.Lock()
	entry := r.byKey[recentResultKey{c.Tenant, c.FabricName, key}]
	r.mu.Unlock()
	if entry == nil || s.Now() > entry.expiryMs || !AsError(err).Committed {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	if checkNoErasure(ctx, s, c, nil, entry.expiryMs-fabric.IdempotencyWindowMs) != nil {
		return nil, err
	}
	return []byte(entry.text), nil
}

// checkNoErasure refuses to repeat a result if one of its sources has had an erasure with the option now since it was read, or cannot
// tell. Nil stands for all regions.
func checkNoErasure(ctx context.Context, s *Service, c *Call, sources []string, readAtMs int64) error {
	// The check needs neither the caller's rights nor its consistency level.
	rc := s.Scopes.Caller(&Call{Tenant: c.Tenant, FabricName: c.FabricName, InFunction: true, via: c.via, token: c.token})
	regions, _, listErr := rc.Regions(nil)
	regions = slices.DeleteFunc(regions, func(name string) bool { return sources != nil && !slices.Contains(sources, name) })
	var erased []bool
	var errs []error
	c.work.Wait(ctx, func() {
		erased, errs = erasedSinceCall.Each(ctx, rc, regions, func(string) int64 { return readAtMs - erasureMarginMs })
	})
	if slices.Contains(erased, true) {
		return resultNotKept("personal data was erased in a region or shard that it has read")
	}
	if err := cmp.Or(listErr, cmp.Or(errs...)); err != nil {
		e := Fail(RegionUnreachable, "the request is committed, but its result needs the regions that it has read: repeat it with the same idempotency key")
		e.Region, e.InDoubt = AsError(err).Region, true
		return e
	}
	return nil
}

// erasureMarginMs allows for the clocks of two locations, and for the time between a call's reads and its result.
const erasureMarginMs = 60_000

const erasedSinceCall RegionCall[int64, bool] = "erased-since/1"

// serveErasedSince reports whether an erasure with the option now has taken a step since a time, in Unix milliseconds.
func serveErasedSince(_ context.Context, c *Call, sinceMs int64) (erased bool, _ error) {
	v := c.Fabric.View()
	defer shut(v)
	if _, exists := v.Collection(reserved.Subjects); !exists {
		return false, nil
	}
	err := v.Each(reserved.Subjects, "", false, func(d fabric.Document) bool {
		if d.Stamp.Time.Millis() >= sinceMs {
			record, err := d.Value()
			now, _ := record.Get("now")
			erased = err != nil || now.Bool()
		}
		return !erased
	})
	return erased, orNil(err)
}
