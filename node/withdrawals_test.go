package node_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// cutAfter starts fra and tok, sends requests to fra, waits until tok has their writes, and cuts the link.
func cutAfter(t *testing.T, requests ...string) *testplanet.Planet {
	p := testplanet.NewConnected(t, "fra", "tok")
	awaitLevel(t, p.Fabric("fra", "_system"))
	awaitLevel(t, p.Fabric("tok", "_system"))
	sendAll(p, "fra", requests...)
	awaitWrites(p, "fra", "tok")
	p.Cut("fra", "tok")
	return p
}

// sendAll sends requests of the form "METHOD PATH BODY" as root, and returns the last reply.
func sendAll(p *testplanet.Planet, location string, requests ...string) (reply string) {
	p.Helper()
	for _, request := range requests {
		parts := append(strings.SplitN(request, " ", 3), "")
		var status int
		if status, reply = sendRequest(p.T, p.Node(location), "apikey "+key, parts[0], "/_api"+parts[1], parts[2]); status >= 300 {
			p.Fatalf("%s: %d %s", request, status, reply)
		}
	}
	return reply
}

func awaitWrites(p *testplanet.Planet, from, to string) {
	p.Helper()
	if err := p.Fabric(to, "_system").Await(p.Ctx(), p.Fabric(from, "_system").Seen()); err != nil {
		p.Fatal(err)
	}
}

func expectSignIn(p *testplanet.Planet, user string, want int) {
	p.Helper()
	for _, n := range p.Nodes() {
		credential := "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":hay stack"))
		if status, text := sendRequest(p.T, n, credential, "GET", "/_api/collection", ""); status != want {
			p.Errorf("%s: %d %s; want %d", user, status, text, want)
		}
	}
}

func TestDeletedUserStaysDeletedAfterACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t, `POST /user {"user":"kim","passwd":"old password","roles":["admin"]}`, `PATCH /user/kim {"active":false}`)
		sendAll(p, "fra", "DELETE /user/kim")
		sendAll(p, "tok", `PUT /user/kim {"passwd":"hay stack"}`)
		p.Network.HealAll()
		awaitWrites(p, "fra", "tok")
		awaitWrites(p, "tok", "fra")
		expectSignIn(p, "kim", 401)
	})
}

func TestEvictedLocationRepeatsItsWithdrawals(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		create := func(name string) string {
			return `POST /user {"user":"` + name + `","passwd":"hay stack","roles":["read"]}`
		}
		p := cutAfter(t, create("removed"), create("inactive"), create("reused"), create("raised"), create("last"))
		trust := func(name, role string) string { // the location itself stands for a provider without keys
			return `PUT /issuers/` + name + ` {"issuer":"` + p.Node("fra").URL() + `","audience":"` + name + `","roles":["` + role + `"]}`
		}
		p.Network.HealAll()
		sendAll(p, "fra", trust("dropped", "read"), trust("narrowed", "admin"))
		awaitWrites(p, "fra", "tok")
		p.Cut("fra", "tok")
		sendAll(p, "tok", "DELETE /user/removed", `PATCH /user/inactive {"active":false}`, "DELETE /user/reused", create("added"),
			`PUT /user/raised/roles ["read","admin"]`, "DELETE /issuers/dropped", trust("narrowed", "read"), "DELETE /user/last")
		if err := p.Node("fra").Evict(p.Ctx(), "demo", "_system", "tok"); err != nil {
			t.Fatal(err)
		}
		sendAll(p, "fra", "DELETE /user/reused", create("reused"), trust("dropped", "write"))
		p.Network.HealAll()
		stopEvicted(p, "tok")
		p.Restart("")
		p.AwaitContact()
		p.Await("the last withdrawal", func() bool { return !strings.Contains(sendAll(p, "fra", "GET /user"), `"last"`) })
		for user, want := range map[string]int{"removed": 401, "inactive": 401, "added": 401, "reused": 200, "raised": 200} {
			expectSignIn(p, user, want)
		}
		for _, request := range []string{"GET /user/raised/roles", "GET /issuers"} {
			if reply := sendAll(p, "fra", request); !strings.Contains(reply, "read") || strings.Contains(reply, "admin") || strings.Contains(reply, "dropped") {
				t.Errorf("%s: %s", request, reply)
			}
		}
	})
}

func TestChangeOfTheRootPasswordWarnsOfTheSetting(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t, `POST /user {"user":"kim","passwd":"hay stack"}`)
		sendAll(p, "fra", `POST /tenant {"name":"other","passwd":"hay stack"}`)
		for path, want := range map[string]bool{"/user/root": true, "/user/kim": false, "/tenant/demo": true, "/tenant/other": false} {
			if reply := sendAll(p, "fra", "PATCH "+path+` {"passwd":"another one"}`); strings.Contains(reply, "root-password") != want {
				t.Errorf("%s: %s", path, reply)
			}
		}
	})
}

func TestRootKeyRotatedAtAnEvictedLocationIsValid(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t)
		create := func(body string) string {
			var reply struct{ Key string }
			if err := json.Unmarshal([]byte(sendAll(p, "tok", "POST /key "+body)), &reply); err != nil {
				t.Fatal(err)
			}
			return reply.Key
		}
		reader, narrowed, next := create(`{"keyid":"a","roles":["read"]}`), create(`{"keyid":"b"}`), create(`{"keyid":"next"}`)
		sendAll(p, "tok", `PUT /key/b/roles ["read"]`, "DELETE /key/"+strings.Split(key, ".")[1])
		if err := p.Node("fra").Evict(p.Ctx(), "demo", "_system", "tok"); err != nil {
			t.Fatal(err)
		}
		p.Network.HealAll()
		stopEvicted(p, "tok")
		p.Restart("")
		p.AwaitContact()
		status := func(apiKey string) int {
			got, _ := sendRequest(t, p.Node("fra"), "apikey "+apiKey, "GET", "/_api/user", "")
			return got
		}
		p.Await("the old key is refused", func() bool { return status(key) == 401 })
		p.Await("the new key", func() bool {
			return strings.Contains(fmt.Sprint(p.Node("fra").Service().Access().Keys("demo")), "next")
		})
		for apiKey, want := range map[string]int{next: 200, reader: 401, narrowed: 401} {
			if got := status(apiKey); got != want {
				t.Errorf("%s: %d, want %d", apiKey, got, want)
			}
		}
	})
}
