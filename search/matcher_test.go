package search

import (
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func randomWord(r *rand.Rand, alphabet []string, longest int) string {
	var b strings.Builder
	for range r.IntN(longest + 1) {
		b.WriteString(alphabet[r.IntN(len(alphabet))])
	}
	return b.String()
}

func randomDictionary(r *rand.Rand, alphabet []string, size int) []string {
	words := make([]string, size)
	for i := range words {
		words[i] = randomWord(r, alphabet, 7)
	}
	slices.Sort(words)
	return slices.Compact(words)
}

func editDistance(a, b []rune, transpositions bool) int {
	var d [16][16]int
	for i := range len(a) + 1 {
		for j := range len(b) + 1 {
			switch {
			case i == 0 || j == 0:
				d[i][j] = i + j
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			default:
				d[i][j] = 1 + min(d[i-1][j], d[i][j-1], d[i-1][j-1])
				if transpositions && i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
					d[i][j] = min(d[i][j], d[i-2][j-2]+1)
				}
			}
		}
	}
	return d[len(a)][len(b)]
}

func expandNaively(q *Query, dictionary []string) map[string]int {
	found := map[string]int{}
	like := regexp.MustCompile("^" + strings.NewReplacer(`\%`, "%", "%", ".*", "_", ".").Replace(q.Text) + "$")
	for _, term := range dictionary {
		distance, ok := 0, strings.HasPrefix(term, q.Text)
		switch q.Op {
		case Range:
			ok = term >= q.Text && (q.Upper == "" || term < q.Upper)
		case Like:
			ok = like.MatchString(term)
		case Fuzzy:
			distance = editDistance([]rune(term), []rune(q.Text), q.Transpositions)
			ok = distance <= q.Distance && strings.HasPrefix(term, q.Text[:q.FixedPrefix]) && utf8.ValidString(term)
		}
		if ok {
			found[term] = distance
		}
	}
	return found
}

func walkDictionary(m *Matcher, dictionary []string) (found map[string]int, visited int) {
	found = map[string]int{}
	for i := 0; i < len(dictionary); i++ {
		visited++
		if distance, ok := m.Match(dictionary[i]); ok {
			found[dictionary[i]] = distance
			continue
		}
		bound, ok := m.Seek(dictionary[i])
		if !ok {
			break
		}
		next, _ := slices.BinarySearch(dictionary, string(bound))
		i = max(i, next-1)
	}
	return found, visited
}

func TestMatcherEqualsBruteForce(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	letters := strings.Split("aaaabbbbccé東%\x00\ud7ff\U0010ffff", "")
	dictionary := randomDictionary(r, append([]string{"\xff", "\xc3"}, letters...), 1000)
	for range 1500 {
		q := &Query{Op: min(Range+Op(r.IntN(8)), Fuzzy), Upper: randomWord(r, letters, 2), Distance: r.IntN(5), Transpositions: r.IntN(2) == 0}
		prefix := randomWord(r, letters, 1)
		q.Text, q.FixedPrefix = prefix+randomWord(r, letters, 6), len(prefix)
		if q.Op == Like {
			q.Text = randomWord(r, []string{"a", "b", "é", "%", "_", `\%`}, 5)
		}
		got, _ := walkDictionary(NewMatcher(q), dictionary)
		if want := expandNaively(q, dictionary); !maps.Equal(got, want) {
			t.Fatalf("%+v: got %v, want %v", q, got, want)
		}
	}
}

func TestFuzzySeekSkipsMostTerms(t *testing.T) {
	t.Parallel()
	dictionary := randomDictionary(rand.New(rand.NewPCG(3, 4)), strings.Split("abcdefghijklmnopqrstuvwxyz", ""), 50_000)
	if _, visited := walkDictionary(NewMatcher(&Query{Op: Fuzzy, Text: "pizza", Distance: 1}), dictionary); visited > 300 {
		t.Errorf("visited %d of %d terms", visited, len(dictionary))
	}
}
