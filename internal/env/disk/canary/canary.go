// Package canary lets tests prove that data is absent from the disk. A test writes marker strings (canaries), has them erased, for
// example, and searches the data folder of the Pebble store. It should first find its canaries, as a positive control.
//
// The search covers file names and raw bytes, write-ahead logs and manifests without their block headers, and the decompressed
// contents of SSTables, including overwritten versions and the keys of deletions.
package canary

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Match is the occurrence of a canary in a file.
type Match struct {
	File, Canary string
	Records      []string // of a table: the first ones with the canary, each as its key, sequence number and the beginning of its value
}

const maxRecords = 8

// Search returns the matches in a folder and its subfolders. The store may be running; the search restarts if a file is deleted under it.
func Search(folder string, canaries ...string) ([]Match, error) {
	return SearchIn(disk.Real(), folder, canaries...)
}

// SearchIn is Search on another disk, such as the decrypting one of an encrypted store.
func SearchIn(files disk.FS, folder string, canaries ...string) (matches []Match, err error) {
	const attempts = 100
	for range attempts {
		s := search{files: files, canaries: canaries}
		if err = s.scanPath(folder); !errors.Is(err, fs.ErrNotExist) {
			return s.matches, err
		}
	}
	return nil, err
}

type search struct {
	files    disk.FS
	canaries []string
	matches  []Match
}

// match returns the match of a canary in a file, which it adds if necessary.
func (s *search) match(file, canary string) *Match {
	i := slices.IndexFunc(s.matches, func(m Match) bool { return m.File == file && m.Canary == canary })
	if i < 0 {
		i, s.matches = len(s.matches), append(s.matches, Match{File: file, Canary: canary})
	}
	return &s.matches[i]
}

func (s *search) scanBytes(file string, data []byte) {
	for _, canary := range s.canaries {
		if bytes.Contains(data, []byte(canary)) {
			s.match(file, canary)
		}
	}
}

func (s *search) scanRecord(file string, key sstable.InternalKey, value []byte) {
	for _, canary := range s.canaries {
		if !bytes.Contains(key.UserKey, []byte(canary)) && !bytes.Contains(value, []byte(canary)) {
			continue
		}
		if m := s.match(file, canary); len(m.Records) < maxRecords {
			m.Records = append(m.Records, fmt.Sprintf("%.100q#%d=%.400q", key.UserKey, key.SeqNum(), value))
		}
	}
}

func (s *search) scanPath(path string) error {
	if s.files.PathBase(path) == "LOCK" { // closing it would release the lock of a store in this process
		return nil
	}
	info, err := s.files.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return s.scanFile(path)
	}
	names, err := s.files.List(path)
	for _, name := range names {
		child := s.files.PathJoin(path, name)
		s.scanBytes(child, []byte(name))
		err = errors.Join(err, s.scanPath(child))
	}
	return err
}

// Each block of a log or a manifest begins with a header, which may interrupt a canary.
const blockBytes, manifestHeader, logHeader = 32 << 10, 7, 19

// tableMagic ends a table that is completely written.
const tableMagic = "\xf0\x9f\xaa\xb3\xf0\x9f\xaa\xb3"

func (s *search) scanFile(path string) error {
	f, err := s.files.Open(path)
	if err != nil {
		return err
	}
	data, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	s.scanBytes(path, data)
	switch name := s.files.PathBase(path); {
	case strings.HasSuffix(name, ".log"):
		s.scanBytes(path, withoutHeaders(data, logHeader))
	case strings.HasPrefix(name, "MANIFEST-"):
		s.scanBytes(path, withoutHeaders(data, manifestHeader))
	case strings.HasSuffix(name, ".blob"):
		return fmt.Errorf("%s is a blob file, which the search cannot decode", path)
	case bytes.HasSuffix(data, []byte(tableMagic)):
		return s.scanTable(path, data)
	}
	return nil
}

func withoutHeaders(data []byte, header int) (joined []byte) {
	for block := range slices.Chunk(data, blockBytes) {
		joined = append(joined, block[min(header, len(block)):]...)
	}
	return joined
}

func (s *search) scanTable(path string, data []byte) (err error) {
	readable, err := sstable.NewSimpleReadable(vfs.NewMemFile(data))
	if err != nil {
		return err
	}
	r, err := sstable.NewReader(context.Background(), readable, sstable.ReaderOptions{})
	if err != nil {
		return fmt.Errorf("decode %s: %w", path, err)
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for pair := it.First(); pair != nil; pair = it.Next() { // range tombstones are not compressed, so the raw search has seen them
		value, _, err := pair.Value(nil)
		if err != nil {
			return err
		}
		s.scanRecord(path, pair.K, value)
	}
	return it.Error()
}
