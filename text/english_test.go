package text

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/english"
)

func checkEnglishStem(t *testing.T, word string) {
	letters := []byte(word)
	if len(letters) > maxEnglishBytes || !lowerInPlace(letters) {
		return
	}
	env := snowballstem.NewEnv(string(letters))
	english.Stem(env)
	if got := string(stemEnglish(letters)); got != env.Current() {
		t.Fatalf("the stem of %q is %q, want %q", word, got, env.Current())
	}
}

// Released results of TOKENS come from the library.
func TestEnglishStemsEqualThoseOfTheLibrary(t *testing.T) {
	t.Parallel()
	parts := strings.Fields(`sky skis skies news howe atlas cosmos bias andes idly gently singly ugly early only dying lying tying inning outing
		canning herring earring proceed exceed succeed gener commun arsen sses ies ied us ss s eed eedly ed edly ing ingly at bl iz tt ll ly y e
		enci ancy ably bli ently ality ally ously ivity bility logy ogi fully lessly li ational tional alism ization ation izer ator fulness ousness
		iveness alize icate icity ical ful ness ative al ance ence er ic able ible ant ement ment ent ism ate iti ous ive ize ion sion tion`)
	const letters = "aaeeiioouyyybcdfghjklmnpqrstvwxz1_."
	r := rand.New(rand.NewPCG(1, 1))
	for range 100_000 {
		word := ""
		for range r.IntN(6) {
			word += string(letters[r.IntN(len(letters))])
		}
		for range r.IntN(4) {
			word += parts[r.IntN(len(parts))]
		}
		checkEnglishStem(t, word)
	}
}

func FuzzEnglishStem(f *testing.F) {
	f.Add("Generalizations")
	f.Fuzz(checkEnglishStem)
}
