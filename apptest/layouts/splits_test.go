package layouts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestSplitCodeKeepsItsAnswer runs migrations and schedules that scan and write twelve rows in four shards.
func TestSplitCodeKeepsItsAnswer(t *testing.T) {
	t.Parallel()
	for _, l := range selectLayouts(t, "by-key,sets") {
		t.Run(l.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				_, sites := startSites(t, []layout{l}, nil)
				checkSplitCode(t, sites[0])
			})
		})
	}
}

func checkSplitCode(t *testing.T, s *site) {
	p := pipelineUser{s.newUser(false), t}
	p.must(`POST /collection {"name":"items","placement":PLACED(team)}`)
	for n := range 12 {
		p.must(fmt.Sprintf(`POST /document/items {"_key":"i%d","n":%[1]d}`, n))
	}
	for i, c := range splitCases() {
		name := fmt.Sprintf("case%02d", i)
		code := strings.NewReplacer("FIELD", name, "ALL", `db.query('FOR d IN items RETURN d')`).Replace(`(cursor, db) => {
			const set = (d, v) => db.update('items', d._key, {FIELD: v})
			const page = after => db.query('FOR d IN items FILTER d._key > @after SORT d._key LIMIT 4 RETURN d', {after: after ?? ''})
			` + c.code + `}`)
		if c.schedule {
			p.must(deploy(name, fmt.Sprintf(`"schedule":"every 1s","attempts":1,"action":%t,`, strings.Contains(code, "db.transaction")), code))
			continue
		}
		p.current = &step{request: fmt.Sprintf(`POST /application/apply {"definition":{"collections":{"items":{"placement":PLACED(team)}},
			"migrations":[{"name":%q,"language":"js","code":%q}]}}`, name, "export default "+code)}
		if a := apply(p.user); a.ok() != (c.written > 0) || !a.ok() && !strings.Contains(encode(a.body), "other values") {
			t.Errorf("%s: %d %s", c.code, a.status, encode(a.body))
		}
	}
	for i, c := range splitCases() {
		name := fmt.Sprintf("case%02d", i)
		if c.schedule && c.written == 0 {
			p.awaitText("GET /streams/"+name+"-faults/messages?after=earliest", "other values")
		}
		p.await(`RETURN COUNT(FOR d IN items FILTER d.`+name+` != null RETURN 1)`, fmt.Sprintf("[%d]", c.written))
		if c.schedule {
			p.must("DELETE /functions/" + name)
		}
	}
}

type splitCase struct {
	schedule bool
	written  int // rows; 0 if it is refused
	code     string
}

func splitCases() []splitCase {
	const (
		total  = `const rows = ALL; for (const d of rows) set(d, rows.length)`
		first  = `for (const d of ALL.slice(0, 10)) set(d, 1)`
		random = `for (const d of ALL) set(d, [Math.random(), crypto.randomUUID(), new Date(), Date.now(), db.query('RETURN RAND()')`
		bulk   = `db.query('FOR u IN @all UPDATE u IN items', {all: ALL.map((d, i) => ({_key: d._key, FIELD: %s}))})`
		undone = `db.query('FOR d IN items FILTER d.FIELD == null LIMIT 5 RETURN d')`
	)
	return []splitCase{
		{false, 0, total},
		{false, 0, first},
		{false, 0, random + `, cursor++])`},
		{false, 0, fmt.Sprintf(bulk, "i")},
		{false, 0, `let [key, n] = JSON.parse(cursor ?? '["", 0]'); const rows = page(key); for (const d of rows) set(d, n++)
			if (rows.length) return JSON.stringify([rows.at(-1)._key, n])`},
		{false, 0, `for (const d of db.query('FOR d IN items SORT d.n LIMIT 10 RETURN d')) set(d, 1)`},
		{false, 0, `db.query('FOR d IN items SORT d.n LIMIT 10 UPDATE d WITH {FIELD: @v} IN items', {v: 1})`},
		{false, 0, `const [sum] = db.query('RETURN SUM(FOR d IN items RETURN d.n)'); for (const d of ALL) db.update('items', d._key, {n: d.n / sum, FIELD: 1})`},
		{false, 12, `if (db.query('RETURN COUNT(FOR d IN items FILTER !d.FIELD RETURN 1)')[0]) for (const d of ALL) set(d, 1)`},
		{false, 1, `for (const d of ALL.sort((a, b) => b.n - a.n).slice(0, 1)) set(d, 1)`},
		{false, 12, random + `])`},
		{false, 12, fmt.Sprintf(bulk, "d.n")},
		{false, 12, `const rows = page(cursor); for (const d of rows.slice(0, 3)) set(d, d.n); if (rows.length > 3) return rows[2]._key`},
		{false, 12, `const rows = ALL.slice(+cursor, cursor + 2); for (const d of rows) set(d, d.n); if (rows.length) return cursor + 2`},
		{false, 12, `const rows = ` + undone + `; for (const d of rows) set(d, d.n); if (rows.length) return cursor + 1`},
		{false, 12, `const [sum] = db.query('RETURN SUM(FOR d IN items RETURN d.n)'); for (const d of ALL) set(d, d.n / sum)`},
		{false, 12, `const rows = page(cursor); for (const d of rows) db.upsert('items', {parent: db.get('items', 'i9')._key, _key: d._key, n: d.n, FIELD: 1, ...d})
			return rows.at(-1)?._key`},
		{false, 12, `for (const d of ALL) db.query('UPDATE @row WITH {FIELD: @parent} IN items', {parent: db.get('items', 'i9')._key, row: d._key})`},
		{true, 0, total},
		{true, 0, `db.transaction(() => { ` + total + ` })`},
		{true, 0, first},
		{true, 12, random + `, d._rev])`},
		{true, 12, `for (let rows; (rows = ` + undone + `).length;) for (const d of rows) set(d, d.n)`},
	}
}
