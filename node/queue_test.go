package node_test

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// device sends an offline queue by hand.
type device struct {
	*spreadSession
	name, pin string
	header    []string
}

// newDevice returns a device whose entries are pinned to a location.
func newDevice(s *spreadSession, name, location string, header ...string) *device {
	s.t.Helper()
	d := &device{spreadSession: s, name: "device-" + name, header: header}
	d.pin = s.expect(location+" POST /queue/"+d.name+" {}", 200, `"results":[]`, header...).field("pin").Str()
	return d
}

// queueBody numbers the entries from first, and acknowledges all before. An entry is the members of a call, or a list of operations.
func queueBody(pin string, first int, entries ...string) string {
	list := make([]string, len(entries))
	for i, e := range entries {
		if strings.HasPrefix(e, "{") {
			e = `"writes":[` + e + `]`
		}
		list[i] = fmt.Sprintf(`{"seq":%d,%s}`, first+i, e)
	}
	return fmt.Sprintf(`{"pin":%q,"acknowledged":%d,"entries":[%s]}`, pin, first-1, strings.Join(list, ","))
}

func (d *device) request(location string, first int, entries ...string) string {
	return location + " POST /queue/" + d.name + " " + queueBody(d.pin, first, entries...)
}

// run sends entries until it has all outcomes, and matches them against a pattern. It acknowledges none of them.
func (d *device) run(location string, first int, pattern string, entries ...string) string {
	d.t.Helper()
	var outcomes []value.Value
	for more := true; more; more = len(outcomes) < len(entries) {
		body := mustParse(queueBody(d.pin, first+len(outcomes), entries[len(outcomes):]...)).With("acknowledged", value.Int(int64(first-1)))
		reply := d.expect(location+" POST /queue/"+d.name+" "+body.String(), 200, "", d.header...)
		if reply.status != 200 {
			d.t.FailNow()
		}
		outcomes = append(outcomes, reply.field("results").Items()...)
	}
	text := value.Array(outcomes...).String()
	if !regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")).MatchString(text) {
		d.t.Fatalf("from entry %d at %s: got %s, want %s", first, location, text, pattern)
	}
	return text
}

func queuedIncrement(key string, n int) string {
	return fmt.Sprintf(`{"op":"insert","collection":"counts","document":{"_key":%q,"n":%d},"options":{"overwriteMode":"increment"}}`, key, n)
}

func queuedInsert(collection, document string) string {
	return fmt.Sprintf(`{"op":"insert","collection":%q,"document":%s}`, collection, document)
}

func queuedChange(op, key, base, document string) string {
	return fmt.Sprintf(`{"op":%q,"collection":"orders","key":%q,"base":%s,"document":%s}`, op, key, base, document)
}

const countsCollection = `{"name":"counts","crdt":{"n":{"type":"counter"}}}`

func queueOnce(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "queueonce")}
	s.expect(`fra POST /collection `+countsCollection, 200, "")
	s.expect(`fra POST /collection {"name":"here","isLocal":true}`, 200, "")
	s.expect(`fra POST /collection {"name":"notes","keyOptions":{"allowUserKeys":false}}`, 200, "")
	s.expect(`fra POST /streams/log {}`, 202, "")
	s.expect(`fra PUT /functions/note `+bodyWithText("code", `export default (e, db) => { if (e.fail) throw new Error('no'); return e.read ? Math.random() : db.insert('notes', {}) }`, ""), 200, "")
	s.expect(`fra PUT /functions/act `+bodyWithText("code", `export default () => 1`, `,"action":true`), 200, "")
	d := newDevice(s, "once", "fra")
	entries := []string{queuedIncrement("a", 1), queuedIncrement("a", 2) + `,{"op":"remove","collection":"counts","key":"b"}`, queuedIncrement("b", 1), queuedIncrement("a", 4),
		`"call":"note"`, `"call":"note","event":{"read":true}`, `"call":"note","event":{"fail":true}`, `"call":"act"`, `{"op":7}`,
		`{"op":"publish","stream":"log","value":"<1>","properties":{"a":"b"}}`, `{"op":"insert","collection":"notes","document":{"_key":"mine"},"generatedKey":true}`}

	var duplicates sync.WaitGroup
	for _, location := range []string{"lon", "nyc"} {
		token := s.token
		duplicates.Go(func() {
			s.send(location, "POST", "/queue/"+d.name, queueBody(d.pin, 1, entries...), "Selvedge-Session", token)
		})
	}
	first := d.run("lon", 1, `counts/a*document-not-found*"index":1*counts/b*counts/a*notes/*"result":0.*function-failed*is an action*bad-parameter*[{}]*notes/`, entries...)
	duplicates.Wait()
	for _, location := range []string{"fra", "nyc"} {
		d.run(location, 1, first, entries...)
	}
	if rev := s.expect(`nyc GET /document/counts/a`, 200, `"n":5`).field("_rev").Str(); !strings.Contains(first, rev) {
		t.Errorf("the revision %s is not in %s", rev, first)
	}
	s.expect(`nyc GET /collection/notes/count`, 200, `"count":2`)
	if reply := s.expect(`nyc GET /streams/log/messages?after=earliest`, 200, `"a":"b"`); reply.field("result").Len() != 1 {
		t.Errorf("the stream has %s", reply.body)
	}
	d.run("fra", 1, "other content", queuedIncrement("a", 100))
	d.run("fra", 12, "is local", queuedInsert("here", "{}"))

	d.run("lon", 12, "is local*cancelled", `"cancel":true`, `"cancel":true`)
	d.run("fra", 13, "cancelled", entries[0])

	newDevice(s, "once", "nyc").run("nyc", 14, "[]")
	s.expect(d.request("fra", 1, entries...), 400, "not run again")
	v := p.Fabric("fra", s.name).View()
	s.must(v.Each(reserved.Devices, "", false, func(doc fabric.Document) bool {
		if !strings.Contains(doc.Key, ".floor.") {
			t.Errorf("after the acknowledgement there is %s", doc.Key)
		}
		return true
	}))
	s.must(v.Close())
	s.expect(`fra POST /queue/device-once `+queueBody("x", 20, entries[0]), 400, "pin")
	s.expect(`fra POST /queue/short {}`, 400, "device")
}

func queueMerges(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "queuemerges")}
	s.expect(`fra POST /collection {"name":"orders","crdt":{"stock":{"type":"counter","min":0},"tags":{"type":"set"}}}`, 200, "")
	s.expect(`fra POST /collection {"name":"bids","crdt":{"top":{"type":"max"}}}`, 200, "")
	s.expect(`fra POST /document/orders {"_key":"a","stock":7,"tags":["old","office"],"state":"held","note":"office"}`, 202, "")
	d := newDevice(s, "merges", "fra")
	d.run("fra", 1, `orders/a*orders/a*document-not-found*out-of-bounds*orders/a*bids/a*bids/a`,
		queuedChange("update", "a", `{"stock":5,"tags":["old"]}`, `{"stock":3,"tags":["new"]}`),
		queuedChange("replace", "a", `{"_key":"a","state":"open","note":""}`, `{"_key":"a","state":"done","note":""}`),
		queuedChange("update", "gone", `{}`, `{"state":"done"}`),
		queuedChange("update", "a", `{"stock":9}`, `{"stock":0}`),
		queuedChange("update", "a", `{"stock":0}`, `{"stock":10}`),
		queuedInsert("bids", `{"_key":"a","top":9}`), `{"op":"update","collection":"bids","key":"a","document":{"top":2}}`)
	s.expect(`lon GET /document/orders/a`, 200, `"note":"office","state":"done","stock":15,"tags":["new","office"]`)
	s.expect(`lon GET /document/bids/a`, 200, `"top":9`)
	for _, location := range []string{"fra", "nyc"} {
		conflicts := s.expect(location+` GET /conflicts`, 200, "").field("result")
		if text := conflicts.String(); conflicts.Len() != 1 || strings.Count(text, `"location":"fra"`) != 2 || !strings.Contains(text, `"held"},"path":"state","reason":"offline"`) {
			t.Errorf("the conflicts at %s are %s", location, text)
		}
	}
	restoreLostWrite(t, p.Node("nyc").URL()+"/_fabric/"+s.name+"/_api/why/orders/a")
	s.expect(`nyc GET /document/orders/a`, 200, `"state":"held"`)
	s.expect(`fra POST /kv/pairs {}`, 200, "")
	s.expect(`fra PUT /kv/pairs/value [{"_key":"a","value":"replaced"},{"_key":"b","value":"deleted"}]`, 202, "")
	d.run("fra", 8, `pairs/a*pairs/b`, `{"op":"kvset","collection":"pairs","key":"a","value":1}`, `{"op":"kvdelete","collection":"pairs","key":"b"}`)
	for _, lost := range []string{`"value":"replaced"`, `"value":"deleted"`} {
		s.expect(`fra GET /conflicts?collection=pairs`, 200, lost)
	}
}

func queueRights(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "queuerights")}
	s.expect(`fra POST /collection {"name":"orders"}`, 200, "")
	s.expect(`fra POST /collection {"name":"hidden"}`, 200, "")
	s.expect(`fra PUT /role/courier {"collections":{"orders":["read","write"]},"fields":{"orders":{"hide":["price"]}},"rows":{"orders":"d.by == @user"},"operations":{"deny":["removeDocument"]}}`, 200, "")
	s.expect(`fra POST /document/orders [{"_key":"a","by":"ana","price":5,"state":"held"},{"_key":"b","by":"bob"}]`, 202, "")
	s.awaitReplication()
	as := func(user string) *device {
		ticket := s.expect(`fra POST /ticket {"roles":["courier"],"attributes":{"user":"`+user+`"}}`, 201, "").field("ticket").Str()
		return newDevice(s, "shared", "fra", "Authorization", "bearer "+ticket)
	}
	ana, bob := as("ana"), as("bob")
	entries := []string{queuedChange("replace", "a", `{"by":"ana"}`, `{"by":"ana","state":"done"}`), queuedChange("update", "b", `{}`, `{"state":"done"}`),
		queuedChange("update", "a", `{"price":5}`, `{"price":1}`), queuedInsert("hidden", "{}"), queuedInsert(reserved.Devices, "{}"),
		`{"op":"remove","collection":"orders","key":"a"}`, `"call":"any"`}
	first := ana.run("lon", 1, `"_id":"orders/a"*document-not-found*forbidden*collection-not-found*collection-not-found*denies*forbidden`, entries...)
	s.expect(`fra GET /document/orders/a`, 200, `"price":5,"state":"done"`)
	s.expect(`fra GET /conflicts`, 200, `"result":[]`, ana.header...)

	s.expect(ana.request("fra", 1, entries...), 403, "another user", bob.header...)
	bob.run("fra", 1, `document-not-found*"_id":"orders/b"`, entries[:2]...)
	bob.run("fra", 100, "[]")
	foreign := regionFabric{t, p, "_system"}.send("fra", "POST", "/ticket", `{"roles":["read"],"attributes":{"user":"ana"}}`).field("ticket").Str()
	s.expect(ana.request("fra", 1, entries...), 404, "fabric-not-found", "Authorization", "bearer "+foreign)
	ana.header = as("ana").header
	ana.run("fra", 1, first, entries...)

	s.expect(`fra PUT /subject-limits {"requestsPerSecond":1}`, 200, "")
	many := strings.Fields(strings.Repeat(queuedInsert("orders", `{"by":"bob"}`)+" ", 500))
	admitted := s.expect(bob.request("fra", 100, many...), 200, "", bob.header...).field("results").Len()
	if s.expect(`fra GET /collection/orders/count`, 200, fmt.Sprintf(`"count":%d,`, 2+admitted)); admitted > 100 {
		t.Errorf("%d entries have passed the limit", admitted)
	}
}

func queueShards(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "queueshards")}
	beforeShards := newDevice(s, "before", "fra")
	s.expect(`fra POST /collection {"name":"orders","placement":`+twoShardsByTeam+`}`, 200, "")
	s.expect(`fra POST /collection {"name":"counts","crdt":{"n":{"type":"counter"}},"placement":{"shardBy":"_key","shards":2}}`, 200, "")
	s.expect(`fra PUT /functions/any `+bodyWithText("code", `export default (e, db) => db.insert('counts', {_key: 'k' + Math.random(), n: 1})`, ""), 200, "")
	s.awaitReplication()
	var entries []string
	for _, key := range []string{"a", "b", "c", "d"} { // a repeat finds the shard of neither the call nor the removed row
		entries = append(entries, queuedIncrement(key, 1), `"call":"any"`, queuedInsert("orders", fmt.Sprintf(`{"_key":%q,"team":%[1]q}`, key)),
			queuedChange("update", key, `{}`, `{"state":"done"}`), `{"op":"remove","collection":"orders","key":"`+key+`"}`)
	}
	d := newDevice(s, "shards", "fra")
	first := d.run("lon", 1, "", entries...)
	if strings.Contains(first, "error") {
		t.Fatal(first)
	}
	for _, location := range []string{"fra", "nyc"} {
		d.run(location, 1, first, entries...)
	}
	d.run("fra", 21, "wrong-scope", strings.Join([]string{entries[0], entries[5], entries[10], entries[15]}, ","))
	d.run("fra", 22, "[]")
	s.expect(d.request("fra", 1, entries...), 400, "not run again")
	beforeShards.run("fra", 1, beforeShards.run("lon", 1, "counts/*counts/", entries[:2]...), entries[:2]...)
	s.expect(`nyc POST /cursor {"query":"RETURN SUM(FOR c IN counts RETURN c.n)"}`, 201, `"result":[10]`)
}

// queueSubjects repeats entries through an outsider after their subjects have moved or were erased.
func queueSubjects(t *testing.T, p *testplanet.Planet) {
	const canary = "queued-canary"
	regions := euAndUS("forward")
	regions[1].Outside = "refuse"
	s := &spreadSession{regionFabric: createRegionFabric(p, "queuesubjects", regions...)}
	s.expect(`fra POST /collection {"name":"counts","crdt":{"n":{"type":"counter"}},"placement":{"by":"_key"}}`, 200, "")
	s.expect(`fra PUT /functions/get `+bodyWithText("code", `export default (key, db) => db.get('counts', key)`, ""), 200, "")
	s.awaitReplication()
	d := newDevice(s, "subjects", "nyc")
	d.run("nyc", 1, canary, queuedInsert("counts", `{"_key":"eu:`+canary+`","state":"held-`+canary+`"}`))
	entries := []string{queuedIncrement("eu:ana", 1), `"call":"get","event":"eu:` + canary + `"`,
		`{"op":"update","collection":"counts","key":"eu:` + canary + `","base":{},"document":{"state":"done"}}`}
	d.run("lon", 2, d.run("nyc", 2, "eu:ana*held*"+canary, entries...), entries...)

	s.expect(`lon GET /conflicts`, 200, "held-"+canary+"*offline", "Selvedge-Region", "eu")
	folders := p.Folder
	if len(s.filesWith(folders, canary)) == 0 {
		t.Error("the search misses the canary before the erasure")
	}
	subjects := client.Subjects{Client: s.client("fra")}
	_, err := subjects.AwaitErasure(p.Ctx(), "eu:"+canary, true)
	s.must(err)
	entries = append(entries, queuedIncrement("eu:"+canary, 1))
	d.run("nyc", 2, "resultDropped*resultDropped*resultDropped*subject-erased", entries...)
	if found := s.filesWith(folders, canary); len(found) > 0 {
		t.Errorf("after the receipt, the data folders have %v", found)
	}

	moved, err := subjects.Move(p.Ctx(), "eu:ana", "us")
	s.must(err)
	d.run("nyc", 2, `resultDropped*subject-erased*"movedTo":"`+moved, append(entries, entries[0])...)
	d = newDevice(s, "subjects", "fra")
	s.expect(d.request("fra", 7, queuedIncrement(moved, 2)), 421, "urls")
	d.run("nyc", 7, "counts/"+moved, queuedIncrement(moved, 2))
	s.expect(`nyc GET /document/counts/`+moved, 200, `"n":3`)

	d = newDevice(s, "outsider", "nyc")
	first := d.run("nyc", 1, "counts/eu:bob", queuedIncrement("eu:bob", 1))
	_, err = s.regions("fra").Update(p.Ctx(), "eu", client.RegionChange{Locations: []string{"lon"}})
	s.must(err)
	p.Await("the pinned member has left", func() bool { return len(s.open("lon", "eu").Status().Members.Counted()) == 1 })
	s.awaitReplication()
	d.run("nyc", 1, first, queuedIncrement("eu:bob", 1))
	d.run("nyc", 2, "counts/eu:bob", queuedIncrement("eu:bob", 2))
	s.expect(`nyc GET /document/counts/eu:bob`, 200, `"n":3`)
}
