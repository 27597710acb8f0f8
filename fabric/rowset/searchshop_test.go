package rowset_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query"
)

// newShop returns the collection products. Each product is a name, or "name|description". Keys follow the order of the list.
func newShop(t *testing.T, boost int, products ...string) *library {
	l := newLibrary(t)
	l.collection(fabric.CollectionSpec{Name: "products"},
		l.searchIndex("search", fmt.Sprintf(`{"analyzer": "text", "fields": [{"name": "name", "boost": %d}, "description"]}`, boost)))
	for i, product := range products {
		name, description, _ := strings.Cut(product, "|")
		l.put("products", fmt.Sprintf("%03d", i), fmt.Sprintf(`{"name": %q, "description": %q}`, name, description))
	}
	return l
}

func (l *library) shopFor(input, result string) (found []string) {
	l.Helper()
	got := l.run(query.Request{Text: fmt.Sprintf(`LET input = %q FOR p IN products SEARCH MATCHES_TEXT(p, input) SORT BM25(p) DESC RETURN %s`, input, result)})
	l.check(got.err)
	for _, row := range got.rows.Items() {
		found = append(found, row.Str())
	}
	return found
}

func TestPizzasPrecedeTheirTools(t *testing.T) {
	t.Parallel()
	tools := []string{"Pizza cutter|A sharp wheel that slices pizza", "Pizza stone|Bakes a crisp pizza in any oven"}
	titleCase := []string{"Pizza Cutter|A sharp wheel that slices pizza", "Steel Pizza Stone|Bakes a crisp pizza in any oven"}
	pizzas := []string{"Pizza Margherita|Tomato, mozzarella and basil", "Pizza Quattro Formaggi|Four cheeses on a thin crust",
		"Pepperoni pizza|Spicy sausage and mozzarella", "Frozen pizza Diavola|Hot salami, chili and tomato", "Pizza with ham|Cooked ham and mushrooms"}
	groceries := []string{"Whole milk|From cows on pasture", "Café crème|Whole beans with a mild roast", "Rye bread|Baked with sourdough"}
	for name, shop := range map[string][3][]string{
		"one pizza": {tools, pizzas[:1]}, "pizzeria": {tools, slices.Repeat(pizzas, 4)}, "grocer": {tools, pizzas, slices.Repeat(groceries, 5)},
		"title case": {titleCase, slices.Repeat([]string{"Margherita Pizza|Tomato, mozzarella and basil"}, 9), groceries},
	} {
		for variant := range 4 {
			products := slices.Concat(shop[:]...)
			for i := 0; i < len(products) && variant < 2; i++ {
				products[i], _, _ = strings.Cut(products[i], "|")
			}
			l := newShop(t, 1+variant%2*2, products...)
			for _, input := range []string{"pizza", "pizza,", "piza"} {
				keys := l.shopFor(input, "p._key")
				if len(keys) != 2+len(shop[1]) || max(keys[len(keys)-2], keys[len(keys)-1]) != "001" {
					t.Errorf("%s, variant %d: %s finds %q", name, variant, input, l.shopFor(input, "p.name"))
				}
			}
			if keys := l.shopFor("pizza cutter", "p._key"); !slices.Equal(keys, []string{"000"}) {
				t.Errorf("%s: pizza cutter finds %q", name, keys)
			}
		}
	}
}

func TestArticleNumbersInAnySpelling(t *testing.T) {
	t.Parallel()
	for _, spellings := range [][]string{
		{"PV-1042", "pv1042", "PV 1042", "pv/10-42"}, {"WH-1000XM5", "wh1000xm5", "WH 1000 XM5", "wh-1000-xm-5"},
		{"KDL-W800", "kdlw800", "kdl_w_800"}, {"702.611.45", "70261145", "702-611-45"}, {"B12", "b-12"}, {"330ml", "330 ml"}, {"7UP", "7 up", "7-up"}, {"1.5ML", "1,5 ml"},
	} {
		for _, stored := range spellings {
			l := newShop(t, 3, "Valve PV-1043", "Valve 1042", "Valve ("+stored+")")
			for _, input := range spellings {
				for _, input := range []string{input, "valve " + input, input + " valve", input[:len(input)-1]} {
					found := l.shopFor(input, `HIGHLIGHT(p.name, input)`)
					if !slices.ContainsFunc(found, func(s string) bool { return strings.HasSuffix(s, "</mark>)") }) {
						t.Errorf("%s finds %q, want %s with a mark", input, found, stored)
					}
				}
			}
		}
	}
	l := newShop(t, 3, "Valve PV10420", "Valve PV-10421", "Valve PV-1042", "Valve PV-1043", "Water 1.5l")
	if got := l.shopFor("pv1042", "p._key"); len(got) != 3 || got[0] != "002" || len(l.shopFor("15l", "p._key")) > 0 {
		t.Errorf("pv1042 finds %q, or 15l finds 1.5l", got)
	}
}

func TestHighlightMarksOnlyTyposThatMatched(t *testing.T) {
	t.Parallel()
	l := newShop(t, 3, "Cold beer", "Roast beef", "Ice cream|An icedream")
	l.put("products", "wine", `{"name": "Red wine", "note": "wire"}`)
	for search, want := range map[string]string{
		`LET w = "beer" FOR p IN products SEARCH MATCHES_TEXT(p, w) OR p.name == "roast"`:           `["Cold <mark>beer</mark>", "Roast beef"]`,
		`LET w = "beer" FOR p IN products SEARCH p.name == "roast"`:                                 `["Roast beef"]`,
		`LET w = "beer" FOR p IN products SEARCH NOT MATCHES_TEXT(p, w) AND p.name == "roast"`:      `["Roast beef"]`,
		`LET w = "rost" FOR p IN products SEARCH (w ? MATCHES_TEXT(p, w) : true) AND p.name != "x"`: `["<mark>Roast</mark> beef"]`,
		`LET w = "wire" FOR p IN products SEARCH MATCHES_TEXT(p, w)`:                                `["Red <mark>wine</mark>"]`,
	} {
		l.gives(search+` RETURN HIGHLIGHT(p.name, w)`, want)
		l.gives(search+` LET row = {title: p.name} LET title = row.title RETURN HIGHLIGHT(title, w)`, want)
		l.gives(search+` LET title = p.name RETURN FIRST(FOR i IN 1..1 RETURN HIGHLIGHT(title, w))`, want)
	}
	l.gives(`RETURN HIGHLIGHT("Ice cream, an icedream", "icecream")`, `["<mark>Ice cream</mark>, an icedream"]`)
}

// The hit has "beer" in its description, so the "beef" of its name has not matched. It matches "beek" by a typo.
func TestHighlightFollowsItsText(t *testing.T) {
	t.Parallel()
	l := newShop(t, 3, "Roast beef|With beer")
	const (
		search        = `FOR p IN products SEARCH MATCHES_TEXT(p, w) `
		plain, marked = `["Roast beef"]`, `["Roast <mark>beef</mark>"]`
	)
	for _, c := range []struct{ loops, text, ofTypo string }{
		{search + `FOR name IN [p.name]`, `name`, marked},
		{search + `LET names = (FOR i IN 1..1 RETURN p.name)`, `names[0]`, marked},
		{search + `LET names = (FOR n IN [p.name] COLLECT name = n RETURN name)`, `names[0]`, marked},
		{search + `FOR q IN products FILTER q._key == p._key`, `q.name`, marked},
		{search + `UPDATE p WITH {} IN products`, `NEW.name`, marked},
		{`FOR hit IN (` + search + `RETURN p)`, `hit.name`, marked},
		{`LET hits = (` + search + `LIMIT 5 RETURN p) FOR hit IN hits LET name = hit.name`, `name`, marked},
		{`FOR name IN (` + search + `RETURN p.name)`, `name`, plain},
		{`FOR row IN (` + search + `RETURN {name: p.name})`, `row.name`, plain},
		{`FOR key IN (` + search + `RETURN p._key) FOR q IN products FILTER q._key == key`, `q.name`, plain},
		{`FOR hit IN RRF((` + search + `RETURN p), [])`, `hit.name`, plain},
		{`FOR name IN (LET one = 1 ` + search + `COLLECT n = p.name FILTER one RETURN n)`, `name`, plain},
		{search + `COLLECT name = p.name`, `name`, plain},
		{search + `COLLECT AGGREGATE name = MAX(p.name)`, `name`, plain},
		{search + `COLLECT n = 1 INTO group`, `group[0].p.name`, plain},
		{search + `COLLECT n = 1 INTO group KEEP p`, `group[0].p.name`, plain},
		{search + `COLLECT n = 1 INTO names = p.name`, `names[0]`, plain},
		{search + `WINDOW {preceding: 1} AGGREGATE name = MAX(p.name)`, `name`, plain},
	} {
		l.gives(`LET w = "beer" `+c.loops+` RETURN HIGHLIGHT(`+c.text+`, w)`, plain)
		l.gives(`LET w = "beek" `+c.loops+` RETURN HIGHLIGHT(`+c.text+`, w)`, c.ofTypo)
	}
	for w, want := range map[string]string{"beer": plain, "beek": marked} {
		input := `LET w = "` + w + `" `
		l.gives(input+`RETURN (`+search+`RETURN p)[* RETURN HIGHLIGHT(CURRENT.name, w)]`, `[`+want+`]`)
		l.gives(input+search+`RETURN [[p.name]][*][* RETURN HIGHLIGHT(CURRENT, w)]`, `[[`+want+`]]`)
		// These texts have nothing to do with the search.
		l.gives(input+search+`FOR name IN ["Roast beef"] COLLECT n = name, k = p._key RETURN HIGHLIGHT(n, w)`, marked)
		l.gives(input+`LET hits = (`+search+`RETURN p) FOR q IN products RETURN HIGHLIGHT(q.name, w)`, marked)
	}
}

func TestUnrelatedMissingAnalyzerFailsNoSearch(t *testing.T) {
	t.Parallel()
	newShop(t, 3, "Beer").gives(`FOR name IN ["gone"] LET t = TOKENS("a", name) FILTER t == null
		FOR p IN products SEARCH MATCHES_TEXT(p, "beer") RETURN p.name`, `["Beer"]`)
}
