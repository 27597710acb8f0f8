package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const (
	secondEdition = `"edition":2,`
	paused        = byRow + `"writes":"pause",`
)

func runCase(t *testing.T, test func(*testing.T)) {
	t.Run("", func(t *testing.T) { testnet.Run(t, test) })
}

// The second batch does not wait for syd, and is later than its writes.
func TestWritesThatCrossABatchAreKept(t *testing.T) {
	t.Parallel()
	for _, runIn := range []string{"", byRow} {
		runCase(t, func(t *testing.T) {
			s := newLateShop(t, secondEdition+plainShop, "fra", "syd")
			s.Query("fra", "shop", "FOR i IN 1000..2003 INSERT {_key: CONCAT('k', i), price: 1, bad: i == 2003} INTO plain")
			s.migrate("plain", runIn, "{count: d.bad ? FAIL('bad') : d.count || 1, cents: d.price * 100}")
			_, err := s.apply()
			s.WantError(err, "batch 2")
			s.Query("fra", "shop", "REMOVE 'k2003' IN plain")
			s.Pass(time.Second)
			s.isolate("syd")
			s.Query("syd", "shop", "UPDATE 'k2000' WITH {count: 7, price: 2} IN plain")
			s.Query("syd", "shop", "REMOVE 'k2001' IN plain")
			s.Pass(time.Second)
			_, _ = s.apply() // it ends only if it is by row
			s.await("fra", "RETURN DOCUMENT('plain/k2000').count", "[1]")
			s.Network.HealAll()
			s.Eventually(func() error { _, err := s.apply(); return err })
			s.await("syd", "FOR d IN plain FILTER d._key >= 'k2000' SORT d._key RETURN [d._key, d.count, d.cents]", `[["k2000",7,200],["k2002",1,100]]`)
		})
	}
}

func TestPauseReachesAllLocationsAndRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, secondEdition+`"regions":{"au":{"locations":["syd"],"outside":"forward"}},
			"collections":{"plain":{},"placed":{"placement":{"by":"region"}}}`, "fra", "syd")
		for _, collection := range []string{"plain", "placed"} {
			s.Call("syd", "shop", `POST /document/`+collection+` {"region":"au","price":1}`)
		}
		s.migrate("placed", byRow, "{price: d.price * 100}")
		_, err := s.apply()
		s.WantError(err, "writes: pause")
		s.migrations = nil
		s.migrate("placed", paused, "{price: d.price * 100}")
		s.migrate("plain", paused, "{price: d.price * 100}")
		s.migrate("plain", byRow, "{other: FAIL('broken')}")
		_, err = s.apply()
		s.WantError(err, "broken")
		s.Restart("syd")
		for _, collection := range []string{"plain", "placed"} {
			s.Eventually(func() error {
				if _, err := s.Try("syd", "shop", `POST /document/`+collection+` {"region":"au","price":100}`); !strings.Contains(fmt.Sprint(err), "writes are paused") {
					return fmt.Errorf("%s is not paused: %v", collection, err)
				}
				return nil
			})
		}
		s.migrations = s.migrations[:2]
		s.deploy()
		for _, collection := range []string{"plain", "placed"} {
			s.Call("syd", "shop", `POST /document/`+collection+` {"region":"au","price":200}`)
			s.await("fra", "FOR d IN "+collection+" SORT d.price RETURN d.price", "[100,200]")
		}
		_, err = s.app("fra").Apply(s.Ctx(), client.ApplyRequest{Rollback: 1, AllowDestructive: true})
		s.Must(err)
		s.Pass(5 * time.Second)
		s.Call("syd", "shop", `POST /document/placed {"_key":"unclear","region":"au","price":3}`)
		_, err = s.apply()
		s.WantError(err, `has written rows of placed since ("au:unclear")`)
	})
}

const slowCopyShop = `"collections":{"plain":{}},"functions":{"copy":{"action":true,"code":
	"export default async (e, db) => { await new Promise(r => setTimeout(r, 15000)); db.insert('plain', {_key: 'copy', price: db.get('plain', 'a').price}) } // VERSION"}}`

func TestSlowActionCopiesAMigratedRow(t *testing.T) {
	t.Parallel()
	for _, options := range []string{byRow, paused} {
		runCase(t, func(t *testing.T) {
			s := newLateShop(t, slowCopyShop, "fra", "syd")
			s.Query("syd", "shop", "INSERT {_key: 'a', price: 1} INTO plain")
			failure := make(chan error)
			go func() { _, err := s.Try("syd", "shop", "POST /functions/copy/call {}"); failure <- err }()
			s.Pass(time.Second)
			s.migrate("plain", options, "{price: d.price * 100}")
			s.deploy()
			if err := <-failure; options == paused {
				s.WantError(err, "the version before it cannot write")
				s.await("fra", "FOR d IN plain RETURN d.price", "[100]")
			} else {
				s.wantStatus("may be migrated twice, and a changed one not at all 1 [copy]")
			}
		})
	}
}

func TestTriggerWaitsForAPause(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, secondEdition+`"collections":{"plain":{}},"streams":{"orders":{}},
			"functions":{"book":{"stream":"orders","attempts":1,"code":"export default (e, db) => { db.insert('plain', {price: VERSION ? 200 : 2}) }"}}`, "fra")
		s.Query("fra", "shop", "INSERT {price: 1} INTO plain")
		s.migrate("plain", paused, "{price: d.price * 100}")
		s.migrate("plain", "", "{other: FAIL('broken')}")
		_, err := s.apply()
		s.WantError(err, "broken")
		s.Call("fra", "shop", `POST /streams/orders/messages [{"value":1}]`)
		s.Pass(30 * time.Second)
		s.migrations = s.migrations[:1]
		s.deploy()
		s.await("fra", "FOR d IN plain SORT d.price RETURN d.price", "[100,200]")
	})
}

// A location that is away cannot pause. Each row keeps what it has written, for a migration that repairs it.
func TestAwayChangesThatNoMigrationCanFollowAreReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		patches      []string
		change, want string
	}{
		{[]string{"{stock: d.stock * 100}"}, "{stock: 2}", `{"first":"A","last":"B","price":1,"stock":101}`},
		{[]string{"{cents: d.price * 100, price: null}"}, "{price: 2}", `{"cents":100,"first":"A","last":"B","price":2,"stock":1}`},
		{[]string{"d.v ? {} : {price: d.price * 100, v: 2}"}, "{price: 2}", `{"first":"A","last":"B","price":2,"stock":1,"v":2}`},
		{[]string{"{name: CONCAT(d.first, d.last)}", "{first: null}"}, "{last: 'C'}", `{"first":null,"last":"C","name":"AB","price":1,"stock":1}`},
	} {
		runCase(t, func(t *testing.T) {
			s := newLateShop(t, secondEdition+`"collections":{"plain":{"crdt":{"stock":{"type":"counter"}}}}`, "fra", "syd")
			s.Query("syd", "shop", "INSERT {_key: 'a', first: 'A', last: 'B', price: 1, stock: 1} INTO plain")
			s.Pass(time.Second)
			s.isolate("syd")
			s.Query("syd", "shop", "UPDATE 'a' WITH "+c.change+" IN plain")
			s.Pass(time.Second)
			for _, patch := range c.patches {
				s.migrate("plain", map[int]string{1: paused, 2: byRow}[len(c.patches)], patch)
				s.deploy("syd")
			}
			s.Network.HealAll()
			s.wantStatus("change them again 1 [a]")
			s.await("fra", "FOR d IN plain RETURN UNSET(d, '_key', '_id', '_rev')", "["+c.want+"]")
		})
	}
}

func TestAwayChangeOfAnIgnoredInputIsReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, secondEdition+plainShop, "fra", "syd")
		s.Query("syd", "shop", "FOR k IN ['a', 'b'] INSERT {_key: k, price: 1} INTO plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Query("syd", "shop", "FOR d IN [{_key: 'a', price: 2}, {_key: 'b', note: 1}] UPDATE d IN plain")
		s.migrateByScript("plain", byRow, "{cents: d.cents ?? d.price * 100}")
		s.deploy("syd")
		s.Network.HealAll()
		s.wantStatus("the old version has changed since 1 [a]")
	})
}
