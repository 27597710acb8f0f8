package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"slices"

	"github.com/selvedge-db/selvedge/rowfile"
)

// emptyHash is the hash of no rows.
const emptyHash = 1

// extendHash adds the hashes of rows to the running hash. A hash of 0 means unknown in importState.Seen, and stays 0.
func extendHash(hash uint64, sums ...uint64) uint64 {
	for _, sum := range sums {
		if hash == 0 {
			return 0
		}
		hash = (bits.RotateLeft64(hash, 5) ^ sum) * 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	}
	return hash
}

// openReader returns a reader at the first row that is still to be imported. It refuses an input whose earlier rows differ
// from those that were imported.
func (s *importState) openReader(in *input, o rowfile.Options) (*rowfile.Reader, error) {
	if s.Reading != nil && o.Sheet == "" {
		o.Sheet = s.Reading.Sheet
	}
	source, err := in.open(o)
	if err == nil && s.Reading != nil && reuseReadSettings(&o, *s.Reading, source.Detected()) {
		_ = source.Close() // it was only read
		source, err = in.open(o)
	}
	if err != nil {
		return nil, err
	}
	detected := source.Detected()
	if s.resumed {
		if err := s.seek(in, o, source); err != nil {
			_ = source.Close()
			return nil, err
		}
	}
	s.Reading = &detected
	return source, nil
}

// reuseReadSettings sets the options that make a corrected file parse as before, unless the user
// has set them, and reports whether it set any. An editor may change the encoding and the
// delimiter, which the row hashes then verify.
func reuseReadSettings(o *rowfile.Options, before, current rowfile.Detected) (changed bool) {
	if o.Decimal == "" && before.Decimal != "" && before.Decimal != current.Decimal {
		o.Decimal, changed = before.Decimal, true
	}
	if len(before.Columns) != len(current.Columns) {
		return changed
	}
	settable := []string{rowfile.Text, rowfile.Number, rowfile.Boolean, rowfile.DecimalComma, rowfile.Date, rowfile.Mixed}
	types := map[string]string{}
	for i, c := range before.Columns {
		if c.Name == current.Columns[i].Name && c.Type != current.Columns[i].Type && slices.Contains(settable, c.Type) && o.Types[c.Name] == "" {
			types[c.Name] = c.Type
		}
	}
	if len(types) == 0 {
		return changed
	}
	maps.Copy(types, o.Types)
	o.Types = types
	return true
}

// seek moves the source past the rows that earlier runs have imported.
func (s *importState) seek(in *input, o rowfile.Options, source *rowfile.Reader) error {
	sameName := func(a, b rowfile.Column) bool { return a.Name == b.Name }
	if s.edited && s.Reading != nil && !slices.EqualFunc(s.Reading.Columns, source.Detected().Columns, sameName) {
		return s.inputChangedError(in.name)
	}
	// An earlier release also counted rows that held only separators or a
	// repeated header, and did not hash rows in flight.
	unhashed := s.fromOlderRelease && source.Detected().Format == rowfile.CSV && (s.Seen == 0 || s.Sent > s.Rows)
	if relocate := s.edited || s.fromOlderRelease && len(s.Ahead.Sums) > 0 && s.Sent <= s.Rows; relocate || unhashed {
		second, err := in.open(o)
		if err != nil {
			return err
		}
		defer func() { _ = second.Close() }() // it was only read
		if unhashed && !s.hasRowPerLine(second, len(o.Columns) == 0) || !unhashed && !s.relocate(second) {
			return s.mismatchError(in.name)
		}
	}
	hash := uint64(emptyHash)
	for range s.Rows {
		row, err := source.Next()
		if errors.Is(err, io.EOF) {
			return s.mismatchError(in.name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", in.name, in.changedOr(err))
		}
		hash = extendHash(hash, row.Sum)
	}
	if s.Seen != 0 && hash != s.Seen {
		return s.mismatchError(in.name)
	}
	return nil
}

// hasRowPerLine reports whether rows and lines correspond one to one, in which case all releases count the rows alike.
// It checks only the rows that may have been imported and are not covered by the hash s.Seen.
func (s *importState) hasRowPerLine(source *rowfile.Reader, header bool) bool {
	line := 0
	if header {
		line = 1
	}
	for index := range max(s.Rows, s.Sent, s.Ahead.To) {
		row, err := source.Next()
		if err != nil {
			return errors.Is(err, io.EOF)
		}
		if covered := s.Seen != 0 && index < s.Rows; !covered && row.Line != line+1 {
			return false
		}
		line = row.Line
	}
	return true
}

// mismatchError returns the error for an input whose rows differ from those imported.
func (s *importState) mismatchError(input string) error {
	next := fmt.Sprintf("empty the collection %s, remove %s and start from the beginning", s.Target.Collection, s.file)
	switch {
	case s.edited:
		return s.inputChangedError(input)
	case s.fromOlderRelease:
		return fmt.Errorf("an earlier version of selvedge began the import of %s and may have counted its rows differently: resume with that version, or %s", input, next)
	}
	return fmt.Errorf("these options read other rows from %s than were imported: give the options of the first run, or %s", input, next)
}

// relocate reports whether an edited input still has all imported rows. Those before Rows
// must be at the same indexes. Later ones may have moved, because bad rows may have been
// removed; it records their new indexes in s.Ahead.
func (s *importState) relocate(source *rowfile.Reader) bool {
	hash := uint64(emptyHash)
	for range s.Rows {
		row, err := source.Next()
		if err != nil {
			return false
		}
		hash = extendHash(hash, row.Sum)
	}
	unmatched, missing := map[uint64]int{}, 0
	for i, sum := range s.Ahead.Sums {
		if s.Ahead.has(s.Rows + int64(i)) {
			unmatched[sum]++
			missing++
		}
	}
	var found importedAhead
	for index := s.Rows; missing > 0; index++ {
		row, err := source.Next()
		if err != nil || index >= s.Ahead.To+maxBatchRows {
			return false
		}
		found.To, found.Sums = index+1, append(found.Sums, row.Sum)
		if unmatched[row.Sum] > 0 {
			unmatched[row.Sum]--
			missing--
		} else {
			found.Refused = append(found.Refused, index)
		}
	}
	s.Ahead = found
	return hash == s.Seen
}

// inputChangedError returns the error for an edited input whose imported rows cannot be identified.
func (s *importState) inputChangedError(input string) error {
	return fmt.Errorf("%s has changed since the import that is to be resumed, and not only in its bad rows: put the earlier rows back, "+
		"or empty the collection %s, remove %s and start from the beginning", input, s.Target.Collection, s.file)
}
