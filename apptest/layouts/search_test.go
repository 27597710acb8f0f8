package layouts

import (
	"fmt"
	"strings"
)

func searchArea() area {
	const link = `{"fields":{"text":{"analyzers":["text_en"]},"_key":{},"total":{}}}`
	return area{
		name: "search", period: 8, turns: 10, collections: []string{"reviews", "letters"},
		definitions: []string{
			`POST /collection {"name":"reviews","placement":PLACED(customer)}`,
			`POST /collection {"name":"letters","placement":PLACED(customer)}`,
			`POST /index?collection=reviews {"type":"inverted","name":"search","fields":["text"],"analyzer":"text"}`,
			`POST /index?collection=reviews {"type":"vector","fields":["v"],"params":{"metric":"l2","dimension":2}}`,
			`POST /view {"name":"opinions","type":"arangosearch","links":{"reviews":` + link + `,"letters":` + link + `}}`,
		},
		begin: func(p *program) {
			p.load("reviews", p.most(p.keys('o', everybody)), p.review)
			p.load("letters", p.sample(p.keys('l', everybody), 5), p.review)
		},
		next: func(p *program) {
			if k := p.key('o'); p.chance(3) {
				p.send("write", "%s", oneOf(p, "POST /document/reviews?overwriteMode=replace "+p.review(k), "DELETE /document/reviews/~"+string(k))).auxiliary = true
			}
			q := p.search()
			q.request, q.scans, q.scored = cursor("%s", q.request), true, strings.Contains(q.request, "BM25")
			p.read(q.name, q)
		},
	}
}

func (p *program) word() string { return oneOf(p, "pizza", "pasta", "salad", "cold", "crisp", "late") }

func (p *program) point() string { return fmt.Sprintf("[%.6f,%.6f]", p.Float64(), p.Float64()) }

func (p *program) review(k key) string {
	text := p.word()
	for range p.IntN(5) {
		text += " " + p.word()
	}
	return fmt.Sprintf(`{"_key":"#%s",%s,"text":%q,"total":%d,"v":%s}`, k, owned(k), text, p.total(), p.point())
}

// search returns a step whose request is only the text of a query.
func (p *program) search() step {
	const best = ` SORT BM25(d) DESC, d.name LIMIT 5 `
	typed := fmt.Sprintf(`FOR d IN reviews SEARCH MATCHES_TEXT(d, '%s')`, oneOf(p, "piza", "cold pas", p.word()))
	inView := fmt.Sprintf(`FOR d IN opinions SEARCH ANALYZER(d.text IN TOKENS('%s %s', 'text_en'), 'text_en')`, p.word(), p.word())
	near := fmt.Sprintf(`FOR d IN reviews FILTER d.total >= %d SORT APPROX_NEAR_L2(d.v, %s) LIMIT 4 RETURN d.name`, p.IntN(6), p.point())
	return oneOf(p,
		step{name: "typed", request: typed + best + `RETURN [d, BM25(d)]`},
		step{name: "view", request: inView + best + `RETURN [d._id, BM25(d), TFIDF(d)]`},
		step{name: "scores of one team", request: inView + ` FILTER d.team == '` + p.key('o').team() + `'` + best + `RETURN [d.name, BM25(d)]`},
		step{name: "unscored", request: oneOf(p, typed, inView) + ` SORT d.name LIMIT 6 RETURN d`},
		step{name: "count", request: inView + ` AND d.total > 2 COLLECT WITH COUNT INTO n RETURN n`, aggregates: true},
		step{name: "keys", request: `FOR d IN opinions SEARCH d._key IN ` + array(p.few('o'), lookup) + ` SORT d.name RETURN d.name`},
		step{name: "vector", request: near},
		step{name: "SIMILAR", request: `RETURN SIMILAR(reviews, ` + p.point() + `, 3)[*].name`},
		step{name: "hybrid", request: `RETURN RRF((` + typed + best + `RETURN d.name), (` + near + `))`})
}

// checkScoresRefused checks a scored search over regions whose policy keeps their terms apart.
func checkScoresRefused(a answer) error {
	if !isScopeRefusal(a) || !strings.Contains(encode(a.body), "Selvedge-Region") {
		return fmt.Errorf("the policy forbids scores across regions, but the answer is %d %.500s", a.status, encode(a.body))
	}
	return nil
}
