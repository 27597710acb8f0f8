package fabric

import (
	"crypto/sha256"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// TableID names a state table: an ordered map in which a background job keeps its working state, such as the open windows of a
// streaming query. The table's key-value pairs are called cells. The constructor of the id decides whether the table replicates, and
// which object owns it. The table is garbage-collected once that owner is gone.
type TableID struct {
	Name  string // distinguishes the tables of one owner
	scope byte   // layout.ReplicatedScope or layout.LocalScope
	owner tableOwner
}

// tableOwner is the object to which a table belongs, such as a subscription. A deleted owner never comes back.
type tableOwner struct {
	kind byte
	key  string // by kind: a SubscriptionKey, the identity of a collection, or the random id of a Core (one open instance of the fabric)
	id   string // the id of the subscription; empty for other kinds
}

// The kinds of owner. The letters are stored.
const (
	ownedBySubscription = 's'
	ownedByPosition     = 'p'
	ownedByCollection   = 'c'
	ownedByCaller       = 'n'
	ownedByCore         = 'x' // a scratch table, which lasts as long as the Core that made it
)

// SubscriptionTable names a replicated table that belongs to a global subscription, a stream consumer whose progress all locations
// share. declarationKey, the result of SubscriptionKey, is the key of the document that defines the subscription.
//
// The subscription divides its messages into partitions. The consumer of any partition may write the table, which lets it take over
// another's state. The caller must ensure that there is only one writer at a time.
//
// The table is deleted after the subscription is removed or given a new start position, or its stream is dropped.
func SubscriptionTable(declarationKey, id, name string) TableID {
	return TableID{name, layout.ReplicatedScope, tableOwner{ownedBySubscription, declarationKey, id}}
}

// LocalSubscriptionTable is like SubscriptionTable, but is not replicated. If this location is removed by force or restored from a
// backup, a partition's replicated progress can change while the table does not. So the name should include the writer's replica id
// (clock.Origin), which is new after either event.
func LocalSubscriptionTable(declarationKey, id, name string) TableID {
	return TableID{name, layout.LocalScope, tableOwner{ownedBySubscription, declarationKey, id}}
}

// PositionTable names the local table of a stream's reader, whose read offset is stored under the name position. The table is deleted
// with that offset, or after the stream is dropped.
func PositionTable(stream *Collection, position string) TableID {
	return TableID{position, layout.LocalScope, tableOwner{kind: ownedByPosition, key: stream.Identity().Text()}}
}

// CollectionTable names a local table that is deleted after a collection or stream is dropped.
func CollectionTable(coll *Collection, name string) TableID {
	return TableID{name, layout.LocalScope, tableOwner{kind: ownedByCollection, key: coll.Identity().Text()}}
}

// LocalTable names a local table that only CellsWrite.Drop deletes.
func LocalTable(name string) TableID {
	return TableID{name, layout.LocalScope, tableOwner{kind: ownedByCaller}}
}

func (id TableID) isReplicated() bool { return id.scope == layout.ReplicatedScope }

// append appends the encoding that the store and the log use. The name is last, so that tables can be listed by a prefix of it.
func (id TableID) append(dst []byte) []byte {
	dst = codec.AppendBytes(append(dst, id.scope, id.owner.kind), id.owner.key)
	return append(codec.AppendBytes(dst, id.owner.id), id.Name...)
}

func decodeTableID(data []byte) (TableID, error) {
	r := codec.NewReader("table id", data)
	id := TableID{scope: r.Byte(), owner: tableOwner{r.Byte(), r.String(), r.String()}, Name: string(r.Rest())}
	return id, r.Done()
}

// recordKey returns the key of the record that lists the table and holds its size.
func (id TableID) recordKey(keys layout.Keys) []byte {
	return id.append(keys.Space(nil, layout.Tables))
}

// tableHashBytes is the length of the hashed TableID in the key of each cell.
const tableHashBytes = 12

// cellSpace returns the prefix of the table's cells. A hash keeps it short, and needs no lookup at other locations. It is cryptographic
// because users choose parts of an id.
func (id TableID) cellSpace(keys layout.Keys) []byte {
	hash := sha256.Sum256(id.append(nil))
	return append(keys.Scope(layout.Cells, id.scope), hash[:tableHashBytes]...)
}

// isLocal reports whether no other location knows the owner.
func (o tableOwner) isLocal() bool {
	return o.kind == ownedByCore || strings.HasSuffix(o.key, "/local")
}

// streamID returns the Collection.ID in the declaration key of a subscription.
func (o tableOwner) streamID() string {
	id, _, _ := strings.Cut(strings.TrimPrefix(o.key, "d:"), ":")
	return id
}

// goneError is the failure of using a table after its owner is gone.
func (o tableOwner) goneError() *Error {
	switch o.kind {
	case ownedBySubscription:
		return failure(PartitionMoved, "the subscription of the state table was removed or moved")
	case ownedByCore:
		return failure(Closed, "the temporary state table was deleted when the fabric was opened again")
	}
	return failure(CollectionNotFound, "the collection of the state table was dropped")
}
