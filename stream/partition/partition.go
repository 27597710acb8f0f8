// Package partition runs global subscriptions, which all locations of a fabric share. Each location has a replica of a stream, but a
// message, such as an order to ship, should be handled at only one of them, as in a Kafka consumer group.
//
// A global subscription is divided into partitions, and one location at a time owns each. A location claims a partition by
// writing a new term (a random ID for its period of ownership) into the partition's document. That write makes the
// location the document's home, the only location that may write it. The term fences the previous owner: a Checkpoint is
// committed only under the current term and at the current home. The next owner continues from the last checkpoint.
//
// An origin (clock.Origin) identifies a location; the origin of a message is the location that published it. A key group is the keys that hash
// to one partition.
//
// Scheduler decides when to claim and Claims admits one claim at a time. Both are state machines without goroutines, clock or disk, which the
// simulator drives. In a server, a Coordinator drives them for one fabric, with a Set for each subscription.
//
// # Guarantees
//
//   - A location has at most one claim of a partition in flight, and none of a partition that it owns. Either would fence its own consumers.
//   - Consumers do not start on a partition while its claim is in flight.
//   - A new owner's Tracker selects exactly the messages that the last checkpoint does not cover. This holds at every location because
//     the messages of one origin arrive in the same order everywhere.
//
// # Errors
//
// delivery.ErrStalePosition means that another location or a later term owns the partition, and delivery.ErrRepositioned that the subscription was
// removed, or "moved": given another start by Subscription.Seek. Errors of the fabric are passed on.
// Messages that the stream has deleted count as handled.
package partition

import (
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Checkpoint says which messages of each origin are handled. Unlike a subscription.Position,
// it means the same at every location.
type Checkpoint = fabric.Checkpoint

// KeyGroups is the number of partitions of a key-shared subscription, which gives messages with the same key to the same consumer.
const KeyGroups = 16

// Count returns the number of partitions of a subscription, or 0 for one partition per origin.
func Count(m subscription.Mode) int {
	switch m {
	case subscription.Shared:
		return 0
	case subscription.KeyShared:
		return KeyGroups
	}
	return 1
}

// Partition is a subset of the messages of a stream: all of them, those of one origin, or those of a group of keys.
type Partition struct {
	Name   string
	Origin clock.Origin // where its messages were published; 0 for any origin
	group  uint32       // the key group that it holds
	groups uint32       // the number of key groups; 0 when keys do not matter
}

// Whole returns the partition with all messages.
func Whole() Partition { return Partition{Name: "0"} }

// OfOrigin returns the partition with the messages that were published at an origin.
func OfOrigin(o clock.Origin) Partition { return Partition{Name: fabric.OriginPartition(o), Origin: o} }

// All lists count partitions, or one for each of the origins when count is 0.
func All(count int, origins []clock.Origin) (out []Partition) {
	switch count {
	case 0:
		for _, o := range origins {
			out = append(out, OfOrigin(o))
		}
	case 1:
		out = append(out, Whole())
	default:
		for i := range count {
			out = append(out, Partition{Name: strconv.Itoa(i), group: uint32(i), groups: uint32(count)})
		}
	}
	return out
}

// Contains reports whether a message belongs to the partition.
func (p *Partition) Contains(origin clock.Origin, key []byte) bool {
	if p.groups == 0 {
		return p.includesOrigin(origin)
	}
	return KeyGroupOf(key, p.groups) == p.group
}

// includesOrigin reports whether messages of an origin can belong to the partition.
func (p *Partition) includesOrigin(origin clock.Origin) bool {
	return p.Origin == 0 || p.Origin == origin
}
