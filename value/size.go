package value

import (
	"math"
	"unsafe"
)

// The sizes that Memory adds up, in bytes. Limits are measured in them, so containerBytes does not follow the layout of inner.
const (
	containerBytes = 48
	itemBytes      = int(unsafe.Sizeof(Value{}))
	memberBytes    = int(unsafe.Sizeof(Member{}))
	// freeNameBytes is how much of a member's name is not counted. Many objects usually share a short name, but a long one
	// could hide any amount of text.
	freeNameBytes = 64
	// maxMemory is where sizes saturate. It leaves room for callers to add them up.
	maxMemory = min(1<<46, math.MaxInt/4)
)

// Memory returns about how many bytes the value holds besides itself: its text, and all that it is made of. This is the
// expanded size: an element that is shared counts each time it occurs, as it does in the work of encoding, comparing or
// cloning the value. Memory takes constant time, and saturates instead of overflowing.
func (v Value) Memory() int {
	if v.in != nil {
		return v.in.memory
	}
	return v.TextLen()
}

// itemsMemory returns the Memory of an array of these items.
func itemsMemory(items []Value) int {
	n := containerBytes
	for i := range items {
		n = min(n+itemBytes+items[i].Memory(), maxMemory)
	}
	return n
}

// membersMemory returns the Memory of an object of these members.
func membersMemory(members []Member) int {
	n := containerBytes
	for i := range members {
		m := &members[i]
		n = min(n+memberBytes+max(0, len(m.Name)-freeNameBytes)+m.Value.Memory(), maxMemory)
	}
	return n
}
