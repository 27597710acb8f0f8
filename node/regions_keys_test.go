package node_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func (s *spreadSession) ask(location, query, result string, header ...string) {
	s.t.Helper()
	s.expect(location+" POST /cursor "+bodyWithText("query", query, ""), 201, `"result":`+result, header...)
}

func (r regionReply) member(name string) string {
	if m := regexp.MustCompile(`"` + name + `":"([^"]*)"`).FindStringSubmatch(r.body); m != nil {
		return m[1]
	}
	return ""
}

// keyQueries have the same results in each layout. KEY is either form of the key a.
var keyQueries = [][2]string{
	{`RETURN DOCUMENT('pages/KEY').n`, `[1]`},
	{`RETURN DOCUMENT(pages, ['KEY', 'b', 'c', 'd', 'x'])[*].n`, `[[1,2,3,4]]`},
	{`RETURN DOCUMENT('pages/a')._key == 'KEY'`, `[true]`},
	{`FOR p IN pages FILTER p._key == 'KEY' RETURN p.n`, `[1]`},
	{`FOR p IN pages FILTER 'pages/KEY' == p._id RETURN p.n`, `[1]`},
	{`FOR p IN pages FILTER p._key != 'KEY' AND p._key NOT IN ['c'] SORT p.n RETURN p.n`, `[2,4]`},
	{`FOR p IN pages FILTER p._key IN ['KEY', 'a', 'd'] SORT p.n RETURN p.n`, `[1,4]`},
	{`FOR p IN pages SORT p.n LIMIT 2 LET k = p._key RETURN k == 'KEY'`, `[true,false]`},
	{`FOR p IN pages FILTER p._key > 'a' AND p._key <= 'c' SORT p.n RETURN p.n`, `[2,3]`},
	{`FOR p IN pages FILTER STARTS_WITH(p._key, 'KEY') OR p._key LIKE 'b%' SORT p.n RETURN p.n`, `[1,2]`},
	{`RETURN 'KEY' IN (FOR p IN pages RETURN p._key)`, `[true]`},
	{`FOR p IN pages FOR q IN pages FILTER q.next == p._key SORT p.n RETURN [p.n, q.n]`, `[[2,1],[3,2],[4,3]]`},
	{`FOR q IN pages FOR p IN pages FILTER q.next == p._key SORT p.n RETURN p.n`, `[2,3,4]`},
	{`FOR v IN 1..3 OUTBOUND 'pages/KEY' links SORT v.n RETURN v.n`, `[2,3,4]`},
	{`FOR v IN INBOUND SHORTEST_PATH 'pages/c' TO 'pages/KEY' links RETURN v.n`, `[3,2,1]`},
	{`FOR e IN links FILTER e._from == 'pages/KEY' COLLECT WITH COUNT INTO n RETURN n`, `[2]`},
	{`UPSERT {_key: 'KEY'} INSERT {_key: 'a', n: 1} UPDATE {m: 1} IN pages RETURN OLD.n`, `[1]`},
	{`UPDATE {_key: 'KEY', m: 2} IN pages RETURN NEW.n`, `[1]`},
	{`FOR p IN pages FILTER p.next == 'b' UPDATE p WITH {m: LENGTH(pages)} IN pages RETURN NEW.m`, `[4]`},
	{`REMOVE 'x' IN pages OPTIONS {ignoreErrors: true}`, `[]`},
}

func regionsKeyForms(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "keyforms")}
	const sharded = `,"placement":{"shardBy":"%s","shards":2}`
	for i, layout := range [][2]string{{}, {fmt.Sprintf(sharded, "_key"), fmt.Sprintf(sharded, "_from")}, {fmt.Sprintf(sharded, "n"), ""}} {
		named := strings.NewReplacer("pages", fmt.Sprint("pages", i), "links", fmt.Sprint("links", i), "site", fmt.Sprint("site", i)).Replace
		do := func(request string, status int, pattern string, header ...string) regionReply {
			t.Helper()
			return s.expect("fra "+named(request), status, pattern, header...)
		}
		do(`POST /collection {"name":"pages"`+layout[0]+`}`, 200, "")
		do(`POST /collection {"name":"links","type":3`+layout[1]+`}`, 200, "")
		do(`POST /graph {"name":"site","edgeDefinitions":[{"collection":"links","from":["pages"],"to":["pages"]}]}`, 202, "")
		s.awaitReplication()
		whole := do(`POST /document/pages [{"_key":"a","n":1,"next":"b"},{"_key":"b","n":2,"next":"c"},{"_key":"c","n":3,"next":"d"},{"_key":"d","n":4}]`, 202, "").member("_key")
		for _, ends := range [][2]string{{"a", "b"}, {"b", "c"}, {whole, "d"}} {
			do(`POST /graph/site/edge/links {"_from":"pages/`+ends[0]+`","_to":"pages/`+ends[1]+`"}`, 202, "")
		}
		do(`POST /graph/site/edge/links {"_from":"pages/a","_to":"pages/x"}`, 404, "")
		for _, key := range []string{"a", whole} {
			for _, q := range keyQueries {
				s.ask("fra", named(strings.ReplaceAll(q[0], "KEY", key)), q[1])
			}
			do("PATCH /document/pages/"+key+` {"_key":"a","m":7}`, 202, "")
			do("GET /document/pages/"+key, 200, `"m":7`)
			do(`PUT /document/pages?onlyget=true ["`+key+`","b","c","x"]`, 200, `"n":1*"n":2*"n":3*1202`)
			do("GET /edges/links?direction=out&vertex=pages/"+key, 200, `"scannedIndex":2`)
		}
		if do("GET /export/pages?after=a", 200, "").body != do("GET /export/pages?after="+whole, 200, "").body {
			t.Errorf("layout %d: after depends on the form of the key", i)
		}
		do("GET /document/pages/x", 404, "")
		for walk, first := range map[string]string{"> @last SORT p._key": "0", "< @last SORT p._key DESC": "z"} {
			page := `POST /cursor {"query":"FOR p IN pages FILTER p._key ` + walk + ` LIMIT 9 RETURN 1","bindVars":{"last":"`
			if do(page+first+`"}}`, 201, "[1,1,1,1]"); i > 0 {
				do(page+`b"}}`, 400, "cannot begin after a bare one")
			}
		}
		for j, rule := range [][2]string{{"d._key == @user", "[1]"}, {"d._key NOT IN ['b', @user]", "[3,4]"}} {
			role := fmt.Sprint("site", j)
			do(`PUT /role/`+role+` {"collections":{"pages":["read"]},"rows":{"pages":"`+rule[0]+`"}}`, 200, "")
			ticket := do(`POST /ticket {"roles":["`+role+`"],"attributes":{"user":"a"}}`, 201, "").member("ticket")
			s.ask("fra", named(`FOR p IN pages SORT p.n RETURN p.n`), rule[1], "Authorization", "bearer "+ticket)
			do("GET /document/pages/b", 404, "", "Authorization", "bearer "+ticket)
		}
		do(`PUT /role/site {"collections":{"pages":["read"],"links":["read"]},"rows":{"pages":"STARTS_WITH(d._key, @user) OR d._key IN KEY_FORMS([@page])",`+
			`"links":"d._from == CONCAT('pages/', @user)"}}`, 200, "")
		for attributes, want := range map[string]string{`"user":"a"`: "[[2,2]]", `"user":"s1of2:a"`: "[[1,0]]", `"user":"s2of2:a"`: "[[1,0]]"} {
			page := do("GET /document/pages/d", 200, "").member("_key")
			ticket := do(`POST /ticket {"roles":["site"],"attributes":{"page":"`+page+`",`+attributes+`}}`, 201, "").member("ticket")
			s.ask("fra", named(`RETURN [LENGTH(FOR p IN pages RETURN p.n), LENGTH(FOR e IN links RETURN e._to)]`), want, "Authorization", "bearer "+ticket)
		}
		do(`PUT /role/site {"collections":{"pages":["read"]},"rows":{"pages":"d._key == @login"},"workers":{"site":["run"]}}`, 200, "")
		do(`PUT /functions/site {"code":"export default (e, db, { caller }) => db.get('pages', caller.user).n"}`, 200, "")
		for name, isOwner := range map[string]bool{"a": true, whole: whole == "a"} {
			as := func(attributes string) []string {
				return []string{"Authorization", "bearer " + do(`POST /ticket {"roles":["site"],"attributes":{`+attributes+`}}`, 201, "").member("ticket")}
			}
			if isOwner {
				do("GET /document/pages/a", 200, "", as(`"user":"7","login":"`+name+`"`)...)
				do("POST /functions/site/call {}", 200, "1", as(`"user":"`+name+`"`)...)
			} else {
				do("GET /document/pages/a", 404, "", as(`"user":"7","login":"`+name+`"`)...)
				do("POST /functions/site/call {}", 422, "function-failed", as(`"user":"`+name+`"`)...)
			}
		}
		do(`POST /document/pages {"_key":"lone","n":5}`, 202, "")
		do("DELETE /graph/site/vertex/pages/lone", 202, "")
	}
	plan := s.expect(`fra POST /query/explain {"query":"FOR p IN pages1 FILTER p._key == @k RETURN p","bindVars":{"k":"a"}}`, 200, `primary`).body
	if !regexp.MustCompile(`"regions":\["s.of2"\]`).MatchString(plan) {
		t.Errorf("a bare key does not prune: %s", plan)
	}
}

// regionsWritesFindScope runs at nyc, so that eu is at another location.
func regionsWritesFindScope(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "findscope", euAndUS("forward")...)}
	s.expect(`fra POST /collection {"name":"people","placement":{"by":"region"}}`, 200, "")
	s.expect(`fra POST /collection {"name":"products"}`, 200, "")
	s.awaitReplication()
	s.expect(`nyc POST /document/people [{"_key":"ana","region":"eu","n":1},{"_key":"bob","region":"us","n":2}]`, 202, "")
	const all, id = `FOR p IN people SORT p._key RETURN p.n`, "x-arango-trx-id"
	for _, padding := range []string{"", strings.Repeat(" ", 5000)} { // a long request travels as HTTP
		s.expect("nyc POST /cursor "+bodyWithText("query", `FOR p IN people REMOVE p IN people OPTIONS {ignoreErrors: true}`+padding, ""), 400, "region eu and region us")
		s.ask("nyc", `FOR p IN people FILTER p.n == 1 UPDATE p WITH {n: 3} IN people RETURN NEW.n`, `[3]`, "Idempotency-Key", "once")
	}
	s.ask("nyc", `INSERT {n: LENGTH(people)} INTO products RETURN NEW.n`, `[2]`)
	for _, path := range []string{"/collection/products/count", "/export/products", "/collection/products", "/index?collection=products"} {
		s.expect("nyc GET "+path, 200, "", "Selvedge-Region", "eu")
	}
	begin := func() string {
		return s.expect(`nyc POST /transaction/begin {"collections":{"write":["people","products"]}}`, 201, "").member("id")
	}
	tx := begin()
	s.ask("nyc", all, `[3,2]`, id, tx)
	s.expect(`nyc POST /document/people [{"_key":"eva","region":"eu","n":4}]`, 202, "eu:eva", id, tx)
	s.expect("nyc GET /document/people/us:bob", 200, "", id, tx)
	s.expect("nyc DELETE /document/people/us:bob", 400, "wrong-scope", id, tx)
	s.expect("nyc GET /collection/people/count", 200, `"count":3`, id, tx)
	s.ask("nyc", all, `[3,4,2]`, id, tx)
	s.ask("nyc", all, `[3,2]`)
	for _, method := range []string{"PUT", "PUT", "GET"} {
		s.expect("nyc "+method+" /transaction/"+tx, 200, "committed")
	}
	for i, read := range []string{"GET /document/people/eu:ana", "GET /export/people"} {
		tx = begin()
		s.expect("nyc "+read, 200, "ana", id, tx)
		s.expect(fmt.Sprintf(`nyc PATCH /document/people/eu:ana {"m":%d}`, i), 202, "")
		s.ask("nyc", `UPDATE 'eu:eva' WITH {n: 9} IN people`, `[]`, id, tx)
		s.expect("nyc PUT /transaction/"+tx, 409, "conflict")
	}
	tx = begin()
	s.expect("nyc DELETE /document/people/us:bob", 202, "", id, tx)
	s.expect("nyc DELETE /transaction/"+tx, 200, "aborted")
	tx = begin()
	s.expect("nyc POST /document/products {}", 202, "", id, tx)
	s.expect("nyc DELETE /document/people/us:bob", 400, "global collections and region us", id, tx)
	s.ask("nyc", all, `[3,4,2]`)
}
