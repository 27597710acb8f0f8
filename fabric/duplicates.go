package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// maxRememberedValues bounds the memory of the check that precedes the declaration of a unique key. Duplicates among later values are found
// by Promises.Activate, which uses the index.
const maxRememberedValues = 500_000

// indexedDuplicates returns an inspection: a function that tests whether a document violates a constraint. This one flags a
// document if the first index entry for its unique value belongs to another document. It keeps nothing in memory.
func indexedDuplicates(c *Core, x *schema.Index, fields []string) inspection {
	return func(key string, doc value.Value) (bool, error) {
		encoded, complete := uniqueValue(fields, doc)
		if !complete {
			return false, nil
		}
		space := c.keys.IndexSpace(nil, x.Number)
		skip := len(space)
		lower := append(space, encoded...)
		entries, err := c.take(lower, layout.End(lower), 1) // the first key of the range
		if err != nil || len(entries) == 0 {
			return false, err
		}
		first, err := index.Key(x, entries[0][skip:])
		return err == nil && first != key, err
	}
}
