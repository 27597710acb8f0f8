package search

import (
	"fmt"
	"html"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/text"
)

const shopIndex = `{"analyzer":"text","fields":[{"name":"name","boost":3},{"name":"about","analyzer":"stop"}]}`

// withTypos resolves a query as if no document had its words.
func withTypos(q *Query) *Query {
	succeed(q.Resolve(nil))
	return q
}

func TestTypedFindsWhatPeopleMean(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(shopIndex))
	d := extractAll(x, `{"name":["Joe's Café Pizza 2024","東京都","大学","กินข้าว"],"about":"The mozzarella ovens"}`)
	for input, want := range map[string]bool{
		"cafe": true, "pizza,": true, "piza": true, "ipzza": true, "cafe pi": true, `"joes" -(pizza) 🍕`: true, "joe pizza": true, "JOE’S": true,
		"mozarela pizza": true, "the oven": true, "pizza,oven": true, "京都": true, "pizza東京": true, "นข": true,
		"pi cafe": false, "pizza sushi": false, "2025": false, "": false, "%*": false, "東都": false, "都大": false, "\xff": false,
	} {
		if got := d.weigh(withTypos(x.Typed(input))) > 0; got != want {
			t.Errorf("%q: got %t", input, got)
		}
	}
	if x.CheckTyped() != nil || succeed(indexOf(`{"analyzer":"text","includeAllFields":true}`)).CheckTyped() == nil {
		t.Error("CheckTyped must refuse exactly the index without named text fields")
	}
}

func TestTypedAndHighlightAgreeOnOtherSpellings(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(shopIndex))
	options := literal(`{"before":"[","after":"]","escape":false}`)
	for input, want := range map[string]string{
		"mac and cheese": "Hot [Mac] & [cheese]", "and": "[Andouille] soup", "stirfry": "[Stir-fry]", "icecream": "[Ice cream] cone",
		"icecre": "[Ice cream]", "meat balls": "[Meatballs]", "meat ba": "[Meatballs]", "meat balls hot": "[Hot] [meatballs]", "blt": "[B.L.T].",
		"찌개": "[김치찌개]", "かれー": "[カレー]ライス", "スシ": "[すし]", "كشري": "[الكُشري]", "الكشري": "[كشري]", "choclat": "[Chocolate]",
		"icecr": "[Ice cream]", "mac an": "[Mac] & cheese", "0,5l": "Soda [0.5L]", "3.5": "Milk [3,5]%", "5,3": "Milk 3,5%", "40": "Sizes 38,[40],42",
		"AND": "Soup", "hotdog": "Dog, hot", "3 4": "Size 34", "12": "1 2", "개": "김치찌개", "choclat bar": "Chocolate",
	} {
		name := strings.NewReplacer("[", "", "]", "").Replace(want)
		found := extractAll(x, `{"name":"`+name+`"}`).weigh(withTypos(x.Typed(input))) > 0
		if got := succeed(NewHighlighter(input, options, testAnalyzers)).Highlight(name); got != want || found != (name != want) {
			t.Errorf("%s: found %t and marked %s, want %s", input, found, got, want)
		}
	}
}

func TestTypedPrefersCloserMatches(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(shopIndex))
	for input, names := range map[string][]string{
		"pizza":    {"Pepperoni pizza 30 cm", "Pizza cutter", "Pizzaiolo", "Piazza"},
		"piza":     {"Pizza with ham", "Cutter for pizza"},
		"icecream": {"Icecream", "Ice cream"},
		"red wine": {"Dry red wine", "Red dry wine"},
	} {
		weigh := func(name string) float64 {
			return extractAll(x, `{"name":"`+name+`"}`).weigh(withTypos(x.Typed(input)))
		}
		for i, name := range names[1:] {
			if weigh(name) == 0 || weigh(name) >= weigh(names[i]) {
				t.Errorf("%s: want %s, after %s", input, name, names[i])
			}
		}
	}
}

// isCorrected reports whether Resolve adds typos.
func isCorrected(q *Query, s Statistics) (found bool) {
	for again := true; again; {
		again = succeed(q.Resolve(s))
	}
	q.Walk(func(part *Query) { found = found || part.Op == Fuzzy })
	return found
}

func TestRareWordsBesideFrequentOnesAreTypos(t *testing.T) {
	t.Parallel()
	x := succeed(indexOf(shopIndex))
	for counts, want := range map[[3]int64]bool{{1, 1, 99}: false, {1, 1, 100}: true, {4, 1, 250}: true, {4, 2, 9000}: false} {
		terms := map[string]int64{"piza": counts[0], "pizarro": counts[1], "pizza": counts[2]}
		if got := isCorrected(x.Typed("piza"), Statistics{x.typedFields("")[0].field: {Documents: 10000, Terms: terms}}); got != want {
			t.Errorf("%v: got %t", terms, got)
		}
	}
}

func TestWordThatOneAnalyzerSplitsIsNoTypo(t *testing.T) {
	t.Parallel()
	whole := typedField{field: Field{"a", "whole"}, tokens: []text.Token{{Term: "node.js", End: 7}}}
	split := typedField{field: Field{"b", "split"}, tokens: []text.Token{{Term: "node", End: 4}, {Term: "js", Start: 5, End: 7}}}
	for second, want := range map[string]bool{"js": false, "go": true} {
		s := Statistics{split.field: {Terms: map[string]int64{"node": 1, second: 1}}}
		if got := isCorrected(typedQuery("node.js", []typedField{whole, split}), s); got != want {
			t.Errorf("with node and %s: got %t", second, got)
		}
	}
}

func TestHighlight(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, input, options, want string }{
		{"<b>Pizza</b> & Café", "piza caf", `null`, "&lt;b&gt;<mark>Pizza</mark>&lt;/b&gt; &amp; <mark>Café</mark>"},
		{"Joe's <", "joe", `{"before":"[","after":"]","escape":false}`, "[Joe's] <"},
		{"Beef in beer", "beer", `null`, "Beef in <mark>beer</mark>"},
		{"red wine, red", "red wine", `null`, "<mark>red wine</mark>, <mark>red</mark>"},
		{"東京と京都", "京都", `null`, "東京と<mark>京都</mark>"},
		{"Runs, runway", "running", `{"analyzer":"text_en"}`, "<mark>Runs</mark>, runway"},
		{"one two three four five six seven eight nine", "five", `{"length":20}`, "…four <mark>five</mark> six seven…"},
		{"one two three", "", `{"length":9}`, "one two…"},
	} {
		if got := succeed(NewHighlighter(c.input, literal(c.options), testAnalyzers)).Highlight(c.text); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func FuzzTypedInput(f *testing.F) {
	f.Add("Joe's <café> 東京 3.5", "joe 京", uint8(7))
	f.Add(strings.Repeat("é", 300), "\xff'", uint8(0))
	x := succeed(indexOf(shopIndex))
	f.Fuzz(func(t *testing.T, s, input string, length uint8) {
		x.Typed(input)
		s = strings.ToValidUTF8(s, "")
		for _, analyzer := range []string{"", "grams", "text_en"} {
			options := literal(fmt.Sprintf(`{"analyzer":%q,"length":%d,"before":"","after":""}`, analyzer, length))
			got := html.UnescapeString(succeed(NewHighlighter(input, options, testAnalyzers)).Highlight(s))
			if !utf8.ValidString(got) || !strings.Contains(s, strings.Trim(got, "…")) || length == 0 && got != s {
				t.Fatalf("with %s the text became %q", options, got)
			}
		}
	})
}
