package xlsx

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestSharedStringsSpillToAFile(t *testing.T) {
	t.Parallel()
	const memory = 100
	s := newSharedStrings(TempStorage{Dir: t.TempDir(), Reserve: func(int) error { return nil }}, memory)
	text := func(i int64) string { return strings.Repeat(fmt.Sprint(i), int(i%7)) }
	for i := range int64(1000) {
		if err := s.add([]byte(text(i))); err != nil {
			t.Fatal(err)
		}
	}
	if held := len(s.texts.head) + len(s.texts.tail) + len(s.ends.head) + len(s.ends.tail); held > 5*memory {
		t.Errorf("%d bytes are in memory", held)
	}
	for i := range s.count {
		if got, err := s.get(i); err != nil || got != text(i) {
			t.Fatalf("string %d: %q, %v", i, got, err)
		}
	}
	if err := s.close(); err != nil {
		t.Error(err)
	}
}

func TestSharedStringsAskForDiskSpace(t *testing.T) {
	t.Parallel()
	full := errors.New("full")
	s := newSharedStrings(TempStorage{Dir: t.TempDir(), Reserve: func(int) error { return full }}, 8)
	if err := s.add([]byte("in memory")); err != nil {
		t.Fatal(err)
	}
	if err := s.add([]byte("on the disk")); !errors.Is(err, full) {
		t.Errorf("spilling to a full disk: %v", err)
	}
}
