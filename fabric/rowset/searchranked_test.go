package rowset_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/value"
)

// newRankedShop is newShop with an index that has a language.
func newRankedShop(t *testing.T, language string, products ...string) *library {
	l := newLibrary(t)
	l.collection(fabric.CollectionSpec{Name: "products"}, l.searchIndex("search", fmt.Sprintf(`{"analyzer": "text", "language": %q,
		"fields": [{"name": "name", "boost": 3}, "description"], "synonyms": [["sofa", "couch"], ["tv", "television set"], ["c#", "csharp"]]}`, language)))
	for i, product := range products {
		name, description, _ := strings.Cut(product, "|")
		l.put("products", fmt.Sprintf("%03d", i), fmt.Sprintf(`{"name": %q, "description": %q}`, name, description))
	}
	return l
}

const markedName = `HIGHLIGHT(p.name, input, {before: "[", after: "]", escape: false})`

// checkFirstHits takes the best hit of each input, with brackets around its marks, and stores them all together with some others.
func checkFirstHits(t *testing.T, language string, wanted map[string]string, others ...string) {
	for _, name := range wanted {
		others = append(others, strings.NewReplacer("[", "", "]", "").Replace(name))
	}
	slices.Sort(others)
	l := newRankedShop(t, language, slices.Compact(others)...)
	for input, want := range wanted {
		if got := l.shopFor(input, markedName); len(got) == 0 || got[0] != want {
			t.Errorf("%s: %s finds %q, want %s first", language, input, got, want)
		}
	}
}

func TestRankedSearchFindsWhatPeopleType(t *testing.T) {
	t.Parallel()
	checkFirstHits(t, "en", map[string]string{
		"bed for dog": "[Dog] [bed]", "the table lamp": "[Table lamp]", "cheap wireless headphones": "[Wireless headphones]", "the who": "[The Who] live",
		"wine glasses": "[Wine glass]", "strawberries": "[Strawberry] jam", "knives": "Chef [knife]", "run shoe": "[Running shoes]",
		"wifi router": "[Wi-Fi] [router]", "tshirts": "Cotton [T-Shirt]", "tshi": "Cotton [T-Shirt]", "usbc": "[USB-C] cable", "icecream": "[Ice cream]",
		"tooth brushes": "[Toothbrush]", "blt": "[B.L.T] sandwich", "pv1042": "Valve [PV-1042]", "330 ml": "Cola [330ml]", "1000 pieces": "Puzzle [1,000] [pieces]",
		"2,000 staples": "[2000 staples]", "c++": "Programming in [C++] today", "c#": "[C#] basics", "csharp": "[C#] basics", "mac and cheese": "[Mac] & [cheese]",
		"wireless head": "[Wireless] [headphones]", "vitamin a": "[Vitamin] [A] drops", "oven the": "[Oven] [thermometer]", "hedphones": "Wireless [headphones]",
		"ocuch": "Corner [couch]", "choclat": "[Chocolate]", "sofas": "Corner [couch]", "television sets": "Smart [TV]", "京都": "[京都]の茶",
	}, "Linen shirt", "Bed linen", "Gift for dad", "Table", "Wine rack", "Wood router", "C primer", "Vitamin C", "Oven glove", "Valve PV-1043", "Puzzle 500 pieces")
	checkFirstHits(t, "de", map[string]string{"häuser für katzen": "[Haus] der [Katze]"}, "Futter für Katzen")
	checkFirstHits(t, "fr", map[string]string{"l'hôtel": "Grand [hôtel]", "chevaux": "[Cheval] de bois"})
	checkFirstHits(t, "none", map[string]string{"tv for": "[Television set] [for] kids", "wifi": "[Wi-Fi]"}, "Television set")
}

func TestAllWordsComeFirstWhateverTheirWeight(t *testing.T) {
	t.Parallel()
	filler := strings.Repeat(" filler", 300)
	l := newRankedShop(t, "en", "Other|rare"+filler+" common", "Rare commin", "Rare rare rare|rare", "Common", "Common", "The end", "Nothing")
	const search = `FOR p IN products SEARCH MATCHES_TEXT(p, "the rare common") `
	l.gives(search+`SORT BM25(p) DESC RETURN p._key`, `["000", "001", "002", "003", "004"]`)
	l.gives(search+`FILTER BM25(p) >= 1 RETURN p._key`, `["000"]`)
	l.gives(search+`FILTER BM25(p) >= 0.001 SORT p._key RETURN p._key`, `["000", "001"]`)
	l.gives(`FOR p IN products SEARCH MATCHES_TEXT(p, "?!") RETURN p._key`, `[]`)
}

func TestEveryWordOfALongQuestionCounts(t *testing.T) {
	t.Parallel()
	var words []string
	for i := range 100 {
		words = append(words, fmt.Sprint("w", i, "x"))
	}
	question := strings.Join(words, " ")
	l := newRankedShop(t, "en", "Late|"+words[70], "Other|nothing", "Whole|"+question, "Early|"+strings.Join(words[:30], " "))
	if got := l.shopFor(question, "p.name"); !slices.Equal(got, []string{"Whole", "Early", "Late"}) {
		t.Errorf("got %q", got)
	}
}

// The words of two titles cannot tell which of them names the thing, so BM25 gives both one score, and keys order them. Another field can tell.
func TestCategorySeparatesTitlesOfOneForm(t *testing.T) {
	t.Parallel()
	if got := newRankedShop(t, "en", "Pizza Cutter", "Pizza Margherita").shopFor("pizza", "TO_STRING(BM25(p))"); len(got) != 2 || got[0] != got[1] {
		t.Errorf("scores without a category: %q", got)
	}
	l := newRankedShop(t, "en", "Pizza Cutter|Kitchen tools", "Pizza Margherita|Frozen pizzas")
	if got := l.shopFor("pizza", "p.name"); !slices.Equal(got, []string{"Pizza Margherita", "Pizza Cutter"}) {
		t.Errorf("got %q", got)
	}
}

func TestHighlightFollowsTheLanguageOfTheIndex(t *testing.T) {
	t.Parallel()
	l := newRankedShop(t, "en", "Couches|Beer and beef")
	const search = `FOR p IN products SEARCH MATCHES_TEXT(p, "sofa beer") `
	l.gives(`FOR name IN (`+search+`RETURN p.name) RETURN HIGHLIGHT(name, "sofa")`, `["<mark>Couches</mark>"]`)
	l.gives(search+`RETURN HIGHLIGHT(p.description, "sofa beer")`, `["<mark>Beer</mark> and beef"]`)
	l.gives(search+`RETURN HIGHLIGHT(p.name, "sofa", {analyzer: "text"})`, `["Couches"]`)
	l.gives(`RETURN HIGHLIGHT("Häuser", "haus x", {language: "de"})`, `["<mark>Häuser</mark>"]`)
}

// The words are so similar that each is a typo, a beginning, a part or a form of others. Many have more near words than are scored.
func TestAddingADocumentHidesNoOther(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Of(2, 100)) {
		random := rand.New(rand.NewPCG(seed, 1))
		words := func(most int) string {
			var b strings.Builder
			for range 1 + random.IntN(most) {
				b.WriteString([]string{"lamp", "lam", "p", "lampshad", "shade", "the", "sofa", "couch", "c++", "12"}[random.IntN(10)])
				b.WriteString([]string{"", "", "s", "e", string(rune('a' + random.IntN(26)))}[random.IntN(5)] + []string{" ", " ", "-"}[random.IntN(3)])
			}
			return b.String()
		}
		l, found := newRankedShop(t, "en"), map[string][]string{"lampshade": nil, "lampx": nil}
		for range 10 {
			found[words(3)] = nil
		}
		for i := range 20 {
			name := words(3)
			for n := 0; i == 10 && n < 26*4; n++ {
				name += fmt.Sprintf(" lampshad%c lamp%[1]c lamp%[1]cx lam%[1]cpx lampx%[1]c lampshade%[1]c", 'a'+n%26+n/26*('а'-'a'))
			}
			l.put("products", fmt.Sprint(i), fmt.Sprintf(`{"name": %q, "description": %q}`, name, words(4)))
			for input, before := range found {
				found[input] = l.shopFor(input, `CONCAT(p._key, " in range ", (BM25(p) >= 1) + (BM25(p) >= 0.001))`)
				if at := slices.IndexFunc(before, func(hit string) bool { return !slices.Contains(found[input], hit) }); at >= 0 {
					t.Fatalf("seed %d: after %q, %q no longer finds %s", seed, name, input, before[at])
				}
			}
		}
		if len(found["lampx"]) < 2 {
			t.Errorf("seed %d proves nothing", seed)
		}
	}
}

func TestRankedSearchesEqualTheNaiveOnes(t *testing.T) {
	t.Parallel()
	l, g, withRows := newLibrary(t), querytest.NewSearches(1), 0
	l.collection(fabric.CollectionSpec{Name: "a"}, l.searchIndex("search", querytest.RankedIndex))
	searches := testsize.Of(80, 10_000)
	for i := range searches {
		if l.put("a", fmt.Sprint("k", i%41), g.Document().String()); i%25 == 24 {
			l.check(l.f.MergeSearch(l.ctx))
		}
		q := g.Typed("a")
		got, want := l.run(query.Request{Text: q.Text, Bind: value.Object().With("input", q.Bind["input"])}), querytest.Naive(l.ctx, l.store, q.Text, q.Bind)
		if got.err != nil || want.Err != nil || !value.Equal(got.rows, value.Array(want.Rows...)) {
			t.Fatalf("%s %v\n got %s %v\nwant %v %v", q.Text, q.Bind, got.rows, got.err, want.Rows, want.Err)
		}
		withRows += min(len(want.Rows), 1)
	}
	if withRows < searches*6/10 {
		t.Errorf("only %d of %d searches have rows", withRows, searches)
	}
}

func TestPluralsAndShortPartsWithoutALanguage(t *testing.T) {
	t.Parallel()
	l := newShop(t, 3, "Desk lamp", "Bulb|Fits most lamps", "Strawberry jam", "Dried cherries", "Wi-Fi router", "Cotton T-Shirt", "Linen shirt", "A long rope")
	for input, want := range map[string][]string{
		"desk lamps": {"[Desk] [lamp]"}, "strawberries": {"[Strawberry] jam"}, "cherry dried": {"[Dried] [cherries]"}, "wifi": {"[Wi-Fi] router"},
		"tshirt": {"Cotton [T-Shirt]", "Linen [shirt]"}, "desk chairs": nil, "along desk": nil,
	} {
		if got := l.shopFor(input, markedName); !slices.Equal(got, want) {
			t.Errorf("%s finds %q, want %q", input, got, want)
		}
	}
}
