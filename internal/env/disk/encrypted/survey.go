package encrypted

import (
	"errors"
	"io/fs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Survey describes how much of a folder is encrypted. Making one needs no key.
type Survey struct {
	Key   string // name of the location's key that opens the folder; empty when nothing is encrypted
	Files Amount // encrypted with a current data key
	Old   Amount // encrypted with an old data key
	Plain Amount // in plain text
}

// Amount is a number of files and their size together.
type Amount struct {
	Files int   `json:"files"`
	Bytes int64 `json:"bytes"`
}

func (a *Amount) add(size int64) {
	a.Files++
	a.Bytes += size
}

// SurveyFolder surveys the files of a folder that include accepts.
func SurveyFolder(f disk.FS, dir string, include func(name string) bool) (Survey, error) {
	var s Survey
	record, err := readRing(f, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, err
	}
	old := map[uint32]bool{}
	for _, key := range record.Keys {
		s.Key, old[key.Number] = key.Under, key.Old
	}
	err = eachFile(f, dir, func(name string, number uint32, size int64) error {
		switch {
		case size == 0 || !include(f.PathBase(name)):
		case number == 0:
			s.Plain.add(size)
		case old[number]:
			s.Old.add(size)
		default:
			s.Files.add(size)
		}
		return nil
	})
	return s, err
}
