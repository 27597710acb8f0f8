package parquetfile

import (
	"fmt"

	"github.com/parquet-go/parquet-go/format"

	"github.com/selvedge-db/selvedge/value"
)

// The functions of this file build a document from the entries of the columns, as the Dremel paper describes.
// An entry is a repetition level, a definition level and, unless it is null, a value. The parameter rep is the repetition level
// that the next entry of each column below the field must have. f.rep and f.def are the levels of a value of f that is present.

func (r *Reader) appendLabel(f *field, comma bool) {
	if comma {
		r.document = append(r.document, ',')
	}
	r.document = append(r.document, f.label...)
}

// appendField appends null, a value or an array of values.
func (r *Reader) appendField(f *field, rep byte) error {
	if len(r.document) > r.limits.Row {
		return r.tooLongError()
	}
	switch f.repetition {
	case format.Repeated:
		return r.appendRepeated(f, rep, "[]", r.appendValue)
	case format.Optional:
		if skipped, err := f.skipMissing(rep); skipped || err != nil {
			r.document = append(r.document, "null"...)
			return err
		}
	}
	return r.appendValue(f, rep)
}

func (r *Reader) tooLongError() error {
	return fmt.Errorf("the row is longer than %d bytes; remove it from the file", r.limits.Row)
}

// skipMissing checks whether the field's next value is null or an empty list. If so, it consumes that entry from each of the field's columns.
func (f *field) skipMissing(rep byte) (skipped bool, err error) {
	if _, def, err := f.columns[0].levels(); err != nil || def >= f.def {
		return false, err
	}
	for _, c := range f.columns {
		if _, err := c.take(rep, f.def-1); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (r *Reader) appendRepeated(f *field, rep byte, brackets string, appendItem func(*field, byte) error) error {
	if skipped, err := f.skipMissing(rep); skipped || err != nil {
		r.document = append(r.document, brackets...)
		return err
	}
	r.document = append(r.document, brackets[0])
	for first := f.columns[0]; ; rep = f.rep {
		if err := appendItem(f, rep); err != nil {
			return err
		}
		more, err := first.hasNext()
		if err != nil {
			return err
		}
		if !more || first.reps[first.entry] != f.rep {
			r.document = append(r.document, brackets[1])
			return nil
		}
		r.document = append(r.document, ',')
	}
}

// appendValue appends one value that is known to be present.
func (r *Reader) appendValue(f *field, rep byte) error {
	switch f.shape {
	case shapeList, shapeWrapper:
		return r.appendField(f.children[0], rep)
	case shapeMap:
		return r.appendRepeated(f.children[0], rep, "{}", r.appendMapEntry)
	case shapeObject:
		r.document = append(r.document, '{')
		for i, child := range f.children {
			r.appendLabel(child, i > 0)
			if err := r.appendField(child, rep); err != nil {
				return err
			}
		}
		r.document = append(r.document, '}')
		return nil
	}
	c := f.columns[0]
	raw, err := c.take(rep, f.def)
	if err != nil {
		return err
	}
	if len(r.document)+len(raw) > r.limits.Row {
		return r.tooLongError()
	}
	if r.document, err = f.scalar.append(r.document, raw); err != nil {
		// The bytes of an invalid value count against the output limit too. Otherwise many rows that refer to one long,
		// invalid value in a dictionary could take unbounded time.
		r.document, r.outputBytes = append(r.document, "null"...), r.outputBytes+int64(len(raw))
		if r.rowErr == nil {
			r.rowErr = c.wrapError(err)
		}
		return r.limits.Check(r.outputBytes)
	}
	return nil
}

// appendMapEntry appends a member. A key that is not text is replaced by its
// JSON, as a string.
func (r *Reader) appendMapEntry(entry *field, rep byte) error {
	start := len(r.document)
	if err := r.appendField(entry.children[0], rep); err != nil {
		return err
	}
	if r.document[start] != '"' {
		r.document = value.AppendQuoted(r.document[:start], string(r.document[start:]))
	}
	if len(r.document) > r.limits.Row {
		return r.tooLongError()
	}
	if r.document = append(r.document, ':'); len(entry.children) == 1 {
		r.document = append(r.document, "null"...)
		return nil
	}
	return r.appendField(entry.children[1], rep)
}
