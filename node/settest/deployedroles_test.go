package settest

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// deployWithRole deploys an action that writes a row of the region eu after a pause, and a role with these rights to that collection.
func (s actionShop) deployWithRole(rights string) {
	s.Helper()
	code := "export default async (name, db) => { await fetch('" + s.receiver.URL + "/pause/' + name); db.insert('people', {_key: 'eu:' + name, region: 'eu'}); return 'written' }"
	s.await(fmt.Sprintf(`POST /application/apply {"definition": {"roles": {"app": {"collections": {"people": %s}}},
		"functions": {"add": {"action": true, "roles": ["app"], "hosts": [%q], "code": %q}}}}`, rights, s.receiver.Listener.Addr(), code), `"done":true`)
}

func TestDeployedRolesHoldInAllSets(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1", "fra/b1", "fra/c1")
		s.Move("shop", "fra/b")
		s.Move("shop.eu", "fra/c")
		s.deployWithRole(`["read", "write"]`)
		key := field(s.Call("fra/a1", "shop", `POST /key {"keyid": "k", "roles": ["app"]}`), "key").Str()
		wantWrites := func(allowed bool) {
			t.Helper()
			for _, machine := range []string{"fra/a1", "fra/b1", "fra/c1"} {
				if _, err := s.Try(machine, "shop", `POST /document/people {"region": "eu"}`, "Authorization: apikey "+key); allowed {
					s.Must(err)
				} else {
					s.WantError(err, "write")
				}
			}
		}
		wantWrites(true)
		s.deployWithRole(`["read"]`)
		wantWrites(false)
		s.deployWithRole(`["read", "write"]`)
		wantWrites(true)
		s.Call("fra/c1", "shop", `PUT /role/app {"collections": {"people": ["read"]}}`)
		wantWrites(false)
	})
}

func TestActionKeepsItsRolesInTheRegionOfAnotherSet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newActionShop(t, `["fra"]`, "fra/a1", "fra/b1")
		s.Move("shop.eu", "fra/b")
		s.deployWithRole(`["read", "write"]`)
		ended := make(chan error, 1)
		go func() {
			_, err := s.Try("fra/a1", "shop", `POST /functions/add/call "ana"`)
			ended <- err
		}()
		s.awaitPath("/pause/ana")
		s.deployWithRole(`["read"]`)
		close(s.pause("ana"))
		s.Must(<-ended)
		close(s.pause("bob"))
		_, err := s.Try("fra/a1", "shop", `POST /functions/add/call "bob"`)
		s.WantError(err, "write")
	})
}
