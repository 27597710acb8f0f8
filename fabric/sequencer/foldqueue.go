package sequencer

import (
	"bytes"

	"github.com/selvedge-db/selvedge/fabric/layout"
)

// foldAdditions has the lowest keys that were added to the queue of records to fold. An empty key stands for none.
type foldAdditions struct{ open, sealed []byte }

func (a *foldAdditions) note(key []byte) {
	if len(key) > layout.PrefixLen && key[layout.PrefixLen] == layout.Folding {
		a.open = lowerKey(a.open, key)
	}
}

func (a *foldAdditions) seal() { a.sealed, a.open = lowerKey(a.sealed, a.open), a.open[:0] }

// lowerKey overwrites lowest with key, if that is lower.
func lowerKey(lowest, key []byte) []byte {
	if len(key) > 0 && (len(lowest) == 0 || bytes.Compare(key, lowest) < 0) {
		return append(lowest[:0], key...)
	}
	return lowest
}

// FoldQueueStart returns the lowest of left and the keys that sealed groups have added to the queue of records to fold since the
// last call. It returns nil if there are none.
func (m *Machine) FoldQueueStart(left []byte) []byte {
	start := lowerKey(m.folds.sealed, left)
	m.folds.sealed = nil
	return start
}
