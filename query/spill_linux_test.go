package query_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
)

// Files without names vanish in a crash, and their blocks reveal nothing.
func TestSpilledFilesAreUnnamedAndEncrypted(t *testing.T) {
	t.Parallel()
	b, space := newSpillBed(t, 32<<20)
	b.start(b.paged(largeSort, false)) // keeps a result on disk
	if err := b.start(b.paged(largeSort, true)).Prefetch(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if named, err := os.ReadDir(space.Folder.Path); err != nil || len(named) > 0 {
		t.Errorf("in the folder: %v, %v", named, err)
	}
	open, _ := filepath.Glob("/proc/self/fd/*")
	files := 0
	for _, link := range open {
		if target, _ := os.Readlink(link); strings.Contains(target, t.Name()) {
			files++
			// The rows are so alike that even their compressed blocks repeat, unless they are encrypted.
			//lint:ignore SA1019 This is the codec of the blocks.
			if stored, err := os.ReadFile(link); len(stored) < 10_000 || len(s2.Encode(nil, stored)) < len(stored) {
				t.Errorf("%s has %d bytes: %.40q, %v", target, len(stored), stored, err)
			}
		}
	}
	if files != 2 {
		t.Errorf("%d files are open, want one of a result and one of a sort", files)
	}
}
