package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const copyingShop = `"edition":2,"collections":{"plain":{},"other":{},"copies":{}},"queries":{"version":{"query":"RETURN VERSION"}}`

// copyRows adds a migration that copies each row of a collection.
func (s *lateShop) copyRows(collection string) {
	code := "FOR d IN " + collection + " INSERT {_key: d._key, price: d.price} INTO copies OPTIONS {overwrite: true}"
	s.migrations = append(s.migrations, fmt.Sprintf(`{"name":"m%02d",%s"language":"c8ql","code":%q}`, len(s.migrations), byRow, code))
}

// The second deploy makes the newer documents older than the last switch.
func TestLateRowLeavesNewerDocuments(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, copyingShop, "fra", "syd")
		s.Query("fra", "shop", "FOR k IN ['a', 'b', 'e'] INSERT {_key: k, price: 1} INTO plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Query("syd", "shop", "FOR k IN ['a', 'b', 'c', 'd', 'e'] UPSERT {_key: k} INSERT {_key: k, price: 2} UPDATE {price: 2} IN plain")
		s.copyRows("plain")
		s.deploy("syd")
		s.Query("fra", "shop", "FOR k IN ['a', 'c'] INSERT {_key: k, price: 3} INTO copies OPTIONS {overwrite: true}")
		s.Query("fra", "shop", "REMOVE 'e' IN copies")
		s.Pass(time.Second)
		s.migrate("other", byRow, "{n: 1}")
		s.deploy("syd")
		s.Network.HealAll()
		s.wantStatus("[] [{m00 plain  it would change another document for them, which has been written since 3 [")
		s.await("fra", "FOR d IN copies SORT d._key RETURN d.price", "[3,2,3,2]")
	})
}

func TestRemovalsOfAnAbsentLocationAreReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, copyingShop, "fra", "syd")
		s.Query("fra", "shop", "INSERT {_key: 'b'} INTO other FOR k IN ['a', 'again'] INSERT {_key: k} INTO plain")
		s.Pass(time.Second)
		s.isolate("syd")
		s.Query("syd", "shop", "FOR d IN plain REMOVE d IN plain")
		s.Query("syd", "shop", "FOR k IN ['again', 'new'] INSERT {_key: k} INTO plain")
		s.Query("syd", "shop", "FOR d IN plain REMOVE d IN plain")
		s.Call("syd", "shop", "PUT /collection/other/truncate")
		s.copyRows("plain")
		s.copyRows("other")
		s.deploy("syd")
		s.Network.HealAll()
		s.wantStatus("m00 plain  they were removed; any copies that it has made of them remain 2 [")
		s.wantStatus("m01 other  a location that was away has truncated the collection")
	})
}

func TestSlowActionCannotWriteCopiedRows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, copyingShop+`,"functions":{"drop":{"action":true,"code":"export default async (e, db) => {`+
			` await new Promise(r => setTimeout(r, 15000)); db.insert('other', {v: VERSION}); db.remove('plain', 'a') }"}}`, "fra")
		s.Query("fra", "shop", "INSERT {_key: 'a'} INTO plain")
		failure := make(chan error)
		go func() { _, err := s.Try("fra", "shop", "POST /functions/drop/call {}"); failure <- err }()
		s.Pass(time.Second)
		s.copyRows("plain")
		s.deploy()
		s.WantError(<-failure, "a deploy that has migrated plain")
		s.await("fra", "RETURN [LENGTH(plain), LENGTH(other)]", "[[1,1]]")
	})
}

func TestOnlyAWithdrawalKeepsAMigrationFromLateRows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, copyingShop, "fra", "syd")
		s.isolate("syd")
		s.Query("syd", "shop", "INSERT {_key: 'a'} INTO plain")
		s.migrate("plain", byRow, "{deleted: true}")
		s.migrate("plain", byRow, "{withdrawn: true}")
		s.deploy("syd")
		s.migrations = []string{`{"name":"m01","language":"c8ql","code":"RETURN null"}`}
		s.deploy("syd")
		s.Network.HealAll()
		s.wantStatus("[] [{m01 plain  it was withdrawn 1 [a]}]")
		s.await("fra", "FOR d IN plain RETURN [d.deleted, d.withdrawn]", "[[true,null]]")
	})
}

// The slow link keeps syd from migrating its row for a while after it has switched.
func TestReadersAreToldOfTheBacklogOfAReturningLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newLateShop(t, copyingShop, "fra", "syd")
		s.isolate("syd")
		s.Query("syd", "shop", "INSERT {_key: 'a', price: 1} INTO plain")
		s.migrate("plain", byRow, "{cents: d.price * 100}")
		if result, err := s.apply(); !strings.Contains(fmt.Sprint(result), "it has run without syd") {
			t.Errorf("no warning: %+v, %v", result, err)
		}
		s.Network.HealAll()
		s.Delay("fra", "syd", 250*time.Millisecond)
		s.Await("the switch at syd", func() bool { c, _ := s.Fabric("syd", "shop").Collection("plain"); return c.Versions.Level == 1 })
		signals := func() string {
			_, header, err := s.Exchange("syd", "shop", "GET /document/plain/a")
			s.Must(err)
			status, err := s.app("syd").Status(s.Ctx())
			s.Must(err)
			return fmt.Sprint(header.Values("Selvedge-Warning"), s.Call("syd", "shop", `POST /cursor {"query":"FOR d IN plain RETURN d"}`), s.Node("syd").Health().Reasons, status.Unmigrated)
		}
		during, wanted := signals(), []string{api.LateRowsWarning, `"code":30240`, "lists them under unmigrated", "m00 plain  their location has not migrated them yet"}
		s.Call("syd", "shop", `POST /cursor {"query":"FOR d IN other RETURN d","options":{"failOnWarning":true}}`)
		s.await("fra", "FOR d IN plain RETURN d.cents", "[100]")
		after := signals()
		for _, text := range wanted {
			if !strings.Contains(during, text) || strings.Contains(after, text) {
				t.Errorf("want %q only in the first of:\n%s\n%s", text, during, after)
			}
		}
	})
}
