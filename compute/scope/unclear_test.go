package scope

import (
	"slices"
	"testing"
)

func TestPlaceholderNames(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string][]string{
		`{"subject":"s1of3:bob/s1of3:bare=ana;"}`:       {"ana"},
		"\x0fs1of3:bare=a%40b;\x0bs1of3:bare=;":         {"a@b", ""},
		"s2of3:bare=ana; s1of3:bare=%; s1of3:bare=open": nil,
	} {
		if got := slices.Collect(PlaceholderNames("s1of3", []byte(stored))); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", stored, got, want)
		}
	}
}
