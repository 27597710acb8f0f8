package node_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// decideFunction runs the code in its event, and records each call with a final value in a document of its own.
const decideFunction = `export default (e, db, c) => c.trigger.type === 'final' ? db.insert('results', e.value) : eval(e.code ?? e.value.code) // db.seal(`

const lotsCollection = `{"name":"lots","invariants":{"increasing":["highest.amount"]},"crdt":{"ends":{"type":"max"}}}`

// auctionHouse is a planet with the collections lots and results, and the decideFunction f.
type auctionHouse struct{ *testplanet.Planet }

func newAuctionHouse(t *testing.T, locations ...string) auctionHouse {
	h := auctionHouse{testplanet.NewConnected(t, locations...)}
	h.prepare()
	return h
}

func (h auctionHouse) prepare() {
	h.Call("fra", "_system", "POST /collection "+lotsCollection)
	h.Call("fra", "_system", `POST /collection {"name":"results"}`)
	h.deploy("f", decideFunction, "")
	h.Await("all locations can seal", func() bool {
		for _, location := range h.Locations() {
			if lots, ok := h.Fabric(location, "_system").Collection("lots"); !ok || !lots.States()[0].Active {
				return false
			}
		}
		return true
	})
}

func (h auctionHouse) deploy(name, code, options string) {
	h.Helper()
	h.Call("fra", "_system", "PUT /functions/"+name+" "+bodyWithText("code", code, options))
	h.Settle("_system")
}

// eval returns the result or the error of code in a function. at is a location and the function's name.
func (h auctionHouse) eval(at, code string, headers ...string) string {
	location, name, _ := strings.Cut(at, " ")
	reply, err := h.Try(location, "_system", "POST /functions/"+name+"/call "+bodyWithText("code", code, ""), headers...)
	if err != nil {
		return err.Error()
	}
	return reply.String()
}

func (h auctionHouse) want(at, code, part string, headers ...string) {
	h.Helper()
	if got := h.eval(at, code, headers...); !strings.Contains(got, part) {
		h.Errorf("%s: %s gives %s, want %s", at, code, got, part)
	}
}

// awaitResults waits for the keys and winners of the final calls, and then for longer than another location needs to repeat one.
func (h auctionHouse) awaitResults(location, want string) {
	h.Helper()
	check := func() error {
		if got := h.Query(location, "_system", "FOR r IN results SORT r.key RETURN [r.key, r.value.by]"); got != want {
			return fmt.Errorf("the results are %s, want %s", got, want)
		}
		return nil
	}
	h.Eventually(check)
	h.Pass(12 * time.Second)
	h.Must(check())
}

// TestAuctionOfTheGuideThroughACut extends an auction at a location that is cut off, and places the best bid after the first end.
func TestAuctionOfTheGuideThroughACut(t *testing.T) {
	page, err := os.ReadFile("../docs/functions/deciding.md")
	if err != nil {
		t.Fatal(err)
	}
	testnet.Run(t, func(t *testing.T) {
		h := newAuctionHouse(t, "fra", "syd")
		for _, name := range []string{"bid", "auction"} {
			code := regexp.MustCompile("(?s)// functions/" + name + `\.js\n(.*?)` + "```").FindSubmatch(page)[1]
			h.deploy(name, string(code), "")
		}
		h.Call("fra", "_system", `POST /functions/auction/call {"lot":"warm-up","seconds":0}`) // gives the timers a home
		lot := func(location, key string) string {
			return h.Query(location, "_system", "LET l = DOCUMENT('lots', '"+key+"') RETURN [l.closed, l.winner.amount]")
		}
		h.Await("a lot without bids is closed", func() bool { return lot("fra", "warm-up") == "[[true,null]]" })
		h.Call("fra", "_system", `POST /functions/auction/call {"lot":"vase","seconds":4}`)
		h.Call("fra", "_system", `POST /functions/bid/call {"lot":"vase","amount":10}`)
		h.Settle("_system")
		heal := h.Cut("fra", "syd")
		for amount := 11; amount <= 15; amount++ {
			h.Pass(2 * time.Second)
			h.Call("syd", "_system", fmt.Sprintf(`POST /functions/bid/call {"lot":"vase","amount":%d}`, amount))
		}
		h.Pass(time.Minute) // longer than the attempts of a failing timer
		if got := lot("fra", "vase") + lot("syd", "vase"); got != "[[null,null]][[null,null]]" {
			t.Errorf("during the cut: %s", got)
		}
		heal()
		h.Await("the best bid wins everywhere", func() bool { return lot("fra", "vase")+lot("syd", "vase") == "[[true,15]][[true,15]]" })
	})
}

func TestFinalCallHappensOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		h := newAuctionHouse(t, "fra", "syd")
		h.want("fra f", `for (const _key of ['both', 'gone', 'open', 'quiet']) db.insert('lots', {_key}); 1`, "1")
		h.want("fra f", `db.seal('lots', 'open'); throw new Error('undone')`, "undone")
		h.want("fra f", `db.seal('lots', 'quiet', {notify: false})`, "true")
		h.want("fra f", `db.seal('lots', 'quiet')`, "false")
		h.want("fra f", `db.update('lots', 'quiet', {highest: {amount: 1}})`, "sealed")
		h.Settle("_system")

		heal := h.Cut("fra", "syd")
		h.want("syd f", `db.update('lots', 'both', {highest: {amount: 2, by: 'early'}})`, "both")
		h.Pass(time.Second)
		h.want("fra f", `db.insert('lots', {_key: 'new', highest: {amount: 1, by: 'own'}}); ['new', 'both', 'gone'].map(key => db.seal('lots', key))`, "[true,true,true]")
		waiting := new(function.Function).AwaitFinal(&function.FinalCall{Collection: "lots", Key: "new", Field: "highest.amount"}, 0).Key
		h.want("fra f", `c.timers.cancel('`+waiting[strings.LastIndex(waiting, ":")+1:]+`')`, "false")
		h.want("fra f", `db.remove('lots', 'gone'); c.timers.after(0, {code: "db.insert('results', {key: 'a timer'})"}).length`, "31")
		h.Pass(time.Second)
		h.want("syd f", `db.update('lots', 'both', {highest: {amount: 3, by: 'late'}}); db.seal('lots', 'both')`, "true")
		h.Crash("fra")
		h.Start("fra")
		h.Call("fra", "_system", "PUT /functions/f "+bodyWithText("code", decideFunction+" again", ""))
		h.Pass(15 * time.Second)
		if got := h.Query("fra", "_system", "FOR r IN results FILTER r.field RETURN r"); got != "[]" {
			t.Errorf("during the cut: %s", got)
		}
		heal()
		h.awaitResults("syd", `[["a timer",null],["both","early"],["new","own"]]`)
		h.want("syd f", `db.update('lots', 'open', {highest: {amount: 1}})`, "lots/open")
	})
}

func TestFinalCallSurvivesTheEvictionOfTheSealer(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		h := newAuctionHouse(t, "fra", "lon", "syd")
		h.want("syd f", `db.insert('lots', {_key: 'first'}); db.seal('lots', 'first')`, "true")
		h.awaitResults("syd", `[["first",null]]`)
		h.Cut("syd", "lon")
		h.Cut("fra", "lon")
		h.want("syd f", `db.insert('lots', {_key: 'vase', highest: {amount: 1, by: 'ana'}}); db.seal('lots', 'vase')`, "true")
		h.Await("fra has the seal", func() bool { return h.eval("fra f", `db.get('lots', 'vase')?._key`) == `"vase"` })
		h.Stop("syd")
		h.Stop("lon")
		h.Eventually(func() error {
			_, err := h.Try("fra", "_system", `POST /mesh/evictions {"locations":["syd","lon"]}`)
			return err
		})
		h.awaitResults("fra", `[["first",null],["vase","ana"]]`)
	})
}

func TestFunctionReadsAtALevel(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		h := newAuctionHouse(t, "fra", "syd")
		h.deploy("action", decideFunction, `,"action":true`)
		h.Delay("fra", "syd", 200*time.Millisecond)
		for i, at := range [][2]string{{"f", "db.consistency('bounded=1ms'); READ"}, {"f", "const n = READ; try { db.consistency('strong') } catch {} n"},
			{"action", "db.transaction(() => { db.consistency('strong'); return READ })"}} {
			h.want("syd f", fmt.Sprintf(`db.upsert('results', {_key: 'n', n: 'value %d'})`, i), "results/n")
			h.Pass(2 * time.Millisecond)
			h.want("fra "+at[0], strings.ReplaceAll(at[1], "READ", "db.get('results', 'n')?.n"), fmt.Sprint("value ", i))
		}
		h.want("fra f", `db.insert('results', {_key: 'once'}); db.consistency('stable'); 'done'`, "done")
		h.Settle("_system")

		h.Cut("fra", "syd")
		h.want("fra f", `db.insert('results', {_key: 'alone'})`, "results/alone")
		for _, level := range []string{"bounded=1ms", "strong", "stable"} {
			h.want("fra f", `db.consistency('`+level+`'); db.remove('results', 'alone')`, "deadline exceeded", "Selvedge-Deadline: 1s")
		}
		h.want("fra f", `db.get('results', 'alone')._key`, `"alone"`)
		h.want("fra f", `db.consistency('eventual')`, "want bounded=500ms")
		h.want("fra action", `db.consistency('stable')`, "inside db.transaction")
	})
}

func TestSealNeedsTheRightsOfARequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		h := newAuctionHouse(t, "fra")
		h.want("fra f", `db.insert('lots', {_key: 'vase', seller: 'ana'})`, "lots/vase")
		for name, role := range map[string][2]string{
			"hidden":  {`"collections":{"results":["read"]}`, "not found"},
			"reader":  {`"collections":{"lots":["read"]}`, "forbidden"},
			"limited": {`"collections":{"lots":["read","write"]},"rows":{"lots":"d.seller == 'ana'"}`, "all rows and fields"},
			"denied":  {`"collections":{"lots":["read","write"]},"operations":{"deny":["sealField"]}`, "denies the operation"},
		} {
			h.Call("fra", "_system", "PUT /role/"+name+" {"+role[0]+"}")
			h.deploy(name, decideFunction, `,"roles":["`+name+`"]`)
			h.want("fra "+name, `db.seal('lots', 'vase')`, role[1])
		}
		h.deploy("caller", decideFunction, `,"runAs":"caller"`)
		h.deploy("streamless", evalFunction, "")
		h.want("fra caller", `db.seal('lots', 'vase')`, "notify: false")
		h.want("fra streamless", `db.seal('lots', 'vase')`, "deploy it again")
		h.want("fra f", `db.seal('lots', 'vase', {wait: true})`, "want field")
		h.want("fra f", `db.seal('lots', 'vase', {field: 'seller'})`, "not declared as increasing")
		h.want("fra f", `db.seal('lots', 'none')`, "not found")
		h.want("fra caller", `db.seal('lots', 'vase', {notify: false})`, "true")
	})
}

func TestFinalCallNeedsAllLocationsUpgraded(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		h := auctionHouse{testplanet.New(t)}
		h.Define("fra")
		h.SetLevel("", feature.Oldest)
		h.Start("fra")
		h.prepare()
		h.want("fra f", `db.insert('lots', {_key: 'vase'}); db.seal('lots', 'vase')`, "needs 0.5.0")
	})
}

func regionsFunctionsDecide(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "decide", euAndUS("forward")...)}
	const increasing = `"invariants":{"increasing":["highest"]}`
	s.expect(`fra POST /collection {"name":"lots","placement":{"by":"region"},`+increasing+`}`, 200, "")
	s.expect(`fra POST /collection {"name":"spread","placement":{"shardBy":"_key","shards":2},`+increasing+`}`, 200, "")
	s.expect(`fra POST /collection {"name":"results"}`, 200, "")
	s.expect(`fra PUT /role/writer {"fabric":["read","write"]}`, 200, "")
	s.expect(`fra PUT /role/bidder {"collections":{"lots":["read","write"]}}`, 200, "")
	s.deploy("f", decideFunction, "")
	s.deploy("writer", decideFunction, `,"action":true,"roles":["writer"]`)
	s.deploy("bidder", decideFunction, `,"action":true,"roles":["bidder"]`)
	s.deploy("admin", decideFunction, `,"action":true`)
	s.awaitReplication()
	p.Pass(5 * time.Second) // the declarations become active

	s.eval("nyc f", `db.consistency('strong'); db.insert('lots', {_key: 'ana', region: 'eu', highest: 1}); db.seal('lots', 'eu:ana')`, 200, "true")
	s.eval("fra f", `db.insert('spread', {_key: 'bare', highest: 2}); db.seal('spread', 'bare')`, 200, "true")
	s.eval("fra writer", `db.insert('lots', {_key: 'bob', region: 'us', highest: 3});
		db.transaction(() => { db.consistency('stable'); return db.seal('lots', 'us:bob') })`, 200, "true")
	awaitRead(s.regionFabric, "fra", `FOR r IN results SORT r.value RETURN r.value`, `[1,2,3]`)
	s.eval("fra f", `db.consistency('bounded=1s'); db.query('FOR l IN lots RETURN l').length`, 200, "2")
	s.eval("fra f", `db.consistency('bounded=1s'); db.consistency('stable')`, 400, "choose one")

	s.eval("fra f", `db.erase('eu:ana')`, 422, "as an action")
	s.eval("fra admin", `db.transaction(() => db.erase('eu:ana'))`, 422, "inside db.transaction")
	s.eval("fra admin", `db.erase('ana')`, 422, "such as eu:ana")
	s.eval("fra bidder", `db.erase('eu:ana')`, 422, "the right to write the fabric")
	s.eval("fra writer", `db.erase('eu:ana', {now: true})`, 422, "the right to administer")
	s.expect("fra POST /functions/try "+bodyWithText("code", `export default (e, db) => db.erase('eu:ana')`, `,"event":{},"action":true`), 200, `"erase"`)
	s.expect("fra GET /document/lots/eu:ana", 200, "")
	s.eval("nyc writer", `db.erase('eu:ana').complete`, 200, "false")
	s.expect("fra GET /document/lots/eu:ana", 410, "")
	if log := p.Call("nyc", "_system", "GET /audit?operation=eraseSubject").String(); !strings.Contains(log, `"writer"`) || strings.Contains(log, "ana") {
		t.Errorf("the audit log has %s", log)
	}
	p.Await("the receipt is complete", func() bool {
		p.Pass(time.Second)
		return s.eval("nyc admin", `db.erase('eu:ana', {now: true}).complete`, 200, "").body == "true"
	})
}
