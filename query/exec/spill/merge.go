package spill

import (
	"bytes"
	"math/bits"
)

// merger merges sorted runs with a tournament tree. Of equal keys, that of the earlier run comes first.
type merger struct {
	readers []reader
	// tree has the winning reader of each subtree, or exhausted. The root is at 1, and the second half are the leaves.
	tree  []int
	begun bool
}

const exhausted = -1

func newMerger(runs []run, buffer int) (*merger, error) {
	m := &merger{readers: make([]reader, len(runs)), tree: make([]int, 2<<bits.Len(uint(len(runs)-1)))}
	for i := range m.tree {
		m.tree[i] = exhausted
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
	node := len(m.tree)/2 + i
	ok, err := m.readers[i].next()
	if m.tree[node] = i; !ok {
		m.tree[node] = exhausted
	}
	for node /= 2; node > 0; node /= 2 {
		winner, right := m.tree[2*node], m.tree[2*node+1]
		if winner == exhausted || right != exhausted && bytes.Compare(m.readers[right].key, m.readers[winner].key) < 0 {
			winner = right
		}
		m.tree[node] = winner
	}
	return err
}

func (m *merger) next() (key, payload []byte, ok bool, err error) {
	if m.begun && m.tree[1] != exhausted {
		err = m.advance(m.tree[1])
	}
	m.begun = true
	if err != nil || m.tree[1] == exhausted {
		return nil, nil, false, err
	}
	r := &m.readers[m.tree[1]]
	payload, err = r.payload()
	return r.key, payload, err == nil, err
}
