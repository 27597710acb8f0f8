// Package truncation hides the documents of a truncated collection without rewriting them.
//
// A truncation is a removal that is merged into every record of a collection. A deferred truncation merges it only when a record is read,
// until a sweep in the background has rewritten or deleted them all. Merging raises the newest stamp of a record to that of the truncation,
// so the records that still lack it are those with an older one. They are called masked.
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
	Stamp    clock.Stamp // of the latest one
	Fields   []Field
	Sweeping bool              // masked records may exist
	Next     string            // the key at which the sweep continues
	CRDT     crdt.Declarations // of the collection; not stored
}

// Field is a field of a unique key that a truncation has cleared. A concurrent update can restore a document, but not its unique
// values, which another document may have taken.
type Field struct {
	Name  string
	Stamp clock.Stamp
}

// Finished reports whether only the stamp is left to remember.
func (s State) Finished() bool { return !s.Sweeping && len(s.Fields) == 0 }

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

// Masks reports whether a stored record still lacks the truncation.
func (s State) Masks(record []byte) bool {
	if !s.Sweeping || record == nil {
		return false
	}
	newest, _ := codec.RecordRev(record)
	return newest.Less(s.Stamp)
}

// Apply returns the tombstone that a masked record stands for, and any other record unchanged.
func (s State) Apply(record []byte) ([]byte, error) {
	if !s.Masks(record) {
		return record, nil
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return nil, err
	}
	if err := s.ClearFields(doc, doc.Touched()); err != nil {
		return nil, err
	}
	if _, err := doc.Merge(s.Stamp, nil, crdt.Op{Kind: crdt.OpUnset}, nil); err != nil {
		return nil, err
	}
	return codec.AppendDocument(nil, doc, s.CRDT), nil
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
	losses, err := doc.Merge(f.Stamp, seen, crdt.Op{Kind: crdt.OpUnset, Path: value.Path{f.Name}}, nil)
	if err == nil { // like any write of a field, that has restored the document
		_, err = doc.Merge(f.Stamp, seen, crdt.Op{Kind: crdt.OpUnset}, nil)
	}
	return slices.DeleteFunc(losses, func(l crdt.Loss) bool { return len(l.Path) == 0 }), err
}

// Encode returns the stored form: the stamp, and unless the state is finished a version, the fields with their stamps, and during
// a sweep its next key. Programs that cannot mask records refuse anything after the stamp.
func (s State) Encode() []byte {
	data := codec.AppendStamp(nil, s.Stamp)
	if s.Finished() {
		return data
	}
	data = codec.AppendUvarint(append(data, version), uint64(len(s.Fields)))
	for _, f := range s.Fields {
		data = codec.AppendStamp(codec.AppendBytes(data, f.Name), f.Stamp)
	}
	if s.Sweeping {
		data = codec.AppendBytes(data, s.Next)
	}
	return data
}

// Decode reads what Encode wrote.
func Decode(data []byte) (State, error) {
	r := codec.NewReader("truncation record", data)
	s := State{Stamp: r.Stamp()}
	if r.Len() == 0 {
		return s, r.Done()
	}
	readVersion(&r)
	for range r.Count(1 + codec.StampSize) {
		s.Fields = append(s.Fields, Field{r.String(), r.Stamp()})
	}
	if s.Sweeping = r.Len() > 0; s.Sweeping {
		s.Next = r.String()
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
