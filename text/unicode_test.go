package text

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"

	"golang.org/x/text/unicode/rangetable"

	"github.com/selvedge-db/selvedge/value"
)

// These are the terms of release 0.4.0, built with Go 1.26. Indexes have stored them, so a newer Unicode must not change them.
func TestTermsOfLaterCharactersAreThoseOfUnicode15(t *testing.T) {
	t.Parallel()
	var analyzers []*Analyzer
	for _, definition := range []string{"text", "text_de", "text_zh", `norm {"locale":"en","case":"upper","accent":false}`, `text {"locale":"en","accent":true}`} {
		a, err := analyzerOf(definition)
		if err != nil {
			t.Fatal(err)
		}
		analyzers = append(analyzers, a)
	}
	assigned, later := rangetable.Assigned("15.0.0"), rangetable.Assigned("17.0.0")
	changed, h := rangetable.New('ƛ', 'ɤ', 'ʕ', 'ꟓ', 'ꟕ', 0x1171E), sha256.New()
	for r := range rune(0x33480) { // the end of the ideographs of Unicode 17
		if !unicode.Is(changed, r) && (unicode.Is(assigned, r) || !unicode.Is(later, r)) {
			continue
		}
		s := fmt.Sprintf("É%[1]cb %[1]c%[1]c\u0301 東%[1]c 1.%[1]c", r)
		for _, a := range analyzers {
			fmt.Fprint(h, a.Analyze(s))
		}
		fmt.Fprint(h, WordsOf(value.String(s), 1))
	}
	if got, want := fmt.Sprintf("%x", h.Sum(nil)[:8]), "4c652ce55bf1eb8b"; got != want {
		t.Errorf("the terms hash to %s, want %s", got, want)
	}
}
