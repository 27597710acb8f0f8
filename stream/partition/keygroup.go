package partition

import (
	"hash/fnv"

	"github.com/selvedge-db/selvedge/clock"
)

// Locations can share the work of a subscription, as in a Kafka consumer group. Its messages are divided into partitions, by the hash
// of their key or by the location that published them (their origin). One location at a time delivers each partition.

// KeyGroupOf returns the key group (hash bucket) of a key, given the number of groups.
func KeyGroupOf(key []byte, groups uint32) uint32 {
	h := fnv.New32a()
	_, _ = h.Write(key)
	return h.Sum32() % groups
}

// KeyGroup returns the key group that the partition holds, and the number of groups. If keys do not matter, all are in one group.
func (p *Partition) KeyGroup() (group, groups uint32) { return p.group, max(p.groups, 1) }

// WantsBatch decides from the commit timestamp alone whether a batch, the messages of one transaction, has any left to deliver.
// It uses t.start, the checkpoint of what was already handled when this location took the partition over.
//
// If some is false, the batch can be skipped. If all is true, every message in the partition's key group is needed. Otherwise the
// caller checks each message with Wanted.
func (t *Tracker) WantsBatch(stamp clock.Stamp) (some, all bool) {
	some = t.includesOrigin(stamp.Origin) && !t.start.IsBatchHandled(stamp)
	return some, some && !t.start.Done.Covers(stamp)
}
