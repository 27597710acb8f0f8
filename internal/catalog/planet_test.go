package catalog_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

func TestMain(m *testing.M) { testnet.Main(m) }

const fra, lon = "fra/a1", "lon/a1"

// shop is a fabric at two locations, with the streams "input" and "out", which may have a placement.
type shop struct{ *testplanet.Planet }

func placements() map[string]string {
	return map[string]string{"plain": "", "sharded": `"placement": {"shardBy": "_key", "shards": 2}`, "placed": `"placement": {"by": "_key"}`}
}

func newShop(t *testing.T, placement string, level uint32) shop {
	s := shop{testplanet.New(t)}
	s.Configure = func(c *node.Config) { s.Fixture.SetFeatureLevel(c, level) }
	s.Add(fra, lon)
	s.Call(fra, "_system", `POST /database {"name": "shop"}`)
	s.await(lon, "GET /collection", "")
	if strings.Contains(placement, `"by"`) {
		s.await(fra, `POST /regions {"name": "eu", "locations": ["fra", "lon"], "outside": "forward"}`, "")
	}
	s.await(fra, `POST /streams/input?global=true {`+placement+`}`, "")
	s.await(fra, `POST /streams/out?global=true {`+placement+`}`, "")
	// The system collections exist before the locations act concurrently.
	s.await(fra, `PUT /functions/earlier {"code": "export default (e, db, {timers}) => 1"}`, "")
	s.Pass(15 * time.Second)
	return s
}

// await repeats a request until its reply has a text.
func (s shop) await(machine, request, text string) {
	s.Helper()
	s.Eventually(func() error {
		reply, err := s.Try(machine, "shop", request)
		if err == nil && !strings.Contains(reply.String(), text) {
			err = fmt.Errorf("%s: want %s in %s", request, text, reply)
		}
		return err
	})
}

// deploy sends a deployment, which is stored even if the subscription needs an unreachable location.
func (s shop) deploy(machine, request string) {
	s.Helper()
	if _, err := s.Try(machine, "shop", request, "Selvedge-Deadline: 5s"); err != nil && !strings.Contains(err.Error(), ": 50") {
		s.Error(err)
	}
}

func (s shop) publish(machine, id string) {
	s.Helper()
	if _, err := s.Try(machine, "shop", fmt.Sprintf(`POST /streams/input/messages [{"key": "eu:%s", "value": {"id": %[1]q}}]`, id)); err != nil {
		s.Error(err)
	}
}

// wantHandled checks that the stream "out" gets each id exactly once.
func (s shop) wantHandled(ids ...string) {
	s.Helper()
	s.Pass(time.Minute)
	reply := s.Call(fra, "shop", "GET /streams/out/messages?after=earliest").String()
	for _, id := range ids {
		if n := strings.Count(reply, `"id":"`+id+`"`); n != 1 {
			s.Errorf("%s was handled %d times", id, n)
		}
	}
	if n := strings.Count(reply, `"id":"m-`); n != len(ids) {
		s.Errorf("%d results, want only %v: %s", n, ids, reply)
	}
}

// keys lists the documents of a system collection that belong to the name f.
func (s shop) keys(collection string) string {
	v := s.Fabric("fra", "shop").View()
	defer func() { _ = v.Close() }()
	var keys []string
	s.Must(v.Each(collection, "", false, func(d fabric.Document) bool {
		if strings.HasPrefix(strings.TrimPrefix(d.Key, ":"), "f") {
			keys = append(keys, strings.Clone(d.Key))
		}
		return true
	}))
	return strings.Join(keys, " ")
}

// secondKey returns the key of the second generation of f, if fra has created that.
func (s shop) secondKey() string {
	self, _ := s.Fabric("fra", "shop").Membership()
	n, _ := catalog.Read(catalog.Entry{}.Remove()).CreateAt(uint32(self), 0)
	return n.Key("f")
}

// relay handles each message at once, and again after a timer. comment makes its versions differ.
func relay(stream, comment string) string {
	return `PUT /functions/f {"stream": "` + stream + `", "code": "export default (e, db, {timers, trigger}) => { const {id} = e.value; ` +
		`db.publish('out', {id}, {key: 'eu:' + id.replace('-later', '')}); if (trigger.type != 'timer') timers.after(20000, {id: id + '-later'}) } // ` + comment + `"}`
}

// reminder sets a timer in each call.
const reminder = `PUT /functions/f {"code": "export default (e, db, {timers, trigger}) => trigger.type == 'timer' ? void db.publish('out', e.value) : timers.after(20000, e)"}`

// localPipeline needs no subscription, so a location can deploy it alone.
func localPipeline(comment string) string {
	return `PUT /pipelines/f {"text": "@App:placement('everywhere') CREATE STREAM input (id STRING); CREATE TABLE LOCAL seen (id STRING); ` +
		`INSERT INTO seen SELECT id FROM input; -- ` + comment + `"}`
}

func pipeline(comment string) string {
	return `PUT /pipelines/f {"text": "CREATE STREAM input (id STRING); INSERT INTO out SELECT id FROM input; -- ` + comment + `"}`
}

// concurrently lets each location deploy and publish before it hears of the other's deployment.
func (s shop) concurrently(cut bool, first, second string, deployment func(machine string) string) {
	act := func(machine string) {
		s.deploy(machine, deployment(machine))
		s.publish(machine, "m-"+machine[:3])
	}
	if cut {
		defer s.Cut("fra", "lon")()
		act(first)
		act(second)
		s.Pass(8 * time.Second)
		return
	}
	defer s.Delay("fra", "lon", 500*time.Millisecond)()
	var both sync.WaitGroup
	both.Go(func() { act(first) })
	s.Pass(100 * time.Millisecond)
	act(second)
	both.Wait()
}

func TestConcurrentFirstDeploymentsHandleEverythingOnce(t *testing.T) {
	t.Parallel()
	for name, placement := range placements() {
		for _, c := range []struct {
			cut           bool
			first, second string
		}{{true, fra, lon}, {true, lon, fra}, {false, fra, lon}} {
			t.Run(fmt.Sprint("function ", name, c), func(t *testing.T) {
				testnet.Run(t, func(t *testing.T) {
					s := newShop(t, placement, feature.Current)
					s.concurrently(c.cut, c.first, c.second, func(machine string) string { return relay("input", machine) })
					s.wantHandled("m-fra", "m-lon", "m-fra-later", "m-lon-later")
				})
			})
			if c.cut && placement == "" { // the location that cannot subscribe refuses the pipeline
				continue
			}
			t.Run(fmt.Sprint("pipeline ", name, c), func(t *testing.T) {
				testnet.Run(t, func(t *testing.T) {
					s := newShop(t, placement, feature.Current)
					s.concurrently(c.cut, c.first, c.second, func(machine string) string { return pipeline(machine) })
					s.wantHandled("m-fra", "m-lon")
				})
			})
		}
	}
}

func TestConcurrentFirstPipelinesKeepTheirLocalState(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		heal := s.Cut("fra", "lon")
		s.Call(fra, "shop", localPipeline(""))
		s.Pass(time.Second)
		s.Call(lon, "shop", localPipeline(""))
		s.publish(fra, "m-fra")
		s.Pass(5 * time.Second)
		heal()
		s.Pass(10 * time.Second)
		for _, machine := range []string{fra, lon} {
			if got := s.Query(machine, "shop", "FOR s IN seen RETURN s.id"); got != `["m-fra"]` {
				t.Errorf("%s has %s", machine, got)
			}
		}
	})
}

// Its subscription would hold back the retention of that stream, and erasures.
func TestRegionsUnsubscribeFromTheInputOfALosingPipeline(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		placed := placements()["placed"]
		s := newShop(t, placed, feature.Current)
		s.await(fra, `POST /streams/other?global=true {`+placed+`}`, "")
		s.Call(fra, "shop", strings.Replace(pipeline(""), "/f", "/earlier", 1)) // it creates the system collections
		s.Pass(5 * time.Second)
		isSubscribed := func(name string) bool {
			found, err := partition.Lookup(stream.NewLog(s.Fabric("fra", "shop.eu"), name, ""), "pipeline-f:_1")
			s.Must(err)
			return found != nil
		}
		undo := s.Cut("fra", "lon")
		s.Call(fra, "shop", strings.ReplaceAll(pipeline(""), "input", "other"))
		s.Pass(100 * time.Millisecond)
		s.Call(lon, "shop", pipeline(""))
		s.Await("the subscription of the loser", func() bool { return isSubscribed("other") })
		undo()
		if s.Pass(2 * time.Minute); isSubscribed("other") || !isSubscribed("input") {
			t.Errorf("the subscription of the loser exists: %t, and that of the winner: %t", isSubscribed("other"), isSubscribed("input"))
		}
	})
}

func TestTriggerThatIsAddedOnBothSidesHandlesEverythingOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, placements()["placed"], feature.Current)
		s.Call(fra, "shop", reminder)
		s.Pass(5 * time.Second)
		s.concurrently(false, fra, lon, func(string) string { return relay("input", "") })
		s.wantHandled("m-fra", "m-lon", "m-fra-later", "m-lon-later")
	})
}

func TestTimersOfAnEvictedLocationFire(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, "", feature.Current)
		heal := s.Cut("fra", "lon")
		for _, machine := range []string{fra, lon} {
			s.deploy(machine, reminder)
			s.Call(machine, "shop", `POST /functions/f/call {"id": "m-`+machine[:3]+`"}`)
		}
		place := func(force bool, locations ...string) {
			s.Eventually(func() error {
				return s.Fixture.Owner("fra").SetFabricLocations(s.Ctx(), testplanet.Tenant, "shop", locations, force)
			})
		}
		place(true, "fra")
		heal()
		s.Pass(10 * time.Second)
		place(false, "fra", "lon")
		s.wantHandled("m-fra", "m-lon")
	})
}

// What the later location does concerns only the first incarnation.
func TestSuccessorSurvivesConcurrentChangesOfItsPredecessor(t *testing.T) {
	t.Parallel()
	for name, late := range map[string][2]string{"drop": {"DELETE /functions/f", "DELETE /pipelines/f"}, "deployment": {relay("", "late"), localPipeline("late")}} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				s := newShop(t, "", feature.Current)
				s.Call(fra, "shop", reminder)
				s.Call(fra, "shop", localPipeline("first"))
				s.Call(fra, "shop", `POST /functions/f/call {"id": "m-dropped"}`)
				s.Pass(time.Second)
				heal := s.Cut("fra", "lon")
				for _, request := range []string{"DELETE /functions/f", "DELETE /pipelines/f", reminder, localPipeline("second")} {
					s.deploy(fra, request)
				}
				s.Call(fra, "shop", `POST /functions/f/call {"id": "m-kept"}`)
				s.Pass(time.Second)
				s.deploy(lon, late[0])
				s.deploy(lon, late[1])
				heal()
				s.wantHandled("m-kept")
				s.await(lon, "GET /pipelines/f", "second")
				s.Call(lon, "shop", `PUT /pipelines/f {"active": false}`)
				version, _ := s.Call(lon, "shop", "GET /functions/f").At([]string{"result", "version"})
				key := s.secondKey()
				for collection, want := range map[string]string{reserved.Functions: ":f " + key + " " + key + ":" + version.Str(), reserved.FunctionCode: key + ":" + version.Str(), reserved.Pipelines: ":f f@2"} {
					if got := s.keys(collection); got != want {
						t.Errorf("%s has %s, want %s", collection, got, want)
					}
				}
			})
		})
	}
}

func TestDefinitionsOfTheReleaseBeforeContinueAfterTheUpgrade(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newShop(t, placements()["placed"], feature.Oldest)
		upgrade := func(name string) {
			s.Stop(name)
			s.Fixture.SetFeatureLevel(&s.Find(name)[0].Config, feature.Current)
			s.Start(name)
			s.Pass(10 * time.Second)
		}
		upgrade("fra")
		for _, request := range []string{relay("input", "1"), pipeline(""), "DELETE /functions/f", "DELETE /pipelines/f", relay("input", "2")} {
			s.await(fra, request, "")
		}
		if got := s.keys(reserved.Functions) + s.keys(reserved.Pipelines); strings.ContainsAny(got, "@") || strings.Contains(got, ":f ") || strings.HasSuffix(got, ":f") {
			t.Errorf("beside 0.4.0, the keys are %s", got)
		}
		s.publish(fra, "m-before")
		upgrade("lon")
		s.await(fra, relay("input", "3"), "")
		s.publish(fra, "m-after")
		s.wantHandled("m-before", "m-before-later", "m-after", "m-after-later")

		s.Call(fra, "shop", "DELETE /functions/f")
		s.Call(fra, "shop", relay("input", "4"))
		s.publish(fra, "m-next")
		s.wantHandled("m-before", "m-before-later", "m-after", "m-after-later", "m-next", "m-next-later")
		if got := s.keys(reserved.Functions); !strings.HasPrefix(got, ":f "+s.secondKey()+" ") {
			t.Errorf("the keys are %s", got)
		}
	})
}
