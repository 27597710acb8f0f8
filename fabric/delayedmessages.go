package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// spares reports whether a delayed message of an expired batch must stay. The rule is that of deletable, with the age counted from the due time.
func (k *retentionRound) spares(b *Batch, due int64) bool {
	cutoff := k.nowMs() - k.retentionMs
	return due > cutoff || due > cutoff-k.retentionMs && k.isNeeded(b)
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
