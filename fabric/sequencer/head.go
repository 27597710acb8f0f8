package sequencer

import (
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

// StoredHead is the position of the sequencer, which applies the local and replicated transactions of one fabric in sequence. Every group
// commit writes it, and a restart resumes from it. Each replica (origin) has its own log, ordered by hybrid logical clock time.
type StoredHead struct {
	Order    uint64 // the number of the last changelog record
	LogBytes uint64
	// Mark is the clock's high-water mark. Unlike Vector, it covers replicas that are no longer members.
	Mark clock.Time
	// Ceiling keeps the clock from going back after a crash. It is an upper bound of this location's timestamps, including those up to
	// which it has told others that its log is complete.
	Ceiling clock.Time
	// Vector is a version vector with one row per origin: the time up to which its log is applied.
	Vector clock.Vector
	// Partial means that Vector has only the rows that are later than in the base vector, a separate record. With hundreds of locations the
	// whole vector would be most of a group's writes.
	Partial bool
	// NoDowngrade raises the version, so that a release which would not maintain search indexes, files or queues refuses to open the fabric.
	NoDowngrade bool
}

const (
	headVersion     = 1
	headPartial     = 2 // the version of partial heads
	headNoDowngrade = 2 // added to either for StoredHead.NoDowngrade
)

const (
	maxFullVectorRows = 64 // a vector of up to this many rows is stored whole
	rebaseDivisor     = 8  // the base is rewritten when more than 1/rebaseDivisor of the rows are above it
)

// storeHead adds the head to the batch of the open group commit. It also writes a new base vector if the old one is too far behind.
func (m *Machine) storeHead(ceiling clock.Time) {
	head := StoredHead{Order: m.order, LogBytes: m.logBytes, Mark: m.clock.Now(), Ceiling: ceiling, Vector: m.vector, NoDowngrade: m.NoDowngrade}
	if len(m.vector) > maxFullVectorRows {
		if !m.findRowsAboveBase() {
			m.base, m.risen = m.sealed.vector, m.risen[:0]
			m.buf = codec.AppendVector(m.buf[:0], m.base)
			m.batch.Set(m.keys.State(layout.StateBase), m.buf)
		}
		head.Vector, head.Partial = m.risen, true
	}
	m.buf = AppendStoredHead(m.buf[:0], head)
	m.batch.Set(m.keys.State(layout.StateHead), m.buf)
}

// findRowsAboveBase collects in m.risen the rows of the vector that are later than in the base. It returns false if there are
// too many, or if rows were added or removed.
func (m *Machine) findRowsAboveBase() bool {
	if len(m.base) != len(m.vector) {
		return false
	}
	m.risen = m.risen[:0]
	for i, row := range m.vector {
		if base := m.base[i]; row.Origin != base.Origin || row.Time < base.Time {
			return false
		} else if row.Time > base.Time {
			m.risen = append(m.risen, row)
		}
	}
	return len(m.risen)*rebaseDivisor <= len(m.vector)
}

// ReadHead reads the head of a fabric, with its whole vector. Found is false in an empty fabric.
func ReadHead(r kv.Reader, keys layout.Keys) (head StoredHead, found bool, err error) {
	data, found, err := r.Get(keys.State(layout.StateHead))
	if err != nil || !found {
		return head, false, err
	}
	if head, err = DecodeStoredHead(data); err != nil || !head.Partial {
		return head, true, err
	}
	if data, found, err = r.Get(keys.State(layout.StateBase)); err != nil {
		return head, true, err
	} else if !found {
		return head, true, fmt.Errorf("the base vector of the fabric head is missing: %w", kv.ErrCorrupt)
	}
	base, err := codec.DecodeVector(data)
	head.Vector, head.Partial = base.Max(head.Vector), false
	return head, true, err
}

// AppendStoredHead appends the stored form: version, order, log bytes, mark, ceiling, vector.
func AppendStoredHead(dst []byte, h StoredHead) []byte {
	version := byte(headVersion)
	if h.Partial {
		version = headPartial
	}
	if h.NoDowngrade {
		version += headNoDowngrade
	}
	dst = codec.AppendUvarint(append(dst, version), h.Order)
	dst = codec.AppendUvarint(dst, h.LogBytes)
	dst = codec.AppendTime(dst, h.Mark)
	dst = codec.AppendTime(dst, h.Ceiling)
	return codec.AppendVector(dst, h.Vector)
}

// DecodeStoredHead reads a stored head.
func DecodeStoredHead(data []byte) (h StoredHead, err error) {
	r := codec.NewReader("fabric head", data)
	v := r.Byte()
	if r.Err() == nil && (v < headVersion || v > headPartial+headNoDowngrade) {
		return h, fmt.Errorf("fabric head has version %d, this program knows up to %d", v, headPartial+headNoDowngrade)
	}
	if h.NoDowngrade = v > headPartial; h.NoDowngrade {
		v -= headNoDowngrade
	}
	h.Order, h.LogBytes, h.Partial = r.Uvarint(), r.Uvarint(), v == headPartial
	h.Mark, h.Ceiling = r.Time(), r.Time()
	h.Vector = r.Vector()
	return h, r.Done()
}
