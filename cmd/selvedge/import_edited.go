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

// extendHash adds row hashes to the hash of the rows before the resume position (importState.PrefixHash). A resumed import uses it to
// verify that an edited file still begins with the same rows. A hash of 0 means unknown, and stays 0.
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
	if s.DetectedFormat != nil && o.Sheet == "" {
		o.Sheet = s.DetectedFormat.Sheet
	}
	source, err := in.open(o)
	if err == nil && s.DetectedFormat != nil && reuseReadSettings(&o, *s.DetectedFormat, source.Detected()) {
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
	s.DetectedFormat = &detected
	return source, nil
}

// reuseReadSettings copies the first run's decimal sign and column types into o, unless the user has set them, so that a
// corrected file parses as before. It reports whether o changed. Encoding and delimiter are not copied: an editor may change
// them, and the row hashes verify the result.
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

// seek moves the source past the s.Rows rows that earlier runs have handled. The rows from there up to s.SentEnd were sent but
// got no reply, and s.Ahead lists later rows that are known to be imported.
func (s *importState) seek(in *input, o rowfile.Options, source *rowfile.Reader) error {
	sameName := func(a, b rowfile.Column) bool { return a.Name == b.Name }
	if s.edited && s.DetectedFormat != nil && !slices.EqualFunc(s.DetectedFormat.Columns, source.Detected().Columns, sameName) {
		return s.inputChangedError(in.name)
	}
	// An earlier release also counted rows that held only separators or a
	// repeated header, and did not hash rows in flight.
	unhashed := s.fromOlderRelease && source.Detected().Format == rowfile.CSV && (s.PrefixHash == 0 || s.SentEnd > s.Rows)
	if relocate := s.edited || s.fromOlderRelease && len(s.Ahead.RowHashes) > 0 && s.SentEnd <= s.Rows; relocate || unhashed {
		checkReader, err := in.open(o)
		if err != nil {
			return err
		}
		defer func() { _ = checkReader.Close() }() // it was only read
		if unhashed && !s.hasRowPerLine(checkReader, len(o.Columns) == 0) || !unhashed && !s.relocate(checkReader) {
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
	if s.PrefixHash != 0 && hash != s.PrefixHash {
		return s.mismatchError(in.name)
	}
	return nil
}

// hasRowPerLine reports whether rows and lines correspond one to one, in which case all releases count the rows alike. It
// checks only the rows that may have been imported and are not covered by s.PrefixHash.
func (s *importState) hasRowPerLine(source *rowfile.Reader, header bool) bool {
	line := 0
	if header {
		line = 1
	}
	for index := range max(s.Rows, s.SentEnd, s.Ahead.To) {
		row, err := source.Next()
		if err != nil {
			return errors.Is(err, io.EOF)
		}
		if covered := s.PrefixHash != 0 && index < s.Rows; !covered && row.Line != line+1 {
			return false
		}
		line = row.Line
	}
	return true
}

// mismatchError returns the error for an input whose rows differ from those imported.
func (s *importState) mismatchError(input string) error {
	advice := fmt.Sprintf("empty the collection %s, remove %s and start from the beginning", s.Target.Collection, s.file)
	switch {
	case s.edited:
		return s.inputChangedError(input)
	case s.fromOlderRelease:
		return fmt.Errorf("an earlier version of selvedge began the import of %s and may have counted its rows differently: resume with that version, or %s", input, advice)
	}
	return fmt.Errorf("these options read different rows from %s than were imported: give the options of the first run, or %s", input, advice)
}

// relocate reports whether an edited input still has all imported rows. Rows before s.Rows, the resume position, must be at the
// same indexes. Rows that were imported beyond it (s.Ahead) may have moved, because the user may have removed bad rows;
// relocate records their new indexes.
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
	for i, sum := range s.Ahead.RowHashes {
		if s.Ahead.isImported(s.Rows + int64(i)) {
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
		found.To, found.RowHashes = index+1, append(found.RowHashes, row.Sum)
		if unmatched[row.Sum] > 0 {
			unmatched[row.Sum]--
			missing--
		} else {
			found.Refused = append(found.Refused, index)
		}
	}
	s.Ahead = found
	return hash == s.PrefixHash
}

// inputChangedError returns the error for an edited input whose imported rows cannot be identified.
func (s *importState) inputChangedError(input string) error {
	return fmt.Errorf("%s has changed since the import that is to be resumed, and not only in its bad rows: put the earlier rows back, "+
		"or empty the collection %s, remove %s and start from the beginning", input, s.Target.Collection, s.file)
}
