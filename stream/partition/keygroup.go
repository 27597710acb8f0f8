package partition

import (
	"hash/fnv"

	"github.com/selvedge-db/selvedge/clock"
)

// KeyGroupOf returns the key group of a key, given the number of groups.
func KeyGroupOf(key []byte, groups uint32) uint32 {
	h := fnv.New32a()
	_, _ = h.Write(key)
	return h.Sum32() % groups
}

// KeyGroup returns the key group that the partition holds, and the number of groups. If keys do not matter, all are in one group.
func (p *Partition) KeyGroup() (group, groups uint32) { return p.group, max(p.groups, 1) }

// WantsBatch is Wanted for all messages of a batch that are in the partition's key group.
func (t *Tracker) WantsBatch(stamp clock.Stamp) (some, all bool) {
	some = t.spans(stamp.Origin) && !t.start.HasAll(stamp)
	return some, some && !t.start.Done.Covers(stamp)
}
