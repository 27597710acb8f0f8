package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A document of a strong collection has one writer at a time: the location that owns it, called its home. homeScanLimit is how
// many records of ownership transfers HomeLocations reads before it assumes that every location of the fabric owns a document.
const homeScanLimit = 1000

// HomeLocations lists the locations that may currently own a document of a strong collection, as far as this location knows.
// These are the collection's default owner and every location to which ownership was transferred; a location that has left is
// replaced by its successor. It lists all members while the single-writer constraint is not active yet, because any of them may
// still write; see Collection.Active.
func (ps *Promises) HomeLocations(coll *Collection) ([]clock.Origin, error) {
	v := ps.fabric.View()
	defer func() { _ = v.Close() }()
	owners := &v.core.promises.owners
	found, count := []clock.Origin{owners.successor(coll.Promises.Owner)}, 0
	if _, ok := v.Collection(OwnersCollection); ok {
		// owners.go describes these keys.
		prefix := "t:" + resource{collection: coll}.name()
		prefix = prefix[:strings.LastIndexByte(prefix, ':')+1] // without kind and hash
		err := v.Each(OwnersCollection, prefix, false, func(d Document) bool {
			rest, hasPrefix := strings.CutPrefix(d.Key, prefix)
			if !hasPrefix || rest[0] == uniqueValueRight { // unique values sort after homes
				return false
			}
			if at := owners.successor(originIn(value.Lazy(d.Text), "to")); !slices.Contains(found, at) {
				found = append(found, at)
			}
			count++
			return count < homeScanLimit
		})
		if err != nil {
			return nil, err
		}
	}
	if count == homeScanLimit || !coll.Active(schema.StrongName) {
		found = found[:0]
		for _, m := range v.state.members.Counted() { // the joined members, and those that are being evicted
			found = append(found, m.Origin)
		}
	}
	return found, nil
}
