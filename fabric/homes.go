package fabric

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// MoveHome makes a location the home of a strong document: the one location that may write it. This location acquires the home
// first if necessary.
func (ps *Promises) MoveHome(ctx context.Context, collection, key, location string) error {
	_, err := ps.fabric.pipeline.commit(ctx, commitOptions{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		p := core.begin(wall, inOrder)
		coll, ok := p.schema.Collection(collection)
		if !ok || coll.Number < schema.FirstNumber { // lower numbers belong to internal collections
			return nil, failure(CollectionNotFound, "collection %q does not exist", collection).in(collection, key)
		}
		if !coll.Promises.Strong() {
			return nil, failure(BadArgument, "the documents of %s have no home, as every location writes them: declare the collection strong first", collection).in(collection, key)
		}
		to, known := p.seen.members.ByName(location)
		if !known {
			return nil, failure(BadArgument, "%q is not a location of this fabric", location).in(collection, key)
		}
		c, home := constraintCheck{core, p}, homeResource(coll, key)
		owned, err := c.require(home) // if another location is the home, the commit acquires it and runs this function again
		if err != nil || !owned || to.Origin == p.seen.self {
			return p, err
		}
		return p, c.writeOwners("t:"+home.name(), ownerDocument(to.Origin)) // "t:" begins the key of an ownership document
	})
	return err
}

// Homes counts the homes of a strong collection's documents by location.
type Homes struct {
	// Owner is the home of all documents whose home was never transferred.
	Owner clock.Origin
	// Given counts the transferred homes: of documents, or with HomeCollection of the whole collection.
	Given map[clock.Origin]int
	// Waiting counts the homes that each location has requested and not yet received.
	Waiting map[clock.Origin]int
	More    bool // there are more than were counted
}

// maxCountedHomes bounds how many homes are counted.
const maxCountedHomes = 100_000

// CountHomes counts the homes of a collection's documents.
func (ps *Promises) CountHomes(coll *Collection) (Homes, error) {
	// successor maps a location that has left or was evicted to the one that inherited its homes.
	out := Homes{Owner: ps.owners.successor(coll.Promises.Owner), Given: map[clock.Origin]int{}, Waiting: map[clock.Origin]int{}}
	prefix := resource{collection: coll}.name()
	prefix = prefix[:strings.LastIndexByte(prefix, ':')+1] // without kind and hash
	v := ps.fabric.View()
	defer func() { _ = v.Close() }()
	if _, exists := v.Collection(OwnersCollection); exists {
		n := 0
		err := v.Each(OwnersCollection, "t:"+prefix, false, func(d Document) bool {
			kind := strings.TrimPrefix(d.Key, "t:"+prefix)
			if n++; n > maxCountedHomes || kind == d.Key {
				out.More = n > maxCountedHomes
				return false
			}
			if kind[0] != uniqueValueRight { // the same collection records the owners of unique values, which are not homes
				out.Given[ps.owners.successor(originIn(value.Lazy(d.Text), "to"))]++
			}
			return true
		})
		if err != nil {
			return out, err
		}
	}
	for _, a := range ps.owners.openRequests() {
		for _, name := range a.resources {
			if t, ok := parseResource(v.state.schema, name); ok && t.collection.Number == coll.Number && t.kind != uniqueValueRight {
				out.Waiting[a.requester]++
			}
		}
	}
	return out, nil
}
