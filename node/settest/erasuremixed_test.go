package settest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// newOlderPlanet returns an empty planet whose machines will report the level of 0.4.0.
func newOlderPlanet(t *testing.T) *testplanet.Planet {
	p := testplanet.New(t)
	p.Configure = func(c *node.Config) { p.Fixture.SetFeatureLevel(c, feature.Oldest) }
	return p
}

func (s erasureShop) upgradeLocation(name string) {
	s.Stop(name)
	s.Fixture.SetFeatureLevel(&s.Find(name)[0].Config, feature.Current)
	s.Start(name)
	s.Pass(5 * time.Second) // it reopens when it has found all its machines upgraded
}

// newMixedShop returns a shop at fra, which is upgraded, and lon, which reports the level of 0.4.0. The region eu is at fra, uk at lon,
// and ch at both.
func newMixedShop(t *testing.T) erasureShop {
	p := newOlderPlanet(t)
	p.Add("fra/a1", "lon/a1")
	s := newErasureShop(p, "eu")
	s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /collection", "people") })
	s.await(`POST /regions {"name": "uk", "locations": ["lon"], "outside": "forward"}`)
	s.await(`POST /regions {"name": "ch", "locations": ["fra", "lon"], "outside": "forward"}`)
	s.await(`POST /streams/visits?global=true {"placement": {"by": "_key"}}`)
	s.upgradeLocation("fra")
	for _, name := range []string{"eu", "uk", "ch"} {
		s.await(`POST /document/people {"_key": "ana", "region": "` + name + `"}`)
	}
	return s
}

func TestErasureThatAnOlderMemberWouldGetWrongIsRefused(t *testing.T) {
	t.Parallel()
	for risk, deployment := range map[string]string{
		"pipeline lists": `PUT /pipelines/lists {"text": "CREATE STREAM visits (mail STRING); ` +
			`INSERT INTO mails SELECT list:collect(mail) AS mails FROM visits WINDOW TUMBLING_LENGTH(2);"}`,
		"running actions": `PUT /functions/relay {"action": true, "hosts": ["127.0.0.1:1"], "code": "export default () => 1"}`,
	} {
		t.Run(risk, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newMixedShop(t)
				s.await(`POST /document/people {"_key": "bea", "region": "eu"}`)
				s.await(`POST /regions/eu/moves {"subject": "eu:bea", "to": "uk"}`)
				s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /regions/eu/erasures", `"moved":true`) })
				s.await(erasureOf("ch:begun"))
				s.await(deployment)
				for _, subject := range []string{"uk:ana", "ch:ana", "eu:bea"} {
					reply, err := s.Try("fra/a1", "shop", erasureOf(subject))
					if err == nil {
						t.Fatalf("the erasure of %s has begun: %s", subject, reply)
					}
					s.WantError(err, " 409 ", risk, "finish the upgrade")
				}
				s.Call("fra/a1", "shop", "GET /document/people/uk:ana")
				s.Call("fra/a1", "shop", "GET /document/people/ch:ana")
				s.Call("fra/a1", "shop", erasureOf("ch:begun"))
				s.Call("fra/a1", "shop", erasureOf("eu:ana")) // all its members are upgraded

				s.upgradeLocation("lon")
				for _, subject := range []string{"uk:ana", "ch:ana", "eu:ana", "eu:bea"} {
					s.await(erasureOf(subject), `"complete":true`)
				}
			})
		})
	}
}

func TestErasureBesideAnOlderMemberBeginsIfNoPipelineCombinesEvents(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newMixedShop(t)
		s.await(`PUT /pipelines/copies {"text": "CREATE STREAM visits (mail STRING); INSERT INTO mails SELECT mail FROM visits;"}`)
		s.await(`PUT /pipelines/global {"text": "CREATE STREAM mails (mail STRING); INSERT INTO totals SELECT count() AS n FROM mails WINDOW TUMBLING_LENGTH(2);"}`)
		for _, subject := range []string{"uk:ana", "ch:ana"} {
			s.Call("fra/a1", "shop", erasureOf(subject))
			failsWith(s.Planet, "fra/a1", "shop", "GET /document/people/"+subject, " 410 ")
		}
	})
}

func TestErasureChecksOfVersion1(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newMixedShop(t)
		s.await(`PUT /functions/relay {"action": true, "hosts": ["127.0.0.1:1"], "code": "export default () => 1"}`)
		call := func(region, method, body string) (string, error) {
			ref := regional.Ref{Tenant: tenant, Fabric: "shop", Region: region}
			reply, err := s.Node("fra").Service().Regions.CallAt(s.Ctx(), "fra", ref, method, []byte(body))
			return string(reply), err
		}
		s.Eventually(func() error {
			if reply, err := call("ch", "members-level.1", ""); reply != "36" {
				return fmt.Errorf("the level is %q, %v", reply, err)
			}
			return nil
		})
		if reply, err := call("", "check-erasure.1", "eu:ana"); reply != "" || err != nil {
			t.Errorf("the check of a region with upgraded members gives %q, %v", reply, err)
		}
		_, err := call("", "check-erasure.1", "ch:ana")
		s.WantError(err, "a member of region ch runs 0.4.0")
	})
}

// olderPair is a shop with shards at fra, and the global stream visits at fra and lon. Both report the level of 0.4.0.
type olderPair struct {
	erasureShop
	ana string // her key in a shard
}

func newOlderPair(t *testing.T) olderPair {
	p := newOlderPlanet(t)
	p.Add("fra/a1")
	s := olderPair{erasureShop: newErasureShop(p, "eu")}
	s.await(`POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
	s.await(`POST /streams/visits?global=true {}`)
	s.ana = field(s.await(`POST /document/users {"_key": "ana"}`), "_key").Str()
	p.Add("lon/a1")
	s.placeAt(false, "fra", "lon")
	s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /collection", "users") })
	return s
}

func (s olderPair) placeAt(force bool, locations ...string) {
	s.Helper()
	s.Eventually(func() error {
		return s.Fixture.Owner("fra").SetFabricLocations(s.Ctx(), tenant, "shop", locations, force)
	})
}

func (s olderPair) deploy(machine, name, version string) {
	s.Helper()
	s.Eventually(func() error {
		return replyHas(s.Planet, machine, "shop", `PUT /pipelines/`+name+` {"text": "@App:placement('everywhere') CREATE STREAM visits (mail STRING); `+
			`CREATE SINK lines WITH (type = 'log') (mail STRING); INSERT INTO lines SELECT mail FROM visits WHERE mail != '`+version+`';"}`)
	})
}

// evictAndUpgrade evicts lon after it has done something during a cut.
func (s olderPair) evictAndUpgrade(duringCut func()) {
	heal := s.Cut("fra", "lon")
	duringCut()
	s.placeAt(true, "fra")
	heal()
	s.upgradeLocation("fra")
	s.upgradeLocation("lon")
}

func (s olderPair) removeSalvageFiles() {
	files, err := filepath.Glob(filepath.Join(s.Find("lon")[0].Config.Data, "salvage-*"))
	s.Must(err)
	for _, file := range files {
		s.Must(os.Remove(file))
	}
}

// As in TestReceiptWaitsForPipelinesOfOlderVersions, a second program stands for a join that has left no record.
func TestReceiptWaitsForThePipelineThatAnEvictedOlderLocationBringsBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newOlderPair(t)
		s.evictAndUpgrade(func() {
			s.deploy("lon/a1", "older", "1")
			s.deploy("lon/a1", "older", "2")
		})
		s.deploy("fra/a1", "newer", "1")
		if f, err := s.Fixture.Owner("fra").Fabric(tenant, "shop"); err != nil || pipelinerunner.HadOlder(f) {
			t.Fatalf("the fabric is not traced: %v", err)
		}

		s.placeAt(false, "fra", "lon")
		s.await("GET /pipelines/older", "'2'")
		s.await(erasureInShard(s.ana), `"complete":false`, "pipeline older: an older version")
		s.await("DELETE /pipelines/older")
		s.await(erasureInShard(s.ana), `"complete":false`, "at lon", "the salvage file")

		// Both shards now repeat their purge of the global collections.
		s.Pass(20 * time.Second)
		next := s.openCursor("fra/a1", "FOR i IN 1..3 RETURN i", "")
		s.Pass(20 * time.Second)
		s.Must(next())

		s.removeSalvageFiles()
		s.await(erasureInShard(s.ana), `"complete":true`)
	})
}

const olderLines = "GET /streams/older-log/messages?after=earliest"

// loseLogLine lets only the evicted lon have a line in a global log, and drops the pipeline. The address stands for a joined value.
func (s olderPair) loseLogLine() {
	s.await(`POST /streams/older-log?global=true {}`)
	s.deploy("fra/a1", "older", "1")
	s.Settle("shop")
	s.evictAndUpgrade(func() {
		s.Call("lon/a1", "shop", `POST /streams/visits/messages [{"value": {"mail": "ana@"}}]`)
		s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", olderLines, "ana@") })
	})
	s.await("DELETE /pipelines/older")
}

func TestReceiptWaitsForTheOutputThatAnEvictedOlderLocationBringsBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newOlderPair(t)
		s.loseLogLine()
		s.deploy("fra/a1", "older", "ana@") // it does not write that line itself
		s.placeAt(false, "fra", "lon")
		s.await(olderLines, "ana@")
		s.removeSalvageFiles()
		s.await(erasureInShard(s.ana), `"complete":false`, "the stream older-log has messages")
		f, err := s.Fixture.Owner("fra").Fabric(tenant, "shop")
		s.Must(err)
		if log, _ := f.FindStream("older-log"); !regexp.MustCompile(`^\d{13}$`).MatchString(log.Extra["recommitted"]) {
			t.Errorf("the stream has the options %v", log.Extra)
		}
		s.await("DELETE /pipelines/older")
		s.await("DELETE /streams/older-log?global=true")
		s.await(erasureInShard(s.ana), `"complete":true`)
	})
}

func TestReceiptWaitsForRefusedOutputOfAnEvictedLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newOlderPair(t)
		s.loseLogLine()
		s.await("DELETE /streams/older-log?global=true")
		s.placeAt(false, "fra", "lon")
		s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /conflicts", "ana@") })
		s.removeSalvageFiles()
		s.await(erasureInShard(s.ana), `"complete":false`, "at lon", "the conflicts feed has messages for the stream older-log")

		s.Find("lon")[0].Config.Limits.HistoryAge = 5 * time.Second
		s.upgradeLocation("lon")
		s.await(erasureInShard(s.ana), `"complete":true`)
		if reply := s.Call("lon/a1", "shop", "GET /conflicts").String(); strings.Contains(reply, "ana@") {
			t.Errorf("the conflicts are %s", reply)
		}
	})
}
