package flow

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// In a region, the state records which data subjects each row and value came from, so that an erasure can remove them (erase.go).
// This provenance is at the end of a cell, where older versions ignore it. Cells that they write have none, and are "untracked".

// Subjects tells a run about the data subjects of its region.
type Subjects interface {
	// Of returns the subject that a key or an _id names, or "".
	Of(key string) string
	// OfMessage returns the subject that a shard gives the key of a message, even a bare one, or "".
	OfMessage(key, payload []byte) string
	// Erased reports whether a subject was erased.
	Erased(subject []byte) bool
	// Hash returns a text that identifies a subject and may outlive its erasure.
	Hash(subject []byte) string
	// HashErased is Erased for a result of Hash.
	HashErased(hash []byte) bool
}

var errErasedSubject = errors.New("the data subject of the message was erased")

// owners is the set of subjects whose values a row holds, as length-prefixed names. It is empty if they are not tracked, and is never
// changed in place. It can also have joint owners (jointowners.go).
type owners []byte

// nobody is the owners of a row without personal data.
var nobody = owners{0}

// maxOwnersBytes bounds the provenance of a row. A row with more is untracked.
const maxOwnersBytes = 4 << 10

func ownedBy(subject string) owners {
	if subject == "" {
		return nobody
	}
	return appendText(make([]byte, 0, len(subject)+2), subject)
}

// texts iterates over length-prefixed texts.
func texts(b []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := b; len(rest) > 0; {
			size, n := binary.Uvarint(rest)
			if n <= 0 || size > uint64(len(rest)-n) || !yield(rest[n:n+int(size)]) {
				return
			}
			rest = rest[n+int(size):]
		}
	}
}

func hasText(b, wanted []byte) bool {
	for text := range texts(b) {
		if bytes.Equal(text, wanted) {
			return true
		}
	}
	return false
}

// union returns the owners of a row that combines two others.
func (a owners) union(b owners) owners { return slices.Clip(a).appendUnion(b) }

// appendUnion is union, but may use the spare capacity of a.
func (a owners) appendUnion(b owners) owners {
	if len(a) == 0 || len(b) == 0 {
		return nil
	}
	if bytes.Equal(a, nobody) && len(b) <= maxOwnersBytes {
		return slices.Clip(b)
	}
	for name := range texts(b) {
		if len(name) > 0 && !hasText(a, name) {
			a = appendText(a, name)
		}
	}
	if len(a) > maxOwnersBytes {
		return nil
	}
	return a
}

// intersect returns whom a value belongs to that two rows have. An untracked row tells nothing about that.
func (a owners) intersect(b owners) (common owners) {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 || bytes.Equal(a, b) {
		return a
	}
	for name := range texts(a) {
		if hasText(b, name) {
			common = appendText(common, name)
		}
	}
	if common == nil {
		return nobody
	}
	return common
}

func (a owners) names() (names []string) {
	for name := range texts(a) {
		if len(name) > 0 && name[0] != jointOwner {
			names = append(names, string(name))
		}
	}
	return names
}

// eventOwners returns the subject in the key of an event, or else the first that its row names. In a shard it adds that of
// a bare key. It fails the event if one was erased.
func (r *Run) eventOwners(e *Event, row []value.Value) (o owners, ok bool) {
	if r.subjects == nil {
		return nil, true
	}
	subject := r.subjects.Of(string(e.Key))
	for i := 0; subject == "" && i < len(row); i++ {
		subject = r.subjects.Of(row[i].Str())
	}
	o = ownedBy(subject).union(ownedBy(r.subjects.OfMessage(e.Key, e.Payload)))
	if r.anyErased(o) {
		r.fail(errErasedSubject)
		return nil, false
	}
	return o, true
}

// documentOwners returns the subject in the key of a joined document. A lookup in shards can leave the whole key only in _id.
func (r *Run) documentOwners(doc value.Value) owners {
	if r.subjects == nil {
		return nil
	}
	key, _ := doc.Get("_key")
	subject := r.subjects.Of(key.Str())
	if subject == "" {
		id, _ := doc.Get("_id")
		subject = r.subjects.Of(id.Str())
	}
	return ownedBy(subject)
}

func (r *Run) anyErased(o owners) bool {
	for name := range texts(o) {
		if len(name) > 0 && r.ownerVerdict(name) == Remove {
			return true
		}
	}
	return false
}

// with returns m for a row that also holds values of other owners.
func (m eventMeta) with(other owners) eventMeta {
	m.owners = m.owners.union(other)
	return m
}

// ownersAfter returns the provenance that follows a number of encoded values.
func (o *operatorBase) ownersAfter(values int, encoded []byte) owners {
	dec := o.decode(encoded)
	for range values {
		dec.text()
	}
	return dec.remaining
}

// ownersInKey returns the provenance in the key of a buffered row. It is there because the row's fields fill the cell.
func (o *reorderBuffer) ownersInKey(key []byte) owners {
	if o.r.subjects == nil {
		return nil
	}
	dec, numbers := o.decode(key), 1 // the sequence number
	switch dec.byte() {
	case messageRow:
		numbers += 5
	case computedRow:
		numbers++
	}
	for range numbers {
		dec.ordered()
	}
	return bytes.Clone(dec.remaining)
}

// completedMatch begins the cell in startedSpace once its match is complete, and is followed by its owners. No list has such a name.
const completedMatch = 0xff

// markCompleted replaces the join key that a pattern without EVERY would otherwise keep for ever.
func (o *matches) markCompleted(p *partialMatch) {
	if len(p.owners) == 0 {
		return
	}
	if _, begun := o.startedMatch(); begun {
		o.markStarted(append([]byte{completedMatch}, p.owners...))
	}
}
