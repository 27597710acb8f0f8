package settest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

// awaitLostError waits until each machine refuses a request with the name of a lost scope.
func (p backupPlanet) awaitLostError(scope, request string) {
	p.Helper()
	fabric, _, _ := strings.Cut(scope, ".")
	for _, m := range p.Find("") {
		p.Eventually(func() error {
			_, err := p.Try(m.Name, fabric, request, "Selvedge-Deadline: 2s")
			if text := fmt.Sprint(err); !strings.Contains(text, " 503 ") || !strings.Contains(text, scope+" is lost") {
				return fmt.Errorf("want %s to be lost: %s", scope, text)
			}
			return nil
		})
	}
	p.Eventually(func() error { return replyHas(p.Planet, "fra/a1", "_system", "GET /mesh/events", scope+" is lost") })
}

func (p backupPlanet) awaitLostWarning(want bool) {
	p.Helper()
	p.Eventually(func() error {
		for _, endpoint := range []string{"fra", "fra.b"} {
			if h := p.Fixture.Owner(endpoint).Health(); !h.Ready || strings.Contains(fmt.Sprint(h.Reasons), "no set has a copy") != want {
				return fmt.Errorf("health of %s: %+v", endpoint, h)
			}
		}
		return nil
	})
}

func TestBackupFromBeforeAMoveToItsSet(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{"a": "b", "b": "a"} {
		t.Run(to, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := backupPlanet{testplanet.New(t, "fra/a1", "fra/b1")}
				for _, fabric := range []string{"shop", "kept", "dropped"} {
					p.create(fabric, from)
				}
				p.addPeople(from)
				p.Call("fra/a1", "shop", `POST /regions {"name": "us", "locations": ["fra"]}`)
				p.Move("shop.us", "fra/"+from)
				stranger := "Authorization: apikey " + field(p.Call("fra/a1", "_system", `POST /key {"keyid": "stranger", "roles": []}`), "key").Str()
				for _, scope := range []string{"shop", "shop.eu", "shop.us", "kept", "dropped"} {
					p.awaitUnstored(scope, to)
				}
				older := p.backUp("fra/a1")
				for _, scope := range []string{"shop", "shop.us", "kept", "dropped"} {
					p.Move(scope, "fra/"+to)
				}
				p.Call("fra/a1", "shop", `POST /document/c {}`)
				for _, scope := range []string{"shop.us", "kept", "dropped"} {
					p.awaitUnstored(scope, from)
				}
				newer := p.backUp("fra/a1")

				p.restore("fra", node.Restorer{Backup: older, Set: to})
				if p.Start(""); to == "b" {
					p.Add("fra/a2")
				}
				p.awaitLostError("kept", "GET /collection")
				p.awaitLostError("dropped", "POST /document/c {}")
				p.Eventually(func() error {
					return replyHas(p.Planet, "fra/a1", "_system", "GET /mesh/events", "shop continues from the copy in set "+from)
				})
				p.wantOneServer("shop", 2)
				p.awaitLostError("shop.us", "GET /document/people/us:cy")
				p.awaitLostWarning(true)
				_, err := p.Try("fra/b1", "kept", "GET /collection", stranger)
				p.WantError(err, " 404 ", "is not at this location")

				p.Call("fra/b1", "_system", "DELETE /database/dropped")
				p.Call("fra/b1", "shop", "DELETE /regions/us?force=true")
				p.wantRows("shop", "people", 2)
				if to == "b" {
					p.restore("fra", node.Restorer{Backup: newer, Set: to})
				} else {
					p.restore("fra", node.Restorer{Backup: older, Set: from})
				}
				p.Start("")
				p.wantOneServer("kept", 1)
				p.awaitLostWarning(false)
				p.Move("kept", "fra/a") // which has tried to join it
				p.create("dropped", "b")
			})
		})
	}
}

// awaitUnstored waits until a set has deleted even its passive copy of a scope.
func (p backupPlanet) awaitUnstored(scope, set string) {
	p.Helper()
	p.Eventually(func() error {
		for _, one := range field(p.Call("fra/a1", "_system", "GET /sets"), "result").Items() {
			if field(one, "name").Str() == set && !strings.Contains(field(one, "scopes").String(), `"`+scope+`"`) {
				return nil
			}
		}
		return fmt.Errorf("set %s still has %s", set, scope)
	})
}

func TestNewerCopyOfARunningSetOutranksTheBackup(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, locations, atBackup, restored string }{
		{"passive in the backup", "fra", "a", "b"},
		{"serving in the backup", "fra", "a", "a"},
		{"with another location", "*", "b", "b"},
	} {
		t.Run(c.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := replacePlanet{testplanet.New(t)}
				if c.locations == "*" {
					p.Add("syd/a1")
				}
				p.Add("fra/a1", "fra/b1")
				p.create("shop", c.locations, c.atBackup)
				p.addRegion("shop", "eu", "a")
				p.addRegion("shop", "us", "b")
				if c.locations == "*" {
					p.await("syd/a1", "shop", `POST /mesh/anchor {"location": "syd"}`)
				}
				folder := backupPlanet(p).backUp("fra/a1")
				p.Move("shop", "fra/"+c.restored)
				p.Call("fra/a1", "shop", `POST /document/own {"_key": "newer"}`)

				backupPlanet(p).restore("fra", node.Restorer{Backup: folder, Set: c.restored})
				p.Start("")
				p.await("fra/a1", "shop", "GET /document/own/newer")
				p.await("fra/a1", "shop", `POST /collection {"name": "people", "placement": {"by": "region"}}`)
				for _, name := range []string{"eu", "us"} {
					p.await("fra/b1", "shop", `POST /document/people {"region": "`+name+`"}`)
				}
			})
		})
	}
}

func TestRestoreIncludesScopesThatHaveMovedToTheSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, encryption := backupPlanet{testplanet.New(t)}, node.EncryptionConfig{Key: node.NewEncryptionKey()}
		p.Configure = func(c *node.Config) { c.Encryption = encryption }
		p.Add("fra/a1", "fra/b1")
		p.create("shop", "a")
		p.create("moved", "a")
		p.addPeople("a")
		folder := p.backUp("fra/a1")
		p.Move("moved", "fra/b")
		p.Move("shop.eu", "fra/b")
		p.Call("fra/a1", "shop", `POST /document/c {}`)
		p.awaitUnstored("moved", "a")
		p.awaitUnstored("shop.eu", "a")

		_, err := node.Restorer{Backup: folder, Set: "b", Data: t.TempDir(), Encryption: encryption, Include: []string{"typo"}}.Run(p.Ctx())
		p.WantError(err, "has served typo")
		p.restore("fra", node.Restorer{Backup: folder, Set: "b", Include: []string{"moved", tenant + "/shop.eu", "shop"},
			Erasures: map[node.RegionName][]string{{Tenant: tenant, Fabric: "shop", Region: "eu"}: {region.RecordKey("eu:ana")}}})
		p.Start("")
		p.wantOneServer("moved", 1)
		p.wantOneServer("shop", 2) // the running copy stays
		p.wantRows("shop", "people", 1)
	})
}
