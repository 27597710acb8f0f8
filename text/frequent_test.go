package text

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestCachesDoNotChangeTerms(t *testing.T) {
	t.Parallel()
	parts := strings.Split(" | | | |  |the|Running|dogs|a|1|.|,|'|;|:|)|-|_|!|\x00|\n|internationalizations|é", "|")
	for _, name := range []string{"text_en", "text_de"} {
		a, _ := Builtin(name)
		r, tokenizer := rand.New(rand.NewPCG(1, 2)), a.NewTokenizer()
		for range 5000 {
			s := ""
			for range r.IntN(14) {
				s += parts[r.IntN(len(parts))]
			}
			var got []Token
			tokenizer.Each(s, func(term []byte, position int) bool {
				got = append(got, Token{Term: string(term), Position: position})
				return true
			})
			if want := a.Analyze(s); !slices.EqualFunc(got, want, func(a, b Token) bool { return a.Term == b.Term && a.Position == b.Position }) {
				t.Fatalf("%s of %q: %v, want %v", name, s, got, want)
			}
		}
	}
}
