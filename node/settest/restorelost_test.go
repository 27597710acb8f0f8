package settest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

// awaitLostError waits until each machine refuses a request with the name of a lost scope.
func (p backupPlanet) awaitLostError(scope, request string) {
	p.Helper()
	fabric, _, _ := strings.Cut(scope, ".")
	for _, m := range p.find("") {
		p.eventually(func() error {
			_, err := p.try(m.name, fabric, request, "Selvedge-Deadline: 2s")
			if text := fmt.Sprint(err); !strings.Contains(text, " 503 ") || !strings.Contains(text, scope+" is lost") {
				return fmt.Errorf("want %s to be lost: %s", scope, text)
			}
			return nil
		})
	}
	p.eventually(func() error { return p.replyHas("fra/a1", "_system", "GET /mesh/events", scope+" is lost") })
}

func (p backupPlanet) awaitLostWarning(want bool) {
	p.Helper()
	p.eventually(func() error {
		for _, endpoint := range []string{"fra", "fra.b"} {
			if h := p.fixture.Owner(endpoint).Health(); !h.Ready || strings.Contains(fmt.Sprint(h.Reasons), "no set has a copy") != want {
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
			t.Parallel()
			p := backupPlanet{newPlanet(t, "fra/a1", "fra/b1")}
			for _, fabric := range []string{"shop", "kept", "dropped"} {
				p.create(fabric, from)
			}
			p.addPeople(from)
			p.call("fra/a1", "shop", `POST /regions {"name": "us", "locations": ["fra"]}`)
			p.move("shop.us", "fra/"+from)
			stranger := "Authorization: apikey " + field(p.call("fra/a1", "_system", `POST /key {"keyid": "stranger", "roles": []}`), "key").Str()
			for _, scope := range []string{"shop", "shop.eu", "shop.us", "kept", "dropped"} {
				p.awaitUnstored(scope, to)
			}
			older := p.backUp("fra/a1")
			for _, scope := range []string{"shop", "shop.us", "kept", "dropped"} {
				p.move(scope, "fra/"+to)
			}
			p.call("fra/a1", "shop", `POST /document/c {}`)
			for _, scope := range []string{"shop.us", "kept", "dropped"} {
				p.awaitUnstored(scope, from)
			}
			newer := p.backUp("fra/a1")

			p.restore("fra", node.Restorer{Backup: older, Set: to})
			if p.start(""); to == "b" {
				p.add("fra/a2")
			}
			p.awaitLostError("kept", "GET /collection")
			p.awaitLostError("dropped", "POST /document/c {}")
			p.eventually(func() error {
				return p.replyHas("fra/a1", "_system", "GET /mesh/events", "shop continues from the copy in set "+from)
			})
			p.wantOneServer("shop", 2)
			p.awaitLostError("shop.us", "GET /document/people/us:cy")
			p.awaitLostWarning(true)
			_, err := p.try("fra/b1", "kept", "GET /collection", stranger)
			p.wantError(err, " 404 ", "is not at this location")

			p.call("fra/b1", "_system", "DELETE /database/dropped")
			p.call("fra/b1", "shop", "DELETE /regions/us?force=true")
			p.wantRows("shop", "people", 2)
			if to == "b" {
				p.restore("fra", node.Restorer{Backup: newer, Set: to})
			} else {
				p.restore("fra", node.Restorer{Backup: older, Set: from})
			}
			p.start("")
			p.wantOneServer("kept", 1)
			p.awaitLostWarning(false)
			p.move("kept", "fra/a") // which has tried to join it
			p.create("dropped", "b")
		})
	}
}

// awaitUnstored waits until a set has deleted even its passive copy of a scope.
func (p backupPlanet) awaitUnstored(scope, set string) {
	p.Helper()
	p.eventually(func() error {
		for _, one := range field(p.call("fra/a1", "_system", "GET /sets"), "result").Items() {
			if field(one, "name").Str() == set && !strings.Contains(field(one, "scopes").String(), `"`+scope+`"`) {
				return nil
			}
		}
		return fmt.Errorf("set %s still has %s", set, scope)
	})
}
