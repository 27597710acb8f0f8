package apply

import (
	"strings"
	"testing"
)

func TestMigrationThatReadsWhatNoPauseCovers(t *testing.T) {
	t.Parallel()
	const objects = `"collections":{"a":{},"points":{"type":"timeseries","timeseries":{"series":["s"],"time":"t","values":["v"]}}},
		"materialized":{"copy":{"query":"FOR d IN a RETURN {n: d.n}"}}`
	for _, edition := range []string{"", `"edition":2,`} {
		w := newFixtureWith(t, engine())
		w.deploy(edition + objects)
		var list []string
		for _, c := range []struct{ name, code, source string }{
			{"total", "INSERT {n: SUM(FOR p IN points RETURN p.v)} INTO a", "points"},
			{"derived", "INSERT {n: COUNT(FOR d IN copy RETURN 1)} INTO a", "copy"},
			{"script", "export default (_, db) => { db.insert('a', {n: db.query('FOR p IN points RETURN 1').length}) }", "points"},
			{"append", "export default (_, db) => { db.insert('points', {s: 's', t: Date.now(), v: 1}) }", ""},
		} {
			list = append(list, pausing(c.name, c.code))
			r, text := w.declare(`{`+edition+objects+`,"migrations":[`+strings.Join(list, ",")+`]}`), ""
			if c.source != "" {
				text = "it misses what " + c.source + " receives"
			}
			if edition != "" && text != "" {
				w.wantRefusal(r, text)
				r.AllowDestructive, text = true, ""
			}
			w.applyWithWarning(r, text)
		}
	}
}

func TestMigrationWithComputedNames(t *testing.T) {
	t.Parallel()
	const rates = `['ra', 'tes'].join('')`
	for _, c := range []struct{ code, text string }{
		{eachRow("db.update('a', d._key, {m: db.get(" + rates + ", 'r')})"), "uses rates by a computed name"},
		{eachRow("db.update('a', d._key, {m: db.query('RETURN COUNT(@@c)', {'@c': " + rates + "})})"), "uses rates by a computed name"},
		{eachRow("if (d.late) db.get(" + rates + ", 'r'); else db.update('a', d._key, {m: 1})"), "uses rates by a computed name"},
		{eachRow("if (!d[d.to]) db.update('a', d._key, {[d.to]: d.n})"), "adds a field to a by a computed name"},
		{eachRow("db.update('a', d._key, d.late ? {[d.late + 'x']: 1} : {m: 1})"), "adds a field to a by a computed name"},
		{"FOR d IN a UPDATE d WITH {o: {[d.to]: 1}} IN a", "adds a field to a by a computed name"},
	} {
		for _, objects := range []string{`"collections":{"a":{},"rates":{}}`, `"edition":2,"collections":{"a":{},"rates":{}}`} {
			w := newFixtureWith(t, engine())
			w.deploy(objects + `,"seed":{"a":[{"_key":"x","n":1,"to":"cents","o":{"p":1}}]}`)
			with := func(last string) Request {
				return w.declare(`{` + objects + `,"migrations":[` + runningIn("regions", c.code) + "," + declareMigration("last", last) + `]}`)
			}
			if strings.Contains(c.code, "late") {
				w.wantRefusal(with("RETURN FAIL('broken')"), "broken")
				w.rows("INSERT {late: true} INTO a")
			}
			if !strings.Contains(objects, "edition") {
				w.applyWithWarning(with("RETURN 1"), c.text)
				continue
			}
			w.wantRefusal(with("RETURN 1"), c.text)
		}
	}
}
