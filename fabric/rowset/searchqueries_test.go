package rowset_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// fables has four books and one note, with the views shelf (of both) and near.
func fables(t testing.TB) *library {
	l := newLibrary(t)
	l.collection(fabric.CollectionSpec{Name: reserved.Analyzers, System: true})
	pairs, err := text.ParseAnalyzer(parse(t, `{"name": "pairs", "type": "ngram", "properties": {"min": 2, "max": 2}}`))
	l.check(err)
	l.put(reserved.Analyzers, "pairs", rowset.EncodeAnalyzer(pairs).String())
	link := l.searchIndex("_link_1", querytest.SearchLink)
	l.collection(fabric.CollectionSpec{Name: "notes"}, link)
	l.collection(fabric.CollectionSpec{Name: "books"}, link, l.searchIndex("search", querytest.SearchIndex),
		l.searchIndex("grams", `{"fields": [{"name": "code", "analyzer": "pairs"}]}`), l.searchIndex("l2", querytest.SearchVectorIndex),
		l.searchIndex("cosine", `{"fields": ["v"], "params": {"metric": "cosine", "dimension": 3}}`),
		l.searchIndex("product", `{"fields": ["v"], "params": {"metric": "innerProduct", "dimension": 3}}`))
	l.put("books", "a", `{"title": "Red Fox", "body": "the quick brown fox jumps", "n": 1, "tags": ["x", "y"], "code": "abcd", "v": [1, 0, 0]}`)
	l.put("books", "b", `{"title": "Café", "body": "quick foxes", "n": 2.5, "tags": ["y"], "code": "abxd", "v": [4, 3, 0]}`)
	l.put("books", "c", `{"title": "Dog", "body": "a lazy brown dog", "n": "3", "code": null, "v": [0, 0, 2]}`)
	l.put("books", "d", `{}`)
	l.put("notes", "n", `{"body": "fox", "n": 1, "parts": [{"name": "p"}]}`)
	l.view("shelf", "books/_link_1", "notes/_link_1")
	l.view("near", "books/l2")
	return l
}

func (l *library) gives(text, want string) searchResult {
	l.Helper()
	got := l.run(query.Request{Text: text})
	if got.err != nil || !value.Equal(got.rows, parse(l, want)) {
		l.Errorf("%s gives %s, %v; want %s", text, got.rows, got.err, want)
	}
	return got
}

func (l *library) refuses(text, reason string) {
	l.Helper()
	var refusal *query.Error
	if got := l.run(query.Request{Text: text}); !errors.As(got.err, &refusal) || !strings.Contains(refusal.Message, reason) {
		l.Errorf("%s gives %s, %v; want an error with %q", text, got.rows, got.err, reason)
	}
}

// Data table: conditions, and the keys of the books that they find. The naive evaluator shares their translation, so only this checks it.
var searchMeanings = map[string]string{
	`d.body == "fox"`: "ab", `d.body == "foxes"`: "", `d.body != "fox"`: "cd", `d.code == null`: "c", `d[CONCAT("ti", "tle")] == "dog"`: "c",
	`d.n > 1`: "b", `1 >= d.n`: "a", `d.n >= 1`: "ab", `NOT (d.n < 2)`: "bcd", `d.n IN 3..1`: "ab", `d.n NOT IN [1, "3"]`: "bd", `d.n IN []`: "",
	`IN_RANGE(d.n, 1, 2.5, false, true)`: "b", `"x" IN d.tags[*]`: "a", `["x", "y"] ALL == d.tags`: "a", `["x", "y"] ANY IN d.tags`: "ab",
	`["x", "z"] NONE == d.tags`: "bcd", `["x", "y"] ALL NOT IN d.tags`: "cd", `["x", "y", "z"] AT LEAST (2) == d.tags`: "a", `[] ALL == d.n`: "abcd",
	`[2, 3] ALL > d.n`: "a", `TOKENS("Brown foxes", "text_en") ALL == d.body`: "a", `EXISTS(d.code)`: "abc", `EXISTS(d.n, "numeric")`: "ab",
	`EXISTS(d.body, "analyzer", "text_en")`: "abc", `STARTS_WITH(d.body, ["qu", "br", "la"], 2)`: "ac", `d.code LIKE "ab_d"`: "ab", `LIKE(d.code, "%x%")`: "b",
	`PHRASE(d.body, "Quick fox")`: "b", `PHRASE(d.body, "quick", 1, "fox", "text_en")`: "a", `PHRASE(d.body, ["the", 1, "brown", "fox"])`: "a",
	`PHRASE(d.body, ["brown", ["dogs", "foxes"]])`: "ac", `PHRASE(d.body, [{TERMS: ["quick", "lazi"]}, {STARTS_WITH: ["br"]}])`: "ac", `PHRASE(d.body, "")`: "",
	`PHRASE(d.body, {WILDCARD: "%own"}, 0, {LEVENSHTEIN_MATCH: ["dig", 1]})`: "c", `PHRASE(d.body, [{TERM: "brown"}, {IN_RANGE: ["e", "g", true, true]}])`: "a",
	`LEVENSHTEIN_MATCH(d.body, "fxo", 1)`: "ab", `LEVENSHTEIN_MATCH(d.body, "fxo", 1, false)`: "", `LEVENSHTEIN_MATCH(d.body, "ox", 1, true, 9, "d")`: "c",
	`NGRAM_MATCH(d.code, "abcd", "pairs") OPTIONS {indexHint: "grams"}`: "a", `NGRAM_MATCH(d.code, "abcd", 0.3) OPTIONS {indexHint: "grams"}`: "ab",
	`MIN_MATCH(d.n == 1, d.body == "brown", d.title == "dog", 2)`: "ac", `MIN_MATCH(d.n == 1, 0)`: "abcd", `BOOST(d.n == 1, 0)`: "a",
	`MATCHES_TEXT(d, "cafe")`: "b", `MATCHES_TEXT(d, " ,")`: "", `null ? PHRASE(d.body, null) : true`: "abcd",
	`d.n IN (FOR x IN notes RETURN x.n) OPTIONS {waitForSync: true}`: "a", strings.Repeat(`d.n == 7 OR `, 500) + `d.n == 1`: "a",
}

// Data table: conditions, and a part of their error.
var searchRefusals = map[string]string{
	`LOWER(d.title) == "x"`: "a field of 'd' is expected", `d.n == d.code`: "depends on 'd'", `d.n`: "move the condition to a FILTER",
	`d.other != 0`: "negated", `NOT (d.n == 1 OR EXISTS(d.other))`: "negated", `d.other NOT IN [0]`: "negated", `[0] NONE == d.other`: "negated",
	`d.code =~ "a"`: "cannot answer", `d.tags ANY == "x"`: "on the right", `d.tags == ["x"]`: "cannot compare with an array", `d.n IN 1`: "must be of type array",
	`ANALYZER(d.n == 1, "klingon")`: "klingon", `d.body IN TOKENS("a", "klingon")`: "klingon", `BOOST(BOOST(true, 1e9), 1e9)`: "BOOST",
	`LEVENSHTEIN_MATCH(d.body, "a", 4)`: "at most 3", `LEVENSHTEIN_MATCH(d.body, "a", 1, true, 65)`: "1 to 64", `LIKE(d.code, "a", true)`: "ignore case",
	`PHRASE(d.body, "a", -1, "b")`: "gap", `PHRASE(d.body, {NEAR: 1})`: "TERMS", `NGRAM_MATCH(d.code, "a", 2)`: "threshold", `d.n IN RANGE(1, 20000)`: "16384",
	`MATCHES_TEXT(d.title, "a")`: "the variable", `MATCHES_TEXT(d, null)`: "string", `BM25(d) > 1`: "BM25", `true SORT BM25(d, 1, 2)`: "b from 0 to 1",
	`true SORT BM25(d, d.n)`: "not constant", `true FILTER PHRASE(d.body, "a")`: "condition of SEARCH", `true OPTIONS {indexHint: "_link_1"}`: "no inverted index called",
	`true OPTIONS {collections: ["notes"]}`: "does not link", `true SORT APPROX_NEAR_L2(d.v, [1, 1, 1]) LIMIT 1`: "over a collection",
}

func TestSearchConditions(t *testing.T) {
	t.Parallel()
	l := fables(t)
	for cond, keys := range searchMeanings {
		if got := l.gives("RETURN CONCAT(FOR d IN books SEARCH "+cond+" RETURN d._key)", `["`+keys+`"]`); len(got.warnings) > 0 {
			t.Errorf("%s warns: %v", cond, got.warnings)
		}
	}
	for cond, reason := range searchRefusals {
		l.refuses("FOR d IN books SEARCH "+cond+" RETURN d", reason)
	}
	for _, source := range []string{`books SEARCH d.other == 1`, `shelf SEARCH d.body IN ["fox", "dog"]`} {
		if got := l.gives("FOR d IN "+source+" RETURN d", `[]`); len(got.warnings) != 1 || !strings.Contains(got.warnings[0].Message, "is not indexed") {
			t.Errorf("%s warns %v, want one warning", source, got.warnings)
		}
	}
}

// U+10D4A and U+10D41 are a letter and a digit of Unicode 16, U+323B0 is an ideograph of Unicode 17, and U+1FAE9 an emoji of Unicode 16.
func TestSearchesForLettersThatNoIndexHasAreRefused(t *testing.T) {
	t.Parallel()
	l := fables(t)
	l.collection(fabric.CollectionSpec{Name: "pages"}, fabric.IndexSpec{Type: "fulltext", Fields: []string{"body"}})
	for _, search := range []string{
		`FOR d IN books SEARCH MATCHES_TEXT(d, $)`, `FOR d IN books SEARCH PHRASE(d.body, $)`, `FOR d IN books SEARCH PHRASE(d.body, {TERM: $})`,
		`FOR d IN books SEARCH d.body == $`, `FOR d IN books SEARCH STARTS_WITH(d.body, $)`, `FOR d IN books SEARCH LEVENSHTEIN_MATCH(d.body, $, 1)`,
		`FOR d IN books SEARCH d.body IN TOKENS($, "text_en")`, `LET words = TOKENS($, "text_en") FOR d IN books SEARCH d.body IN words`,
		`FOR d IN FULLTEXT(pages, "body", $)`,
	} {
		for _, later := range []string{"\U00010D4A", "\U00010D41", "\U000323B0"} {
			l.refuses(strings.ReplaceAll(search, "$", `"fox`+later+`"`)+" RETURN d", "CONTAINS")
		}
		if got := l.run(query.Request{Text: strings.ReplaceAll(search, "$", "'fox\U0001FAE9'") + " RETURN d"}); got.err != nil {
			t.Errorf("%s refuses an emoji: %v", search, got.err)
		}
	}
	l.put("books", "e", "{\"code\": \"\U00010D4A\"}")
	l.gives("FOR d IN books SEARCH d.code == '\U00010D4A' RETURN d._key", `["e"]`) // the analyzer identity keeps it
	l.gives("RETURN TOKENS('fox\U00010D4A', 'text_en')", `[["fox"]]`)
	l.gives("FOR i IN 1..2 FOR d IN books SEARCH d.code == '\U00010D4A' RETURN TOKENS(CONCAT('fox', d.code), 'text_en')", `[["fox"],["fox"]]`)
}

func FuzzSearchConditions(f *testing.F) {
	l := fables(f)
	for _, table := range []map[string]string{searchMeanings, searchRefusals} {
		for cond := range table {
			f.Add(cond)
		}
	}
	f.Fuzz(func(t *testing.T, cond string) {
		got := l.run(query.Request{Text: "FOR d IN shelf SEARCH " + cond + " RETURN BM25(d)"})
		if refusal := new(query.Error); errors.As(got.err, &refusal) && refusal.Number == query.NumberInternal {
			t.Fatal(refusal)
		}
	})
}

func TestSearchesInQueries(t *testing.T) {
	t.Parallel()
	l := fables(t)
	l.gives(`FOR search IN shelf SEARCH search.n == 1 RETURN search._id`, `["books/a", "notes/n"]`)
	l.gives(`FOR d IN shelf OPTIONS {collections: ["notes"]} RETURN [d._key, BM25(d)]`, `[["n", 0]]`)
	l.gives(`FOR d IN shelf SEARCH d.parts[*].name == "p" RETURN [1][* RETURN (RETURN BM25(d) > CURRENT - 1)]`, `[[[true]]]`)
	// Of four bodies with 12 words, three have the term, and the best has no other.
	l.gives(`FOR d IN shelf SEARCH BOOST(PHRASE(d.body, "fox", "text_en"), 2) SORT BM25(d) DESC LIMIT 1
		RETURN ABS(BM25(d) - 2 * LOG(1 + 1.5 / 3.5) * 2.2 / (1 + 1.2 * (0.25 + 0.75 / 3))) < 1e-9`, `[true]`)
	l.gives(`RETURN [TOKENS("abc", "pairs"), HIGHLIGHT("abc", "bc", {analyzer: "pairs", before: "[", after: "]"})]`, `[[["ab", "bc"], "a[bc]"]]`)
	l.gives(`RETURN RRF([{_id: "x/1", n: 1}, {_id: "x/2", n: 2}, 7, 7], [{_id: "x/2"}, {_id: "x/1"}, 8])[* RETURN CURRENT.n || CURRENT]`, `[[1, 2, 7, 8]]`)
	l.refuses(`FOR d IN notes SEARCH d.n == 1 RETURN d`, "selvedge.yaml")
	l.refuses(`FOR d IN [1] SEARCH d.n == 1 RETURN d`, "a view or a collection")
	l.refuses(`FOR d IN books RETURN BM25(d)`, "variable of a search")
	l.refuses(`FOR d IN near RETURN d`, "SIMILAR")
	l.refuses(`INSERT {} INTO shelf`, "is a view")
	l.refuses(`INSERT {} INTO notes FOR d IN shelf RETURN d`, "access after data-modification")
	l.refuses(`RETURN CALL("BM25", {})`, "cannot be evaluated here")
}

func TestTyposOfUnknownWords(t *testing.T) {
	t.Parallel()
	l := fables(t)
	l.put("books", "e", `{"title": "Roast beef"}`)
	l.put("books", "f", `{"title": "Beetroot"}`)
	l.put("notes", "g", `{"body": "cold beer"}`)
	l.view("mixed", "books/search", "notes/_link_1")
	for search, keys := range map[string]string{
		`books SEARCH MATCHES_TEXT(d, "beer")`: "e", `shelf SEARCH MATCHES_TEXT(d, "beer")`: "g", `mixed SEARCH MATCHES_TEXT(d, "beer")`: "g",
		`shelf SEARCH MATCHES_TEXT(d, "beek")`: "eg", `shelf SEARCH MATCHES_TEXT(d, "beet")`: "f", `shelf SEARCH MATCHES_TEXT(d, "beet rost")`: "e",
		`shelf SEARCH MATCHES_TEXT(d, "roast beer")`: "", `shelf SEARCH NOT MATCHES_TEXT(d, "beer")`: "abcdefn",
	} {
		l.gives("RETURN CONCAT(FOR d IN "+search+" RETURN d._key)", `["`+keys+`"]`)
	}
}

func TestStoredMisspellingIsStillCorrected(t *testing.T) {
	t.Parallel()
	const count = `RETURN LENGTH(FOR d IN shelf SEARCH MATCHES_TEXT(d, "piza") RETURN 1)`
	l := fables(t)
	l.put("notes", "typo", `{"body": "cold piza"}`)
	for i := range 49 {
		l.put("books", fmt.Sprint(i), `{"title": "Pizza"}`)
	}
	l.gives(count, `[1]`)
	l.put("books", "49", `{"title": "Pizza"}`)
	l.gives(count, `[51]`)
	l.gives(`FOR d IN shelf SEARCH MATCHES_TEXT(d, "piza") SORT BM25(d) DESC LIMIT 2 RETURN d._key`, `["typo", "0"]`)
}

func TestHighlightSeesTheWholeHit(t *testing.T) {
	t.Parallel()
	l := fables(t)
	l.put("books", "e", `{"title": "Beef", "body": "beer"}`)
	l.gives(`FOR w IN ["beer", "beek"] FOR d IN shelf SEARCH MATCHES_TEXT(d, w) RETURN [HIGHLIGHT([d.title, d.body], w), HIGHLIGHT("beef", w)]`,
		`[[["Beef", "<mark>beer</mark>"], "<mark>beef</mark>"], [["<mark>Beef</mark>", "<mark>beer</mark>"], "<mark>beef</mark>"]]`)
}

func TestPatternsNeverMissLongTerms(t *testing.T) {
	t.Parallel()
	const like = `RETURN CONCAT(FOR d IN books SEARCH d.code LIKE %q RETURN d._key)`
	l := fables(t)
	l.put("books", "e", `{"code": "xy`+strings.Repeat("東", 100)+`d"}`)
	l.check(l.f.MergeSearch(l.ctx))
	for pattern, keys := range map[string]string{"x%": "e", "%x%": "be", "a%d": "ab", "_b%d": "ab", "___d": "ab", "xy": ""} {
		l.gives(fmt.Sprintf(like, pattern), `["`+keys+`"]`)
	}
	for _, pattern := range []string{"%d", "%d%", "_y%d", strings.Repeat("_", 103)} {
		l.refuses(fmt.Sprintf(like, pattern), "use LIKE in a FILTER")
	}
	l.refuses(`FOR d IN shelf SEARCH d.code NOT LIKE "%d" RETURN d`, "use LIKE in a FILTER")
	l.put("books", "e", `{}`)
	l.gives(fmt.Sprintf(like, "%d"), `["ab"]`)
}

func TestVectorSearchesInQueries(t *testing.T) {
	t.Parallel()
	l := fables(t)
	l.gives(`FOR d IN books LET s = APPROX_NEAR_COSINE([2, 0, 0], d.v) SORT s DESC LIMIT 9 RETURN [d._key, s]`, `[["a", 1], ["b", 0.8], ["c", 0]]`)
	l.gives(`FOR d IN books SORT APPROX_NEAR_INNER_PRODUCT(d.v, DOCUMENT("books/a").v) DESC LIMIT 1 RETURN APPROX_NEAR_L2(d.v, [0, 0, 0])`, `[5]`)
	l.gives(`FOR x IN books FILTER x.v != null RETURN CONCAT(SIMILAR(near, x.v, 2)[*]._key)`, `["ac", "ba", "ca"]`)
	l.gives(`RETURN LENGTH(SIMILAR("near", [0, 0, 0]))`, `[3]`)
	for rest, reason := range map[string]string{
		`SORT APPROX_NEAR_L2(d.v, [1, 2]) LIMIT 1`: "dimension of the index is 3", `SORT APPROX_NEAR_L2(d.n, [1]) LIMIT 1`: "needs a vector index",
		`SORT APPROX_NEAR_L2(d.v, [1, 2, 3]) DESC LIMIT 1`: "sort ASC", `SORT APPROX_NEAR_COSINE(d.v, [1, 2, 3]) LIMIT 1`: "sort DESC",
		`SORT APPROX_NEAR_L2(d.v, [1, 2, 3])`: "add a LIMIT", `FILTER APPROX_NEAR_L2(d.v, [1, 2, 3]) < 1`: "first key of a SORT",
		`SORT APPROX_NEAR_L2(d.v, d.v) LIMIT 1`: "known before the loop", `SORT APPROX_NEAR_L2(d.v, [1, 2, 3], {probes: 1}) LIMIT 1`: "nProbe",
		`LET s = SIMILAR(books, [1, 2, 3])`: "has 3", `LET s = SIMILAR(shelf, [1, 2, 3])`: "2 links",
	} {
		l.refuses("FOR d IN books "+rest+" RETURN d", reason)
	}
}

func TestCachedSearchFollowsItsView(t *testing.T) {
	t.Parallel()
	const text = `FOR d IN shelf SEARCH d.n == 1 RETURN d._key`
	l, denied := fables(t), errors.New("denied")
	l.gives(text, `["a", "n"]`)
	r := query.Request{Text: text, Access: func(name string, _ bool) error { return map[string]error{"notes": denied}[name] }}
	if got := l.run(r); !errors.Is(got.err, denied) {
		t.Errorf("without the right to a link: %s, %v", got.rows, got.err)
	}
	r.Options.SkipInaccessible = true
	if got := l.run(r); got.rows.String() != `["a"]` {
		t.Errorf("skipping a link: %s, %v", got.rows, got.err)
	}
	l.view("shelf", "notes/_link_1")
	l.gives(text, `["n"]`)
	l.view("shelf", "books/search", "notes/lost")
	l.gives(`FOR d IN shelf SEARCH d.n == 1 OPTIONS {collections: "books"} RETURN d._key`, `["a"]`)
	l.refuses(text, "set the properties of the view again")
	l.view("shelf")
	l.gives(text, `[]`)
	l.collection(fabric.CollectionSpec{Name: "shelf"})
	l.refuses(text, "no inverted index")
}

// foxes has 1,500 documents, whose scores and nearness to the origin fall as n grows.
func foxes(t testing.TB) *library {
	l := newLibrary(t)
	l.collection(fabric.CollectionSpec{Name: "c"}, l.searchIndex("search", querytest.SearchIndex), l.searchIndex("l2", querytest.SearchVectorIndex),
		fabric.IndexSpec{Type: rows.Persistent, Fields: []string{"n"}})
	l.fill("c", 1500, func(i int) (key, text string) {
		return fmt.Sprintf("k%04d", i), fmt.Sprintf(`{"n": %d, "v": [%[1]d, 0, 0], "title": "fox%s"}`, i, strings.Repeat(" x", min(i, 20)))
	})
	l.check(l.f.MergeSearch(l.ctx))
	return l
}

// countedGets counts the documents that a query reads by key.
type countedGets struct {
	rows.Transaction
	rows.Searcher
	gets int
}

func (c *countedGets) Get(in *rows.Collection, key string) (rows.Row, bool, error) {
	c.gets++
	return c.Transaction.Get(in, key)
}

func TestSearchesReadFewDocuments(t *testing.T) {
	t.Parallel()
	const ranked, nearest = `FOR d IN c SEARCH d.title == "fox" LET s = BM25(d) `, `FOR d IN c LET s = APPROX_NEAR_L2(d.v, [0, 0, 0]) `
	l := foxes(t)
	for _, c := range []struct {
		text, want    string
		gets, scanned int
		options       query.Options
	}{
		{text: ranked + `SORT s DESC LIMIT 2 RETURN d.n`, want: `[0,1]`, gets: 2},
		{text: ranked + `SORT s DESC LIMIT 2 RETURN d.n`, want: `[0,1]`, gets: 2, options: query.Options{FullCount: true}},
		{text: ranked + `SORT s DESC, d.n LIMIT 2 RETURN d.n`, want: `[0,1]`, gets: 3},
		{text: ranked + `FILTER d.n % 100 == 0 SORT s DESC LIMIT 2 RETURN d.n`, want: `[0,100]`, gets: 101},
		{text: ranked + `SORT s DESC LIMIT 1 RETURN d._id`, want: `["c/k0000"]`},
		{text: ranked + `FILTER s + TFIDF(d) > 0 COLLECT WITH COUNT INTO n RETURN n`, want: `[1500]`, options: query.Options{MemoryLimit: 32 << 10}},
		{text: nearest + `SORT s LIMIT 2 RETURN d.n`, want: `[0,1]`, gets: 2},
		{text: nearest + `FILTER s < 2 SORT s LIMIT 9 RETURN d.n`, want: `[0,1]`, gets: 2},
		{text: nearest + `FILTER d.n % 100 == 0 SORT s LIMIT 2 RETURN d.n`, want: `[0,100]`, gets: 101},
		{text: nearest + `FILTER d.n IN [1400, 700] SORT s LIMIT 9 RETURN d.n`, want: `[700,1400]`, gets: 2},
		{text: nearest + `FILTER d.n % 700 == 0 SORT s LIMIT 9 RETURN s`, want: `[0,700,1400]`, gets: 400, scanned: 1500},
		{text: nearest + `FILTER s > 1497 SORT s LIMIT 9 RETURN d.n`, want: `[1498,1499]`, gets: 400, scanned: 1500},
	} {
		state := l.begin().Transaction
		counted := &countedGets{Transaction: state, Searcher: rows.Searches(state)}
		got := l.run(query.Request{Text: c.text, Transaction: counted, Options: c.options})
		if got.rows.String() != c.want || counted.gets > c.gets || int(got.stats.ScannedFull) != c.scanned || c.options.FullCount && *got.stats.FullCount != 1500 {
			t.Errorf("%+v: got %s, %v with %d gets and %+v", c, got.rows, got.err, counted.gets, got.stats)
		}
	}
	// A later page must not find what the query has written.
	l.gives(`FOR d IN c SEARCH d.n < 300 INSERT {_key: CONCAT("z", d._key), n: 1} INTO c COLLECT WITH COUNT INTO n RETURN n`, `[300]`)
	l.gives(nearest+`SORT s LIMIT 2 REMOVE d IN c RETURN s`, `[0, 1]`)
}
