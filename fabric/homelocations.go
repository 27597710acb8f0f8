package fabric

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A collection can be declared single-writer ("strong"), so that reads can be linearizable. Each document may then be written only by
// the location that owns it, its home. One default owner starts with all documents, and transfers to other locations are recorded in
// OwnersCollection. So if Frankfurt is the default and has handed one document to Tokyo, only those two can write to the collection.

// homeScanLimit is how many transfer records HomeLocations reads before it assumes that every location owns a document.
const homeScanLimit = 1000

// HomeLocations returns the replica IDs of the locations that may own a document of coll, as far as this location knows: the default
// owner and the recipients of transfers. An owner that has left the fabric is replaced by its successor, which inherited its documents.
//
// It returns all locations of the fabric if there are too many transfers, or if the single-writer rule is declared but not yet in
// force, because writes from any location may then still arrive.
func (ps *Promises) HomeLocations(coll *Collection) ([]clock.Origin, error) {
	v := ps.fabric.View()
	defer func() { _ = v.Close() }()
	owners := &v.core.promises.owners
	defaultOwner := owners.successor(coll.Promises.Owner)
	homes, scanned := []clock.Origin{defaultOwner}, 0
	if _, ok := v.Collection(OwnersCollection); ok {
		// A transfer record is {"to": REPLICA} under the key "t:COLLECTION_ID:", followed by one byte for the kind of thing that is
		// owned, and by its hash. Build a key for coll, and cut off those last two parts.
		prefix := "t:" + resource{collection: coll}.name()
		prefix = prefix[:strings.LastIndexByte(prefix, ':')+1]
		err := v.Each(OwnersCollection, prefix, false, func(d Document) bool {
			kindAndHash, hasPrefix := strings.CutPrefix(d.Key, prefix)
			// The values of unique constraints have owners too. Their records sort after those of documents.
			if !hasPrefix || kindAndHash[0] == uniqueValueRight {
				return false
			}
			recipient := originIn(value.Lazy(d.Text), "to")
			if home := owners.successor(recipient); !slices.Contains(homes, home) {
				homes = append(homes, home)
			}
			scanned++
			return scanned < homeScanLimit
		})
		if err != nil {
			return nil, err
		}
	}
	if scanned == homeScanLimit || !coll.Active(schema.StrongName) {
		homes = homes[:0]
		for _, m := range v.state.members.Counted() { // all current replicas, including those whose removal is under way
			homes = append(homes, m.Origin)
		}
	}
	return homes, nil
}
