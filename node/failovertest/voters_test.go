package failovertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// nameVoters waits until syd sees that shop uses them.
func (p returnPlanet) nameVoters(names ...string) {
	p.Helper()
	before := p.members("syd", "shop").Failover().Voters
	p.Must(p.Client("syd", "_system").SetVoters(p.Ctx(), names...))
	p.awaitVoters("shop", before, len(names))
}

func (p returnPlanet) awaitVoters(scope string, before member.Voters, n int) {
	p.Helper()
	p.Await(fmt.Sprintf("%s has %d new voters", scope, n), func() bool {
		setting := p.members("syd", scope).Failover()
		return setting.Armed && setting.Voters != before && len(setting.Voters.All()) == n
	})
	p.Pass(time.Second)
}

// awaitFailover waits until the lost locations are out of a scope, and returns its anchor.
func (p returnPlanet) awaitFailover(scope string, lost ...string) string {
	p.Helper()
	p.Pass(returnAfter - 5*time.Second)
	p.Await(fmt.Sprint(lost, " are out of ", scope), func() bool {
		return !slices.ContainsFunc(p.members("syd", scope).Counted(), func(m member.Member) bool { return slices.Contains(lost, m.Name) })
	})
	return membership.AnchorOf(p.members("syd", scope))
}

func (p returnPlanet) awaitAllBack() {
	p.Helper()
	p.Await("all are members again", func() bool { return len(p.members("syd", "shop").Remaining()) == len(p.locations) })
	p.awaitReturn()
}

func TestVotersAreNamed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		c := p.Client("ams", "shop")
		p.WantError(c.SetVoters(p.Ctx(), "iad", "ams"), "three or five")
		p.WantError(c.SetVoters(p.Ctx(), "iad", "ams", "ams"), "three or five")
		p.WantError(c.SetVoters(p.Ctx(), "iad", "ams", "mars"), `"mars" is not a member`)
		_, err := p.Try("ams", "shop", `PUT /mesh/voters {"voters": []}`)
		p.WantError(err, "locations is missing")
		key := returnField(p.Call("iad", "shop", `POST /key {"keyid": "plain", "roles": []}`), "key")
		_, err = p.Try("iad", "shop", `PUT /mesh/voters {"locations": []}`, "Authorization: apikey "+key.Str())
		p.WantError(err, " 403 ")

		p.nameVoters("syd", "iad", "ams")
		p.await("ams", "GET /database/failover", `"voters":["ams","iad","syd"]`)
		p.Crash("syd")
		p.Await("syd is away", func() bool {
			voters, err := c.Voters(p.Ctx())
			return err == nil && slices.Equal(voters, []client.Voter{{Name: "ams", State: "up"}, {Name: "iad", State: "up"}, {Name: "syd", State: "away"}})
		})
		p.Start("syd")
		p.nameVoters()
		p.await("ams", "GET /database/failover", `"voters":[]`)
	})
}

func TestJobsGoOnWithoutTheAnchor(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		anchor string
		lost   []string
		crash  bool
	}{"crash of the first location": {"iad", []string{"iad"}, true}, "cut of its area": {"lon", []string{"lon", "ams"}, false}} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := returnShop(t)
				p.nameVoters(c.anchor, "syd", "tok")
				p.Eventually(func() error { return p.Client("syd", "shop").SetAnchor(p.Ctx(), c.anchor, false) })
				p.Pass(20 * time.Second)
				heal, lostAt := p.isolate(c.lost...), time.Now()
				p.do(c.anchor, `POST /document/notes {"_key": "unsent"}`)
				if c.crash {
					p.Crash(c.anchor)
				}
				anchor := p.awaitFailover("shop", c.lost...)
				p.doJobs()
				if t.Logf("%s is the anchor, and all jobs are done after %v", anchor, time.Since(lostAt)); time.Since(lostAt) > returnAfter+10*time.Second {
					t.Error("the jobs took longer than the duration plus 10 s of virtual time")
				}
				p.checkAnswers("syd")
				heal()
				p.Start(c.anchor)
				p.await("syd", "GET /document/notes/unsent")
				p.awaitAllBack()
				p.checkAnswers(c.anchor)
			})
		})
	}
}

// Each of these would be a decision beside those of the successor.
func TestAnchorThatIsCutOffDecidesNothing(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.nameVoters("iad", "ams", "syd")
		heal := p.isolate("iad")
		_, err := p.Try("iad", "shop", `POST /regions {"name": "eu", "locations": ["iad"], "outside": "refuse"}`)
		p.WantError(err, "deputy-unreachable")
		p.WantError(p.Client("iad", "shop").SetAnchor(p.Ctx(), "ams", false), "voters")
		p.do("iad", `PUT /database/failover {"afterMs": 0}`)
		if p.awaitFailover("shop", "iad"); !p.members("iad", "shop").Failover().On() {
			t.Error("the old anchor answers without deputies")
		}
		heal()
		p.awaitAllBack()
		p.await("syd", "GET /database/failover", `"state":"off"`)
	})
}

func TestVotersWithoutAMajorityAreReplaced(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "lon", "syd", "tok")
		p.do("iad", `POST /collection {"name": "seats", "strong": true}`)
		p.nameVoters("ams", "lon", "tok")
		p.Crash("ams")
		p.Crash("lon")
		p.Pass(returnAfter + 20*time.Second)
		p.await("syd", "GET /database/failover", "the voters ams, lon are away")
		p.await("syd", `POST /document/seats {"_key": "a1"}`)
		if n := len(p.members("syd", "shop").Remaining()); n != 5 {
			t.Fatalf("%d members remain without voters", n)
		}
		_, err := p.Client("iad", "_system").EvictFromPlanet(p.Ctx(), client.Eviction{Locations: []string{"ams", "lon"}})
		p.Must(err)
		p.nameVoters("iad", "syd", "tok")
		p.Pass(20 * time.Second)
		p.Crash("iad")
		p.awaitFailover("shop", "iad")
		p.await("syd", `PATCH /document/seats/a1 {"paid": true}`)
	})
}

// Two remaining locations are too few for failover, but switching it off needs the voters that are gone.
func TestFailoverGoesOffWithoutItsVoters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "lon", "syd")
		p.nameVoters("iad", "ams", "lon")
		p.Crash("ams")
		p.Crash("lon")
		p.Pass(returnAfter)
		_, err := p.Client("iad", "_system").EvictFromPlanet(p.Ctx(), client.Eviction{Locations: []string{"ams", "lon"}})
		p.Must(err)
		p.await("syd", "GET /database/failover", "needs a majority of the voters")
		p.Must(p.Client("syd", "_system").SetVoters(p.Ctx()))
		p.Await("failover is off", func() bool { return !p.members("syd", "shop").Failover().On() })
	})
}

// The fabric cannot change its voters while the anchor is away, so the old ones must start again for it.
func TestOldVotersServeUntilAFabricHasChanged(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd", "tok")
		p.nameVoters("iad", "ams", "tok")
		old := p.members("syd", "shop").Failover().Voters
		p.Crash("iad")
		p.Must(p.Client("syd", "_system").SetVoters(p.Ctx(), "ams", "syd", "tok"))
		p.await("syd", "GET /database/failover", "it changes to the voters that were named last")
		p.Pass(time.Second)
		p.Restart("ams")
		p.Restart("tok")
		p.awaitFailover("shop", "iad")
		p.awaitVoters("shop", old, 3)
	})
}

// A voter with an empty or an old disk has forgotten its votes.
func TestRenewedVoterFormsANewGroup(t *testing.T) {
	t.Parallel()
	for name, renew := range map[string]func(p returnPlanet, backup, data string){
		"replaced": func(p returnPlanet, _, _ string) {
			p.Eventually(func() error {
				_, err := p.Client("iad", "_system").EvictFromPlanet(p.Ctx(), client.Eviction{Locations: []string{"ams"}, Replace: true})
				return err
			})
		},
		"restored": func(p returnPlanet, backup, data string) {
			p.Must(node.Restore(p.Ctx(), backup, data, false, node.EncryptionConfig{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := returnStart(t, nil, "iad", "ams", "syd")
				p.nameVoters("iad", "ams", "syd")
				old, backup, data := p.members("syd", "shop").Failover().Voters, filepath.Join(t.TempDir(), "backup"), p.Machine("ams").Config.Data
				p.Must(p.Node("ams").Backup(p.Ctx(), backup))
				p.Stop("ams")
				p.Must(os.RemoveAll(data))
				renew(p, backup, data)
				p.Start("ams")
				p.awaitVoters("shop", old, 3)
				p.awaitAllBack()
				p.Pass(20 * time.Second)
				p.Crash("iad")
				p.awaitFailover("shop", "iad")
			})
		})
	}
}

func TestAnchorWithVotersLeaves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd", "tok")
		p.nameVoters("iad", "ams", "syd") // they have no leader yet
		p.Must(p.Client("iad", "shop").Leave(p.Ctx()))
		p.Await("iad has left", func() bool { return len(p.members("syd", "shop").Counted()) == 3 })
		p.Must(p.Client("tok", "_system").Leave(p.Ctx()))
		p.Await("tok has left the planet", func() bool { return len(p.members("syd", "shop").Counted()) == 2 })
	})
}

// The deputy that is due first has several machines, and a follower runs the fabric.
func TestDelegatedFabricTakesOver(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "syd/a1", "syd/a2", "syd/a3", "tok")
		p.nameVoters("iad", "syd", "tok")
		p.Crash(p.Owner("syd")) // the voter's log is in the set's store
		follower := p.Find("syd/")[slices.IndexFunc(p.Find("syd/"), func(m *testplanet.Machine) bool { return m.Running != nil && m.Name != p.Owner("syd") })]
		p.Eventually(func() error {
			return p.Fixture.RunOn(p.Ctx(), "syd", testplanet.Tenant, "shop", strings.TrimPrefix(follower.Name, "syd/"))
		})
		p.Pass(20 * time.Second)
		p.Crash("iad")
		p.Pass(5 * time.Second)
		p.Restart("tok") // it counts the silence from now on
		if anchor := p.awaitFailover("shop", "iad"); anchor != "syd" {
			t.Errorf("%s has taken over", anchor)
		}
	})
}

// The set that serves the fabric asks the voter in the first set of its own location.
func TestFurtherSetTakesOver(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "syd/a1", "tok")
		p.Add("syd/b1")
		p.nameVoters("iad", "syd", "tok")
		p.Move("shop", "syd/b")
		p.Pass(20 * time.Second)
		p.Crash("iad")
		p.Pass(5 * time.Second)
		p.Restart("tok") // it counts the silence from now on
		p.Pass(returnAfter - 5*time.Second)
		p.Await("iad is out", func() bool { return len(p.members("tok", "shop").Counted()) == 2 })
		if anchor := membership.AnchorOf(p.members("tok", "shop")); anchor != "syd" || p.SetOf("syd", "shop") != "b" {
			t.Errorf("%s has taken over, and set %s of syd has the fabric", anchor, p.SetOf("syd", "shop"))
		}
	})
}

func TestShardsReplaceTheirAnchor(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.nameVoters("iad", "ams", "syd")
		p.do("iad", `POST /collection {"name": "seats", "strong": true, "placement": {"shardBy": "_key", "shards": 2}}`)
		shards := []string{"shop.s1of2", "shop.s2of2"}
		p.Failover(returnAfter, shards...)
		for _, shard := range shards {
			p.awaitVoters(shard, member.Voters{}, 3)
		}
		for i := range 6 {
			p.await("iad", fmt.Sprintf(`POST /document/seats {"_key": "k%d", "holder": "ana"}`, i))
		}
		p.Crash("iad")
		p.awaitFailover("shop", "iad")
		for i := range 6 {
			p.await("syd", fmt.Sprintf(`PATCH /document/seats/k%d?returnNew=true {"paid": true}`, i), `"holder":"ana"`)
		}
		p.Start("iad")
		p.awaitAllBack()
		p.awaitRows("iad", "FOR s IN seats FILTER s.paid COLLECT WITH COUNT INTO n RETURN n", "[6]")
	})
}
