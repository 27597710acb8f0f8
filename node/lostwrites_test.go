package node_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// newForgetfulShop keeps hardly any history.
func newForgetfulShop(t *testing.T, objects string, locations ...string) *lateShop {
	s := newLateShop(t, objects, locations...)
	for _, m := range s.Find("") {
		m.Config.Limits.HistoryAge, m.Config.Limits.HistorySize = time.Millisecond, 1
		s.Restart(m.Name)
	}
	s.AwaitContact()
	return s
}

// watches returns the stored watches of migrations at fra.
func (s *lateShop) watches() (text string) {
	v := s.Fabric("fra", "shop").View()
	defer func() { _ = v.Close() }()
	s.Must(v.EachBetween(fabric.LateWritesCollection, fabric.WatchPrefix, fabric.WatchPrefix+"~", func(d fabric.Document) bool {
		text += d.Key + string(d.Text)
		return true
	}))
	return text
}

// slowPrices is an application with an action that sets the prices of some rows of items after 15 seconds. Edition 2 would refuse that write.
func slowPrices(items string) string {
	return `"collections":{"items":` + items + `},"functions":{"set":{"action":true,"code":
		"export default async (e, db) => { await new Promise(r => setTimeout(r, 15000)); for (const k of e.keys) db.update('items', k, {price: e.price}) } // VERSION"}}`
}

// startAction returns a function that waits for its end.
func (s *lateShop) startAction(location, input string) (wait func()) {
	failure := make(chan error, 1)
	go func() { _, err := s.Try(location, "shop", "POST /functions/set/call "+input); failure <- err }()
	s.Pass(time.Second)
	return func() { s.Must(<-failure) }
}

// syd migrates late rows that fra and lon have changed just before. It gets their writes one after the other, with a crash in between.
func TestWritesThatCrossALateMigrationAreKept(t *testing.T) {
	t.Parallel()
	for prefix, items := range map[string]string{"": `{}`, "all:": `{"placement":{"by":"region"}}`} {
		runCase(t, func(t *testing.T) {
			s := newForgetfulShop(t, `"regions":{"all":{"locations":["fra","lon","syd"]}},`+slowPrices(items), "fra", "lon", "syd")
			update := func(location, key string, cents int) {
				s.Query(location, "shop", fmt.Sprintf("UPDATE '%s' WITH {cents: %d} IN items", prefix+key, cents))
				s.Pass(10 * time.Millisecond)
			}
			const all = "FOR d IN items SORT d.name RETURN d.cents"
			s.Query("syd", "shop", "FOR k IN ['a', 'b', 'c', 'd', 'e'] INSERT {_key: k, name: k, region: 'all', price: 1} INTO items")
			wait := s.startAction("syd", fmt.Sprintf(`{"keys":["%sa","%[1]sb","%[1]sc","%[1]sd","%[1]se"],"price":2}`, prefix))
			s.migrate("items", byRow, "{cents: d.price * 100}")
			s.deploy()
			s.Pass(time.Second)
			s.Cut("fra", "lon")
			s.Cut("fra", "syd")
			healLondon := s.Cut("lon", "syd")
			update("fra", "a", 1)
			update("lon", "a", 2)
			update("lon", "b", 3)
			update("fra", "b", 4)
			update("lon", "c", 5)
			update("lon", "d", 6)
			wait()
			s.await("syd", all, "[200,200,200,200,200]")
			update("syd", "c", 7)
			update("syd", "c", 200)
			s.Crash("fra")
			healLondon()
			s.await("lon", all, "[2,3,200,6,200]")
			update("lon", "d", 200)
			s.await("syd", all, "[2,3,200,200,200]")
			s.Crash("syd")
			s.Network.HealAll()
			s.Start("fra")
			s.Pass(20 * time.Second)
			s.Start("syd")
			s.Pass(20 * time.Second)
			for _, location := range s.Locations() {
				s.await(location, all, "[2,4,200,200,200]")
			}
			s.wantStatus("the new version has changed them since 3")
		})
	}
}

func TestWritesThatCrossABatchOutlastTheHistory(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newForgetfulShop(t, secondEdition+plainShop, "fra", "syd")
		s.Query("fra", "shop", "FOR i IN 1000..2003 INSERT {_key: CONCAT('k', i), price: 1, bad: i == 2003} INTO plain")
		s.migrate("plain", "", "{count: d.bad ? FAIL('bad') : d.count || 1, cents: d.price * 100}")
		_, err := s.apply()
		s.WantError(err, "batch 2")
		s.Query("fra", "shop", "REMOVE 'k2003' IN plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Query("syd", "shop", "UPDATE 'k2000' WITH {count: 7, price: 2} IN plain")
		s.Query("syd", "shop", "REMOVE 'k2001' IN plain")
		s.Pass(time.Second)
		_, err = s.apply()
		s.WantError(err, "syd")
		if got := s.watches(); !regexp.MustCompile(`^watch:[0-9a-f]+\{"json":"\{\\"since\\":\d+,\\"count\\":\d\}"\}$`).MatchString(got) {
			t.Errorf("the watch is stored as %s", got)
		}
		s.Network.HealAll()
		s.Pass(time.Minute)
		s.deploy()
		s.await("syd", "FOR d IN plain FILTER d._key >= 'k2000' SORT d._key RETURN [d._key, d.count, d.cents]", `[["k2000",7,200],["k2002",1,100]]`)
		s.Await("the end of the watch", func() bool { return s.watches() == "" })
	})
}

func TestRowThatTwoLocationsMigrateAtOnceIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, slowPrices(`{}`), "fra", "syd")
		s.Query("syd", "shop", "INSERT {_key: 'a', price: 1} INTO items")
		first, second := s.startAction("fra", `{"keys":["a"],"price":2}`), s.startAction("syd", `{"keys":["a"],"price":3}`)
		s.migrate("items", byRow, "{cents: d.price * 100}")
		s.deploy()
		s.Pass(time.Second)
		s.isolate("syd")
		first()
		second()
		s.await("syd", "FOR d IN items RETURN d.cents", "[300]")
		s.Network.HealAll()
		s.wantStatus("at the same time")
	})
}

// The slow link keeps syd from repeating its writes for a while after it has switched.
func TestRepeatedWritesPublishNothingAndSupersededOnesAreReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, secondEdition+`"collections":{"plain":{"events":true}},"queries":{"version":{"query":"RETURN VERSION"}}`, "fra", "syd")
		s.Query("fra", "shop", "FOR k IN ['edited', 'gone', 'later', 'revived', 'tipped'] INSERT {_key: k, fee: 5} INTO plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Query("syd", "shop", "FOR k IN ['edited', 'tipped'] UPDATE k WITH {fee: 7} IN plain")
		s.Query("syd", "shop", "FOR k IN ['gone', 'revived'] REMOVE k IN plain")
		s.Pass(time.Second)
		s.migrate("plain", paused, "{fee: d.fee * 100}")
		s.deploy("syd")
		s.Query("syd", "shop", "UPDATE 'later' WITH {fee: 8} IN plain")
		s.Network.HealAll()
		s.Delay("fra", "syd", 250*time.Millisecond)
		s.Await("the switch at syd", func() bool { c, _ := s.Fabric("syd", "shop").Collection("plain"); return c.Versions.Level == 1 })
		s.Query("syd", "shop", "FOR d IN plain FILTER d._key IN ['later', 'revived', 'tipped'] UPDATE d WITH {fee: d.fee + 1} IN plain")
		s.await("fra", "FOR d IN plain SORT d._key RETURN [d._key, d.fee]", `[["edited",700],["later",9],["revived",501],["tipped",501]]`)
		s.wantStatus("shows both writes 3 [")
		events := s.Call("fra", "shop", "GET /streams/plain:events/messages?after=earliest").String()
		if strings.Count(events, `"type":"remove"`) != 2 || len(regexp.MustCompile(`"after":\{[^}]*"fee":7[,}]`).FindAllString(events, -1)) != 2 {
			t.Errorf("want each write of syd once: %s", events)
		}
		// As after any concurrent writes, no event shows the result of the merge, so the conflicts feed must name the rows.
		for _, location := range []string{"fra", "syd"} {
			conflicts := s.Call(location, "shop", "GET /conflicts?collection=plain").String()
			if !strings.Contains(conflicts, `"key":"gone"`) || !strings.Contains(conflicts, `"key":"edited"`) {
				t.Errorf("the conflicts at %s: %s", location, conflicts)
			}
		}
	})
}
