package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// Beyond its retention period, a compacted stream keeps only the last message of each key. The last is the one with the latest
// commit timestamp, so all locations keep the same one. Each message is compacted once, when it expires.

// resetCompaction starts, restarts or ends compaction after a truncation or a change of the stream's settings. It deletes the
// index of each key's last message, and resets the progress that head records.
func (k *retentionRound) resetCompaction(head messages.Head) error {
	k.core.deleteSpace(k.log.LastMessages())
	head.Since, head.Compacted, head.EmptyHorizon = k.coll.Stream.Compact, messages.Position{}, messages.EmptyHorizon{}
	k.work.Puts = append(k.work.Puts, k.log.SetHead(head))
	return k.finish()
}

// compactionRound deletes superseded messages from a bounded range of one stream, in one commit. It walks numbered batches,
// each of which holds the messages of one transaction. As in Kafka, an empty message is the tombstone of its key. It must stay
// while an older message of that key can still arrive from another location. So tombstones up to the time EmptyHorizon.Until
// stay until all batches numbered below EmptyHorizon.Before are compacted.
type compactionRound struct {
	*retentionRound
	head messages.Head // the stream's progress of retention and compaction, as this round will store it
}

// compact commits one compactionRound, and reports whether more work may remain. The round deletes tombstones if they are due,
// and otherwise compacts the next expired batches.
func (k *retentionRound) compact(head messages.Head) (more bool, err error) {
	if err := k.computeCutoff(head.Compacted.Number); err != nil { // determines which batches have expired
		return false, err
	}
	r := compactionRound{retentionRound: k, head: head}
	due, err := r.canDropEmpty()
	switch {
	case err != nil:
	case due:
		more, err = true, r.dropEmpty()
	default:
		more, err = r.compactExpired()
	}
	if err != nil {
		return false, err
	}
	if r.head.Next = max(r.head.Next, r.head.Compacted.Number); r.head != head {
		k.work.Puts = append(k.work.Puts, k.log.SetHead(r.head))
	}
	return more, k.finish()
}

// compactExpired compacts batches from the position head.Compacted on, and advances it. It stops at the round's size limit, or at
// the first batch that retention must still keep.
func (r *compactionRound) compactExpired() (more bool, err error) {
	var compactErr error
	size, atEnd := 0, true
	err = r.log.EachFrom(r.core.db, r.head.Compacted, func(b *Batch) bool {
		r.head.Compacted = messages.Position{Number: b.Number, Index: b.First}
		if more = r.edits.Full() || size > streamRoundBytes; more || !r.deletable(b) {
			atEnd = false
			return false
		}
		size += len(b.Data)
		more, compactErr = r.edits.Compact(b)
		atEnd = compactErr == nil && !more
		return atEnd
	})
	if err == nil {
		err = compactErr
	}
	if err != nil {
		return false, err
	}
	end, err := r.core.streams.tail(r.coll.Number)
	if atEnd {
		r.head.Compacted = messages.Position{Number: end.Next}
	}
	// If a tombstone was kept and no deletion of tombstones is scheduled yet, schedule one for when all current batches are compacted.
	if r.edits.KeptEmpty && r.head.EmptyHorizon.Before == 0 {
		r.head.EmptyHorizon = messages.EmptyHorizon{Until: r.completeUpTo(), Before: end.Next}
		more = true
	}
	return more, err
}

// completeUpTo returns a time up to which the messages of all locations have arrived here. For an unreplicated stream that is now.
func (r *compactionRound) completeUpTo() clock.Time {
	if r.coll.Local {
		return r.core.seq.Clock().Now()
	}
	return r.core.watermark
}

// canDropEmpty reports whether empty messages (the tombstones of their keys) can be deleted: no older message of their keys can arrive, and readers have
// passed them or have had a whole retention period to do so.
func (r *compactionRound) canDropEmpty() (bool, error) {
	e := r.head.EmptyHorizon
	if e.Before == 0 || r.head.Compacted.Number < e.Before {
		return false, nil
	}
	if waits, err := r.hasSparedDueBy(e.Until.Millis()); waits || err != nil { // without its tombstone, it would bring a deleted key back
		return false, err
	}
	if err := r.loadReaders(); err != nil {
		return false, err
	}
	// r.subscriptions are the global subscriptions and pipelines that read the stream. All other readers have passed the batches before r.firstNeeded.
	return len(r.subscriptions) == 0 && r.firstNeeded >= e.Before || e.Until.Millis()+r.retentionMs <= r.wallMs, nil
}

// dropEmpty deletes a bounded number of tombstones up to the time in head.EmptyHorizon. After the last of them it sets a new
// horizon if later ones remain.
func (r *compactionRound) dropEmpty() error {
	more, err := r.edits.DeleteEmpty(r.head.EmptyHorizon.Until)
	if more || err != nil {
		return err
	}
	emptyRemain, err := r.edits.HasEmpty(r.head.EmptyHorizon.Until)
	if err != nil {
		return err
	}
	if r.head.EmptyHorizon = (messages.EmptyHorizon{}); emptyRemain {
		end, err := r.core.streams.tail(r.coll.Number)
		r.head.EmptyHorizon = messages.EmptyHorizon{Until: r.completeUpTo(), Before: end.Next}
		return err
	}
	return nil
}
