package http

import (
	"maps"
	"net/url"
	"slices"
	"testing"
	"unicode/utf8"
)

// FuzzParseQuery compares with the standard library, for the query strings that it accepts.
func FuzzParseQuery(f *testing.F) {
	for _, raw := range []string{"a=1&a=2&b", "x=a+b%20c%2B", "=&&=%41", "z=100%", "%4"} {
		f.Add(raw)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		got := parseQuery(raw)
		want, err := url.ParseQuery(raw)
		if plain, _ := url.QueryUnescape(raw); err == nil && utf8.ValidString(plain) && !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("%q: %q, want %q", raw, got, want)
		}
	})
}
