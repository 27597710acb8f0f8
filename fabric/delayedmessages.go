package fabric

import (
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// delayedGrace is how long after its due time a delayed message waits for a consumer, however short the retention is.
const delayedGrace = 3 * 24 * time.Hour

// InDelayedGrace reports whether a message was published before it was due, and must still be kept for a subscription that needs it.
func InDelayedGrace(published clock.Stamp, dueMs, nowMs int64) bool {
	return dueMs > published.Time.Millis() && dueMs > nowMs-delayedGrace.Milliseconds()
}

// spares reports whether a delayed message of an expired batch must stay. The rule is that of deletable, with the age counted from the due time,
// and extended by delayedGrace.
func (k *retentionRound) spares(b *Batch, due int64) bool {
	cutoff := k.nowMs() - k.retentionMs
	return due > cutoff || (due > cutoff-k.retentionMs || InDelayedGrace(b.Stamp, due, k.nowMs())) && k.isNeeded(b)
}

// hasSparedDueBy reports whether a spared message was due at or before a time.
func (k *retentionRound) hasSparedDueBy(ms int64) (found bool, err error) {
	err = k.log.EachSpared(k.core.db, func(s messages.Spared) bool {
		found = s.Due <= ms
		return false
	})
	return found, err
}

// expireSpared deletes a bounded number of the delayed messages that earlier rounds have spared, and reports whether it has deleted any.
func (k *retentionRound) expireSpared() (deleted bool, err error) {
	cutoff := k.nowMs() - k.retentionMs
	var expired []messages.Spared
	err = k.log.EachSpared(k.core.db, func(s messages.Spared) bool {
		if s.Due <= cutoff {
			expired = append(expired, s)
		}
		return s.Due <= cutoff && len(expired) < upkeepChunk
	})
	if err != nil || len(expired) == 0 {
		return false, err
	}
	if err := k.loadReaders(); err != nil {
		return false, err
	}
	for _, s := range expired {
		gone, err := k.edits.ExpireSpared(s)
		if err != nil {
			return false, err
		}
		if !gone {
			break // messages.Counter relies on deletion in the order of the index
		}
		deleted = true
	}
	return deleted, k.finish()
}
