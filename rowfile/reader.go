package rowfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Input is a file, a pipe or the body of a request.
type Input struct {
	// Name is the name of the file, if there is one. Its extension is a hint at
	// the format.
	Name string
	// Stream provides the bytes once, from the beginning. If it is nil, they are
	// read from At.
	Stream io.Reader
	// At provides random access to the same Size bytes; it is nil for pipes and
	// request bodies. With it, Open may read the whole input beforehand to detect
	// the encoding and the types of the columns.
	At   io.ReaderAt
	Size int64
	// TempDir is where a stream is spooled if its format must be read from the
	// end.
	TempDir string

	// reopen returns a new reader from the beginning. It is set for the content of an archive or a compressed file, which has no At.
	reopen func() (io.Reader, error)
}

// headSize is the number of bytes that identify the kind of an input.
const headSize = 512

// peek returns the first bytes, which stay in the Stream.
func (in *Input) peek() ([]byte, error) {
	head, err := io.ReadAll(io.LimitReader(in.Stream, headSize))
	if len(head) < headSize { // a terminal would wait for a second end of input
		in.Stream = bytes.NewReader(head)
	} else {
		in.Stream = io.MultiReader(bytes.NewReader(head), in.Stream)
	}
	return head, err
}

// newReader returns a reader from the beginning, without moving the Stream. The
// reader is nil if the input can be read only once.
func (in *Input) newReader() (io.Reader, error) {
	switch {
	case in.At != nil:
		return io.NewSectionReader(in.At, 0, in.Size), nil
	case in.reopen != nil:
		return in.reopen()
	}
	return nil, nil
}

// Reader reads the rows of an input.
type Reader struct {
	source   Source
	detected Detected
	warnings []string
	review   *Review     // nil unless the options ask for it
	closers  []io.Closer // closed last to first
	// containers are the compressions and archives around the rows, outermost
	// first.
	containers []string

	skipped      *skippedLines // nil unless lines above the header could be rows
	headerChosen bool          // Options.SkipLines is set
}

// Open detects the settings that the options leave unset, and starts reading.
// The caller closes the Reader, and then the input.
func Open(in Input, o Options) (*Reader, error) {
	if in.Stream == nil {
		in.Stream = io.NewSectionReader(in.At, 0, in.Size)
	}
	r := &Reader{headerChosen: o.SkipLines != nil}
	if err := r.open(in, o); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	if o.Review {
		r.review = NewReview(r.detected.Format, o.Fields, func(warning string) { r.warnf("%s", warning) })
	}
	return r, nil
}

// Next gives the next row, and io.EOF after the last.
func (r *Reader) Next() (Row, error) {
	row, err := r.source.Next()
	switch {
	case r.review == nil:
	case err == nil && row.Err == nil:
		r.review.Add(row.Document, row.Line)
	case errors.Is(err, io.EOF):
		r.review.End()
	}
	return row, err
}

// Detected says how the input is read.
func (r *Reader) Detected() Detected { return r.detected }

// Warnings returns messages about data that may have been misread. The list
// only grows, and is complete after io.EOF.
func (r *Reader) Warnings() []string { return slices.Clone(r.warnings) }

func (r *Reader) warnf(format string, args ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, args...))
}

// Close releases temporary files and decoders. It does not close the input.
func (r *Reader) Close() error {
	var err error
	for _, closer := range slices.Backward(r.closers) {
		err = errors.Join(err, closer.Close())
	}
	r.closers = nil
	return err
}

// Detected describes how an input is read, whether the settings came from
// options or from the content.
type Detected struct {
	Format      string   `json:"format"`
	Compression string   `json:"compression,omitempty"`
	Encoding    string   `json:"encoding,omitempty"`
	Delimiter   string   `json:"delimiter,omitempty"`
	Decimal     string   `json:"decimal,omitempty"`
	HeaderLine  int      `json:"headerLine,omitempty"`
	Sheet       string   `json:"sheet,omitempty"`
	Columns     []Column `json:"columns,omitempty"`
	// LinesAboveHeader and LinesAboveRows are set with HeaderLine. Like Options.SkipLines, they do not count a leading "sep=" line.
	LinesAboveHeader int `json:"linesAboveHeader,omitempty"`
	LinesAboveRows   int `json:"linesAboveRows,omitempty"`
	// SheetWidth is the number of names that Options.Columns needs for the first rows of a sheet. It counts from column A, and
	// includes the empty columns that Columns omits.
	SheetWidth int `json:"sheetWidth,omitempty"`
}

// Column is a column of a table and the type of its values.
type Column struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// maxShownColumns is the number of columns that Detected.String names.
const maxShownColumns = 20

// String returns a one-line summary for users.
func (d Detected) String() string {
	parts := []string{d.Format}
	add := func(format, value string) {
		if value != "" {
			parts = append(parts, fmt.Sprintf(format, value))
		}
	}
	add("%s", d.Compression)
	add("sheet %q", d.Sheet)
	add("%s", d.Encoding)
	add("delimiter %q", d.Delimiter)
	add("decimal sign %q", d.Decimal)
	if d.HeaderLine > 0 {
		parts = append(parts, fmt.Sprintf("header in line %d", d.HeaderLine))
	}
	line := strings.Join(parts, ", ")
	if len(d.Columns) == 0 {
		return line
	}
	var columns []string
	for _, c := range d.Columns[:min(len(d.Columns), maxShownColumns)] {
		columns = append(columns, fmt.Sprintf("%q %s", c.Name, c.Type))
	}
	if omitted := len(d.Columns) - maxShownColumns; omitted > 0 {
		columns = append(columns, fmt.Sprintf("and %d more", omitted))
	}
	return line + "; columns: " + strings.Join(columns, ", ")
}
