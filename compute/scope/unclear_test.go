package scope

import (
	"slices"
	"strings"
	"testing"
)

func TestPlaceholderNames(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string][]string{
		`{"subject":"s1of3:bob/s1of3:bare=ana;"}`:       {"ana"},
		"\x0fs1of3:bare=a%40b;\x0bs1of3:bare=;":         {"a@b", ""},
		"s1of3:bare=*0Y8; s1of3:bare=*!;":               {"я"},
		"s2of3:bare=ana; s1of3:bare=%; s1of3:bare=open": nil,
	} {
		if got := slices.Collect(PlaceholderNames("s1of3", []byte(stored))); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", stored, got, want)
		}
	}
}

func TestPlaceholderKeepsNamesOfAnyScript(t *testing.T) {
	t.Parallel()
	for name, fits := range map[string]bool{
		"температурный1датчик": true, strings.Repeat("温", 19) + "ab": true, strings.Repeat("a", 80): true,
		strings.Repeat("温", 20): false, strings.Repeat("a", 81): false,
	} {
		want := ""
		if fits {
			want = name
		}
		stored := "s1of3" + placeholderStart + encodeName(name) + placeholderEnd
		if got := slices.Collect(PlaceholderNames("s1of3", []byte(stored))); !slices.Equal(got, []string{want}) {
			t.Errorf("%q: got %q, want %q", stored, got, want)
		}
	}
}
