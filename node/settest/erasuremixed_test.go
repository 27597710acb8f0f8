package settest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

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

// As in TestReceiptWaitsForPipelinesOfOlderVersions, a second program stands for a join that has left no record.
func TestReceiptWaitsForThePipelineThatAnEvictedOlderLocationBringsBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newOlderPlanet(t)
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.await(`POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
		s.await(`POST /streams/visits?global=true {}`)
		ana := field(s.await(`POST /document/users {"_key": "ana"}`), "_key").Str()
		p.Add("lon/a1")
		placeAt := func(force bool, locations ...string) {
			s.Eventually(func() error {
				return s.Fixture.Owner("fra").SetFabricLocations(s.Ctx(), tenant, "shop", locations, force)
			})
		}
		deploy := func(machine, name, version string) {
			s.Eventually(func() error {
				return replyHas(s.Planet, machine, "shop", `PUT /pipelines/`+name+` {"text": "@App:placement('everywhere') CREATE STREAM visits (mail STRING); `+
					`CREATE SINK lines WITH (type = 'log') (mail STRING); INSERT INTO lines SELECT mail FROM visits WHERE mail != '`+version+`';"}`)
			})
		}
		placeAt(false, "fra", "lon")
		s.Eventually(func() error { return replyHas(s.Planet, "lon/a1", "shop", "GET /collection", "users") })
		heal := s.Cut("fra", "lon")
		deploy("lon/a1", "older", "1")
		deploy("lon/a1", "older", "2")
		placeAt(true, "fra")
		heal()
		s.upgradeLocation("fra")
		s.upgradeLocation("lon")
		deploy("fra/a1", "newer", "1")
		if f, err := s.Fixture.Owner("fra").Fabric(tenant, "shop"); err != nil || pipelinerunner.HadOlder(f) {
			t.Fatalf("the fabric is not traced: %v", err)
		}

		placeAt(false, "fra", "lon")
		s.await("GET /pipelines/older", "'2'")
		s.await(erasureInShard(ana), `"complete":false`, "pipeline older: an older version")
		s.await("DELETE /pipelines/older")
		s.await(erasureInShard(ana), `"complete":false`, "at lon", "the salvage file")
		files, err := filepath.Glob(filepath.Join(s.Find("lon")[0].Config.Data, "salvage-*"))
		s.Must(err)
		for _, file := range files {
			s.Must(os.Remove(file))
		}
		s.await(erasureInShard(ana), `"complete":true`)
	})
}
