//go:build unix

package main

import (
	"io"
	"os"
	"testing"
)

func TestOutputKeepsPermissions(t *testing.T) {
	t.Parallel()
	for _, mode := range []os.FileMode{0o600, 0o664} {
		file := write(t, "a.jsonl", "old")
		if err := os.Chmod(file, mode); err != nil {
			t.Fatal(err)
		}
		check := func(name string) {
			if info, err := os.Stat(name); err != nil {
				t.Error(err)
			} else if info.Mode() != mode {
				t.Errorf("%s has mode %s, want %s", name, info.Mode(), mode)
			}
		}
		if err := (&app{}).toFile(file, func(io.Writer) error { check(file + ".unfinished"); return nil }); err != nil {
			t.Fatal(err)
		}
		check(file)
	}
}
