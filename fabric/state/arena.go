package state

import "strings"

// Blocks begin small, because most transactions touch few keys, and double up to these sizes.
const (
	maxBlockBytes   = 32 << 10
	maxBlockEntries = 256
)

// arena allocates, in blocks, the values and entries of one step (one transaction on a Table). It never reuses a block, so its results stay valid.
type arena struct {
	block   []byte
	texts   *strings.Builder
	entries []entry
}

// copy returns a copy of b that is not nil.
func (a *arena) copy(b []byte) []byte {
	if len(a.block)+len(b) >= cap(a.block) {
		a.block = make([]byte, 0, max(len(b), min(2*cap(a.block)+128, maxBlockBytes)))
	}
	start := len(a.block)
	a.block = append(a.block, b...)
	return a.block[start:len(a.block):len(a.block)]
}

// copyString is like copy, but returns a string.
func (a *arena) copyString(b []byte) string {
	if a.texts == nil {
		a.texts = &strings.Builder{}
	}
	if size := a.texts.Cap(); a.texts.Len()+len(b) > size {
		a.texts.Reset()
		a.texts.Grow(max(len(b), min(2*size+128, maxBlockBytes)))
	}
	a.texts.Write(b)
	return a.texts.String()[a.texts.Len()-len(b):]
}

func (a *arena) newEntry() *entry {
	if len(a.entries) == cap(a.entries) {
		a.entries = make([]entry, 0, min(2*cap(a.entries)+4, maxBlockEntries))
	}
	a.entries = a.entries[:len(a.entries)+1]
	return &a.entries[len(a.entries)-1]
}
