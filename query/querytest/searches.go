package querytest

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// The definitions that random searches are written for: the link of a view, and the bodies of an inverted and a vector index.
const (
	SearchLink  = `{"includeAllFields": true, "fields": {"title": {"analyzers": ["text", "identity"]}, "body": {"analyzers": ["text_en"]}}}`
	SearchIndex = `{"type": "inverted", "name": "search", "fields": [{"name": "title", "analyzer": "text"}, {"name": "body", "analyzer": "text_en"}, ` +
		`"code", "tags[*]", "n", "flag", "meta.note"]}`
	RankedIndex = `{"type": "inverted", "name": "search", "analyzer": "text", "fields": ["title^3", "body", "meta.note"], "language": "en", ` +
		`"synonyms": [["cart", "red box"], ["fox", "reader"]]}`
	SearchVectorIndex = `{"type": "vector", "name": "vectors", "fields": ["v"], "params": {"metric": "l2", "dimension": 3}}`
)

// SearchCase is a random search. Its rows have only one right order.
type SearchCase struct {
	Text string
	Bind map[string]value.Value
}

// Searches generates documents, and searches that often find some of them.
type Searches struct {
	// Reached counts the uses of each form of condition and query. It has an entry for each form of a kind that was drawn.
	Reached map[string]int

	source *source
	bind   map[string]value.Value
}

// NewSearches returns the generator of a seed.
func NewSearches(seed uint64) *Searches {
	return &Searches{Reached: map[string]int{}, source: &source{seed}}
}

// Data table: words with common prefixes, stems and typos, the frequent ones first.
var searchWords = []string{"red", "fox", "pizza", "read", "box", "cafe", "foxes", "reader", "pita", "Café", "jump", "jumped", "fix", "piazza", "Red", "with", "東京", "cart", "card"}

func (g *Searches) word() string {
	return searchWords[g.source.below(1+g.source.below(len(searchWords)))]
}

func (g *Searches) words(most int) string {
	words := make([]string, g.source.between(1, most))
	for i := range words {
		words[i] = g.word()
	}
	return strings.Join(words, pick(g.source, " ", " ", ", "))
}

func (g *Searches) number(below int) value.Value { return value.Int(int64(g.source.below(below))) }

func (g *Searches) vector() value.Value { return value.Array(g.number(5), g.number(5), g.number(5)) }

// Typed returns a search box's query of a collection that has RankedIndex.
func (g *Searches) Typed(collection string) SearchCase {
	input := value.String(g.words(4) + pick(g.source, "", "", " piza", " re", " redbox"))
	text := fmt.Sprintf("FOR d IN %s SEARCH MATCHES_TEXT(d, @input) %s", collection, pick(g.source, "", "FILTER d.n > 6 "))
	if g.source.below(4) == 0 {
		text += "SORT d._id RETURN d._id"
	} else {
		text += fmt.Sprintf("SORT BM25(d) DESC, d._id LIMIT %d, 5 RETURN [d._id, BM25(d), HIGHLIGHT(TO_STRING(d.title), @input)]", g.source.below(4))
	}
	return SearchCase{Text: text, Bind: map[string]value.Value{"input": input}}
}

// Document returns a document without a key. Any field but n may be missing, null or of an unexpected type.
func (g *Searches) Document() value.Value {
	text := func(most int) value.Value { return value.String(g.words(most)) }
	members := []value.Member{{Name: "n", Value: g.number(20)}}
	for _, m := range []value.Member{
		{Name: "title", Value: text(4)}, {Name: "body", Value: text(14)}, {Name: "code", Value: text(1)},
		{Name: "tags", Value: value.Array(text(1), text(1))}, {Name: "flag", Value: value.Bool(g.source.chance(50))},
		{Name: "meta", Value: value.Object().With("note", text(1))}, {Name: "v", Value: g.vector()},
	} {
		if m.Name != "v" && g.source.chance(10) {
			m.Value = pick(g.source, value.Null(), g.number(20), value.String(""), value.Array(text(3), text(3)))
		}
		if g.source.chance(90) {
			members = append(members, m)
		}
	}
	return value.Object(members...)
}

// Data tables: the forms of searches. A letter after $ stands for what Searches.fill draws.
var (
	leafForms = []string{
		`$F == $W`, `$W == $F`, `$F != $W`, `$F < $W`, `$F >= $W`, `$F IN [$W, $W]`, `$F NOT IN [$W, $N]`, `$W IN $F`, `$F IN TOKENS($P, "text_en")`,
		`$F == null`, `d.flag == $B`, `d.n == $N`, `d.n <= $N`, `$N < d.n`, `d.n IN $N..$N`, `IN_RANGE(d.n, $K, $N, $B, $B)`, `IN_RANGE($F, "c", $W, $B, $B)`,
		`TOKENS($P, "text") ALL == $F`, `[$W, $W] ANY IN $F`, `[$W, $W] NONE == $F`, `[$W, $W, $W] AT LEAST ($K) == $F`, `[$N, $N] ALL > d.n`,
		`EXISTS($F)`, `EXISTS($F, "string")`, `EXISTS($F, "numeric")`, `STARTS_WITH($F, LEFT($W, 2))`, `STARTS_WITH($F, ["re", "f", $W], $K)`,
		`LIKE($F, "%e_d%")`, `$F LIKE CONCAT("_", SUBSTRING($W, 1))`, `$F NOT LIKE "%x"`, `PHRASE($F, $P)`, `PHRASE($F, $W, $K, $W)`,
		`PHRASE(d.body, [$W, $K, [$W, $W]], "text_en")`, `PHRASE($F, [{STARTS_WITH: "re"}, {TERMS: [$W, $W]}])`,
		`PHRASE($F, {WILDCARD: "_ox"}, 0, {LEVENSHTEIN_MATCH: [$W, 1]})`, `PHRASE($F, {IN_RANGE: ["a", "g", true, $B]}, $K, {TERM: $W})`,
		`LEVENSHTEIN_MATCH($F, $W, $K)`, `LEVENSHTEIN_MATCH($F, "rdea", 2, $B, 1 + $K)`, `LEVENSHTEIN_MATCH($F, "za", 2, $B, 64, "pi")`,
		`NGRAM_MATCH($F, CONCAT($P, " ", $P), 0.5)`, `NGRAM_MATCH(d.body, $P, "text_en")`, `MATCHES_TEXT(d, $P)`, `MATCHES_TEXT(d, CONCAT($W, " piza"))`, `$B`,
	}
	branchForms = []string{
		`($C AND $C)`, `($C OR $C)`, `($C OR $C OR $C)`, `NOT ($C)`, `BOOST($C, $K * 1.7)`, `MIN_MATCH($C, $C, $C, $K)`, `($B ? $C : $C)`,
	}
	scorerForms = []string{`BM25(d)`, `BM25(d, 2, 0.3)`, `BM25(d, $K, 1)`, `TFIDF(d)`, `TFIDF(d, true)`}
	textForms   = []string{
		`FOR d IN $V SEARCH $C SORT d._id RETURN d`,
		`FOR d IN $V SEARCH $C SORT d._id RETURN [d._id, $S, $S]`,
		`FOR d IN $V SEARCH $C LET s = $S SORT s DESC LIMIT $L RETURN [d._id, s]`,
		`FOR d IN $V SEARCH $C SORT $S DESC LIMIT $L RETURN d`,
		`FOR d IN $V SEARCH $C FILTER d.n >= $N SORT BM25(d) DESC, d._id LIMIT $L RETURN [d.title, BM25(d)]`,
		`FOR d IN $V SEARCH $C SORT $S DESC, d.n DESC, d._id LIMIT $L RETURN d._id`,
		`FOR d IN $V SEARCH $C LET s = $S FILTER s < 3 FOR i IN 0..d.n % 2 SORT s DESC, d._id, i LIMIT $L RETURN [d._key, i]`,
		`FOR d IN $V SEARCH $C SORT $S * d.n + $S, d._id LIMIT $L RETURN d._id`,
		`FOR d IN $V SEARCH $C COLLECT flag = d.flag AGGREGATE n = COUNT(), best = MAX($S) RETURN [flag, n, best]`,
		`FOR d IN $V SEARCH $C LIMIT $L COLLECT WITH COUNT INTO n FILTER n > 0 RETURN n`,
		`FOR w IN [$W, $W] FOR d IN $V SEARCH d.tags == w OR $C LET s = $S SORT s DESC, w, d._id LIMIT $L RETURN [w, d._id, s]`,
		`FOR w IN [$W, $W] LET top = (FOR d IN $V SEARCH d.code == w OR $C SORT $S DESC LIMIT $L RETURN d._id) FILTER top != [] RETURN top`,
	}
	vectorForms = []string{
		`FOR d IN $V SORT APPROX_NEAR_L2(d.v, $X) LIMIT $L RETURN d`,
		`FOR d IN $V LET s = APPROX_NEAR_L2($X, d.v, {nProbe: 2}) FILTER d.n >= $N SORT s LIMIT $L RETURN [d._id, s]`,
		`FOR d IN $V FILTER d.n == $N SORT APPROX_NEAR_L2(d.v, $X) LIMIT $L RETURN d._id`,
		`FOR d IN $V LET s = APPROX_NEAR_L2(d.v, $X) FILTER s <= 1 + $K SORT s, d.n DESC LIMIT $L RETURN [d._id, s]`,
		`FOR d IN $V FILTER LENGTH(FOR t IN TO_ARRAY(d.tags) FILTER t == $W RETURN t) > 0 SORT APPROX_NEAR_L2(d.v, $X), d.n LIMIT $L RETURN d._id`,
		`FOR q IN [$X, $X] RETURN (FOR d IN $V FILTER d.flag SORT APPROX_NEAR_L2(d.v, q) LIMIT $L RETURN d._key)`,
		`FOR d IN SIMILAR($V, $X, 1 + $K) RETURN d._id`,
	}
)

// Text returns a search of a view with SearchLink, or of a collection with SearchIndex.
func (g *Searches) Text(source string) SearchCase { return g.search(textForms, source) }

// Vector returns a search of a collection with SearchVectorIndex.
func (g *Searches) Vector(collection string) SearchCase { return g.search(vectorForms, collection) }

func (g *Searches) search(forms []string, source string) SearchCase {
	const depth = 3
	g.bind = map[string]value.Value{}
	return SearchCase{Text: g.expand(strings.ReplaceAll(g.form(forms), "$V", source), depth), Bind: g.bind}
}

func (g *Searches) form(forms []string) string {
	form := pick(g.source, forms...)
	if _, known := g.Reached[form]; !known {
		for _, other := range forms {
			g.Reached[other] = 0
		}
	}
	g.Reached[form]++
	return form
}

func (g *Searches) expand(form string, depth int) string {
	parts := strings.Split(form, "$")
	for i, part := range parts[1:] {
		parts[i+1] = g.fill(part[0], depth) + part[1:]
	}
	return strings.Join(parts, "")
}

func (g *Searches) fill(letter byte, depth int) string {
	switch letter {
	case 'C':
		return g.condition(depth)
	case 'S':
		return g.expand(g.form(scorerForms), 0)
	case 'L':
		return pick(g.source, "", "", "1, ") + g.operand(value.Int(int64(pick(g.source, 1, 2, 3, 5, 20))))
	case 'W':
		return g.operand(value.String(g.word()))
	case 'P':
		return g.operand(value.String(g.words(2)))
	case 'N':
		return g.operand(g.number(20))
	case 'K':
		return g.operand(g.number(3))
	case 'B':
		return g.operand(value.Bool(g.source.chance(60)))
	}
	return g.operand(g.vector())
}

func (g *Searches) condition(depth int) string {
	if depth > 0 && g.source.chance(45) {
		return g.expand(g.form(branchForms), depth-1)
	}
	form := g.form(leafForms)
	if !strings.Contains(form, "$F") {
		return g.expand(form, 0)
	}
	field := pick(g.source, "d.title", "d.title", "d.body", "d.body", "d.body", "d.code", "d.tags", "d.tags[*]", "d.meta.note")
	leaf := g.expand(strings.ReplaceAll(form, "$F", field), 0)
	if analyzer := map[string]string{"d.title": "text", "d.body": "text_en"}[field]; analyzer != "" && g.source.chance(90) {
		return fmt.Sprintf("ANALYZER(%s, %q)", leaf, analyzer)
	}
	return leaf
}

// operand writes a value as a literal or a parameter.
func (g *Searches) operand(v value.Value) string {
	if g.source.chance(70) {
		return v.String()
	}
	name := "p" + itoa(len(g.bind))
	g.bind[name] = v
	return "@" + name
}
