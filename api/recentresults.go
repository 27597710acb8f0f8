package api

import (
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

// Recover replaces the error of a repeat whose result was not stored by that result, if it is still here.
func (r *RecentResults) Recover(c *Call, key ReplyKey, err error, nowMs int64) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if entry := r.byKey[recentResultKey{c.Tenant, c.FabricName, key}]; entry != nil && nowMs <= entry.expiryMs && AsError(err).Committed {
		return []byte(entry.text), nil
	}
	return nil, err
}
