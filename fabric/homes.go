package fabric

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Normally every location writes every document, and concurrent writes are merged. That would let two locations book the same seat.
// In a collection declared strong, only one location at a time may write a document: its home. The location that made the declaration
// starts as the home of all documents. A transfer is stored in the internal OwnersCollection, as a document that names the new home.

// MoveHome makes a location the home of a document. Only the current home can hand it over, so this location first becomes the
// home if it is not already.
func (ps *Promises) MoveHome(ctx context.Context, collection, key, location string) error {
	_, err := ps.fabric.pipeline.commit(ctx, commitOptions{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		tx := core.begin(wall, inOrder)
		coll, ok := tx.schema.Collection(collection)
		if !ok || coll.Number < schema.FirstNumber { // lower numbers belong to internal collections
			return nil, failure(CollectionNotFound, "collection %q does not exist", collection).in(collection, key)
		}
		if !coll.Promises.Strong() {
			return nil, failure(BadArgument, "the documents of %s have no home, as every location writes them: declare the collection strong first", collection).in(collection, key)
		}
		target, known := tx.seen.members.ByName(location)
		if !known {
			return nil, failure(BadArgument, "%q is not a location of this fabric", location).in(collection, key)
		}
		constraints, home := constraintCheck{core, tx}, homeResource(coll, documentWithHome(key))
		// If another location is the home, commit requests a transfer from it and runs this function again.
		owned, err := constraints.require(home)
		if err != nil || !owned || target.Origin == tx.seen.self {
			return tx, err
		}
		transferKey := "t:" + home.name()
		return tx, constraints.writeOwners(transferKey, ownerDocument(target.Origin))
	})
	return err
}

// Homes counts the homes of a strong collection's documents by location, which a replica id (clock.Origin) identifies.
type Homes struct {
	// Owner is the home of all documents whose home was never transferred.
	Owner clock.Origin
	// Transferred counts the homes that were transferred to each location. A home that all documents share (schema.HomeCollection) counts once.
	Transferred map[clock.Origin]int
	// Waiting counts the homes that each location has requested and not yet received.
	Waiting map[clock.Origin]int
	More    bool // there are more than were counted
}

// maxCountedHomes bounds how many homes are counted.
const maxCountedHomes = 100_000

// CountHomes counts the homes of a collection's documents.
func (ps *Promises) CountHomes(coll *Collection) (Homes, error) {
	// successor maps a location that has left or was evicted to the one that inherited its homes.
	out := Homes{Owner: ps.owners.successor(coll.Promises.Owner), Transferred: map[clock.Origin]int{}, Waiting: map[clock.Origin]int{}}
	// The key of a transfer is "t:", a prefix for the collection, one byte for the kind of thing that is owned, and its hash.
	prefix := resource{collection: coll}.name()
	prefix = prefix[:strings.LastIndexByte(prefix, ':')+1]
	v := ps.fabric.View()
	defer func() { _ = v.Close() }()
	if _, exists := v.Collection(OwnersCollection); exists {
		n := 0
		err := v.Each(OwnersCollection, "t:"+prefix, false, func(d Document) bool {
			kindAndHash, inCollection := strings.CutPrefix(d.Key, "t:"+prefix)
			if n++; n > maxCountedHomes || !inCollection {
				out.More = n > maxCountedHomes
				return false
			}
			// The right to use a value of a unique key is transferred in the same way, but is not a home.
			if kindAndHash[0] != uniqueValueRight {
				receiver := originIn(value.Lazy(d.Text), "to")
				out.Transferred[ps.owners.successor(receiver)]++
			}
			return true
		})
		if err != nil {
			return out, err
		}
	}
	for _, pending := range ps.owners.openRequests() {
		for _, name := range pending.resources {
			if t, ok := parseResource(v.state.schema, name); ok && t.collection.Number == coll.Number && t.kind != uniqueValueRight {
				out.Waiting[pending.requester]++
			}
		}
	}
	return out, nil
}
