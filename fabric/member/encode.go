package member

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// ErrCorrupt marks bytes that are not what they should be.
var ErrCorrupt = errors.New("corrupt membership record")

// format is the version of both formats here. Tables have a later one only when they need it, so that older programs read the others.
const (
	format         = 1
	formatRoutes   = 2 // with marks and leaves
	formatFailover = 3 // also with the failover and deputies
)

// Append appends the encoded change.
func (c Change) Append(dst []byte) []byte {
	dst = append(dst, format, byte(c.Kind))
	dst = binary.AppendUvarint(dst, uint64(c.Origin))
	dst = binary.AppendUvarint(dst, uint64(c.Epoch))
	switch c.Kind {
	case Create, Join, Bury:
		dst = appendString(appendString(appendString(dst, c.Fabric), c.Name), c.Address)
		dst = appendFloat(appendFloat(dst, c.Latitude), c.Longitude)
	case End:
		dst = binary.AppendUvarint(dst, uint64(c.End))
	case Mark:
		dst = binary.AppendUvarint(dst, c.Evicted)
	case Setting:
		dst = c.Voters.Append(append(binary.AppendUvarint(dst, uint64(c.AfterMs)), flag(c.Armed)))
	case Appoint:
		dst = appendDeputies(dst, c.Deputies)
	case Request:
		dst = binary.AppendUvarint(dst, c.Nonce)
	}
	return dst
}

// DecodeChange reads what Change.Append wrote, and no more.
func DecodeChange(data []byte) (Change, error) {
	r := reader{data: data}
	r.bad = r.byte() != format
	c := Change{Kind: Kind(r.byte()), Origin: r.origin(), Epoch: uint16(r.uint(math.MaxUint16))}
	switch c.Kind {
	case Create, Join, Bury:
		c.Fabric, c.Name, c.Address = r.text(maxName), r.text(maxName), r.text(maxAddress)
		c.Latitude, c.Longitude = r.float(), r.float()
	case End:
		c.End = clock.Time(r.uint(math.MaxUint64))
	case Mark:
		c.Evicted = r.uint(math.MaxUint64)
	case Setting:
		c.AfterMs, c.Armed, c.Voters = int64(r.uint(math.MaxInt32)), r.byte() != 0, r.voters()
	case Appoint:
		c.Deputies = r.deputies()
	case Request:
		c.Nonce = r.uint(math.MaxUint64)
	}
	if err := r.finish("change"); err != nil {
		return Change{}, err
	}
	if err := c.validate(); err != nil {
		return Change{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return c, nil
}

// Append appends the encoded table.
func (t Table) Append(dst []byte) []byte {
	version := byte(format)
	if !t.failover.Stamp.IsZero() || slices.ContainsFunc(t.members, func(m Member) bool { return m.Failed || !m.Appointed.IsZero() || m.AdmittedBy != 0 }) {
		version = formatFailover
	} else if t.HasRoutes() {
		version = formatRoutes
	}
	const usual = 80 // bytes of a member
	dst = append(slices.Grow(dst, usual*len(t.members)), version)
	dst = appendString(dst, t.fabric)
	dst = appendStamp(dst, t.created)
	dst = binary.AppendUvarint(dst, uint64(t.epoch))
	dst = binary.AppendUvarint(dst, uint64(t.anchor))
	dst = appendStamp(dst, t.anchored)
	if version >= formatFailover {
		dst = append(binary.AppendUvarint(dst, uint64(t.failover.AfterMs)), flag(t.failover.Armed))
		dst = appendStamp(t.failover.Voters.Append(dst), t.failover.Stamp)
	}
	dst = binary.AppendUvarint(dst, uint64(len(t.members)))
	for i := range t.members {
		m := &t.members[i]
		dst = binary.AppendUvarint(dst, uint64(m.Origin))
		dst = append(dst, byte(m.State))
		dst = appendString(dst, m.Name)
		dst = binary.AppendUvarint(dst, uint64(m.Incarnation))
		dst = appendString(dst, m.Address)
		dst = appendFloat(appendFloat(dst, m.Latitude), m.Longitude)
		dst = appendStamp(dst, m.Evict)
		dst = binary.AppendUvarint(dst, uint64(m.End))
		dst = binary.AppendUvarint(dst, uint64(m.EndEpoch))
		dst = appendStamp(dst, m.Closed)
		if version >= formatRoutes {
			dst = appendStamp(binary.AppendUvarint(dst, t.markAt(i)), m.Placed)
			dst = append(dst, flag(m.Leaf))
		}
		if version >= formatFailover {
			dst = append(appendStamp(appendDeputies(dst, m.Deputies), m.Appointed), flag(m.Failed))
			dst = binary.AppendUvarint(binary.AppendUvarint(dst, m.Nonce), uint64(m.AdmittedBy))
		}
	}
	return dst
}

// Append appends the nonce and all places. No encoding begins with another.
func (v Voters) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(v.Nonce))
	for _, o := range v.Origins {
		dst = binary.AppendUvarint(dst, uint64(o))
	}
	return dst
}

func appendDeputies(dst []byte, d Deputies) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(d[0])), uint64(d[1]))
}

func flag(set bool) byte {
	if set {
		return 1
	}
	return 0
}

// memberBytes is the least that one member takes; it bounds the count.
const memberBytes = 27

// DecodeTable reads what Table.Append wrote, and no more.
func DecodeTable(data []byte) (Table, error) {
	r := reader{data: data}
	version := r.byte()
	r.bad = version < format || version > formatFailover
	t := Table{fabric: r.text(maxName), created: r.stamp()}
	t.epoch, t.anchor, t.anchored = uint16(r.uint(math.MaxUint16)), r.origin(), r.stamp()
	if version >= formatFailover {
		t.failover = Failover{AfterMs: int64(r.uint(math.MaxInt32)), Armed: r.byte() != 0, Voters: r.voters(), Stamp: r.stamp()}
	}
	n := r.uint(uint64(len(r.data) / memberBytes))
	if n > 0 && !r.bad {
		t.members = make([]Member, 0, n)
	}
	marks := make([]uint64, n)
	for i := range n {
		m := Member{Origin: r.origin(), State: State(r.byte()), Name: r.text(maxName)}
		m.Incarnation, m.Address = clock.Time(r.uint(math.MaxUint64)), r.text(maxAddress)
		m.Latitude, m.Longitude, m.Evict = r.float(), r.float(), r.stamp()
		m.End, m.EndEpoch, m.Closed = clock.Time(r.uint(math.MaxUint64)), uint16(r.uint(math.MaxUint16)), r.stamp()
		if version >= formatRoutes {
			marks[i], m.Placed, m.Leaf = r.uint(math.MaxUint64), r.stamp(), r.byte() != 0
		}
		if version >= formatFailover {
			m.Deputies, m.Appointed, m.Failed = r.deputies(), r.stamp(), r.byte() != 0
			m.Nonce, m.AdmittedBy = r.uint(math.MaxUint64), r.origin()
		}
		last := len(t.members) - 1
		if m.State < Joined || m.State > Closed || m.Origin == 0 || last >= 0 && t.members[last].Origin >= m.Origin {
			r.bad = true
		}
		if r.bad {
			break
		}
		t.members = append(t.members, m)
	}
	if err := r.finish("table"); err != nil {
		return Table{}, err
	}
	if _, ok := t.find(t.anchor); !ok && !t.IsZero() {
		return Table{}, fmt.Errorf("%w: anchor %s is no member", ErrCorrupt, t.anchor)
	}
	if slices.ContainsFunc(marks, func(evicted uint64) bool { return evicted != 0 }) {
		t.marks = marks
	}
	return t.withMembers(t.members), nil
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendFloat(dst []byte, f float64) []byte {
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(f))
}

func appendStamp(dst []byte, s clock.Stamp) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(s.Time)), uint64(s.Origin))
}

// reader reads fields one after another; after the first fault all are zero.
type reader struct {
	data []byte
	bad  bool
}

func (r *reader) take(n uint64) []byte {
	if r.bad || n > uint64(len(r.data)) {
		r.bad = true
		return nil
	}
	out := r.data[:n]
	r.data = r.data[n:]
	return out
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint(limit uint64) uint64 {
	v, n := binary.Uvarint(r.data)
	if r.bad || n <= 0 || v > limit {
		r.bad = true
		return 0
	}
	r.data = r.data[n:]
	return v
}

func (r *reader) origin() clock.Origin { return clock.Origin(r.uint(math.MaxUint32)) }

func (r *reader) deputies() Deputies { return Deputies{r.origin(), r.origin()} }

func (r *reader) voters() (v Voters) {
	v.Nonce = uint32(r.uint(math.MaxUint32))
	for i := range v.Origins {
		v.Origins[i] = r.origin()
	}
	return v
}

func (r *reader) stamp() clock.Stamp {
	return clock.Stamp{Time: clock.Time(r.uint(math.MaxUint64)), Origin: r.origin()}
}

func (r *reader) text(limit uint64) string { return string(r.take(r.uint(limit))) }

func (r *reader) float() float64 {
	b := r.take(8)
	if b == nil {
		return 0
	}
	f := math.Float64frombits(binary.BigEndian.Uint64(b))
	if !within(f, 180) {
		r.bad = true
		return 0
	}
	return f
}

func (r *reader) finish(what string) error {
	if r.bad || len(r.data) > 0 {
		return fmt.Errorf("%w: not a %s of format %d", ErrCorrupt, what, format)
	}
	return nil
}
