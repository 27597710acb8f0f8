package sequencer

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/layout"
)

// Deletions collects the keys under some prefixes that commits delete. An index build that has read documents outside the sequencer
// learns from it which of its entries are out of date.
type Deletions struct {
	Prefixes [][]byte
	keys     map[string]bool
	ranges   []Range
}

// TrackDeletions makes d collect from now on, in place of the previous one. nil ends the tracking.
func (m *Machine) TrackDeletions(d *Deletions) { m.deletions = d }

// Has reports whether a key was deleted, even if it was written again since.
func (d *Deletions) Has(key []byte) bool {
	return d.keys[string(key)] || slices.ContainsFunc(d.ranges, func(r Range) bool {
		return bytes.Compare(r.Lower, key) <= 0 && bytes.Compare(key, r.Upper) < 0
	})
}

func (d *Deletions) addKey(key []byte) {
	if d == nil || !slices.ContainsFunc(d.Prefixes, func(prefix []byte) bool { return bytes.HasPrefix(key, prefix) }) {
		return
	}
	if d.keys == nil {
		d.keys = map[string]bool{}
	}
	d.keys[string(key)] = true
}

func (d *Deletions) addRange(lower, upper []byte) {
	overlaps := func(prefix []byte) bool {
		return bytes.Compare(prefix, upper) < 0 && bytes.Compare(lower, layout.End(prefix)) < 0
	}
	if d != nil && slices.ContainsFunc(d.Prefixes, overlaps) {
		d.ranges = append(d.ranges, Range{bytes.Clone(lower), bytes.Clone(upper)})
	}
}
