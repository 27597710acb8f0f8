package text

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/blevesearch/snowballstem"

	"github.com/selvedge-db/selvedge/value"
)

// analyzerOf takes the name of a built-in analyzer, or a type and its properties.
func analyzerOf(source string) (*Analyzer, error) {
	if a, ok := Builtin(source); ok {
		return a, nil
	}
	kind, properties, _ := strings.Cut(source, " ")
	v, err := value.Parse([]byte(`{"name":"custom","type":"`+kind+`","properties":`+properties+`}`), value.Limits{})
	if err != nil {
		return nil, err
	}
	return ParseAnalyzer(v)
}

func termsOf(tokens []Token) (terms []string) {
	for _, token := range tokens {
		terms = append(terms, token.Term)
	}
	return terms
}

func analyzerCases() []struct{ analyzer, text, want string } {
	return []struct{ analyzer, text, want string }{
		{"identity", "A b", "A b"},
		{"text", "Café, STRAẞE! Smørrebrød Łódź 🍕 ＡＢＣ１２ İstanbul", "cafe|strasse|smorrebrod|lodz|abc12|istanbul"},
		{"text", "Joe's l’hôtel 'quoted' node.js a_b 3.5.", "joe|joes|hotel|lhotel|quoted|node|js|a|b|3.5"},
		{"text", "iPhone東京ガｶﾞカ", "iphone|東|京|ガ|ガ|カ"},
		{"text", "कुल कल กินข้าว 한국어", "कुल|कल|กิ|น|ข้|า|ว|한국어"},
		{"text_zh", "北京 Dogs大学", "北|京|dogs|大|学"},
		{"text_en", "Running dogs, running Cafés", "run|dog|run|cafe"},
		{`identity null`, "A b", "A b"},
		{`delimiter {"delimiter":","}`, `a,"b,""c""",,"d"e,`, `a|b,"c"||"d"e|`},
		{`delimiter "::"`, `a::b:c`, `a|b:c`},
		{`delimiter {"delimiter":""}`, `aé`, `a|é`},
		{`stem {"locale":"en.utf-8"}`, "databases", "databas"},
		{`norm {"locale":"en"}`, "Crème X", "Crème X"},
		{`norm {"locale":"de_DE","case":"upper","accent":false}`, "Crème ß", "CREME SS"},
		{`norm {"locale":"tr","case":"lower"}`, "ISI", "ısı"},
		{`ngram {"min":2,"max":3,"streamType":"utf8"}`, "aébc", "aé|aéb|éb|ébc|bc"},
		{`ngram {"min":2,"max":2,"preserveOriginal":true,"startMarker":"^","endMarker":"$"}`, "abcd", "^ab|^abcd|abcd$|bc|cd$"},
		{`ngram {"min":3,"max":3,"preserveOriginal":true}`, "ab", "ab"},
		{`text {"locale":"en","stopwords":["The"]}`, "the Dogs タワー", "dog|タ|ワ|ー"},
		{`text {"locale":"tr"}`, "kitaplar", "kitap"},
		{`text {"locale":"en","case":"none","accent":true,"stemming":false}`, "Cafés Joe's", "Cafés|Joe's"},
		{`text {"locale":"en","edgeNgram":{"min":2,"max":3,"preserveOriginal":true}}`, "a quick fox", "a|qu|qui|quick|fo|fox"},
	}
}

func TestAnalyzersMakeTheirTerms(t *testing.T) {
	t.Parallel()
	for _, c := range analyzerCases() {
		a, err := analyzerOf(c.analyzer)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(termsOf(a.Analyze(c.text)), "|"); got != c.want {
			t.Errorf("%s of %q: got %s, want %s", c.analyzer, c.text, got, c.want)
		}
	}
}

func TestExamplesOfTheReference(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/reference/analyzers.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "## Examples\n\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, row := range strings.Split(table, "\n")[2:] {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		a, err := analyzerOf(strings.Trim(cells[0], "`"))
		if err != nil {
			t.Fatal(err)
		}
		if got := "`" + strings.Join(termsOf(a.Analyze(cells[1])), "` `") + "`"; got != cells[2] {
			t.Errorf("%s: got %s", row, got)
		}
	}
}

func TestInvalidAnalyzersAreRefusedByName(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`geojson {}`: "geojson", `identity {"size":1}`: "size", `delimiter {}`: "delimiter is required", `stem {"locale":"zh"}`: "no stemmer",
		`norm {}`: "locale", `norm {"locale":"en","case":"title"}`: "title", `ngram {"min":3,"max":2}`: "max", `ngram []`: "object",
		`text {"locale":"en","stopwordsPath":"words"}`: "stopwordsPath", `text {"locale":"en","edgeNgram":{"step":1}}`: "step",
		`text {"locale":"en","stopwords":[1]}`: "stopwords", `text {"locale":"en","accent":1}`: "accent",
	} {
		if _, err := analyzerOf(source); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", source, err, want)
		}
	}
}

func FuzzAnalyzer(f *testing.F) {
	for _, c := range analyzerCases() {
		f.Add(c.analyzer, c.text)
		f.Add("text_de", c.text)
	}
	f.Fuzz(func(t *testing.T, source, s string) {
		a, err := analyzerOf(source)
		if err != nil {
			return
		}
		if again, err := ParseAnalyzer(a.Definition()); err != nil || !value.Identical(again.Definition(), a.Definition()) {
			t.Fatalf("%s does not parse to itself: %v", a.Definition(), err)
		}
		s = strings.ToValidUTF8(s[:min(len(s), 300)], "")
		tokens := a.Analyze(s)
		if len(tokens) > (len(s)+1)*a.TermsPerByte() {
			t.Fatalf("%d tokens exceed the bound", len(tokens))
		}
		var last Token
		for _, token := range tokens {
			if token.Start < last.Start || token.End < token.Start || token.End > len(s) || uint(token.Position-last.Position) > 1 {
				t.Fatalf("%+v follows %+v", token, last)
			}
			last = token
		}
		tokenizer := a.NewTokenizer()
		for range 2 { // the second round reads the cache
			var terms []string
			tokenizer.Each(s, func(term []byte, _ int) bool { terms = append(terms, string(term)); return true })
			if !slices.Equal(terms, termsOf(tokens)) {
				t.Fatalf("the tokenizer gives %q, and Analyze %+v", terms, tokens)
			}
		}
		if a.split == splitStandard && !slices.Equal(termsOf(tokens), releasedTokens(a, s)) {
			t.Fatalf("got %+v, want %q", tokens, releasedTokens(a, s))
		}
	})
}

// releasedTokens defines TOKENS for the analyzers of languages. Applications have stored its results.
func releasedTokens(a *Analyzer, s string) (terms []string) {
	eachWord(s, func(word string) {
		env := snowballstem.NewEnv(Plain(word))
		if a.stem(env); env.Current() != "" {
			terms = append(terms, env.Current())
		}
	})
	return terms
}
