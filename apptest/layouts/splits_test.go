package layouts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// withItems runs a test on a layout of four shards, or on the plain fabric. The collection items has twelve rows.
// The fabric has a sharded collection in any case.
func withItems(t *testing.T, edition int, layout string, test func(pipelineUser)) {
	t.Run(layout, func(t *testing.T) {
		testnet.Run(t, func(t *testing.T) {
			plain, sites := startSitesWith(t, nil, edition, selectLayouts(t, layout), nil)
			p := pipelineUser{append(sites, plain)[0].newUser(false), t}
			p.must(`POST /collection {"name":"items","placement":PLACED(team)}`, `POST /collection {"name":"others","placement":{"shardBy":"_key","shards":4}}`)
			for n := range 12 {
				p.must(fmt.Sprintf(`POST /document/items {"_key":"i%d","n":%[1]d}`, n))
			}
			test(p)
		})
	})
}

// Code that sets the member FIELD of items.
const (
	numberRows = `(_, db) => { db.query('FOR d IN items RETURN d').forEach((d, i) => db.update('items', d._key, {FIELD: i + 1})) }`
	markRows   = `(_, db) => { for (const d of db.query('FOR d IN items RETURN d')) db.update('items', d._key, {FIELD: 1}) }`
	markLast   = `(_, db) => { db.update('items', db.query('FOR d IN items RETURN d').sort((a, b) => b.n - a.n)[0]._key, {FIELD: 1}) }`
	markQuery  = `FOR d IN items FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d WITH {FIELD: 1} IN items RETURN d._key`
	markInCall = `(_, db) => { db.query('FOR d IN items UPDATE d WITH {FIELD: 1} IN items') }`
)

// migrate sends a migration to diff or apply, and checks the reply with wantReply.
func (p pipelineUser) migrate(verb, name, runIn, code string, ok bool, text string) {
	p.t.Helper()
	language, code := "c8ql", strings.ReplaceAll(code, "FIELD", name)
	if code[0] == '(' {
		language, code = "js", "export default "+code
	}
	if runIn == "once" { // such a script needs a pause
		runIn = `"runIn":"once","writes":"pause",`
	} else if runIn == "paused" {
		runIn = `"writes":"pause",`
	} else if runIn != "" {
		runIn = fmt.Sprintf(`"runIn":%q,`, runIn)
	}
	p.wantReply(p.send(fmt.Sprintf(`POST /application/%s {"definition":{"collections":{"items":{"placement":PLACED(team)}},
		"migrations":[{"name":%q,%s"language":%q,"code":%q}]}}`, verb, name, runIn, language, code)), ok, text)
}

// wantReply checks the outcome of a request, and that its reply has a text. Without a text, the reply must not mention shards.
func (p pipelineUser) wantReply(a answer, ok bool, text string) {
	p.t.Helper()
	if body := encode(a.body); a.ok() != ok || !strings.Contains(body, text) || text == "" && strings.Contains(body, "or shard") {
		p.t.Errorf("want success %t and %q, got %d %s", ok, text, a.status, body)
	}
}

func (p pipelineUser) schedule(name, options, code, warning string) {
	p.t.Helper()
	p.wantReply(p.send(deploy(name, `"schedule":"every 1s","attempts":1,`+options, strings.ReplaceAll(code, "FIELD", name))), true, warning)
}

func (p pipelineUser) awaitMarked(field string, rows int) {
	p.t.Helper()
	p.await(`RETURN COUNT(FOR d IN items FILTER d.`+field+` != null RETURN 1)`, fmt.Sprintf("[%d]", rows))
}

func TestDeclaredCodeRunsInEveryLayout(t *testing.T) {
	t.Parallel()
	for _, layout := range []string{"plain", "by-key", "sets"} {
		withItems(t, 2, layout, func(p pipelineUser) {
			p.migrate("apply", "a", "regions", markRows, true, "")
			p.migrate("apply", "b", "regions", markQuery, true, "")
			p.migrate("apply", "c", "once", markLast, true, "")
			p.schedule("d", `"scheduleIn":"regions",`, markRows, "")
			p.schedule("e", `"scheduleIn":"regions",`, markInCall, "")
			p.schedule("f", `"scheduleIn":"regions","action":true,`, markRows, "")
			p.awaitMarked("c", 1)
			for _, field := range "abdef" {
				p.awaitMarked(string(field), 12)
			}
		})
	}
}

func TestUndeclaredCodeIsNotSplitInEdition2(t *testing.T) {
	t.Parallel()
	withItems(t, 2, "by-key", func(p pipelineUser) {
		p.migrate("diff", "a", "", markQuery, true, "set runIn to regions if")
		p.migrate("apply", "a", "", markQuery, false, "set runIn to regions if")
		p.migrate("apply", "b", "", numberRows, false, "set runIn to regions if")
		// No shard can share this loop, but its first batches could commit before one needs a second shard.
		p.migrate("diff", "a", "paused", "LET most = MAX(FOR o IN items RETURN o.n) "+strings.Replace(markQuery, ": 1", ": most", 1), true, "set runIn to regions if")
		p.schedule("c", "", numberRows, "c may fail")
		p.schedule("d", "", markInCall, "d may fail")
		for _, name := range []string{"c", "d"} {
			p.awaitText("GET /streams/"+name+"-faults/messages?after=earliest", "set scheduleIn to regions")
		}
		for _, field := range "abcd" {
			p.awaitMarked(string(field), 0)
		}
		p.migrate("apply", "b", "once", numberRows, false, "it needs two scopes")
		p.awaitMarked("b", 0)
	})
	withItems(t, 2, "plain", func(p pipelineUser) {
		p.migrate("apply", "a", "once", numberRows, true, "")
		p.await(`RETURN MAX(FOR d IN items RETURN d.a)`, "[12]")
		p.must(`POST /streams/notes`)
		p.schedule("b", `"scheduleIn":"regions",`, `(_, db) => { db.publish('notes', db.get('items', 'i0').n) }`, "b names no placed collection")
	})
}

func TestEdition1WarnsOfEverySplit(t *testing.T) {
	t.Parallel()
	withItems(t, 1, "by-key", func(p pipelineUser) {
		const warning = "runs in each region or shard if"
		for name, code := range map[string]string{"a": markQuery, "b": markRows} {
			p.migrate("diff", name, "", code, true, warning)
		}
		p.migrate("apply", "a", "", markQuery, true, warning)
		p.migrate("apply", "b", "", strings.ReplaceAll(strings.Replace(markRows, "items RETURN", "ite' + 'ms RETURN", 1), "'items'", "'ite' + 'ms'"), true, warning)
		p.migrate("apply", "c", "regions", markRows, true, "")
		// This one reads its own writes.
		p.schedule("d", "", `(_, db) => { for (let rows; (rows = db.query('FOR d IN items FILTER d.d == null LIMIT 5 RETURN d')).length;)
			for (const d of rows) db.update('items', d._key, {d: 1}) }`, warning)
		for _, field := range "abcd" {
			p.awaitMarked(string(field), 12)
		}
		p.awaitText("GET /functions/d/logs", warning)
	})
}

// Under the policy forward, the last batch of this migration reads regions and writes nothing.
func TestUndeclaredMigrationCopiesFromRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		_, sites := startSitesWith(t, nil, 2, selectLayouts(t, "forward"), nil)
		p := pipelineUser{sites[0].newUser(false), t}
		p.must(`POST /collection {"name":"items","placement":PLACED(team)}`, `POST /document/items [{"team":"eu"},{"team":"us"}]`)
		p.migrate("apply", "a", "paused", `FOR d IN items FILTER d._key > @after SORT d._key LIMIT @limit INSERT {team: d.team} INTO products RETURN d._key`, true, `"done":true`)
		p.await(`FOR d IN products FILTER d.team SORT d.team RETURN d.team`, `["eu","us"]`)
	})
}

// Under the default policy no location may compare the regions, so only the declaration can tell whether a split is right.
func TestMigrationOverRestrictedRegions(t *testing.T) {
	const numberEach = `(_, db) => { const rows = db.query('FOR d IN items RETURN d')
		if (new Set(rows.map(d => d.team)).size > 1) throw new Error('one run has seen two regions')
		rows.forEach((d, i) => db.update('items', d._key, {FIELD: i + 1})) }`
	for edition := 1; edition <= 2; edition++ {
		t.Run(fmt.Sprint(edition), func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				_, sites := startSitesWith(t, nil, edition, selectLayouts(t, "sets-refuse"), nil)
				p := pipelineUser{sites[0].newUser(false), t}
				p.must(`POST /collection {"name":"items","placement":PLACED(team)}`, `POST /document/items [{"team":"eu"},{"team":"us"}]`)
				if edition == 1 {
					p.migrate("apply", "a", "", numberEach, true, "runs in each region or shard if")
				} else {
					p.migrate("apply", "a", "", numberEach, false, "set runIn to regions if")
					p.awaitMarked("a", 0)
					p.migrate("apply", "a", "regions", numberEach, true, "")
				}
				p.await(`FOR d IN items RETURN d.a`, "[1,1]")
			})
		})
	}
}

// The program has no annotation for shards, and each event is in another shard than most of the rows that it uses.
func TestPipelinesGiveThePlainAnswersInEdition2(t *testing.T) {
	t.Parallel()
	const program = `@App:placement('one') CREATE STREAM hits (item STRING, amount LONG); CREATE TABLE items (_key STRING, n LONG, sum LONG);
		CREATE TABLE counts (_key STRING, hits LONG); CREATE TABLE batches (amount LONG); CREATE TABLE found (item STRING); CREATE TABLE stale (_key STRING);
		INSERT INTO batches SELECT sum(amount) AS amount FROM hits WINDOW TUMBLING_LENGTH(6);
		UPDATE items SET sum = total ON items._key == 'i0' SELECT sum(amount) AS total FROM hits;
		INSERT INTO found SELECT h.item AS item FROM hits AS h JOIN items AS i ON i._key == h.item;
		UPDATE OR INSERT INTO counts SET hits = counts.hits + 1 ON counts._key == _key SELECT item AS _key, 1 AS hits FROM hits;
		DELETE stale ON stale._key == item SELECT item FROM hits;`
	for _, layout := range []string{"plain", "by-key", "spread"} {
		withItems(t, 2, layout, func(p pipelineUser) {
			p.must(placedStream("hits"), `POST /collection {"name":"counts","placement":PLACED(_key)}`, `POST /collection {"name":"stale","placement":PLACED(_key)}`,
				`POST /document/stale [{"_key":"i0"},{"_key":"i1"},{"_key":"i2"},{"_key":"i3"}]`)
			if a := p.deploy("p", program); !a.ok() || strings.Contains(encode(a.body), "shard") {
				p.t.Fatalf("%d %s", a.status, encode(a.body))
			}
			for n := range 12 {
				p.must(fmt.Sprintf(`POST /streams/hits/messages [{"key":"m%d","value":{"item":"i%d","amount":2}}]`, n, n%3))
			}
			p.await(`FOR b IN batches RETURN b.amount`, "[12,12]")
			p.await(`FOR d IN items FILTER d.sum RETURN [d.n, d.sum]`, "[[0,24]]")
			p.await(`FOR d IN found COLLECT item = d.item WITH COUNT INTO n RETURN n`, "[4,4,4]")
			p.await(`FOR d IN counts RETURN d.hits`, "[4,4,4]")
			p.await(`RETURN COUNT(stale)`, "[1]")
		})
	}
}

const addToItems = `CREATE STREAM hits (item STRING); CREATE TABLE TARGET (_key STRING, n LONG);
	UPDATE TARGET SET n = TARGET.n + 100 ON TARGET._key == item SELECT item FROM hits;`

func (p pipelineUser) applyPipeline(verb, text string) answer {
	return p.send(fmt.Sprintf(`POST /application/%s {"definition":{"collections":{"items":{"placement":PLACED(team)}},"streams":{"hits":{"placement":PLACED(_key)}},
		"pipelines":{"p":{"program":%q}}},"allowDestructive":true}`, verb, text))
}

func TestPipelineUpdatesAllShardsInEdition2(t *testing.T) {
	t.Parallel()
	const one = `@App:placement('one') `
	onItems, onChecked := strings.ReplaceAll(addToItems, "TARGET", "items"), strings.ReplaceAll(addToItems, "TARGET", "checked")
	withItems(t, 2, "by-key", func(p pipelineUser) {
		p.wantReply(p.applyPipeline("apply", one+onItems), true, `"done":true`)
		for n := range 12 {
			p.must(fmt.Sprintf(`POST /streams/hits/messages [{"key":"m","value":{"item":"i%d"}}]`, n))
		}
		p.await(`RETURN COUNT(FOR d IN items FILTER d.n >= 100 RETURN 1)`, "[12]")
		// The copy on which an apply is tried must gather too.
		a := p.applyPipeline("diff", one+`CREATE STREAM hits (item STRING); INSERT INTO totals SELECT count() AS n FROM hits;`)
		p.wantReply(a, true, `"problems":[]`)

		p.must(`POST /collection {"name":"checked","placement":PLACED(team),"invariants":{"increasing":["n"]}}`)
		p.wantReply(p.deploy("q", one+onChecked), false, "@App:placement('key')")
		p.wantReply(p.deploy("q", `@App:placement('key') `+onChecked), true, "each shard updates only its own part")
		p.wantReply(p.deploy("q", `@App:placement('key') `+strings.Replace(onChecked, "100", "200", 1)), true, "each shard updates only its own part")
		p.must(fmt.Sprintf(`PUT /pipelines/r {"text":%q}`, one+`CREATE STREAM hits (item STRING); INSERT INTO copies SELECT item FROM hits;`))
		p.wantReply(p.deploy("r", one+onChecked), false, "@App:placement('key')")
		p.wantReply(p.deploy("r", one+onItems), false, "drop it first")
	})
	withItems(t, 1, "sets", func(p pipelineUser) {
		const warning = "each shard updates only its own part"
		p.wantReply(p.applyPipeline("diff", one+onItems), true, warning)
		p.wantReply(p.applyPipeline("apply", one+onItems), true, warning)
		p.wantReply(p.deploy("keyed", `@App:placement('key') `+onItems), true, warning)
		raised := p.send(`PUT /database/edition {"edition":2}`)
		if p.wantReply(raised, true, "it goes on updating only the shard"); strings.Count(encode(raised.body), "it goes on updating") != 1 {
			p.t.Errorf("the edition does not concern a pipeline that asks to run in each shard: %s", encode(raised.body))
		}
		p.wantReply(p.applyPipeline("apply", one+onItems), true, warning)
	})
}
