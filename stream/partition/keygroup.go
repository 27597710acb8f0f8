package partition

import (
	"hash/fnv"

	"github.com/selvedge-db/selvedge/clock"
)

// KeyGroupOf returns the key group (hash bucket) of a key, given the number of groups.
func KeyGroupOf(key []byte, groups uint32) uint32 {
	h := fnv.New32a()
	_, _ = h.Write(key)
	return h.Sum32() % groups
}

// KeyGroup returns the key group that the partition holds, and the number of groups. If keys do not matter, all are in one group.
func (p *Partition) KeyGroup() (group, groups uint32) { return p.group, max(p.groups, 1) }

// WantsBatch applies Wanted to the whole batch with this commit stamp. It reports whether some of its messages in the
// partition's key group may have been unhandled at the tracker's starting checkpoint, and whether all were.
func (t *Tracker) WantsBatch(stamp clock.Stamp) (some, all bool) {
	some = t.includesOrigin(stamp.Origin) && !t.start.IsBatchHandled(stamp)
	return some, some && !t.start.Done.Covers(stamp)
}
