package apptest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// regionsRelease is the first release with regions, machines and applications.
const regionsRelease = "16780e3f"

const upgradedApplication = `{
	"regions": {"eu": {"locations": ["fra"], "outside": "forward"}, "world": {"locations": ["fra", "syd"]}},
	"collections": {
		"orders": {"placement": {"by": "region"}},
		"carts": {"placement": {"shardBy": "id", "shards": 2}},
		"members": {"invariants": {"unique": [["id"]]}, "events": true},
		"keyed": {},
		"greetings": {}
	},
	"roles": {"member": {"collections": {"members": ["read"]}, "rows": {"members": "d.id == @id"}}},
	"functions": {"greet": {"code": "export default (event, db) => { db.insert('greetings', {}) }", "stream": "members:events"}},
	"files": {"index.html": "PGgxPkhpPC9oMT4="}
}`

// regionalUpgrade writes to an application at two locations of three machines each.
type regionalUpgrade struct {
	*machinePlanet
	rounds [2]atomic.Int64 // by location, the acknowledged rounds of inserts
}

// TestUpgradeOfRegionsAndMachines upgrades while each location writes to placed, sharded and global collections: one machine at a time
// from the last release, and all at once from an earlier one. The server generates the keys, so only the idempotency keys keep a
// repeat from writing twice.
func TestUpgradeOfRegionsAndMachines(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	for _, release := range []string{regionsRelease, previousRelease} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			upgradeRegionsAndMachines(t, release)
		})
	}
}

func upgradeRegionsAndMachines(t *testing.T, release string) {
	u := &regionalUpgrade{machinePlanet: newMachinePlanetOf(t, releaseBinary(t, release), crashTestEnv, "fra", "syd")}
	u.useFabric("shop")
	u.apply()
	u.checkCounts()
	var ticket struct{ Ticket string }
	u.mustSend(0, "/ticket", object{"roles": []string{"member"}, "attributes": object{"id": "syd-0"}}).decode(&ticket)

	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for location := range u.locations {
		writers.Go(func() { u.write(ctx, location) })
	}
	u.awaitProgress()
	u.binary = built
	if release == previousRelease {
		u.upgradeInTurn()
	} else {
		u.upgradeAtOnce()
	}
	stop()
	writers.Wait()

	u.checkCounts()
	for location := range u.locations {
		if r := u.send(location, "/document/members", object{"id": "fra-0"}); outcomeOf(r) != violation {
			t.Errorf("a duplicate at %s: %s", u.locations[location], r)
		}
		if r := u.mustSend(location, "/cursor", object{"query": "RETURN members[*].id"}, "Authorization", "bearer "+ticket.Ticket); !strings.Contains(r.body, `[["syd-0"]]`) {
			t.Errorf("the earlier ticket sees %s", r)
		}
		if r := u.mustSend(location, "/application/diff", `{"definition":`+upgradedApplication+`}`); !strings.Contains(r.body, `"changes":[]`) {
			t.Errorf("the upgrade has changed the application: %s", r)
		}
	}
}

func (u *regionalUpgrade) upgradeInTurn() {
	for location := range slices.Backward(u.locations) { // the anchor last
		owner := u.owner(location)
		for step := 1; step <= 3; step++ { // the owner last
			i := 3*location + (owner+step)%3
			u.processes[i].stop()
			u.launch(i)
			u.awaitProgress()
		}
		u.checkKeyedQuery(location)
	}
}

func (u *regionalUpgrade) upgradeAtOnce() {
	u.kill(u.all()...)
	u.launch(u.all()...)
	u.awaitProgress()
	for location := range u.locations {
		u.checkKeyedQuery(location)
	}
}

// checkKeyedQuery repeats a query at each machine of an upgraded location. The other location must store it, whatever its version.
func (u *regionalUpgrade) checkKeyedQuery(location int) {
	query := object{"query": "INSERT {} INTO keyed RETURN NEW._rev"}
	headers := []string{"Idempotency-Key", u.locations[location], "Selvedge-Durability", "2"}
	var first struct{ Result []string }
	u.mustSend(location, "/cursor", query, headers...).decode(&first)
	for machine := range 3 {
		c, r := restClient{port: u.port + 3*location + machine, prefix: "/_fabric/" + u.fabric}.with(headers...), restReply{}
		eventually(func() bool {
			r = c.send("POST", "/cursor", query)
			return r.ok()
		})
		if !strings.Contains(r.body, first.Result[0]) {
			u.t.Errorf("the query has returned %s, and its repeat %s", first.Result, r)
		}
	}
}

// send posts to the machines of a location in turn, until one gives a final answer.
func (u *regionalUpgrade) send(location int, path string, body any, headers ...string) (r restReply) {
	attempt := 0
	eventually(func() bool {
		attempt++
		r = restClient{port: u.port + 3*location + attempt%3, prefix: "/_fabric/" + u.fabric}.with(headers...).send("POST", path, body)
		return r.status != 0 && r.status < 500
	})
	return r
}

func (u *regionalUpgrade) mustSend(location int, path string, body any, headers ...string) restReply {
	u.t.Helper()
	r := u.send(location, path, body, headers...)
	if !r.ok() {
		u.t.Fatalf("%s: %s", path, r)
	}
	return r
}

func (u *regionalUpgrade) apply() {
	var reply struct {
		Result struct {
			Done  bool
			Token string
		}
	}
	for !reply.Result.Done {
		body := fmt.Sprintf(`{"definition": %s, "token": %q}`, upgradedApplication, reply.Result.Token)
		u.mustSend(0, "/application/apply", body, "Selvedge-Deadline", "1m").decode(&reply)
	}
}

func (u *regionalUpgrade) write(ctx context.Context, location int) {
	for ; ctx.Err() == nil; wait(100 * time.Millisecond) {
		id := fmt.Sprint(u.locations[location], "-", u.rounds[location].Load())
		for _, to := range [][2]string{{"orders", "eu"}, {"orders", "world"}, {"carts"}, {"members"}} {
			if r := u.send(location, "/document/"+to[0], object{"id": id, "region": to[1]}, "Idempotency-Key", id+to[0]+to[1]); !r.ok() {
				u.t.Errorf("%s into %s: %s", id, to, r)
			}
		}
		u.rounds[location].Add(1)
	}
}

func (u *regionalUpgrade) awaitProgress() {
	u.t.Helper()
	fra, syd := u.rounds[0].Load(), u.rounds[1].Load()
	if !eventually(func() bool { return u.rounds[0].Load() > fra+2 && u.rounds[1].Load() > syd+2 }) {
		u.t.Fatal("the writes have stopped")
	}
}

func (u *regionalUpgrade) checkCounts() {
	u.t.Helper()
	rounds := u.rounds[0].Load() + u.rounds[1].Load()
	for location, name := range u.locations {
		for collection, want := range map[string]int64{"orders": 2 * rounds, "carts": rounds, "members": rounds, "greetings": rounds} {
			until(u.t, collection+" at "+name, func() string {
				r := u.send(location, "/cursor", object{"query": "FOR d IN " + collection + " COLLECT WITH COUNT INTO n RETURN n"})
				if !strings.Contains(r.body, fmt.Sprintf(`"result":[%d]`, want)) {
					return fmt.Sprintf("%s, want %d", r, want)
				}
				return ""
			})
		}
	}
}
