package failovertest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const returnAlarm = `export default (event, db, { timers, trigger }) => {
	if (trigger.type === 'timer') return db.insert('alarms', { name: event.value })
	timers.after(event.ms, event.name)
}`

// returnShop starts five locations. ams declares everything, and gives answers that must outlive it.
func returnShop(t *testing.T) returnPlanet {
	p := returnStart(t, nil, "iad", "ams", "lon", "syd", "tok")
	p.do("ams", `POST /collection {"name": "notes"}`, `POST /collection {"name": "products"}`, `POST /collection {"name": "alarms"}`,
		`POST /collection {"name": "ticks"}`, `POST /collection {"name": "seats", "strong": true}`,
		`POST /collection {"name": "users", "invariants": {"unique": [["name"]]}}`,
		`POST /collection {"name": "lots", "invariants": {"increasing": ["bid"]}}`,
		fmt.Sprintf(`PUT /functions/alarm {"code": %q}`, returnAlarm),
		`PUT /functions/tick {"schedule": "every 5s", "code": "export default (event, db) => db.insert('ticks', { due: event.value.scheduledAt })"}`,
		`POST /document/products {"_key": "tea", "price": 2}`, `POST /document/lots {"_key": "vase", "bid": 1}`, `PATCH /document/lots/vase {"bid": 7}`,
		`POST /functions/alarm/call {"name": "before", "ms": 10000}`)
	p.Settle("shop")
	p.do("ams", `POST /document/seats {"_key": "a1", "holder": "ana"}`, `POST /document/users {"_key": "ana", "name": "ana"}`)
	return p
}

// doJobs does at syd what a lost location could block.
func (p returnPlanet) doJobs() {
	p.Helper()
	began := time.Now().UnixMilli()
	p.await("syd", `POST /document/notes {"_key": "plain"}`)
	p.await("syd", `POST /document/users {"_key": "ben", "name": "ben"}`)
	p.await("syd", `PATCH /document/seats/a1 {"paid": true}`)
	p.await("syd", `POST /document/seats {"_key": "a2", "holder": "ben"}`)
	p.await("syd", `POST /functions/alarm/call {"name": "after", "ms": 100}`)
	p.await("syd", `PUT /document/lots/vase/seal?wait=true {"field": "bid"}`, `"final":true`, `"value":7`)
	p.await("syd", `PUT /collection/products/properties {"invariants": {"unique": [["price"]]}}`)
	p.await("syd", `GET /collection/products/properties`, `"active"`)
	_, err := client.Application{Client: p.Client("syd", "shop")}.Apply(p.Ctx(), client.ApplyRequest{Definition: []byte(
		`{"migrations": [{"name": "001", "language": "c8ql", "code": "FOR d IN products UPDATE d WITH {cents: d.price * 100} IN products"}]}`)})
	p.Must(err)
	p.awaitRows("syd", "FOR d IN products RETURN d.cents", "[200]")
	p.await("syd", `POST /regions {"name": "ap", "locations": ["syd", "tok"], "outside": "forward"}`)
	p.await("syd", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
	p.await("syd", `POST /document/people {"_key": "kim", "region": "ap"}`)
	p.Call("syd", "shop", "GET /document/notes/plain", "Selvedge-Consistency: stable")
	p.awaitRows("syd", "FOR a IN alarms SORT a.name RETURN a.name", `["after","before"]`)
	p.awaitRows("syd", fmt.Sprintf("FOR t IN ticks FILTER t.due >= %d LIMIT 1 RETURN 1", began), "[1]")
}

func (p returnPlanet) checkAnswers(at string) {
	p.Helper()
	p.awaitRows(at, "FOR s IN seats SORT s._key RETURN [s.holder, s.paid]", `[["ana",true],["ben",null]]`)
	p.awaitRows(at, "FOR u IN users SORT u._key RETURN u.name", `["ana","ben"]`)
	p.awaitRows(at, "FOR l IN lots RETURN l.bid", "[7]")
	p.awaitRows(at, "FOR a IN alarms SORT a.name RETURN a.name", `["after","before"]`)
	p.awaitRows(at, "FOR t IN ticks COLLECT due = t.due WITH COUNT INTO n FILTER n > 1 RETURN due", "[]")
	_, err := p.Try(at, "shop", `POST /document/users {"name": "ana"}`)
	p.WantError(err, " 409 ")
}

func TestJobsGoOnAndLocationsReturn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lost  []string
		crash bool
	}{"crash": {[]string{"ams"}, true}, "cut": {[]string{"ams"}, false}, "cut of an area": {[]string{"ams", "lon"}, false}} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := returnShop(t)
				heal, lostAt := p.isolate(c.lost...), time.Now()
				for _, at := range c.lost {
					p.do(at, fmt.Sprintf(`POST /document/notes {"_key": "unsent-%s"}`, at))
				}
				if c.crash {
					p.Crash("ams")
				}
				p.Pass(returnAfter - 5*time.Second)
				p.awaitMembers("shop", 5-len(c.lost))
				evicted := time.Since(lostAt)
				p.doJobs()
				if t.Logf("evicted after %v, all jobs done after %v", evicted, time.Since(lostAt)); time.Since(lostAt) > returnAfter+10*time.Second {
					t.Error("the jobs took longer than the duration plus 10 s of virtual time")
				}
				p.checkAnswers("syd")

				heal()
				healedAt := time.Now()
				p.Start("ams")
				for _, at := range c.lost {
					p.await("syd", "GET /document/notes/unsent-"+at)
				}
				t.Logf("returned after %v", time.Since(healedAt))
				p.awaitReturn()
				p.checkAnswers("ams")
				p.await("ams", "GET /document/people/ap:kim")
			})
		})
	}
}

func TestLostAnchorIsReplacedByHand(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd", "tok")
		p.do("iad", `POST /collection {"name": "seats", "strong": true}`, `POST /collection {"name": "users", "invariants": {"unique": [["name"]]}}`)
		p.Settle("shop")
		p.Cut("iad", "syd") // the next anchor must get the answers from the deputy
		p.do("iad", `POST /document/seats {"_key": "a1", "holder": "ana"}`, `POST /document/users {"name": "ana"}`)
		p.Crash("iad")
		p.Pass(returnAfter + 10*time.Second)
		if n := len(p.members("syd", "shop").Remaining()); n != 4 {
			t.Fatalf("%d members remain without an anchor", n)
		}
		p.Must(p.Client("syd", "shop").SetAnchor(p.Ctx(), "syd", true))
		p.Eventually(func() error { return p.Client("syd", "shop").Evict(p.Ctx(), "iad") })
		p.await("tok", `PATCH /document/seats/a1?returnNew=true {"paid": true}`, `"holder":"ana"`)
		p.await("tok", `POST /document/users {"name": "ben"}`)
		_, err := p.Try("tok", "shop", `POST /document/users {"name": "ana"}`)
		p.WantError(err, " 409 ")
	})
}

// An operator gives a failed location up, or takes it off the list, although it is no member any more.
func TestFailedLocationIsRemovedByHand(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		heal := p.evict("ams")
		p.Must(p.Client("iad", "shop").Evict(p.Ctx(), "ams"))
		heal()
		p.Eventually(func() error {
			if _, err := p.Node("ams").Fabric("demo", "shop"); err == nil || p.Node("ams").Health().Reasons != nil {
				return fmt.Errorf("ams has not dropped the fabric: %v", err)
			}
			return nil
		})
		_, err := p.Try("ams", "shop", "GET /collection")
		p.WantError(err, " 404 ")
		p.awaitMembers("shop", 2)
	})
}
