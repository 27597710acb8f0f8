package live

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestChanges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		old, now []string
		want     []Splice
	}{
		{"nothing", []string{"a", "b"}, []string{"a", "b"}, nil},
		{"first result", nil, []string{"a"}, []Splice{{0, 0, []string{"a"}}}},
		{"one row", []string{"a", "b", "c"}, []string{"a", "x", "c"}, []Splice{{1, 1, []string{"x"}}}},
		{"two places", []string{"a", "b", "c", "d", "e"}, []string{"x", "b", "c", "d", "y"}, []Splice{{0, 1, []string{"x"}}, {4, 1, []string{"y"}}}},
		{"to the front", []string{"a", "b", "c"}, []string{"c", "a", "b"}, []Splice{{0, 0, []string{"c"}}, {3, 1, []string{}}}},
		{"equal rows", []string{"a", "a", "a"}, []string{"a", "a"}, []Splice{{2, 1, []string{}}}},
		{"all gone", []string{"a", "b"}, nil, []Splice{{0, 2, nil}}},
	} {
		got := Diff(c.old, c.now)
		if fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestAppliedChangesGiveNewResult(t *testing.T) {
	t.Parallel()
	random := env.Seeded(1)
	pick := func(n int) int { return int(random.Uint64() % uint64(n)) }
	for range 5000 {
		old := make([]string, pick(12))
		for i := range old {
			old[i] = fmt.Sprint(pick(8))
		}
		now, edits := slices.Clone(old), pick(4)
		for range edits {
			at := pick(len(now) + 1)
			if len(now) > at && pick(2) == 0 {
				now = slices.Delete(now, at, at+1)
			} else {
				now = slices.Insert(now, at, fmt.Sprint(pick(8)))
			}
		}
		changes := Diff(old, now)
		if got := Apply(slices.Clone(old), changes); !slices.Equal(got, now) {
			t.Fatalf("%v with %v gives %v, want %v", old, changes, got, now)
		}
		if edits == 0 && len(changes) > 0 {
			t.Fatalf("%v has not changed and has changes %v", old, changes)
		}
	}
}
