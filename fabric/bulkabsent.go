package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// absentKeys is a range of document keys that one scan has read, with the few keys that exist in it. Bulk loads mostly have new keys in
// ascending order, and looking each one up would be the largest part of their cost.
type absentKeys struct {
	collection  uint32
	first, last string
	present     map[string]bool
}

// minScanWrites is the smallest number of writes for which one scan is cheaper than a lookup per write.
const minScanWrites = 16

// has reports whether a document is known to be absent.
func (a *absentKeys) has(coll *schema.Collection, key string) bool {
	return a != nil && coll.Number == a.collection && a.first <= key && key <= a.last && !a.present[key]
}

// scanAbsent reads the range of the writes' keys if they ascend. It returns nil when they do not, or when the range holds many documents.
func scanAbsent(c *Core, coll *schema.Collection, writes []Write) (*absentKeys, error) {
	if len(writes) < minScanWrites {
		return nil, nil
	}
	for i := 1; i < len(writes); i++ {
		if writes[i-1].Key >= writes[i].Key {
			return nil, nil
		}
	}
	a := &absentKeys{collection: coll.Number, first: writes[0].Key, last: writes[len(writes)-1].Key, present: map[string]bool{}}
	limit := len(writes) / 4
	found, err := c.take(c.keys.Document(nil, coll.Number, a.first), append(c.keys.Document(nil, coll.Number, a.last), 0), limit) // the first limit keys of the range
	if err != nil || len(found) == limit {
		return nil, err
	}
	skip := len(c.keys.DocumentSpace(coll.Number))
	for _, dkey := range found {
		a.present[string(dkey[skip:])] = true
	}
	return a, nil
}
