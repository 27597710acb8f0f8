package fabric

import (
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// KeyCounts describes the Redis keys of a collection.
type KeyCounts struct {
	Keys, Expiring int64
	MeanTTLMs      int64 // of the expiring keys
}

// Counting expiries reads an index entry for each, and some clients ask at every connection. So a large count is reused for about a
// hundred times as long as it has taken.
const (
	minReusedExpiries = 10_000
	reusePerExpiry    = 50 * time.Microsecond
)

// expiryCounts has the reusable counts, by the number of their collection.
type expiryCounts struct {
	mu   sync.Mutex
	last map[uint32]expiryCount
}

type expiryCount struct {
	keys, meanTTLMs int64
	until           time.Duration // monotonic
}

// Counts counts the keys of a collection, as a view of the fabric has them.
func (k *Keys) Counts(collection string) (counts KeyCounts, err error) {
	v := k.fabric.View()
	defer func() { _ = v.Close() }()
	err = v.ReadKeys(collection, func(t *KeyTx) error {
		if counts.Keys = t.KeyCount(); counts.Keys > 0 {
			expiring := k.waiting.expiries.count(t, k.fabric.cfg.Env.Clock.Monotonic())
			counts.Expiring, counts.MeanTTLMs = min(expiring.keys, counts.Keys), expiring.meanTTLMs
		}
		return nil
	})
	return counts, err
}

func (c *expiryCounts) count(t *KeyTx, now time.Duration) (counted expiryCount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, ok := c.last[t.coll.Number]; ok && now < last.until {
		return last
	}
	delete(c.last, t.coll.Number)
	var sumMs float64
	t.fail(t.index.EachExpiry(t.nowMs+1, func(atMs int64, _ rediskey.Digest) bool {
		if atMs < rediskey.Never {
			counted.keys, sumMs = counted.keys+1, sumMs+float64(atMs-t.nowMs)
		}
		return true
	}))
	counted.meanTTLMs = int64(min(sumMs/float64(max(counted.keys, 1)), 1<<62))
	if counted.keys >= minReusedExpiries && t.err == nil {
		if counted.until = now + time.Duration(counted.keys)*reusePerExpiry; c.last == nil {
			c.last = map[uint32]expiryCount{}
		}
		c.last[t.coll.Number] = counted
	}
	return counted
}
