package reshard

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

const setsReadOnly = `{"readOnly":true}`

func TestOneLocation(t *testing.T) {
	t.Parallel()
	runAll(t, map[string]func(location){"definition": copiesDefinition, "key-values": copiesKeyValues, "resume": resumes, "expired token": survivesExpiredToken,
		"other writers": noticesOtherWriters, "rows": refusesRows, "collections": refusesCollections, "rights": checksRights, "interruption": undoesReadOnly,
		"write paths": refusesAllWrites, "expiry": expiresWhileReadOnly, "outage": comparesBeforeOutage,
		"files": copiesFiles, "caught up": reportsCaughtUp, "erasure without shards": erasureWaitsForUnshardedSource})
}

func copiesDefinition(l location) {
	l.send(`POST /collection {"name":"d","events":true,"strong":true,"keyOptions":{"type":"uuid"},"invariants":{"unique":[["u"]],"check":["u > 0"]},
		"crdt":{"stock":{"type":"counter","min":0},"sum":{"type":"counter","scale":2},"tags":{"type":"set"},"best":{"type":"max"},"state":{"type":"multi"}}}`,
		`POST /index?collection=d {"type":"persistent","fields":["f"],"name":"early"}`, `PUT /collection/d/metadata {"team":"shop"}`,
		`POST /document/d [{"_key":"a:b","f":"x","u":1,"stock":5,"sum":1.25,"tags":["y"],"best":9,"state":"new"},{"_key":"gone","f":1,"u":3},
		{"_key":"b","f":9007199254740993,"u":2,"big":123456789012345678901234567890,"price":49.90,"error":true,"errorNum":1202,"text":"<é\u2028>"}]`)
	var progress strings.Builder
	o := options("d", "f")
	o.Progress = &progress
	l.start(o)
	l.send(`PATCH /document/d/a:b?keepNull=false {"u":9,"best":null}`, `PATCH /document/d/b {"u":1,"f":"moved"}`, `DELETE /document/d/gone`,
		`PATCH /document/d/a:b {"u":2,"best":1,"stock":2,"sum":-3,"tags":["z"]}`, `PUT /collection/d/properties {"schema":{"rule":{"required":["absent"]}}}`,
		`DELETE /index/d/early`, `POST /index?collection=d {"type":"fulltext","fields":["text"]}`)
	o.ShardBy, o.Shards = "", 0
	l.finish(o)
	if !strings.Contains(progress.String(), "/s, lag ") {
		l.Errorf("progress: %s", &progress)
	}
	l.expect(`GET /streams/d2:events/messages?after=earliest`, `"result":[]`)
	l.expect(`POST /document/d2 {"f":"new","u":1,"absent":1}`, `"errorNum":1210`)
	l.refused(o, "not an unfinished copy")
}

func copiesKeyValues(l location) {
	l.send(`POST /kv/kv?expiration=true`, `PUT /kv/kv/value [{"_key":"truncated","value":1}]`)
	o := options("kv", "_key")
	l.start(o)
	l.send(`PUT /kv/kv/truncate`, `PUT /kv/kv/value [{"_key":"a","value":{"n":1},"groupID":"g","expireAt":99999999999},{"_key":"over","value":1,"expireAt":5}]`)
	l.finish(o)
	l.expect(`GET /kv/kv2/count?groupID=g`, `"count":1`)

	// The row expires between the two scans of the comparison.
	l.send(`POST /kv/brief?expiration=true`)
	o = options("brief", "_key")
	l.start(o)
	l.send(fmt.Sprintf(`PUT /kv/brief/value [{"_key":"a","value":1,"expireAt":%d}]`, time.Now().Unix()+3))
	o.Finish = true
	l.before("GET /export/brief2", func() { l.await(`GET /kv/brief2/count`, `"count":0`) }).start(o)
}

func resumes(l location) {
	l.send(`POST /collection {"name":"r"}`, `POST /document/r [{"_key":"a"},{"_key":"b"},{"_key":"c"}]`)
	source, err := l.client().Properties(l.Context(), "r")
	l.Must(err)
	feed := l.client().Changes(client.FeedConfig{Collection: "r"})
	l.Must(feed.Open(l.Context()))
	l.Must(feed.Close())
	// The first is the mark of the key a, and the second that of no row.
	for mark, sendsFirst := range map[string]bool{"ca978112ca1bbdcafac231b3": false, "00": true} {
		o := options("r", "_key")
		o.Target += mark
		l.send(`POST /collection {"name":"`+o.Target+`","placement":{"shardBy":"_key","shards":2}}`, `POST /document/`+o.Target+` [{"_key":"a"},{"_key":"c"}]`,
			fmt.Sprintf(`PUT /collection/%s/metadata {"unfinishedCopy":{"sourceId":%q,"run":"killed","token":%q,"offset":1,"marks":[%q]}}`, o.Target, source.ID, feed.Token(), mark))
		sent := false
		if l.before(`{"_key":"a"}`, func() { sent = true }).finish(o); sent != sendsFirst {
			l.Errorf("mark %s: the first row was sent: %v", mark, sent)
		}
	}
	l.send(`POST /collection {"name":"r2","placement":{"shardBy":"_key","shards":2}}`) // as after a kill before the first checkpoint
	o := options("r", "_key")
	l.before("GET /export/r?", func() { l.finish(o) }).refused(o, "taken over")
}

func survivesExpiredToken(l location) {
	l.send(`POST /collection {"name":"x"}`, `POST /document/x [{"_key":"a"},{"_key":"b"},{"_key":"c"}]`)
	o := options("x", "_key")
	l.start(o)
	l.send(`DELETE /document/x/a`, `PATCH /document/x/b {"n":1}`, `POST /document/x {"_key":"d"}`)
	gone := `{"error":true,"code":410,"errorNum":410,"errorMessage":"too old","errorCode":"history-gone"}`
	l.intercept = func(request string) (reply string) {
		if strings.HasPrefix(request, "GET /changes") {
			reply, gone = gone, ""
		}
		return reply
	}
	l.finish(o)
}

func noticesOtherWriters(l location) {
	l.send(`POST /collection {"name":"w"}`, `POST /document/w {"_key":"a","n":9007199254740993}`)
	o := options("w", "_key")
	l.start(o)
	l.send(`PATCH /document/w2/a {"n":9007199254740992}`, `POST /document/w2 {"_key":"foreign"}`)
	l.refused(o, "differ in the row a")
	l.send(`GET /document/w2/foreign`, `POST /document/w {}`)
	o.Repair = true
	l.finish(o)
}

func refusesRows(l location) {
	l.send(`POST /collection {"name":"rows"}`, `POST /document/rows {"_key":"a","f":1}`)
	o := options("rows", "f")
	for key, field := range map[string]string{"missing": "null", strings.Repeat("k", 254): "1", "s1of2:a": "1", "s2of2:a": "1", "s1of8:a": "1"} {
		l.send(fmt.Sprintf(`POST /document/rows {"_key":%q,"f":%s}`, key, field))
		l.refused(o, "rows/"+key+" cannot be copied")
		l.send(`DELETE /document/rows/` + key)
	}
	l.before(setsReadOnly, func() { l.send(`PUT /document/rows/a {}`) }).refused(o, "rows/a cannot be copied")
	l.send(`PUT /document/rows/a {"f":2}`)
	l.finish(o)
}

func refusesCollections(l location) {
	l.send(`POST /collection {"name":"parent"}`, `POST /collection {"name":"taken2"}`, `POST /graph {"name":"graph","orphanCollections":["vertex"]}`,
		`POST /collection {"name":"links","type":3}`, `POST /document/links {"_from":"a/1","_to":"linked/1"}`)
	for _, c := range [][3]string{
		{"child", `,"invariants":{"reference":{"p":"parent"}}`, "child.p refers"}, {"linked", "", "links has edges"}, {"taken", "", "taken2 exists"},
		{"points", `,"timeseries":{"time":"t","values":["v"]}`, "time series"}, {"local", `,"isLocal":true`, "is local"},
		{"placed", `,"placement":{"by":"r"}`, "in regions"}, {"bids", `,"invariants":{"increasing":["n"]}`, "seals"},
		{"view", `,"materialized":"FOR p IN parent RETURN p"`, "materialized"}, {"generated", `,"keyOptions":{"allowUserKeys":false}`, "--allow-user-keys"},
	} {
		l.send(fmt.Sprintf(`POST /collection {"name":%q%s}`, c[0], c[1]))
		l.refused(options(c[0], "_key"), c[2])
	}
	for name, want := range map[string]string{"parent": "child.p refers", "links": "holds edges", "vertex": "the graph graph"} {
		l.refused(options(name, "_key"), want)
	}
	o := options("first", "")
	o.Shards = 3
	l.refused(o, "multiple")
	l.refused(options("first", "f"), "another field")
	o.Shards, o.Target = 2, "first"
	l.refused(o, "first exists")
	l.send(`POST /document/generated {}`)
	o = options("generated", "_key")
	o.AllowUserKeys, o.Finish = true, true
	l.start(o)
}

func checksRights(l location) {
	l.send(`POST /collection {"name":"secret"}`, `POST /document/secret [{"open":true},{}]`,
		`PUT /role/part {"collections":{"*":["read","write"]},"rows":{"secret":"d.open == true"}}`)
	o := options("secret", "_key")
	l.refused(o, "the role part")
	l.send(`PUT /role/part {"collections":{"*":["read","write"]},"rows":{"secret":"d.open == true","secret2":"d.open == true"}}`)
	key, err := l.client().CreateKeyWith(l.Context(), "partial", client.Assignment{Roles: []string{"part"}})
	l.Must(err)
	location{Planet: l.Planet, machine: l.machine, key: key.Key}.refused(o, "without roles")
	l.send(`POST /key {"keyid":"levels"}`, `PUT /key/levels/database/_system {"grant":"rw"}`, `PUT /key/levels/database/_system/collection/secret {"grant":"none"}`)
	l.refused(o, "the key levels")
	l.expect(`GET /collection/secret2/count`, `"count":0`)
	l.send(`PUT /key/levels/database/_system/collection/secret2 {"grant":"none"}`)
	l.finish(o)
}

func undoesReadOnly(l location) {
	l.send(`POST /collection {"name":"i"}`)
	o := options("i", "_key")
	o.Finish = true
	ctx, cancel := context.WithCancel(l.Context())
	defer cancel()
	if _, err := Copy(ctx, l.before(setsReadOnly, cancel).client(), o); err == nil {
		l.Fatal("the interrupted copy has finished")
	}
	l.send(`POST /document/i {}`)
	l.before("restoreSchema", func() { l.send(`PUT /collection/i/properties {"readOnly":false}`) }).refused(o, "made writable")
	l.finish(o)
}

func TestTwoLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		fra := firstOf(testplanet.New(t, "fra", "lon"))
		lon := location{Planet: fra.Planet, machine: "lon", key: fra.key}
		fra.send(`POST /collection {"name":"c","crdt":{"n":{"type":"counter"}}}`, `GET /collection/c?consistency=stable`)
		copyUnderWriters(options("c", "f"), fra, lon)
		lon.send(`POST /document/c2 {"_key":"erased","f":1}`)
		lon.erase(lon.storedKey("c2", "erased"))
		o := options("c2", "")
		o.Shards = 4
		copyUnderWriters(o, fra, lon)
		lon.expect(`POST /document/c22 {"_key":"erased","f":1}`, subjectErased)

		fencesOtherLocation(fra, lon)

		// Concurrent inserts give two shards one key.
		heal := fra.Cut("fra", "lon")
		var keys []string
		for f := 0; len(keys) < 2; f++ {
			l := []location{fra, lon}[len(keys)]
			row, err := l.client().Insert(t.Context(), "c22", map[string]any{"_key": "twice", "f": f}, client.WriteOptions{})
			l.Must(err)
			if len(keys) == 1 && keys[0] == row.Key {
				t.Fatal("choose values for two shards")
			}
			keys = append(keys, row.Key)
		}
		heal()
		fra.await("GET /document/c22/"+keys[1], `"_rev"`)
		o.Source, o.Target = "c22", "c3"
		fra.refused(o, "c22/"+region.BareKey(keys[0])+" cannot be copied")
	})
}

// copyUnderWriters cuts lon off just before the source becomes read-only, so that lon takes a later write and changes another option.
func copyUnderWriters(o Options, fra, lon location) {
	ctx, cancel := context.WithCancel(fra.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer cancel()
	for _, l := range []location{fra, lon} {
		c := l.client()
		writers.Go(func() {
			for i := 0; pause(ctx) == nil; i++ { // refusals are expected, and a lost write shows in the comparison
				_, _ = c.Insert(ctx, o.Source, map[string]any{"f": i}, client.WriteOptions{})
				_, _ = c.Increment(ctx, o.Source, map[string]any{"_key": fmt.Sprint("k", i%5), "f": i % 5, "n": 1}, client.WriteOptions{})
				_, _ = c.Remove(ctx, o.Source, fmt.Sprint("k", i%7), client.WriteOptions{})
			}
		})
	}
	admin := fra.client()
	fra.before(setsReadOnly, func() {
		heal := fra.Cut("fra", "lon")
		fra.Must(admin.SetReadOnly(ctx, o.Source, true))
		lon.send(fmt.Sprintf(`POST /document/%s {"_key":"late-%[1]s","f":1}`, o.Source), `PUT /collection/`+o.Source+`/properties {"readOnly":false,"consistency":"session"}`)
		writers.Go(func() {
			time.Sleep(time.Second) // a copy that does not wait has finished by then
			heal()
		})
	}).finish(o)
	lon.send("GET /document/" + o.Target + "/late-" + o.Source)
	lon.expect(`POST /document/`+o.Source+` {"f":1}`, "collection-read-only")
	if from, to := fmt.Sprint(lon.dump(o.Source)[1:]), fmt.Sprint(lon.dump(o.Target)[1:]); from != to {
		lon.Errorf("at lon:\nsource %s\ntarget %s", from, to)
	}
}

func TestDefaultShards(t *testing.T) {
	t.Parallel()
	c := copier{Options: Options{ShardBy: "f"}, definition: client.Definition{Properties: map[string]json.RawMessage{}}}
	if err := c.choosePlacement(nil); err != nil || c.placement.Shards != 16 {
		t.Errorf("%+v, %v", c.placement, err)
	}
}
