package node_test

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/region"
)

// filesWith returns the files below folder that contain one of the texts.
func (f regionFabric) filesWith(folder string, texts ...string) []canary.Match {
	f.t.Helper()
	found, err := canary.Search(folder, texts...)
	f.must(err)
	return found
}

// regionsPurge erases a data subject (one person's rows in a region). Once the erasure's receipt confirms it, no file of any
// location may contain the subject.
func regionsPurge(t *testing.T, p *testplanet.Planet) {
	const erased, kept = "purged-canary", "unpurged-person"
	erasedChunk, keptChunk := base64.StdEncoding.EncodeToString([]byte(erased)), base64.StdEncoding.EncodeToString([]byte(kept))
	f := createRegionFabric(p, "purge", euAndUS("refuse")[0])
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"pulse","placement":{"by":"who"},"timeseries":{"time":"at","series":["who"],"values":["v"]}}`)
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"mails","materialized":"FOR p IN people COLLECT m = p.mail WITH COUNT INTO n RETURN {m, n}"}`)
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"beats","materialized":"FOR p IN pulse COLLECT w = p.who WITH COUNT INTO n RETURN {w, n}"}`)
	f.expectStatus(202, "fra", "POST", "/streams/chat", `{"placement":{"by":"_key"}}`)
	f.awaitReplication()
	for _, subject := range []string{erased, kept} {
		f.expectStatus(201, "fra", "POST", "/document/people?waitForSync=true", fmt.Sprintf(`{"_key":%q,"region":"eu","mail":%[1]q}`, subject), "Idempotency-Key", subject)
		for range 2 { // the first file is replaced, and not reclaimed yet
			f.expectStatus(201, "fra", "PUT", "/files/people/eu:"+subject+"/photo", subject)
		}
		f.expectStatus(201, "fra", "POST", "/document/pulse?waitForSync=true", `{"who":"eu:`+subject+`","at":1,"v":60}`)
		f.expectStatus(202, "fra", "POST", "/streams/chat/messages", `[{"key":"eu:`+subject+`","value":1}]`)
	}
	f.awaitReplication()
	p.Await("the materialized queries have both subjects", func() bool {
		v := f.open("lon", "eu").View()
		defer func() { f.must(v.Close()) }()
		mails, _ := v.Count("mails")
		beats, _ := v.Count("beats")
		return mails == 2 && beats == 2
	})
	backup, restored, lon := filepath.Join(t.TempDir(), "backup"), t.TempDir(), p.Machine("lon").Config.Data
	f.must(p.Node("lon").Backup(p.Ctx(), backup))
	if len(f.filesWith(backup, erased)) == 0 || len(f.filesWith(lon, erased)) == 0 || len(f.filesWith(backup, erasedChunk)) == 0 {
		t.Fatal("the search does not find the subject before its erasure")
	}

	name := node.RegionName{Tenant: "demo", Fabric: f.name, Region: "eu"}
	_, err := node.Restorer{Backup: backup, Data: restored, Alone: true, Erasures: map[node.RegionName][]string{name: {region.RecordKey("eu:" + erased)}}}.Run(p.Ctx())
	f.must(err)
	if found := f.filesWith(restored, erased, erasedChunk); len(found) > 0 || len(f.filesWith(restored, keptChunk)) == 0 || len(f.filesWith(restored, kept)) == 0 {
		t.Errorf("the restore loses the other subject, or leaves %v", found)
	}

	_, err = client.Subjects{Client: f.client("fra")}.AwaitErasure(p.Ctx(), "eu:"+erased, true)
	f.must(err)
	if found := f.filesWith(filepath.Dir(lon), erased, erasedChunk); len(found) > 0 {
		t.Errorf("after the receipt, the data folders have %v", found)
	}
	if reply := f.expectStatus(200, "lon", "GET", "/streams/chat/messages?after=earliest", "", region.Header, "eu"); len(reply.field("result").Items()) != 1 {
		t.Errorf("the stream has %s", reply.body)
	}

	_, err = f.regions("fra").Update(p.Ctx(), "eu", client.RegionChange{Locations: []string{"fra"}})
	f.must(err)
	p.Await("no file of a former member has the region's data", func() bool { return len(f.filesWith(lon, kept, keptChunk)) == 0 })
}

func TestErasureIsConfirmedOnlyAfterAllMachinesPurge(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/a2")
		c := p.Client("fra/a1", "")
		_, err := client.Regions{Client: c}.Create(p.Ctx(), client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})
		p.Must(err)
		_, err = c.CreateCollection(p.Ctx(), client.CollectionSpec{Name: "people", Placement: &client.Placement{By: region.KeyField}, Events: true})
		p.Must(err)
		_, err = c.DeployPipeline(p.Ctx(), "lists", `CREATE SOURCE people WITH (type = 'database', collection = 'people') (_key STRING);
		INSERT INTO keys SELECT list:collect(_key) AS keys FROM people WINDOW TUMBLING_LENGTH(9);`)
		p.Must(err)
		moveFabric(p, "_system.eu", p.Peers(p.Owner("fra"))[0])
		p.Await("the region takes a write", func() bool {
			_, err := c.Insert(p.Ctx(), "people", map[string]string{"_key": "eu:canary"}, client.WriteOptions{})
			return err == nil
		})
		p.Await("the window has it", func() bool {
			lists, err := c.InRegion("eu").Pipeline(p.Ctx(), "lists")
			return err == nil && lists.Events == 1
		})
		files := regionFabric{t: t}
		p.Await("the raft log of the follower has it", func() bool {
			return len(files.filesWith(filepath.Join(p.Machine("fra/a2").Config.Data, machine.LogFolder), "canary")) > 0
		})
		_, err = client.Subjects{Client: c}.AwaitErasure(p.Ctx(), "eu:canary", true)
		p.Must(err)
		if found := files.filesWith(p.Folder, "eu:canary"); len(found) > 0 {
			t.Errorf("after the receipt, the machines have %v", found)
		}

		owner := p.Owner("fra")
		c, other := p.Client(owner, ""), p.Machine(p.Peers(owner)[0]).Config.Machine.Name
		p.Must(client.Machines{Client: c}.Remove(p.Ctx(), other))
		for subject, want := range map[string][]string{"eu:canary": nil, "eu:later": {"fra/" + other}} {
			receipt, err := client.Subjects{Client: c}.AwaitErasure(p.Ctx(), subject, true)
			if err != nil || !slices.Equal(receipt.Regions[0].RemovedMachines, want) {
				t.Errorf("%s: %+v, %v; want the removed machines %v", subject, receipt, err, want)
			}
		}
	})
}

// BenchmarkErasureReceipt measures the erasure of one data subject, without waiting for the log's retention. The region has one
// location, and random documents of 1 KiB.
func BenchmarkErasureReceipt(b *testing.B) {
	for _, mib := range []int{64, 1024} {
		b.Run(fmt.Sprintf("%dMiB", mib), func(b *testing.B) {
			must := func(_ any, err error) {
				if b.Helper(); err != nil {
					b.Fatal(err)
				}
			}
			folder, ctx := b.TempDir(), b.Context()
			dev := testplanet.NewDev(b, "fra", folder)
			c, err := client.New(client.Config{URL: dev.Node("fra").URL(), APIKey: key})
			must(c, err)
			must(client.Regions{Client: c}.Create(ctx, client.Region{Name: "eu", Locations: []string{"fra"}}))
			must(c.CreateCollection(ctx, client.CollectionSpec{Name: "people", Placement: &client.Placement{By: region.KeyField}}))
			name, random := func(i, j int) string { return fmt.Sprintf("eu:person-%04d-%04d", i, j) }, rand.NewChaCha8([32]byte{})
			for i := range mib {
				documents := make([]map[string]any, 1024)
				for j := range documents {
					text := make([]byte, 768)
					must(random.Read(text))
					documents[j] = map[string]any{"_key": name(i, j), "text": text}
				}
				must(c.InsertMany(ctx, "people", documents, client.WriteOptions{}))
			}
			for j := 0; b.Loop(); j++ {
				must(client.Subjects{Client: c}.AwaitErasure(ctx, name(1, j), true))
			}
			found, err := canary.Search(folder, name(1, 0), name(2, 0))
			if must(found, err); len(found) == 0 || slices.ContainsFunc(found, func(m canary.Match) bool { return m.Canary == name(1, 0) }) {
				b.Fatalf("the files have %v", found)
			}
		})
	}
}

// regionsLiveErasure erases a row of a shard that an outsider has in the state of a live query.
func regionsLiveErasure(t *testing.T, p *testplanet.Planet) {
	const erased = "live-canary"
	shards := []client.Region{{Name: "s1of2", Locations: []string{"fra"}, Outside: "forward"}, {Name: "s2of2", Locations: []string{"fra"}, Outside: "forward"}}
	s := &spreadSession{regionFabric: createRegionFabric(p, "liveerasure", shards...)}
	s.expect(`fra POST /collection {"name":"people","placement":{"shardBy":"_key","shards":2}}`, 200, "")
	var people []string
	for i := range 1200 { // enough for a live query to become incremental
		people = append(people, fmt.Sprintf(`{"_key":"k%d","mail":"z%04[1]d%0300[1]d"}`, i)) // and for its state to spill
	}
	s.expect(`fra POST /document/people?silent=true [`+strings.Join(people, ",")+`]`, 202, "")
	subject := s.expect(`fra POST /document/people {"_key":"ana","mail":"z`+erased+`"}`, 202, "").field("_key").Str()
	s.awaitReplication()
	first := followLive(t, s.client("nyc"), `FOR p IN people SORT p.mail LIMIT 1 RETURN LEFT(p.mail, 5)`)
	first(`["z0000"]`)
	nyc := p.Machine("nyc").Config.Data
	p.Await("the outsider stores the state of the query", func() bool { return len(s.filesWith(nyc, erased)) > 0 })

	_, err := client.Subjects{Client: s.client("fra")}.AwaitErasure(p.Ctx(), subject, true)
	s.must(err)
	if found := s.filesWith(nyc, erased); len(found) > 0 {
		t.Errorf("after the receipt, the outsider has %v", found)
	}
	s.expect(`fra DELETE /document/people/k0`, 202, "")
	first(`["z0001"]`)
}

// regionsErasedResult erases a row that an outsider keeps in memory, as the result of a keyed call.
func regionsErasedResult(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "erasedresult", client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})}
	s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"}}`, 200, "")
	s.expect(`fra POST /collection {"name":"visits"}`, 200, "")
	sendAtFra(s.regionFabric, "PUT", "/functions/visit", bodyWithText("code", `export default (key, db) => { db.insert('visits', {}); return db.get('people', key) }`, ""))
	s.expect(`fra POST /document/people {"_key":"eu:ana","mail":"secret"}`, 202, "")
	s.awaitReplication()
	for range 2 {
		s.expect(`nyc POST /functions/visit/call "eu:ana"`, 200, "secret", "Idempotency-Key", "once")
	}
	_, err := client.Subjects{Client: s.client("fra")}.AwaitErasure(p.Ctx(), "eu:ana", true)
	s.must(err)
	if repeat := s.send("nyc", "POST", "/functions/visit/call", `"eu:ana"`, "Idempotency-Key", "once"); !strings.Contains(repeat.body, `"committed":true`) {
		t.Errorf("after the receipt, a repeat gets %s", repeat.body)
	}
}
