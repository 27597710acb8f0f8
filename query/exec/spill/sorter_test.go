package spill

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/spool"
)

// fixedBudget allows limit bytes, and stops the work at step stopAt.
type fixedBudget struct{ limit, held, steps, stopAt int64 }

var errStopped = errors.New("stopped")

func (b *fixedBudget) Share() int64                    { return b.limit }
func (b *fixedBudget) MustSpill(held, more int64) bool { return held+more > b.limit }
func (b *fixedBudget) Shrink(n int64)                  { b.held -= n }

func (b *fixedBudget) Grow(n int64) error {
	if b.held += n; b.held > b.limit {
		return errors.New("over the budget")
	}
	return nil
}

func (b *fixedBudget) Step() error {
	if b.steps++; b.steps == b.stopAt {
		return errStopped
	}
	return nil
}

func newSpace(t *testing.T) *Space {
	s := &Space{Config: Config{Folder: &spool.Folder{Path: t.TempDir()}, Quota: 16 << 20}}
	t.Cleanup(s.Close)
	return s
}

// addRandom adds records with equal keys, long common prefixes, and a few payloads that exceed the buffers.
func addRandom(t *testing.T, s *Sorter) (records [][2][]byte) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 3000 {
		key := fmt.Appendf(nil, "%s%d.", strings.Repeat("k", []int{0, 6, 7, 150}[r.IntN(4)]), r.IntN(1<<r.IntN(12)))
		payload := fmt.Append(nil, i)
		if i%1000 == 999 {
			payload = bytes.Repeat(payload, 5000)
		}
		if err := s.Add(key, payload); err != nil {
			t.Fatal(err)
		}
		records = append(records, [2][]byte{key, payload})
	}
	return records
}

func TestSorterIsStableWithinItsBudget(t *testing.T) {
	t.Parallel()
	for limit, passes := range map[int64]int64{1 << 20: 0, 64 << 10: 1, 16 << 10: 2} {
		space, budget := newSpace(t), &fixedBudget{limit: limit}
		s := space.NewSorter(Sort, budget)
		want := addRandom(t, s)
		slices.SortStableFunc(want, func(a, b [2][]byte) int { return bytes.Compare(a[0], b[0]) })
		if err := s.Finish(); err != nil {
			t.Fatal(err)
		}
		for i, w := range append(want, [2][]byte{}) {
			if key, payload, _, err := s.Next(); err != nil || !bytes.Equal(key, w[0]) || !bytes.Equal(payload, w[1]) {
				t.Fatalf("limit %d, record %d: %s %.10s, %v; want %s %.10s", limit, i, key, payload, err, w[0], w[1])
			}
		}
		if got := space.Written().Total() / s.bytes; got != passes {
			t.Errorf("limit %d: the records were written %d times, want %d", limit, got, passes)
		}
		if s.Close(); budget.held != 0 || len(space.files) > 0 {
			t.Errorf("limit %d: %d bytes and %d files are left", limit, budget.held, len(space.files))
		}
	}
}

func TestMergeCanBeCancelled(t *testing.T) {
	t.Parallel()
	space, budget := newSpace(t), &fixedBudget{limit: 16 << 10, stopAt: 4000}
	s := space.NewSorter(Sort, budget)
	addRandom(t, s)
	if err := s.Finish(); !errors.Is(err, errStopped) || budget.steps != budget.stopAt {
		t.Errorf("%v after %d steps", err, budget.steps)
	}
	if space.Close(); !space.Available(space.Quota) {
		t.Error("files are left")
	}
}

type residency struct{ allowed bool }

func (r *residency) MaySpill() bool { return r.allowed }

// A query can reach a region through a reference after it has begun to spill.
func TestResidencyStopsOpenFiles(t *testing.T) {
	t.Parallel()
	space, r := newSpace(t), &residency{allowed: true}
	space.Residency = r
	s := space.NewSorter(Sort, &fixedBudget{limit: 64 << 10})
	addRandom(t, s)
	before := space.Written()
	r.allowed = false
	if err := s.Finish(); !errors.Is(err, ErrResidency) || space.Written() != before {
		t.Errorf("%v; written %v, then %v", err, before, space.Written())
	}
}
