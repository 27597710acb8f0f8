package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// lateShop is an application whose migrations are not idempotent.
type lateShop struct {
	*testplanet.Planet
	objects    string // the members of its definition, but the migrations
	migrations []string
}

func newLateShop(t *testing.T, objects string, locations ...string) *lateShop {
	s := &lateShop{Planet: testplanet.NewConnected(t, locations...), objects: objects}
	s.Must(s.Node("fra").CreateFabric(s.Ctx(), "demo", api.FabricSpec{Name: "shop"}))
	for _, location := range locations {
		awaitLevel(t, s.Fabric(location, "shop"))
	}
	s.Eventually(func() error { _, err := s.apply(); return err })
	s.Pass(5 * time.Second)
	return s
}

// migrate adds a migration that updates each row of a collection.
func (s *lateShop) migrate(collection, runIn, patch string) {
	code := fmt.Sprintf("FOR d IN %s FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d WITH %s IN %[1]s RETURN d._key", collection, patch)
	s.migrations = append(s.migrations, fmt.Sprintf(`{"name":"m%02d",%s"language":"c8ql","code":%q}`, len(s.migrations), runIn, code))
}

// migrateByScript is migrate in JavaScript.
func (s *lateShop) migrateByScript(collection, runIn, patch string) {
	code := fmt.Sprintf("export default (_, db) => { for (const d of db.query('FOR d IN %s RETURN d', {})) db.update('%[1]s', d._key, %s) }", collection, patch)
	s.migrations = append(s.migrations, fmt.Sprintf(`{"name":"m%02d",%s"language":"js","code":%q}`, len(s.migrations), runIn, code))
}

const byRow = `"runIn":"regions",`

func (s *lateShop) app(location string) client.Application {
	return client.Application{Client: s.Client(location, "shop")}
}

func (s *lateShop) apply() (client.ApplyResult, error) {
	objects := strings.ReplaceAll(s.objects, "VERSION", fmt.Sprint(len(s.migrations)))
	return s.app("fra").Apply(s.Ctx(), client.ApplyRequest{Definition: fmt.Appendf(nil, `{%s,"migrations":[%s]}`, objects, strings.Join(s.migrations, ","))})
}

func (s *lateShop) deploy(notSwitched ...string) {
	s.Helper()
	result, err := s.apply()
	if s.Must(err); !slices.Equal(result.NotSwitched, notSwitched) {
		s.Errorf("not switched: %v, want %v", result.NotSwitched, notSwitched)
	}
}

func (s *lateShop) isolate(location string) {
	for _, other := range s.Locations() {
		if other != location {
			s.Cut(location, other)
		}
	}
}

func (s *lateShop) await(location, query, want string) {
	s.Helper()
	s.Eventually(func() error {
		reply, err := s.Try(location, "shop", fmt.Sprintf(`POST /cursor {"query":%q}`, query))
		if rows, _ := reply.Get("result"); err != nil || rows.String() != want {
			return fmt.Errorf("%s at %s: got %s, want %s: %v", query, location, rows, want, err)
		}
		return nil
	})
}

func (s *lateShop) wantStatus(want string) {
	s.Helper()
	s.Eventually(func() error {
		status, err := s.app("fra").Status(s.Ctx())
		if got := fmt.Sprint(status.NotSwitched, status.Unmigrated); err != nil || !strings.Contains(got, want) {
			return fmt.Errorf("got %s, want %s: %v", got, want, err)
		}
		return nil
	})
}

// syd is the only member of the region au, and shares the region both. It writes before, between and after two deploys.
func TestLocationAwayDuringTwoDeploys(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"regions":{"au":{"locations":["syd"],"outside":"forward"},"both":{"locations":["syd","lon"],"outside":"forward"}},
			"collections":{"plain":{},"sharded":{"placement":{"shardBy":"_key","shards":4}},"placed":{"placement":{"by":"region"}}},
			"queries":{"version":{"query":"RETURN VERSION"}}`, "fra", "lon", "syd")
		write := func(request string) {
			for _, target := range [][2]string{{"plain", ""}, {"sharded", ""}, {"placed", "au"}, {"placed", "both"}} {
				prefix := strings.TrimPrefix(target[1]+":", ":")
				s.Eventually(func() error {
					_, err := s.Try("syd", "shop", strings.NewReplacer("/C", "/document/"+target[0], "PREFIX", prefix, "REGION", target[1]).Replace(request))
					return err
				})
			}
		}
		insert := func(key string) {
			write(`POST /C {"_key":"` + key + `","name":"` + key + `","region":"REGION","price":1,"runs":0}`)
		}
		for _, key := range []string{"early", "gone", "kept", "late", "note"} {
			insert(key)
		}
		s.Pass(5 * time.Second)
		s.isolate("syd")
		write(`PATCH /C/PREFIXearly {"price":2}`) // the migration's write is later, and wins the merge
		write(`DELETE /C/PREFIXgone`)
		for i, patch := range []string{"{price: d.price * 100, runs: d.runs + 1}", "{price: d.price + 5, runs: d.runs + 10}"} {
			insert(fmt.Sprint("new", i))
			s.Pass(time.Second)
			for _, collection := range []string{"plain", "sharded", "placed"} {
				[]func(_, _, _ string){s.migrate, s.migrateByScript}[i](collection, byRow, patch)
			}
			s.deploy("syd")
		}
		write(`PATCH /C/PREFIXlate {"price":3}`)
		write(`PATCH /C/PREFIXnote {"note":"x"}`)
		s.Query("fra", "shop", "INSERT {name: 'version2', region: '', price: 7, runs: 11} INTO plain")
		s.wantStatus("[syd] []")
		s.Network.HealAll()
		const rows = "[205,11],[105,11],[305,11],[105,11],[105,11],[105,11]"
		for pass := range 2 { // the second one follows a restart, which must repeat nothing
			for _, location := range s.Locations() {
				const report = " SORT d.region, d.name RETURN [d.price, d.runs]"
				s.await(location, "FOR d IN plain"+report, "["+rows+",[7,11]]")
				s.await(location, "FOR d IN sharded"+report, "["+rows+"]")
				s.await(location, "FOR d IN placed"+report, "["+rows+","+rows+"]")
				if feed := s.Call(location, "shop", "GET /conflicts").String(); strings.Contains(feed, `"transition"`) || strings.Contains(feed, `"versions"`) {
					t.Errorf("the conflicts at %s have internal options: %s", location, feed)
				}
			}
			if s.wantStatus("[] []"); pass == 0 {
				s.Restart("syd")
				s.Pass(5 * time.Second)
			}
		}
	})
}

const plainShop = `"collections":{"plain":{}},"queries":{"version":{"query":"RETURN VERSION"}}`

func TestLateChangeKeepsLaterWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, plainShop, "fra", "syd")
		s.Query("fra", "shop", "FOR k IN ['a', 'b', 'c', 'd'] INSERT {_key: k, price: 1, state: 'on'} INTO plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Query("syd", "shop", "FOR d IN [{_key: 'a', price: 2}, {_key: 'b', price: 2}, {_key: 'c', price: 2}, {_key: 'd', state: 'off'}] UPDATE d IN plain")
		s.Pass(time.Second)
		s.migrate("plain", "", "{cents: d.price * 100, active: d.state == 'on'}")
		_, err := s.apply()
		s.WantError(err, "no answer from syd")
		s.migrations = nil
		s.migrate("plain", byRow, "{cents: d.price * 100, active: d.state == 'on'}")
		s.deploy("syd")
		s.Query("fra", "shop", "FOR d IN [{_key: 'b', price: 3, cents: 300}, {_key: 'c', cents: 400}] UPDATE d IN plain")
		s.Network.HealAll()
		s.await("fra", "FOR d IN plain SORT d._key RETURN [d.price, d.cents, d.active]", "[[2,200,true],[3,300,true],[2,400,true],[1,100,false]]")
		s.wantStatus("m00 plain  the new version has changed them since 1 [c]")
	})
}

// The loop of the corrected migration would otherwise take the rows of syd for ones that need no marker.
func TestLocationReturnsDuringAMigration(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, plainShop, "fra", "syd")
		s.Query("fra", "shop", "FOR i IN 1000..2100 INSERT {_key: CONCAT('k', i), price: 1, bad: i == 2100} INTO plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Query("syd", "shop", "FOR k IN ['a', 'z'] INSERT {_key: k, price: 1} INTO plain")
		s.migrate("plain", byRow, "{price: d.bad ? FAIL('bad') : d.price * 100}")
		_, err := s.apply()
		s.WantError(err, "batch 2")
		s.Query("fra", "shop", "REMOVE 'k2100' IN plain")
		s.Network.HealAll()
		s.Eventually(func() error { _, err := s.apply(); return err })
		s.await("syd", "FOR d IN plain COLLECT price = d.price WITH COUNT INTO n RETURN [price, n]", "[[100,1102]]")
	})
}

func TestSalvagedRowsAreMigrated(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, plainShop, "fra", "syd")
		s.migrate("plain", "", "{price: d.price * 10}")
		s.deploy()
		s.isolate("syd")
		s.Query("syd", "shop", "INSERT {_key: 'a', price: 1} INTO plain")
		s.Query("syd", "shop", "UPDATE 'a' WITH {price: 2} IN plain")
		s.migrate("plain", byRow, "{price: d.price + 5}")
		s.deploy("syd")
		s.Must(s.Node("fra").Evict(s.Ctx(), "demo", "shop", "syd"))
		s.Network.HealAll()
		s.Await("the fabric gone from syd", func() bool { _, err := s.Node("syd").Fabric("demo", "shop"); return err != nil })
		s.Must(s.Node("fra").SetFabricLocations(s.Ctx(), "demo", "shop", []string{"fra", "syd"}, false))
		s.await("fra", "FOR d IN plain RETURN d.price", "[7]")
		s.wantStatus("[] []")
	})
}

// The second rollback goes forward by one of two migrations, which leaves the marked rows to the background.
func TestAnchorMigratesTheRowsOfAnEvictedLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, plainShop, "fra", "lon", "syd")
		rollBack := func(to int64) {
			s.Eventually(func() error { _, err := s.app("fra").Apply(s.Ctx(), client.ApplyRequest{Rollback: to}); return err })
			s.Pass(5 * time.Second)
		}
		for _, patch := range []string{"{price: d.price * 10}", "{price: d.price + 5}"} {
			s.migrate("plain", "", patch)
			s.deploy()
		}
		rollBack(1)
		s.Query("syd", "shop", "INSERT {price: 1} INTO plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Must(s.Node("fra").Evict(s.Ctx(), "demo", "shop", "syd"))
		for i, want := range []string{"[1]", "[10]", "[15]"} {
			rollBack(int64(i + 1))
			s.await("lon", "FOR d IN plain RETURN d.price", want)
		}
	})
}

// Each schema accepts only the rows of its own version.
func TestSlowActionOutlivesTwoDeploys(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"collections":{"plain":{"schema":{"properties":{"v":{"const":VERSION}}}}},"functions":{"pay":{"action":true,
			"code":"export default async (e, db) => { await new Promise(r => setTimeout(r, 15000)); db.insert('plain', {v: VERSION}) }"}}`, "fra", "syd")
		failure := make(chan error)
		go func() {
			_, err := s.Try("syd", "shop", "POST /functions/pay/call {}")
			failure <- err
		}()
		s.Pass(time.Second)
		for range 2 {
			s.migrate("plain", "", "{v: d.v + 1}")
			s.deploy()
		}
		s.await("fra", "FOR d IN plain RETURN d.v", "[]")
		s.Must(<-failure)
		s.await("fra", "FOR d IN plain RETURN d.v", "[2]")
	})
}

func TestSlowActionBesideAnOlderRelease(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := &lateShop{Planet: testplanet.New(t), objects: `"collections":{"plain":{"events":true}},"functions":{"pay":{"action":true,
			"code":"export default async (e, db) => { await new Promise(r => setTimeout(r, 15000)); db.insert('plain', {v: VERSION}) }"}}`}
		s.Define("fra")
		s.Define("syd")
		s.SetLevel("", feature.Oldest)
		s.Start("fra")
		s.Start("syd")
		restartAtLevel(s.Planet, "fra", feature.Current)
		s.Eventually(func() error { return s.Node("fra").CreateFabric(s.Ctx(), "demo", api.FabricSpec{Name: "shop"}) })
		s.Eventually(func() error { _, err := s.apply(); return err })
		failure := make(chan error)
		go func() { _, err := s.Try("fra", "shop", "POST /functions/pay/call {}"); failure <- err }()
		s.Pass(time.Second)
		s.migrate("plain", "", "{v: d.v + 1}")
		if result, err := s.apply(); !strings.Contains(fmt.Sprint(result), "apply again") || !strings.Contains(fmt.Sprint(result), "plain:events may get") {
			t.Errorf("no warning: %+v, %v", result, err)
		}
		s.Must(<-failure)
		s.deploy()
		s.await("syd", "FOR d IN plain RETURN d.v", "[1]")
	})
}

func TestSubjectWithLateRowsStays(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"regions":{"eu":{"locations":["fra"]},"us":{"locations":["fra"]}},"collections":{"placed":{"placement":{"by":"region"}}}`, "fra")
		insert := func(key string) {
			s.Call("fra", "shop", `POST /document/placed {"_key":"`+key+`","region":"eu","price":1}`)
		}
		move := func(key string) error {
			_, err := s.Try("fra", "shop", `POST /regions/eu/moves {"subject":"eu:`+key+`","to":"us"}`)
			return err
		}
		insert("ana")
		s.migrate("placed", byRow, "{price: d.price * 100}")
		s.deploy()
		_, err := s.app("fra").Apply(s.Ctx(), client.ApplyRequest{Rollback: 1})
		s.Must(err)
		insert("eva")
		s.Must(move("ana"))
		s.Eventually(func() error {
			if err := move("eva"); !strings.Contains(fmt.Sprint(err), "wait for a migration") {
				return fmt.Errorf("the move is not refused: %v", err)
			}
			return nil
		})
		s.deploy()
		s.await("fra", "FOR d IN placed SORT d.region RETURN [d.region, d.price]", `[["eu",100],["us",100]]`)
	})
}

func TestErasureOfALateRowLeavesNoMarker(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, `"regions":{"eu":{"locations":["fra","lon"]}},"collections":{"placed":{"placement":{"by":"region"}}}`, "fra", "lon")
		s.Call("fra", "shop", `POST /document/placed {"_key":"ana","region":"eu","tags":[1]}`)
		s.Pass(time.Second)
		heal := s.Cut("fra", "lon")
		s.Call("lon", "shop", `PATCH /document/placed/eu:ana {"tags":[1,2]}`)
		s.migrate("placed", byRow, "{tags: PUSH(d.tags, 0)}")
		s.deploy("lon")
		heal()
		s.Eventually(func() error {
			receipt, err := s.Try("fra", "shop", `POST /regions/eu/erasures {"subject":"eu:ana","now":true}`)
			if err != nil || !strings.Contains(receipt.String(), `"complete":true`) {
				return fmt.Errorf("the receipt is %v: %v", receipt, err)
			}
			return nil
		})
		for _, location := range s.Locations() {
			status := s.Call(location, "shop", "GET /application").String()
			if strings.Contains(status, "eu:ana") {
				t.Errorf("%s still names the data subject: %s", location, status)
			}
		}
	})
}
