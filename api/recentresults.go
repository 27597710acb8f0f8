package api

import (
	"context"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/fabric"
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
	sources  resultSources
	held     HeldResult
}

// Put keeps the result of a call that has committed.
func (r *RecentResults) Put(s *Service, c *Call, key ReplyKey, result []byte, read Reads) {
	if len(result) > MaxStoredReplyBytes {
		return
	}
	nowMs := s.Now()
	entry := &recentResult{recentResultKey{c.Tenant, c.FabricName, key}, string(result), nowMs + fabric.IdempotencyWindowMs, newResultSources(s, c, read), holdSince(s, c, read)}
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
// option now drops the results that its region has stored, so it drops these too. So does every purge.
func (r *RecentResults) Recover(ctx context.Context, s *Service, c *Call, key ReplyKey, err error) ([]byte, error) {
	r.mu.Lock()
	entry := r.byKey[recentResultKey{c.Tenant, c.FabricName, key}]
	r.mu.Unlock()
	if entry == nil || s.Now() > entry.expiryMs || !AsError(err).Committed {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	sources := entry.sources
	readable, _, listErr := s.Scopes.Caller(c).Regions(nil) // includes the call's own scope
	sources.names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(readable, sources.names))))
	if _, refusal := sources.check(ctx, s, c, nil); refusal != nil || listErr != nil || entry.held.Check(ctx) != nil {
		return nil, err
	}
	return []byte(entry.text), nil
}
