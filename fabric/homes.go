package fabric

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// MoveHome gives the home of a strong document to a location. The home comes here first if it is elsewhere.
func MoveHome(ctx context.Context, f *Fabric, collection, key, location string) error {
	_, err := f.pipeline.commit(ctx, committing{}, func(core *Core, wall int64, inOrder bool) (*Prepared, error) {
		p := core.begin(wall, inOrder)
		in, ok := p.schema.Collection(collection)
		if !ok || in.Number < schema.FirstNumber {
			return nil, failure(CollectionNotFound, "collection %q does not exist", collection).in(collection, key)
		}
		if !in.Promises.Strong() {
			return nil, failure(BadArgument, "the documents of %s have no home, as every location writes them: declare the collection strong first", collection).in(collection, key)
		}
		to, known := p.seen.members.ByName(location)
		if !known {
			return nil, failure(BadArgument, "%q is no location of this fabric", location).in(collection, key)
		}
		c, home := promising{core, p}, homeOf(in, key)
		here, err := c.own(home)
		if err != nil || !here || to.Origin == p.seen.self {
			return p, err
		}
		return p, c.writeOwners("t:"+home.name(), givenTo(to.Origin))
	})
	return err
}

// Homes says where the documents of a strong collection are at home.
type Homes struct {
	// Owner is the home of all documents that were never written elsewhere.
	Owner clock.Origin
	// Given counts documents, or for HomeCollection whole collections, that other locations were given.
	Given map[clock.Origin]int
	// Waiting counts what locations ask for and do not have yet.
	Waiting map[clock.Origin]int
	More    bool // there are more than were counted
}

// mostHomes bounds how many homes are counted.
const mostHomes = 100_000

// HomesOf looks where the documents of a collection are at home.
func HomesOf(f *Fabric, in *Collection) (Homes, error) {
	core := f.Core()
	out := Homes{Owner: core.owners.heir(in.Promises.Owner), Given: map[clock.Origin]int{}, Waiting: map[clock.Origin]int{}}
	prefix := thing{collection: in}.name()
	prefix = prefix[:strings.LastIndexByte(prefix, ':')+1] // without kind and hash
	v := f.View()
	defer func() { _ = v.Close() }()
	if _, some := v.Collection(OwnersCollection); some {
		n := 0
		err := v.Each(OwnersCollection, "t:"+prefix, false, func(d Document) bool {
			kind := strings.TrimPrefix(d.Key, "t:"+prefix)
			if n++; n > mostHomes || kind == d.Key {
				out.More = n > mostHomes
				return false
			}
			if kind[0] != thingValue {
				out.Given[core.owners.heir(originIn(value.Lazy(d.Text), "to"))]++
			}
			return true
		})
		if err != nil {
			return out, err
		}
	}
	for _, a := range core.owners.open() {
		for _, name := range a.things {
			if t, ok := thingNamed(v.state.schema, name); ok && t.collection.Number == in.Number && t.kind != thingValue {
				out.Waiting[a.at]++
			}
		}
	}
	return out, nil
}
