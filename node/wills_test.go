package node_test

import (
	"bufio"
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// connectWithWill connects an MQTT 5 client to the parent fabric, with the will "off".
func (f regionFabric) connectWithWill(location, client, topic string) regionDevice {
	f.t.Helper()
	conn, err := testnet.Dial(testplanet.Ctx(f.t), "tcp", strings.TrimPrefix(f.planet.Node(location).URL(), "http://"))
	f.must(err)
	f.t.Cleanup(func() { _ = conn.Close() })
	d := regionDevice{f, conn, bufio.NewReader(conn)}
	will := "\x00" + mqttString(topic) + mqttString("off")
	d.exchange(0x10, "\x00\x04MQTT\x05\xc6\x00\x00\x00"+mqttString(client)+will+mqttString(f.name+":apikey")+mqttString(key), 1, true)
	return d
}

// storedWills has the records of wills, by location and fabric.
type storedWills map[[2]string][]fabric.RecordWrite

func (f regionFabric) storedWills() storedWills {
	all := storedWills{}
	collect := func(location, name string) {
		records, err := f.planet.Node(location).WillRecords(name)
		if f.must(err); len(records) > 0 {
			all[[2]string{location, name}] = records
		}
	}
	collect("nyc", f.name)
	for _, r := range f.listed("fra") {
		for _, location := range r.Locations {
			collect(location, f.ref(r.Name).FabricName())
		}
	}
	return all
}

func (f regionFabric) awaitNoWills() {
	f.t.Helper()
	testplanet.Await(f.t, "all records of wills are deleted", func() bool { return len(f.storedWills()) == 0 })
}

// crashWith restarts nyc with records that a crash would have left.
func (f regionFabric) crashWith(wills storedWills) {
	f.t.Helper()
	for place, records := range wills {
		_, err := f.planet.Fabric(place[0], place[1]).Commit(testplanet.Ctx(f.t), fabric.Transaction{Records: records})
		f.must(err)
	}
	f.planet.Restart("nyc")
	f.awaitReplication()
}

func TestWillToARegionIsPublishedOnceAfterACrash(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra","lon"],"outside":"forward"}`)
		s.expect(`fra POST /streams/placed {"placement":{"by":"_key"}}`, 202, "")
		s.expect(`fra POST /streams/state {"placement":{"shardBy":"_key","shards":2}}`, 202, "")
		s.awaitReplication()
		shard, err := (&region.Placement{ShardBy: "_key", Shards: 2}).RegionOfValue(value.String("lamp"))
		s.must(err)
		regions := map[string]string{"state/lamp": shard, "state/" + shard + ":lamp": shard, "placed/eu:bob/will-canary": "eu"}
		var devices []regionDevice
		for topic := range regions {
			devices = append(devices, s.connectWithWill("nyc", strconv.Itoa(len(devices)), topic))
		}
		wills, parent := s.storedWills(), [2]string{"nyc", s.name}
		const sample = `{"stream":"placed","key":"eu:bob/will-canary","payload":"b2Zm","properties":null,"tag":`
		if found := s.filesWith(s.planet.Folder, sample); len(found) == 0 || len(wills[parent]) != len(regions) {
			t.Fatalf("the stored wills are %q", wills)
		}
		for _, d := range devices {
			_, err := d.conn.Write([]byte{0xe0, 0}) // DISCONNECT
			s.must(err)
			_, _ = io.Copy(io.Discard, d.in) // the location closes the connection
		}
		s.awaitNoWills()
		// The second crash comes after the publication, and before nyc has removed its records.
		for _, left := range []storedWills{wills, {parent: wills[parent]}} {
			s.crashWith(left)
			s.awaitNoWills()
			s.awaitReplication()
			for topic, name := range regions {
				stream, key, _ := strings.Cut(topic, "/")
				reply := s.expectStatus(200, "fra", "GET", "/streams/"+stream+"/messages?after=earliest", "", region.Header, name)
				if count := strings.Count(reply.body, `"key":"`+key+`"`); count != 1 {
					t.Errorf("the will to %s is published %d times", topic, count)
				}
			}
		}
		if found := s.filesWith(filepath.Join(s.planet.Folder, "nyc"), "will-canary"); len(found) > 0 {
			t.Errorf("the outsider has stored the topic: %v", found)
		}
		s.connectWithWill("nyc", "erased", "placed/eu:ana/erased-canary")
		eraseAna(s.regionFabric, s.planet.Folder, "erased-canary")
	})
}

func TestWillSurvivesACrashDuringAnUpgrade(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) {
			if c.Location.Name == "fra" {
				p.Fixture.SetFeatureLevel(c, feature.Oldest)
			}
		}
		p.Add("fra", "lon", "nyc")
		p.AwaitContact()
		s := &spreadSession{regionFabric: regionFabric{t, p, "_system"}}
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["lon"],"outside":"forward"}`)
		s.expect(`fra POST /streams/placed {"placement":{"by":"_key"}}`, 202, "")
		s.awaitReplication()
		d := s.connectWithWill("nyc", "a", "placed/eu:ana")
		wills := s.storedWills()
		_, err := d.conn.Write([]byte{0xe0, 0}) // DISCONNECT
		s.must(err)
		_, _ = io.Copy(io.Discard, d.in)
		s.awaitNoWills()
		s.crashWith(wills)
		s.expect(`lon GET /streams/placed/messages?after=earliest&wait=20`, 200, `"key":"eu:ana"`, region.Header, "eu")
	})
}

func TestWillWaitsForItsRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"eu","locations":["fra"],"outside":"forward"}`)
		s.expect(`fra POST /streams/placed {"placement":{"by":"_key"}}`, 202, "")
		s.awaitReplication()
		s.cutOff("nyc")
		s.connectWithWill("nyc", "a", "placed/eu:ana")
		s.planet.Network.HealAll()
		testplanet.Await(t, "the region has the will", func() bool { return len(s.storedWills()) == 2 })
		s.planet.Restart("nyc") // a stop publishes the will
		s.expect(`fra GET /streams/placed/messages?after=earliest&wait=20`, 200, `"key":"eu:ana"`, region.Header, "eu")
	})
}
