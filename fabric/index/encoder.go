package index

import (
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Encoder computes Entries for many documents. It allocates nothing for an index of values without [*].
type Encoder struct {
	index     *schema.Index
	paths     []value.Path     // nil for other indexes
	extractor *value.Extractor // of paths
	values    []value.Value
	entry     [1][]byte
}

// NewEncoder returns the encoder of an index.
func NewEncoder(x *schema.Index) *Encoder {
	e := &Encoder{index: x}
	for _, field := range x.Fields {
		path, expand, err := schema.FieldPath(field)
		if err != nil || expand >= 0 || !HasValues(x.Type) {
			return &Encoder{index: x}
		}
		e.paths = append(e.paths, path)
	}
	e.extractor = value.NewExtractor(e.paths...)
	return e
}

// Entries is like the function Entries. Its result is valid until the next call.
func (e *Encoder) Entries(doc value.Value, key []byte) [][]byte {
	if e.paths == nil {
		return Entries(e.index, doc, string(key))
	}
	e.values = e.values[:0]
	for _, path := range e.paths {
		v, _ := doc.At(path)
		e.values = append(e.values, v)
	}
	return e.encode(key)
}

// EntriesOfText is Entries for a document's canonical text, of which it reads as little as it can.
func (e *Encoder) EntriesOfText(text, key []byte) [][]byte {
	if e.paths == nil {
		return e.Entries(value.Lazy(text), key)
	}
	e.values = e.extractor.Extract(text, e.values)
	return e.encode(key)
}

func (e *Encoder) encode(key []byte) [][]byte {
	entry := e.entry[0][:0]
	for _, v := range e.values {
		if e.index.Sparse && v.IsNull() {
			return nil
		}
		entry = value.AppendKey(entry, v)
	}
	if !e.index.Unique {
		entry = append(entry, key...)
	}
	e.entry[0] = entry
	return e.entry[:]
}
