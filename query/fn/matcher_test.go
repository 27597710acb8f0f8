package fn

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestMatcherResumesAfterAnyMatch(t *testing.T) {
	t.Parallel()
	const text = "aab Ab\n\naä€a\xff\xe2\x82a) a),b\nba"
	for _, pattern := range []string{
		``, `a*`, `a*?`, `(a)|(b)`, `.`, `$`, `^a|b`, `(?m)^`, `(?m)^.|$`, `\b`, `\B`, `\B.`, `(?i)\b(a)(x)?`, `\b\Qa)`,
		`\b|[^a]*`, `(?U)\b.+`, `\b(a){0}`, strings.Repeat("(", 999) + `\b` + strings.Repeat(")", 999),
	} {
		re := regexp.MustCompile(pattern)
		want := re.FindAllStringSubmatchIndex(text, -1)
		for n := range want {
			m := matcher{re: re, text: text, batch: want[:n+1], more: true}
			var got [][]int
			for match := m.next(nil); match != nil; match = m.next(nil) {
				got = append(got, match)
			}
			if !slices.EqualFunc(got, want, slices.Equal) {
				t.Errorf("%.20q after match %d: got %v, want %v", pattern, n, got, want)
			}
		}
	}
}

// Functions that find many matches count only their result against the query's memory limit.
func TestManyMatchesAreChargedOnlyForTheResult(t *testing.T) {
	t.Parallel()
	const n = 7000
	text, comma := value.String(strings.Repeat("a,", n-1)+"a"), value.String(",")
	parts := value.Array(slices.Repeat([]value.Value{value.String("a")}, n)...)
	for _, c := range []struct {
		name  string
		args  []value.Value
		want  value.Value
		bytes int
	}{
		{"SPLIT", []value.Value{text, comma}, parts, n * valueBytes},
		{"REGEX_SPLIT", []value.Value{text, comma}, parts, n * valueBytes},
		{"REGEX_REPLACE", []value.Value{text, value.String(`\b(a)`), value.String("$1")}, text, 0},
		{"REGEX_REPLACE", []value.Value{comma, comma, value.String("$0-$0-$0")}, value.String(",-,-,"), 10},
	} {
		charged := 0
		got := Call(&Context{Grow: func(bytes int) error { charged += bytes; return nil }}, c.name, c.args)
		if got.String() != c.want.String() || charged != c.bytes {
			t.Errorf("%s = %.40s for %d bytes, want %.40s for %d", c.name, got, charged, c.want, c.bytes)
		}
	}
}
