package spool

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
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

func TestManyLeasesLeaveTheReserve(t *testing.T) {
	t.Parallel()
	const reserve, above, piece = 512 << 20, 200 << 20, 128 << 10
	for leaveHalf, want := range map[bool]int64{false: reserve, true: reserve + above/2} {
		free := int64(reserve + above)
		folder := &Folder{Reserve: reserve, LeaveHalf: leaveHalf, freeBytes: func() int64 { return free }}
		leases := slices.Repeat([]Lease{{folder: folder, quota: 1 << 40}}, 256)
		if err := leases[0].Check(above + 1); !errors.Is(err, ErrNoSpace) {
			t.Errorf("more than is free: %v", err)
		}
		for i := 0; leases[i%len(leases)].Grow(piece) == nil; i++ {
			free -= piece
		}
		if free < want || free > want+2*spaceCheckBytes {
			t.Errorf("LeaveHalf %v: %d MiB are free, want about %d", leaveHalf, free>>20, want>>20)
		}
	}
}
