package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

func TestMovesTakeMoreThanDocuments(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := &spreadSession{regionFabric: createRegionFabric(startRegionPlanet(t), "wholemoves", euAndUS("forward")...)}
		s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people"}}}`, 200, "")
		s.expect(`fra POST /collection {"name":"meters","timeseries":{"series":["of"],"time":"at","values":["v"],"rollups":["1h"]},"placement":{"by":"of"}}`, 200, "")
		s.expect(`fra POST /streams/notes?global=true&compact=true {"placement":{"by":"_key"}}`, 202, "")
		s.deploy("f", evalFunction+" // timers", `,"stream":"notes","attempts":1`)
		s.awaitReplication()
		s.expect(`fra POST /document/people [{"_key":"eu:bo"},{"_key":"eu:ana","boss":"eu:bo","n":0},{"_key":"us:cy"}]`, 202, "")
		s.checkMovedMessagesAndTimers()
		s.checkMoveWaitsForConsumers()
		s.checkMoveBesidePipelines()
		s.checkPartialCopyIsHidden()
	})
}

// billingSession has a pipeline that adds up the change events of orders.
type billingSession struct{ *spreadSession }

const (
	billingTables = `CREATE SOURCE orders WITH (type = 'database') (customer STRING, amount LONG);
		CREATE TABLE bills (customer STRING, total LONG); CREATE TABLE sums (customer STRING, total LONG);`
	billPairs = `INSERT INTO bills SELECT customer, sum(amount) AS total FROM orders WINDOW TUMBLING_LENGTH(2) GROUP BY customer;`
	sumAll    = `INSERT INTO sums SELECT customer, sum(amount) AS total FROM orders GROUP BY customer;`
)

func newBillingSession(t *testing.T) billingSession {
	s := billingSession{&spreadSession{regionFabric: createRegionFabric(startRegionPlanet(t), "windowmoves", euAndUS("forward")...)}}
	s.expect(`fra POST /collection {"name":"orders","events":true,"placement":{"by":"customer"}}`, 200, "")
	for _, name := range []string{"bills", "sums"} {
		s.expect(`fra POST /collection {"name":"`+name+`","placement":{"by":"customer"}}`, 200, "")
	}
	return s
}

func (s billingSession) deployBill(program, options string) {
	s.expect("fra PUT /pipelines/bill "+bodyWithText("text", program, options), 200, "")
	s.awaitReplication()
}

func (s billingSession) order(location, customer string, amount int) {
	s.expect(fmt.Sprintf(`%s POST /document/orders {"customer":%q,"amount":%d}`, location, customer, amount), 202, "")
}

func (s billingSession) move(customer string) error {
	s.awaitReplication()
	_, err := client.Subjects{Client: s.client("fra")}.Move(s.planet.Ctx(), customer, "us")
	return err
}

func TestMoveWaitsForWindowsOfChangeEvents(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s, program := newBillingSession(t), `@App:placement('one') `+billingTables+billPairs
		s.deployBill(program, `,"active":false`)
		s.order("fra", "eu:ana", 10)
		s.wantError(s.move("eu:ana"), "pipeline bill has not finished")
		s.deployBill(program, "")
		awaitRead(s.regionFabric, "fra", "/pipelines/bill", `"backlog":0,`)
		s.planet.Pass(5 * time.Second)
		s.wantError(s.move("eu:ana"), "pipeline bill has not finished")
		s.order("fra", "eu:ana", 20)
		awaitRead(s.regionFabric, "fra", "FOR b IN bills RETURN b.total", "[30]")
		s.must(s.move("eu:ana"))
		awaitRead(s.regionFabric, "nyc", "FOR b IN bills RETURN b.total", "[30]", region.Header, "us")
	})
}

// The window outlasts the events in their stream. The running total beside it must neither hide it nor keep the subject.
func TestMoveTellsWindowsFromRunningTotals(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newBillingSession(t)
		s.expect("fra PUT /streams/orders:events?retention=10s", 200, "")
		s.deployBill(`@App:placement('one') `+billingTables+sumAll+billPairs, "")
		s.order("fra", "eu:ana", 10)
		awaitRead(s.regionFabric, "fra", "FOR b IN sums RETURN b.total", "[10]")
		for _, location := range []string{"fra", "lon"} {
			awaitRead(s.regionFabric, location, "/streams/orders:events/messages?after=earliest", `"result":[]`, region.Header, "eu")
		}
		s.wantError(s.move("eu:ana"), "pipeline bill has not finished")
		s.order("fra", "eu:ana", 20)
		awaitRead(s.regionFabric, "fra", "FOR b IN bills RETURN b.total", "[30]")
		s.must(s.move("eu:ana"))
	})
}

// Each member has one of the windows, so one of the two moves is checked by the member that lacks it.
func TestMoveWaitsForWindowsInLocalState(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newBillingSession(t)
		s.deployBill(`@App:state('local') `+billingTables+sumAll+billPairs, "")
		s.order("fra", "eu:ana", 10)
		s.order("lon", "eu:ben", 10)
		awaitRead(s.regionFabric, "fra", "FOR b IN sums RETURN b.total", "[10,10]")
		for _, customer := range []string{"eu:ana", "eu:ben"} {
			s.wantError(s.move(customer), "pipeline bill has not finished")
		}
		ref := call.Ref{Tenant: testplanet.Tenant, Fabric: s.name, Region: "eu"}
		for customer, want := range map[string]string{"eu:ana": `""`, "eu:ben": `"pipeline bill has not finished with its messages"`} {
			if reply, err := s.planet.Node("fra").Service().Regions.CallAt(s.planet.Ctx(), "lon", ref, "busy-pipeline.1", []byte(customer)); string(reply) != want {
				t.Errorf("lon answers for %s: %s, %v", customer, reply, err)
			}
		}
		s.order("fra", "eu:ana", 20)
		s.order("lon", "eu:ben", 20)
		awaitRead(s.regionFabric, "fra", "FOR b IN bills RETURN b.total", "[30,30]")
		s.must(s.move("eu:ana"))
		s.must(s.move("eu:ben"))
		awaitRead(s.regionFabric, "nyc", "FOR b IN bills RETURN b.total", "[30,30]", region.Header, "us")
	})
}

func (s *spreadSession) checkMovedMessagesAndTimers() {
	timer := s.eval("fra f", `db.get("people", "eu:ana"); c.timers.after(1e9, {of: "eu:ana"})`, 200, "").body
	const raise = `db.update("people", e.key, {n: db.get("people", e.key).n + %d})`
	s.publishCode("fra", "notes", "eu:ana", fmt.Sprintf(raise, 1))
	awaitRead(s.regionFabric, "fra", "/document/people/eu:ana", `"n":1`)
	s.awaitReplication()
	name, err := client.Subjects{Client: s.client("fra")}.Move(testplanet.Ctx(s.t), "eu:ana", "us")
	s.must(err)

	s.expect("nyc GET /streams/notes/messages", 200, name+"*+ 1", region.Header, "us")
	s.publishCode("nyc", "notes", name, fmt.Sprintf(raise, 10))
	awaitRead(s.regionFabric, "nyc", "/document/people/"+name, `"n":11`) // the copy of the first message has not run
	s.eval("fra f", `c.timers.cancel(`+timer+`)`, 200, "true")
	s.eval("nyc f", `c.timers.cancel(`+timer+`)`, 200, "false")
	s.expect("fra DELETE /document/people/eu:bo", 409, "people.boss in us")
	s.expect("nyc PATCH /document/people/"+name+` {"boss":null}`, 202, "")
}

func (s *spreadSession) checkMoveWaitsForConsumers() {
	s.expect(`fra POST /streams/notes/messages [{"key":"eu:bo","due":4000000000000,"value":{"code":"1"}}]`, 202, "")
	_, err := client.Subjects{Client: s.client("fra")}.Move(testplanet.Ctx(s.t), "eu:bo", "us")
	s.wantError(err, "was not moved: function f has not finished with its messages, so it cannot move from region eu to us")
}

func (s *spreadSession) checkMoveBesidePipelines() {
	s.expect(`fra POST /collection {"name":"homes","placement":{"by":"_key"}}`, 200, "")
	s.expect(`fra POST /streams/usage?global=true&compact=true {"placement":{"by":"_key"}}`, 202, "")
	deploy := func(name, placement, query string) {
		text := "@App:placement('" + placement + "') CREATE SOURCE usage WITH (subscription.initial.position = 'Earliest') (home STRING, n INT);" +
			"CREATE TABLE " + name + " (n LONG); INSERT INTO " + name + " " + query + ";"
		s.expect("fra PUT /pipelines/"+name+" "+bodyWithText("text", text, ""), 200, "")
	}
	deploy("copies", "key", "SELECT n FROM usage")
	deploy("totals", "one", "SELECT sum(n) AS n FROM usage[n > 5] GROUP BY home")
	s.expect(`fra POST /document/homes [{"_key":"eu:h"},{"_key":"eu:h2"}]`, 202, "")
	s.expect(`fra POST /streams/usage/messages [{"key":"eu:h","value":{"home":"eu:h","n":1}},{"key":"eu:h2","value":{"home":"eu:h2","n":7}}]`, 202, "")
	awaitRead(s.regionFabric, "fra", "RETURN [LENGTH(copies), LENGTH(totals)]", "[2,1]")
	s.awaitReplication()
	subjects := client.Subjects{Client: s.client("fra")}
	_, err := subjects.Move(testplanet.Ctx(s.t), "eu:h2", "us")
	s.wantError(err, "pipeline totals has not finished")
	name, err := subjects.Move(testplanet.Ctx(s.t), "eu:h", "us")
	s.must(err)
	s.expect(`nyc POST /streams/usage/messages [{"key":"`+name+`","value":{"n":2}}]`, 202, "")
	deploy("later", "origin", "SELECT n FROM usage")
	const inUS = `FOR row IN %s FILTER row.region == "us" SORT row.n RETURN row.n`
	awaitRead(s.regionFabric, "nyc", fmt.Sprintf(inUS, "copies"), "[2]")
	awaitRead(s.regionFabric, "nyc", fmt.Sprintf(inUS, "later"), "[1,2]")
}

// Without lon the first page cannot become stable in eu, so the move stops there.
func (s *spreadSession) checkPartialCopyIsHidden() {
	const documents = 5000
	s.expect("nyc POST /cursor "+bodyWithText("query", fmt.Sprintf(`FOR i IN 1..%d INSERT {_key: CONCAT("us:cy:", i)} INTO people`, documents), ""), 201, "", region.Header, "us")
	s.expect(`nyc POST /timeseries/meters [{"of":"us:cy","at":[1896091200000,1896091201000],"v":[1,2]}]`, 202, "")
	s.awaitReplication()
	for _, other := range []string{"fra", "nyc"} {
		s.planet.Cut("lon", other)
	}
	s.expect(`nyc POST /regions/us/moves {"subject":"us:cy","to":"eu"}`, 202, "")
	awaitRead(s.regionFabric, "fra", "/collection/meters/count", `"count":2`, region.Header, "eu")
	expectOnce := func() {
		s.expect("fra GET /collection/people/count", 200, fmt.Sprint(`"count":`, documents+3))
		s.expect("fra GET /collection/meters/count", 200, `"count":2`)
		s.expect("fra POST /cursor "+bodyWithText("query", `FOR m IN meters COLLECT h = TIME_BUCKET(m.at, "1h") AGGREGATE v = SUM(m.v) RETURN v`, ""), 201, `"result":[3]`)
		if body := s.expect("fra GET /export/meters?limit=0", 200, "").body; strings.Count(body, `"of"`) != 2 {
			s.t.Error(body)
		}
	}
	expectOnce()
	s.expect("fra GET /export/meters?after=eu:x", 400, "use offset")
	s.expect(`nyc POST /regions/us/moves {"subject":"us:cy","to":"eu","cancel":true}`, 202, "")
	s.planet.Network.HealAll()
	if name, err := (client.Subjects{Client: s.client("nyc")}).CancelMove(testplanet.Ctx(s.t), "us:cy", "eu"); name != "" || err != nil {
		s.t.Fatal(name, err)
	}
	expectOnce()
	awaitRead(s.regionFabric, "lon", "/collection/meters/count", `"count":0`, region.Header, "eu")
	s.expect("nyc GET /document/people/us:cy:1", 200, "")
}
