package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/text"
)

// The definition and the names of the hidden fields are stored.
func TestStoredFormOfALanguage(t *testing.T) {
	t.Parallel()
	const stored = `{"analyzers":{},"index":{"analyzer":"text","features":[],"fields":[{"name":"name"}],"includeAllFields":false,"language":"en",` +
		`"searchField":false,"synonyms":[["sofa","couch"]],"trackListPositions":false}}`
	x := succeed(indexOf(`{"analyzer":"text","fields":["name"],"language":"en","synonyms":[["sofa","couch"]]}`))
	if x.Encode() != stored {
		t.Errorf("got %s", x.Encode())
	}
	var terms termList
	succeed(DecodeIndex(stored)).NewExtractor("c").Extract("k", []byte(`{"name":"C++ Books B-2"}`), &terms)
	if got, want := strings.Join(terms, " "), "text: c books b 2 #code: b2 #signed: c++ #stem: c book b 2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

type termList []string

func (l *termList) Field(f Field)              { *l = append(*l, f.Analyzer+":") }
func (l *termList) Term(term []byte, _ uint32) { *l = append(*l, string(term)) }

func TestInvalidLanguagesAreRefused(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]string{
		`"language":"english"`: "not supported", `"language":7`: "of type string", `"synonyms":[["a","b"]]`: "need a language",
		`"language":"en","synonyms":{}`: "list of lists", `"language":"en","synonyms":["a","b"]`: "list of 2 to 17", `"language":"en","synonyms":[["a"]]`: "list of 2 to 17",
		`"language":"en","synonyms":[["a","?"]]`: "1 to 4 words", `"language":"en","synonyms":[["a",1]]`: "1 to 4 words",
		`"language":"en","synonyms":[["a","b","c","d","e","f","g","h","i","j"],["a","k","l","m","n","o","p","q","r"]]`: "more than 16",
	} {
		if _, err := indexOf(`{"analyzer":"text","fields":["name"],` + options + `}`); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
	for _, fields := range []string{`"fields":["a"]`, `"analyzer":"text","includeAllFields":true`, `"analyzer":"text","fields":["a",{"name":"b","analyzer":"text_en"}]`} {
		if _, err := indexOf(`{"language":"en",` + fields + `}`); err == nil || !strings.Contains(err.Error(), "named text fields") {
			t.Errorf("%s: got %v", fields, err)
		}
	}
}

// A query stems word by word, and an index a whole text.
func TestQueriesAndIndexesHaveTheSameStems(t *testing.T) {
	t.Parallel()
	const sample = "Running KNIVES l'hôtel Joe's Häuser 1,5ml 1990s niñas книгами 東京 kitapları generously"
	for _, code := range text.Languages() {
		l := succeed(indexOf(`{"analyzer":"text","fields":["name"],"language":"` + code + `"}`)).language
		stored, position := l.stemmer.Analyze(sample), 0
		for _, w := range l.words(sample) {
			for _, stem := range w.stems {
				if !slices.ContainsFunc(stored, func(s text.Token) bool { return s.Term == stem.Term && s.Position == position }) {
					t.Errorf("%s: the index lacks %s at %d", code, stem.Term, position)
				}
				position++
			}
		}
		if len(l.stopWords) == 0 {
			t.Errorf("%s has no stop words", code)
		}
	}
}

func TestNumberForms(t *testing.T) {
	t.Parallel()
	for singular, plural := range map[string]string{
		"lamp": "lamps", "strawberry": "strawberries", "cookie": "cookies", "toy": "toys", "glass": "glasses", "box": "boxes", "watch": "watches",
		"tomato": "tomatoes", "photo": "photos", "shoe": "shoes", "knife": "knives", "bookshelf": "bookshelves", "woman": "women", "mouse": "mice",
		"canvas": "canvases", "pizza": "pizzas", "bus": "buses", "vase": "vases",
	} {
		if !slices.Contains(numberForms(singular), plural) || !slices.Contains(numberForms(plural), singular) {
			t.Errorf("%s gives %q, and %s gives %q", singular, numberForms(singular), plural, numberForms(plural))
		}
	}
	for term, other := range map[string]string{"gas": "ga", "news": "new", "glass": "glas", "olives": "olife", "ramen": "raman", "cares": "car"} {
		if slices.Contains(numberForms(term), other) {
			t.Errorf("%s gives %s", term, other)
		}
	}
}

func FuzzRankedInput(f *testing.F) {
	f.Add("Joe's <C++> 東京 1,000", "joe's c+ 京 1,000 sofa")
	f.Add(strings.Repeat("é", 300), strings.Repeat("é", 300)+"# \xff'")
	f.Add("a", strings.Repeat("the b ", 40))
	const language = `"language":"en","synonyms":[["sofa","c#","東京"]]`
	x := succeed(indexOf(`{"analyzer":"text","fields":["name"],` + language + `}`))
	f.Fuzz(func(t *testing.T, s, input string) {
		x.Typed(input)
		s = strings.ToValidUTF8(s, "")
		if got := succeed(NewHighlighter(input, literal(`{"before":"","after":"","escape":false,`+language+`}`), testAnalyzers)).Highlight(s); got != s {
			t.Fatalf("the text became %q", got)
		}
	})
}
