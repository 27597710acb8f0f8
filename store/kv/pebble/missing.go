package pebble

import (
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"

	"github.com/cockroachdb/pebble/v2"
)

// missingError is the Damage.Err of a store file that does not exist.
type missingError struct{}

func (missingError) Error() string { return "the file is missing" }
func (missingError) Unwrap() error { return fs.ErrNotExist }

// damageOf extracts the corrupt or missing file from a Pebble error. It returns false if the error identifies none.
func damageOf(err error) (Damage, bool) {
	if errors.Is(err, pebble.ErrDBNotPristine) { // without this marker the library expects a new store
		return Damage{"marker.format-version", missingError{}}, true
	}
	info := pebble.ExtractDataCorruptionInfo(err)
	if info == nil && !errors.Is(err, fs.ErrNotExist) && !pebble.IsCorruptionError(err) {
		return Damage{}, false
	}
	// The library gives the number of a missing table only as text.
	if m := regexp.MustCompile(`file (\d+) \(type sstable\) unknown to the objstorage provider`).FindStringSubmatch(err.Error()); m != nil {
		return Damage{m[1] + ".sst", missingError{}}, true
	}
	if info == nil {
		return Damage{}, false
	}
	return Damage{filepath.Base(info.Path), info.Details}, true
}
