package schema

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// A concurrent merge rule overrules an increasing field, but documents may have raises by then. A write under the other rule would
// build on the raised value only at the locations that have folded the raises. So such a field is disputed: its writes replace all
// that they have seen, which has the same result everywhere, also in version 0.4.0.
//
// A declaration records the path that it makes increasing, because a concurrent rule can change what IncreasingAt returns. Version 0.4.0
// records none, so the rules that have overruled its declarations keep merging as they did. Placed collections have firstrules.go instead.

// extraRaisedAt, followed by a path, is the option that records it.
const extraRaisedAt = "raisedAt:"

// RaisedPathOptions returns the options that record the paths which are increasing in next and not in before.
func RaisedPathOptions(before, next crdt.Declarations) map[string]string {
	options := map[string]string{}
	next.Visit(func(path value.Path, rule crdt.Declaration) {
		if isIncreasing(rule) && !isIncreasing(before.At(path)) {
			options[extraRaisedAt+path.String()] = "true"
		}
	})
	return options
}

// RaisedPaths returns the recorded paths in order.
func (c *Collection) RaisedPaths() (paths []value.Path) {
	for _, option := range slices.Sorted(maps.Keys(c.Extra)) {
		if text, ok := strings.CutPrefix(option, extraRaisedAt); ok {
			if path, err := value.ParsePath(text); err == nil && len(path) > 0 {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// disputeOverruled disputes the recorded paths that are no longer increasing. A rule above one needs no dispute, because it writes nothing below itself.
func (c *Collection) disputeOverruled() {
	for _, path := range c.RaisedPaths() {
		if isIncreasing(c.CRDT.At(path)) || c.CRDT.Above(path) {
			continue
		}
		if c.CRDT = c.CRDT.Dispute(path); c.Declared.Below(path) {
			c.Declared = c.Declared.Dispute(path)
		}
	}
}

// CountOverruled returns the number of increasing fields that a concurrent declaration has overruled.
func (c *Collection) CountOverruled() (n int) {
	for _, field := range c.Promises.Increasing {
		if _, _, applies := c.IncreasingField(field); !applies {
			n++
		}
	}
	return n
}
