package spill

import (
	"bytes"
	"math"
	"math/bits"
)

// merger merges sorted runs with a tournament tree. Of equal keys, that of the earlier run comes first.
type merger struct {
	readers []reader
	// tree has the winner of each subtree. The root is at 1, and the second half are the leaves.
	tree  []contestant
	begun bool
}

// contestant is a reader with the Head of its key, which decides most matches.
type contestant struct {
	head   uint64
	reader int // or exhausted, with the highest head
}

const exhausted = -1

func newMerger(runs []run, buffer int) (*merger, error) {
	m := &merger{readers: make([]reader, len(runs)), tree: make([]contestant, 2<<bits.Len(uint(len(runs)-1)))}
	for i := range m.tree {
		m.tree[i] = contestant{math.MaxUint64, exhausted}
	}
	for i, r := range runs {
		m.readers[i] = reader{rest: r, buffer: make([]byte, min(int64(buffer), r.to-r.from))}
		if err := m.advance(i); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// advance moves a reader to its next record, and replays its matches up to the root.
func (m *merger) advance(i int) error {
	winner := contestant{math.MaxUint64, exhausted}
	ok, err := m.readers[i].next()
	if ok {
		winner = contestant{Head(m.readers[i].key), i}
	}
	for node := len(m.tree)/2 + i; node > 1; node /= 2 {
		m.tree[node] = winner
		other := m.tree[node^1]
		if other.head == winner.head {
			winner.reader = m.breakTie(min(winner.reader, other.reader), max(winner.reader, other.reader))
			continue
		}
		// The outcome is unpredictable, so arithmetic is faster than a branch.
		_, less := bits.Sub64(other.head, winner.head, 0)
		winner = contestant{min(winner.head, other.head), winner.reader + int(less)*(other.reader-winner.reader)}
	}
	m.tree[1] = winner
	return err
}

func (m *merger) breakTie(earlier, later int) int {
	if earlier == exhausted || bytes.Compare(m.readers[later].key, m.readers[earlier].key) < 0 {
		return later
	}
	return earlier
}

func (m *merger) next() (key, payload []byte, ok bool, err error) {
	if m.begun && m.tree[1].reader != exhausted {
		err = m.advance(m.tree[1].reader)
	}
	m.begun = true
	if err != nil || m.tree[1].reader == exhausted {
		return nil, nil, false, err
	}
	r := &m.readers[m.tree[1].reader]
	payload, err = r.payload()
	return r.key, payload, err == nil, err
}
