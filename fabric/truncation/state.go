// Package truncation hides the documents of a truncated collection without rewriting them.
//
// A truncation is a removal that is merged into the records of a collection. A deferred truncation merges it only when a record is read,
// until a sweep in the background has rewritten or deleted them all. Merging raises the newest stamp of a record to that of the truncation,
// so the records that still lack it have an older one. They are called masked.
//
// That holds only if the caller merges the truncation at once into the records of concurrent writes, which may have later stamps.
package truncation

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

const version = 1

// State is what a location remembers of the truncations of one collection.
type State struct {
	Stamp   clock.Stamp // of the latest one
	Fields  []Field
	Pending []Removal         // what masked records lack, oldest first
	Next    string            // the key at which the sweep continues
	CRDT    crdt.Declarations // of the collection; not stored
}

// Field is a field of a unique key that a truncation has cleared. A concurrent update can restore a document, but not its unique
// values, which another document may have taken.
type Field struct {
	Name  string
	Stamp clock.Stamp
}

// Removal is what one truncation merges into records.
//
// It spares the tombstones of removals that it has seen. Some locations may have folded those, and at the others a later stamp would
// let a reference that was declared in between retain the document.
type Removal struct {
	Stamp clock.Stamp
	// Floor is the earliest stamp of this truncation and those concurrent with it. Only older tombstones are spared, so the order
	// in which the truncations arrive does not matter.
	Floor  clock.Stamp
	Fields []Field
}

// Spares reports whether the removal leaves a record as it is, provided that it has seen all writes of the document.
func (r Removal) Spares(record []byte) bool {
	newest, _ := codec.RecordRev(record)
	removed := codec.RecordRetained(record) || codec.RecordHidden(record) && !codec.RecordOrphaned(record)
	return removed && newest.Less(r.Floor)
}

func (r Removal) masks(record []byte) bool {
	newest, _ := codec.RecordRev(record)
	return newest.Less(r.Stamp) && !r.Spares(record)
}

// MergeInto merges the removal into a document that has only older stamps, and leaves any other unchanged.
func (r Removal) MergeInto(doc *crdt.Document) error {
	if !doc.Touched().Less(r.Stamp) {
		return nil
	}
	if err := (State{Fields: r.Fields}).ClearFields(doc, doc.Touched()); err != nil {
		return err
	}
	_, err := doc.Merge(r.Stamp, nil, crdt.Op{Kind: crdt.OpUnset}, nil)
	return err
}

// Latest returns the removal that stands for all truncations so far.
func (s State) Latest() Removal { return Removal{Stamp: s.Stamp, Fields: s.Fields} }

// Defer returns the state with one more pending removal, for which the sweep begins again.
func (s State) Defer(r Removal) State {
	s.Pending, s.Next = append(slices.Clip(s.Pending), r), ""
	return s
}

// Sweeping reports whether masked records may exist.
func (s State) Sweeping() bool { return len(s.Pending) > 0 }

// Finished reports whether only the stamp is left to remember.
func (s State) Finished() bool { return !s.Sweeping() && len(s.Fields) == 0 }

// With returns the state after another truncation, which clears the given fields.
func (s State) With(stamp clock.Stamp, fields []string) State {
	if s.Stamp.Less(stamp) {
		s.Stamp = stamp
	}
	s.Fields = slices.Clone(s.Fields)
	for _, name := range fields {
		if i := slices.IndexFunc(s.Fields, func(f Field) bool { return f.Name == name }); i < 0 {
			s.Fields = append(s.Fields, Field{name, stamp})
		} else if s.Fields[i].Stamp.Less(stamp) {
			s.Fields[i].Stamp = stamp
		}
	}
	return s
}

// Supersedes reports whether later truncations have removed all that the given one removes.
func (s State) Supersedes(stamp clock.Stamp, fields []string) bool {
	return stamp.Less(s.Stamp) && slices.Equal(s.Fields, s.With(stamp, fields).Fields)
}

// Masks reports whether a stored record still lacks a truncation.
func (s State) Masks(record []byte) bool {
	return record != nil && slices.ContainsFunc(s.Pending, func(r Removal) bool { return r.masks(record) })
}

// Apply returns the tombstone that a masked record stands for, and any other record unchanged.
func (s State) Apply(record []byte) ([]byte, error) {
	for _, r := range s.Pending {
		if record == nil || !r.masks(record) {
			continue
		}
		doc, err := codec.DecodeDocument(record)
		if err == nil {
			err = r.MergeInto(doc)
		}
		if err != nil {
			return nil, err
		}
		record = codec.AppendDocument(nil, doc, s.CRDT)
	}
	return record, nil
}

// ClearFields merges into a document the removal of the fields that were cleared after a stamp. Repeating it changes nothing.
func (s State) ClearFields(doc *crdt.Document, after clock.Stamp) error {
	for _, f := range s.Fields {
		if !after.Less(f.Stamp) {
			continue
		}
		if _, err := f.Clear(doc, nil); err != nil {
			return err
		}
	}
	return nil
}

// Clear merges the removal of the field and of its document, and returns the conflicts in the field.
func (f Field) Clear(doc *crdt.Document, seen clock.Vector) ([]crdt.Loss, error) {
	doc.KeepFreed(value.Path{f.Name})
	losses, err := doc.Merge(f.Stamp, seen, crdt.Op{Kind: crdt.OpUnset, Path: value.Path{f.Name}}, nil)
	if err == nil { // like any write of a field, that has restored the document
		_, err = doc.Merge(f.Stamp, seen, crdt.Op{Kind: crdt.OpUnset}, nil)
	}
	return slices.DeleteFunc(losses, func(l crdt.Loss) bool { return len(l.Path) == 0 }), err
}

// Encode returns the stored form: the stamp, and unless the state is finished a version, the fields with their stamps, and during
// a sweep its next key and the pending removals. Programs that cannot mask records refuse anything after the stamp.
func (s State) Encode() []byte {
	data := codec.AppendStamp(nil, s.Stamp)
	if s.Finished() {
		return data
	}
	if data = appendFields(append(data, version), s.Fields); !s.Sweeping() {
		return data
	}
	data = codec.AppendUvarint(codec.AppendBytes(data, s.Next), uint64(len(s.Pending)))
	for _, r := range s.Pending {
		data = appendFields(codec.AppendStamp(codec.AppendStamp(data, r.Stamp), r.Floor), r.Fields)
	}
	return data
}

func appendFields(data []byte, fields []Field) []byte {
	data = codec.AppendUvarint(data, uint64(len(fields)))
	for _, f := range fields {
		data = codec.AppendStamp(codec.AppendBytes(data, f.Name), f.Stamp)
	}
	return data
}

func readFields(r *codec.Reader) (fields []Field) {
	for range r.Count(1 + codec.StampSize) {
		fields = append(fields, Field{r.String(), r.Stamp()})
	}
	return fields
}

// Decode reads what Encode wrote.
func Decode(data []byte) (State, error) {
	r := codec.NewReader("truncation record", data)
	s := State{Stamp: r.Stamp()}
	if r.Len() == 0 {
		return s, r.Done()
	}
	readVersion(&r)
	if s.Fields = readFields(&r); r.Len() > 0 {
		s.Next = r.String()
		for range r.Count(1 + 2*codec.StampSize) {
			s.Pending = append(s.Pending, Removal{r.Stamp(), r.Stamp(), readFields(&r)})
		}
	}
	return s, r.Done()
}

// EncodeChange returns the data of a log entry's truncation that may be deferred: a version, and the fields that it clears.
func EncodeChange(fields []string) []byte {
	data := codec.AppendUvarint([]byte{version}, uint64(len(fields)))
	for _, name := range fields {
		data = codec.AppendBytes(data, name)
	}
	return data
}

// DecodeChange reads what EncodeChange wrote. Other truncations have no data.
func DecodeChange(data []byte) (fields []string, err error) {
	if len(data) == 0 {
		return nil, nil
	}
	r := codec.NewReader("truncation", data)
	readVersion(&r)
	for range r.Count(1) {
		fields = append(fields, r.String())
	}
	return fields, r.Done()
}

func readVersion(r *codec.Reader) {
	if r.Byte() != version {
		r.FailNewer("the version is not known")
	}
}
