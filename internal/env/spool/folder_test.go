package spool

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestLeasesShareTheQuotaOfTheirOwner(t *testing.T) {
	t.Parallel()
	folder := &Folder{Path: filepath.Join(t.TempDir(), "spool")}
	lease := func(owner string) *Lease {
		l, err := folder.Lease(owner, 10)
		if err != nil {
			t.Fatal(err)
		}
		return l
	}
	first, second := lease("a"), lease("a")
	if err := errors.Join(first.Grow(6), lease("b").Grow(10), second.Grow(4)); err != nil {
		t.Fatal(err)
	}
	if err := second.Grow(1); !errors.Is(err, ErrQuota) {
		t.Errorf("beyond the quota: %v", err)
	}
	first.Release()
	if err := second.Grow(6); err != nil {
		t.Errorf("after a release: %v", err)
	}
}

func TestClearRemovesOnlyTemporaryFiles(t *testing.T) {
	t.Parallel()
	folder := &Folder{Path: t.TempDir()}
	err := errors.Join(os.WriteFile(filepath.Join(folder.Path, namePrefix+"1"), nil, 0o600), os.WriteFile(filepath.Join(folder.Path, "notes"), nil, 0o600), folder.Clear())
	if left, _ := os.ReadDir(folder.Path); err != nil || len(left) != 1 || left[0].Name() != "notes" {
		t.Errorf("left: %v, %v", left, err)
	}
}
