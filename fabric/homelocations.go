package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// homeScanLimit is how many moved homes HomeLocations reads before it assumes that every member has one.
const homeScanLimit = 1000

// HomeLocations lists the locations that may be the home of a document of a strong collection, as far as this location knows. Until
// the promise is active, every member may write.
func HomeLocations(f *Fabric, in *Collection) ([]clock.Origin, error) {
	v := f.View()
	defer func() { _ = v.Close() }()
	owners := &v.core.owners
	found, count := []clock.Origin{owners.heir(in.Promises.Owner)}, 0
	if _, ok := v.Collection(OwnersCollection); ok {
		prefix := "t:" + thing{collection: in}.name()
		prefix = prefix[:strings.LastIndexByte(prefix, ':')+1] // without kind and hash
		err := v.Each(OwnersCollection, prefix, false, func(d Document) bool {
			rest, ours := strings.CutPrefix(d.Key, prefix)
			if !ours || rest[0] == thingValue { // unique values sort after homes
				return false
			}
			if at := owners.heir(originIn(value.Lazy(d.Text), "to")); !slices.Contains(found, at) {
				found = append(found, at)
			}
			count++
			return count < homeScanLimit
		})
		if err != nil {
			return nil, err
		}
	}
	if count == homeScanLimit || !in.Active(schema.StrongName) {
		found = found[:0]
		for _, m := range v.state.members.Counted() {
			found = append(found, m.Origin)
		}
	}
	return found, nil
}
