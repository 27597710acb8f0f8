package node_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

// effectFabric has the regions eu (fra and lon) and us (nyc).
type effectFabric struct{ cutFabric }

func TestEffectsHappenOnce(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(effectFabric){
		"eviction":      effectFabric.triggerOutlastsAnEviction,
		"outage":        func(f effectFabric) { f.actionAwaitsASecondCopy(false) },
		"loss":          func(f effectFabric) { f.actionAwaitsASecondCopy(true) },
		"functionorder": func(f effectFabric) { f.triggerKeepsTheOrder("") },
		"actionorder":   func(f effectFabric) { f.triggerKeepsTheOrder(`,"action":true`) },
		"webhook":       effectFabric.webhookContinuesASession,
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				f := effectFabric{cutFabric{routedFabric{createRegionFabric(startRegionPlanet(t), name, euAndUS("forward")...)}}}
				f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"_key"}}`)
				test(f)
			})
		})
	}
}

// startIntercepted starts a fabric whose locations have a feature level. before sees each call of a function, and can fail it.
func startIntercepted(t *testing.T, level uint32, before func(effectFabric, regional.Inbound) error) effectFabric {
	p := testplanet.New(t)
	var started atomic.Pointer[effectFabric]
	p.Configure = func(c *node.Config) { p.Fixture.SetFeatureLevel(c, level) }
	p.Fixture.WrapRegionCalls = func(method string, serve regional.Handler) regional.Handler {
		return func(ctx context.Context, in regional.Inbound) ([]byte, error) {
			if f := started.Load(); f != nil && method == "function.1" {
				if err := before(*f, in); err != nil {
					return nil, err
				}
			}
			return serve(ctx, in)
		}
	}
	p.Add("fra", "lon", "nyc")
	p.AwaitContact()
	f := effectFabric{cutFabric{routedFabric{createRegionFabric(p, "shop", euAndUS("forward")...)}}}
	f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"_key"}}`)
	started.Store(&f)
	return f
}

// The location that has written the global data is evicted from the message's region alone, so its write is not discarded.
func TestGlobalEffectOutlastsAnEvictionFromItsRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var writer atomic.Pointer[string]
		f := startIntercepted(t, feature.Current, func(f effectFabric, in regional.Inbound) error {
			if in.Region == "" && writer.CompareAndSwap(nil, &in.From) {
				f.isolate(in.From)
			}
			return nil
		})
		f.expect(200, "", `fra POST /collection {"name":"totals"}`)
		f.expect(202, "", `fra POST /streams/orders?global=true {"placement":{"by":"_key"}}`)
		f.deploy("count", `(e, db) => { db.insert('totals', {}) }`, `,"stream":"orders"`)
		f.awaitReplication()
		f.expect(202, "", `fra POST /streams/orders/messages [{"key":"eu:ana","value":1}]`)
		testplanet.Await(t, "the trigger writes", func() bool { return writer.Load() != nil })
		const count = "RETURN LENGTH(FOR r IN totals RETURN 1)"
		awaitRead(f.regionFabric, *writer.Load(), count, "[1]")
		other := map[string]string{"fra": "lon", "lon": "fra"}[*writer.Load()]
		f.planet.Pass(10 * time.Second)
		f.expect(200, "", other+` PATCH /regions/eu {"locations":["`+other+`"],"force":true}`)
		f.planet.Pass(40 * time.Second)
		f.heal()
		f.expect(202, "", other+` POST /streams/orders/messages [{"key":"eu:ana","value":2}]`) // it follows the first
		f.planet.Pass(40 * time.Second)
		f.query("nyc", count, "[2]")
	})
}

// The others repeat a discarded effect in another region, because the data has changed. The returning location must not bring it back.
func TestRepeatedEffectIsNotSalvaged(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var cut atomic.Bool
		f := startIntercepted(t, feature.Current, func(f effectFabric, in regional.Inbound) error {
			if bytes.Contains(in.Body, []byte(`"Kind":"run"`)) && cut.CompareAndSwap(false, true) {
				f.isolate("lon")
			}
			return nil
		})
		f.expect(200, "", `fra POST /collection {"name":"settings"}`)
		f.expect(202, "", `fra POST /document/settings {"_key":"next","key":"eu:ana"}`)
		f.expect(202, "", "fra POST /streams/events?global=true")
		f.deploy("add", `(e, db) => { db.insert('people', {_key: db.get('settings', 'next').key}) }`, `,"stream":"events"`)
		f.awaitReplication()
		f.planet.Pass(5 * time.Second)
		f.expect(202, "", `lon POST /streams/events/messages [{"value":1}]`)
		awaitRead(f.regionFabric, "lon", "/document/people/eu:ana", `"_rev"`)
		f.expect(202, "", `fra PATCH /document/settings/next {"key":"us:ana"}`)
		f.planet.Pass(10 * time.Second)
		f.expect(200, "", `fra PUT /database/locations/shop {"locations":["fra","nyc"],"force":true}`)
		awaitRead(f.regionFabric, "nyc", "/document/people/us:ana", `"_rev"`)
		f.planet.Network.HealAll()
		f.planet.Pass(10 * time.Second)
		f.expect(200, "", `fra PUT /database/locations/shop {"locations":["fra","lon","nyc"]}`)
		testplanet.Await(t, "lon returns to eu", func() bool { return f.send("fra", "PATCH", "/regions/eu", `{"locations":["fra","lon"]}`).status == 200 })
		f.planet.Pass(10 * time.Second)
		f.query("lon", "FOR p IN people RETURN p._key", `["us:ana"]`)
	})
}

func TestEffectsDuringAnUpgrade(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var refusals atomic.Int32
		f := startIntercepted(t, feature.Oldest, func(_ effectFabric, in regional.Inbound) error {
			if !bytes.Contains(in.Body, []byte(`"Kind":"confirm"`)) {
				return nil
			}
			refusals.Add(1)
			return errcode.Fail(errcode.BadParameter, "the forwarded call of a function is malformed") // as 0.4.0 does
		})
		f.createLocalJobs()
		f.deploy("add", `async (e, db) => { db.insert('people', e.value) }`, `,"stream":"jobs","action":true,"attempts":1`)
		f.expect(200, "", `fra POST /collection {"name":"rows","placement":{"shardBy":"_key","shards":4}}`)
		f.expect(202, "", "fra POST /streams/events?global=true")
		f.deploy("keyless", `(e, db) => { db.insert('rows', {}) }`, `,"stream":"events"`)
		f.awaitReplication()
		f.planet.Pass(5 * time.Second)
		const count = "RETURN LENGTH(FOR r IN rows RETURN 1)"
		f.expect(202, "", `fra POST /streams/events/messages [{"value":0}]`) // fra claims the partition
		awaitRead(f.regionFabric, "fra", count, "[1]")
		f.expect(202, "", fmt.Sprintf(`fra POST /streams/events/messages [{"value":1,"due":%d}]`, time.Now().Add(3*time.Second).UnixMilli()))
		f.planet.Pass(time.Second)
		f.isolate("fra")
		f.planet.Pass(10 * time.Second)
		f.query("fra", count, "[1]") // after an eviction 0.4.0 would choose another shard

		f.expect(202, "", `nyc POST /streams/jobs/messages [{"key":"a","value":{"_key":"eu:ana"}}]`)
		testplanet.Await(t, "the action asks about its write", func() bool { return refusals.Load() > 0 })
		f.heal()
		awaitRead(f.regionFabric, "lon", count, "[2]")
		if faults := f.send("nyc", "GET", "/streams/add-faults/messages?after=earliest", ""); faults.status != 200 || faults.field("result").Len() > 0 {
			t.Errorf("the faults of the action: %s", faults.body)
		}
	})
}

func (f effectFabric) deploy(name, code, options string) {
	f.t.Helper()
	f.expect(200, "", "fra PUT /functions/"+name+" "+bodyWithText("code", "export default "+code, options))
}

func (f effectFabric) createLocalJobs() {
	for _, location := range []string{"fra", "lon", "nyc"} {
		f.expect(202, "", location+" POST /streams/jobs?local=true")
	}
}

func (f effectFabric) query(location, text, want string) {
	f.t.Helper()
	f.expect(201, `"result":`+want, location+" POST /cursor "+bodyWithText("query", text, ""))
}

// triggerOutlastsAnEviction has nyc handle messages while it is cut off. The others evict it and handle them too, and it returns.
func (f effectFabric) triggerOutlastsAnEviction() {
	f.expect(200, "", "fra DELETE /regions/us") // it would keep nyc from being evicted
	f.expect(200, "", `fra POST /collection {"name":"rows","placement":{"shardBy":"_key","shards":4}}`)
	keys := map[string]string{"keyless": "undefined", "given": "'k' + e.value", "random": "'r' + Math.random()", "uuid": "crypto.randomUUID()",
		"clock": "'t' + Date.now() + e.value", "read": "(db.get('totals', 'a'), 'd' + e.value)"}
	f.expect(200, "", `fra POST /collection {"name":"totals"}`)
	for name, key := range keys {
		f.expect(202, "", "fra POST /streams/to"+name+"?global=true")
		f.deploy(name, `(e, db) => { db.insert('rows', {_key: `+key+`, by: '`+name+`', n: e.value}) }`, `,"stream":"to`+name+`"`)
	}
	f.createLocalJobs()
	f.deploy("local", `(e, db) => { db.insert('rows', {_key: crypto.randomUUID(), by: 'local', n: e.value}) }`, `,"stream":"jobs"`)
	f.awaitReplication()
	f.planet.Pass(5 * time.Second)
	publish := func(values ...int) {
		due := time.Now().Add(3 * time.Second).UnixMilli()
		for name := range keys {
			for _, n := range values {
				f.expect(202, "", fmt.Sprintf(`nyc POST /streams/to%s/messages [{"value":%d,"due":%d}]`, name, n, due))
			}
		}
	}
	publish(0) // nyc claims the partitions of its messages
	awaitRead(f.regionFabric, "fra", "RETURN LENGTH(FOR r IN rows RETURN 1)", "[6]")
	publish(1, 2, 3)
	f.planet.Pass(time.Second)
	f.isolate("nyc")
	f.expect(202, "", `nyc POST /streams/jobs/messages [{"value":1},{"value":2},{"value":3}]`)
	const handled = "FOR r IN rows FILTER r.n > 0 COLLECT by = r.by WITH COUNT INTO n RETURN CONCAT(by, n)"
	awaitRead(f.regionFabric, "nyc", handled, `["given3","keyless3","local3"]`)
	f.planet.Pass(10 * time.Second)
	f.query("nyc", handled, `["given3","keyless3","local3"]`) // the others could choose another shard for the rest
	const shards = "FOR r IN rows FILTER r.by == 'keyless' SORT r.n RETURN LEFT(r._key, 5)"
	chosen := f.expect(201, "of4", "nyc POST /cursor "+bodyWithText("query", shards, "")).field("result").String()

	f.expect(200, "", `fra PUT /database/locations/eviction {"locations":["fra","lon"],"force":true}`)
	awaitRead(f.regionFabric, "fra", handled, `["clock3","given3","keyless3","random3","read3","uuid3"]`)
	f.planet.Network.HealAll()
	f.planet.Pass(10 * time.Second)
	f.expect(200, "", `fra PUT /database/locations/eviction {"locations":["fra","lon","nyc"]}`)
	for _, shard := range region.ShardsWith("s1of4") {
		testplanet.Await(f.t, "nyc returns to "+shard, func() bool {
			return f.send("fra", "PATCH", "/regions/"+shard, `{"locations":["fra","lon","nyc"]}`).status == 200
		})
	}
	f.planet.Pass(10 * time.Second)
	const all = `["clock3","given3","keyless3","local3","random3","read3","uuid3"]` // only nyc has had the local messages
	f.query("fra", handled, all)
	f.query("nyc", handled, all)
	f.query("fra", shards, chosen)
}

// actionAwaitsASecondCopy has an action at the outsider nyc write to lon while fra is cut off.
func (f effectFabric) actionAwaitsASecondCopy(destroy bool) {
	f.createLocalJobs()
	f.deploy("add", `async (e, db) => { db.insert('people', {_key: 'us:' + crypto.randomUUID()}); db.upsert('people', e.value) }`, `,"stream":"jobs","action":true`)
	f.awaitReplication()
	f.isolate("fra")
	f.planet.Pass(10 * time.Second)
	f.expect(202, "", `nyc POST /streams/jobs/messages [{"key":"a","value":{"_key":"eu:ana"}}]`)
	awaitRead(f.regionFabric, "lon", "/document/people/eu:ana", `"_rev"`)
	f.planet.Pass(20 * time.Second)
	runs := func(want string) {
		f.t.Helper()
		f.expect(200, `"count":`+want, "nyc GET /collection/people/count", region.Header, "us")
	}
	runs("1")
	if destroy {
		f.planet.Crash("lon")
		f.planet.Network.HealAll()
		f.planet.Pass(10 * time.Second)
		f.expect(200, "", `fra PATCH /regions/eu {"locations":["fra"],"force":true}`)
		awaitRead(f.regionFabric, "fra", "/document/people/eu:ana", `"_rev"`)
		runs("2")
		return
	}
	f.expect(202, "", `nyc POST /streams/jobs/messages [{"key":"a","value":{"_key":"eu:bob"}}]`)
	f.planet.Pass(5 * time.Second)
	runs("1") // it follows a message that is not acknowledged
	f.heal()
	awaitRead(f.regionFabric, "fra", "/document/people/eu:bob", `"_rev"`)
	runs("2")
}

// triggerKeepsTheOrder has a trigger at the outsider nyc publish one message at lon, and the next while only fra answers.
func (f effectFabric) triggerKeepsTheOrder(options string) {
	f.createLocalJobs()
	f.expect(202, "", `fra POST /streams/notes?global=true {"placement":{"by":"_key"}}`)
	f.deploy("note", `(e, db) => { db.publish('notes', e.value, {key: 'eu:ana'}) }`, `,"stream":"jobs","attempts":1`+options)
	f.awaitReplication()
	f.isolate("fra")
	f.planet.Pass(10 * time.Second)
	const notes = "/streams/notes/messages?after=earliest"
	f.expect(202, "", `nyc POST /streams/jobs/messages [{"key":"a","value":"first"}]`)
	awaitRead(f.regionFabric, "lon", notes, "first", region.Header, "eu")
	f.planet.Pass(time.Second)
	f.planet.Crash("lon")
	f.planet.Network.HealAll()
	f.planet.Pass(10 * time.Second)
	f.expect(202, "", `nyc POST /streams/jobs/messages [{"key":"b","value":"second"}]`)
	f.planet.Pass(40 * time.Second)
	f.planet.Start("lon")
	awaitRead(f.regionFabric, "fra", notes, "second", region.Header, "eu")
	awaitRead(f.regionFabric, "fra", notes, "first", region.Header, "eu")
	got := f.expect(200, "", "fra GET "+notes, region.Header, "eu")
	if got.field("result").Len() != 2 || strings.Index(got.body, "first") > strings.Index(got.body, "second") {
		f.t.Errorf("want each note once, and in order: %s", got.body)
	}
}

func (f effectFabric) webhookContinuesASession() {
	f.deploy("hook", `({value}, db) => db.upsert('people', {...value, r: Math.random()})`, `,"public":true`)
	f.awaitReplication()
	const session, call = "Selvedge-Session", ` POST /web/hook {"_key":"eu:ana"}`
	if token := f.expect(200, "", "fra"+call).header.Get(session); token != "" {
		f.t.Errorf("a sender without a session gets the token %s", token)
	}
	begun := f.expect(202, "", `fra POST /document/people {"_key":"eu:bob"}`)
	f.awaitReplication()
	f.isolate("lon")
	wrote := f.expect(200, "", "fra"+call, begun.impatient()[:2]...)
	f.expect(504, "", "lon GET /document/people/eu:ana", wrote.impatient()...)
	f.expect(504, "", "lon"+call, wrote.impatient()...)
	f.expect(200, "", "lon"+call)
}
