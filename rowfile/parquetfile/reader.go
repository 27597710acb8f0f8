package parquetfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// maxWarnings limits the warnings about a file with thousands of columns.
const maxWarnings = 20

// Limits bounds the memory and work that reading a file may take.
type Limits struct {
	// Memory is how many bytes the current pages of all columns may take, below 4 GiB.
	Memory int64
	// Row is how many bytes a document may have.
	Row int
	// Check is called with the number of bytes that the file has expanded to so
	// far. An error ends the reading.
	Check func(expanded int64) error
	// Reserve is called before an allocation with the new total memory of the metadata and the current pages. An error ends the reading.
	Reserve func(total int64) error
}

// Column is a member of the documents and its type.
type Column struct{ Name, Type string }

// Row is a document, or the reason why one row of an otherwise valid file has
// none.
type Row struct {
	Number   int // from 1
	Document []byte
	Err      error
}

// Reader reads the rows of a Parquet file as JSON documents, with one object member for each top-level column.
type Reader struct {
	at           io.ReaderAt
	size         int64
	limits       Limits
	warn         func(string)
	warnings     int
	root         *field
	groups       []rowGroup // the row groups that are not started yet
	decompressor decompressor

	row, remainingRows        int64 // the number of the current row, and the rows after it in its group
	memory                    int64 // reserved by the columns
	footerBytes               int64 // reserved for the metadata
	decodedBytes, outputBytes int64 // bytes of all pages, and of all documents
	document                  []byte
	rowErr                    error // why the current row has no document
	err                       error // the error that ended the reading
}

// Open reads the metadata. warn receives warnings about values that JSON has no
// type for.
func Open(at io.ReaderAt, size int64, limits Limits, warn func(string)) (r *Reader, err error) {
	defer recoverCorruption(&err)
	length, err := footerLength(at, size)
	if err != nil {
		return nil, err
	}
	if err := limits.Reserve(footerMemory(length)); err != nil {
		return nil, err
	}
	f, err := readFooter(at, size, length)
	if err != nil {
		return nil, err
	}
	if err := f.checkRows(warn); err != nil {
		return nil, err
	}
	r = &Reader{at: at, size: size, limits: limits, warn: warn, groups: f.Groups, footerBytes: footerMemory(length)}
	if r.root, err = r.parseSchema(f.Schema); err != nil {
		return nil, err
	}
	for _, entry := range f.Metadata {
		if entry.Key == layoutKey {
			return r, r.applyLayout(entry.Value)
		}
	}
	return r, nil
}

// recoverCorruption turns a panic of a decoder into an error, because the decoders
// use unchecked indexes from the file.
func recoverCorruption(err *error) {
	if cause := recover(); cause != nil {
		*err = corruptionf("decoding failed (%v)", cause)
	}
}

// applyLayout handles a file that Writer has exported. Schemaless documents do not fit typed columns exactly, so Writer stores a layout in
// the metadata. It names the columns in which NULL means a missing member (Absent), and an overflow column of JSON objects with what the
// other columns cannot hold (Rest). applyLayout flags these columns.
func (r *Reader) applyLayout(text string) error {
	if len(text) > maxLayoutBytes {
		return corruptionf("its metadata %s has %d bytes", layoutKey, len(text))
	}
	var l layout
	if err := json.Unmarshal([]byte(text), &l); err != nil {
		return corruptionf("its metadata %s can't be read: %v", layoutKey, err)
	}
	slices.Sort(l.Absent)
	for _, f := range r.root.children {
		_, f.nullIsAbsent = slices.BinarySearch(l.Absent, f.name)
		if l.Rest != "" && f.name == l.Rest {
			f.isRest, f.nullIsAbsent = true, true
			if f.scalar.typeName == "text" { // a program that rewrites the file may keep the metadata and drop the type
				f.scalar.append = appendJSON
			}
		}
	}
	return nil
}

func (r *Reader) warnf(format string, args ...any) {
	if r.warnings++; r.warnings <= maxWarnings {
		r.warn(fmt.Sprintf(format, args...))
	} else if r.warnings == maxWarnings+1 {
		r.warn("more columns have warnings like these")
	}
}

// Columns lists the members that the documents have.
func (r *Reader) Columns() (columns []Column) {
	for _, f := range r.root.children {
		if !f.isRest {
			columns = append(columns, Column{f.name, f.typeName()})
		}
	}
	return columns
}

// Close releases the decoders. It does not close the file.
func (r *Reader) Close() error {
	r.decompressor.close()
	return nil
}

// Next returns the next row, and io.EOF after the last.
func (r *Reader) Next() (Row, error) {
	if r.err == nil {
		if r.err = r.readRow(); r.err != nil && r.err != io.EOF {
			r.err = fmt.Errorf("row %d: %w", r.row, r.err)
		}
	}
	row := Row{Number: int(min(r.row, math.MaxInt)), Err: r.rowErr}
	if r.err != nil {
		return Row{}, r.err
	}
	if r.rowErr == nil {
		row.Document = bytes.Clone(r.document)
	}
	return row, nil
}

func (r *Reader) readRow() (err error) {
	defer recoverCorruption(&err)
	r.row++
	for r.remainingRows == 0 {
		if err := r.nextGroup(); err != nil {
			return err
		}
	}
	r.remainingRows--
	r.document, r.rowErr = append(r.document[:0], '{'), nil
	var rest []byte
	for _, f := range r.root.children {
		before := len(r.document)
		r.appendLabel(f, before > 1)
		start := len(r.document)
		if err := r.appendField(f, 0); err != nil {
			return err
		}
		if f.nullIsAbsent && string(r.document[start:]) == "null" {
			r.document = r.document[:before]
		} else if f.isRest {
			rest, r.document = bytes.Clone(r.document[start:]), r.document[:before]
		}
	}
	if r.document = append(r.document, '}'); rest != nil && r.rowErr == nil {
		r.document, r.rowErr = mergeRest(r.document, rest)
	}
	r.outputBytes += int64(len(r.document))
	return r.limits.Check(r.outputBytes)
}

func (r *Reader) nextGroup() error {
	for _, c := range r.root.columns {
		if c.entry < c.count || c.unreadEntries > 0 {
			return c.wrapError(corruptionf("it has more rows than it declares"))
		}
	}
	if len(r.groups) == 0 {
		return io.EOF
	}
	group := r.groups[0]
	r.groups, r.remainingRows = r.groups[1:], group.Rows
	if len(group.Chunks) != len(r.root.columns) {
		return corruptionf("a row group has %d columns, and the schema %d", len(group.Chunks), len(r.root.columns))
	}
	for i, c := range r.root.columns {
		if err := c.startChunk(group.Chunks[i]); err != nil {
			return c.wrapError(err)
		}
	}
	return nil
}

// mergeRest adds the JSON object of the overflow column (layout.Rest), which holds what the typed columns cannot represent. If
// another program has changed a typed column since the export, that column's value wins.
func mergeRest(document, rest []byte) ([]byte, error) {
	columns, err := parseJSON(document)
	if err != nil {
		return nil, err
	}
	others, err := parseJSON(rest)
	if err != nil {
		return nil, err
	}
	if others.Kind() != value.KindObject {
		return nil, fmt.Errorf("the column with the remaining members holds %s, not an object", others.Kind())
	}
	members := slices.Clone(columns.Members())
	for _, m := range others.Members() {
		i, found := slices.BinarySearchFunc(members[:columns.Len()], m, func(a, b value.Member) int { return strings.Compare(a.Name, b.Name) })
		if !found {
			members = append(members, m)
		} else if old := members[i].Value; old.Kind() == value.KindNumber && m.Value.Kind() == value.KindNumber && old.Float64() == m.Value.Float64() {
			members[i] = m // the same number in its original spelling, such as 1.50
		}
	}
	return value.AppendJSON(nil, value.Object(members...)), nil
}
