package node_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// accessPlanet has the locations fra and tok, whose link is cut.
type accessPlanet struct {
	*node.Dev
	t   *testing.T
	dir string
}

// cutAfter sends requests to fra, waits until tok has their writes, and cuts the link.
func cutAfter(t *testing.T, requests ...string) *accessPlanet {
	dir := t.TempDir()
	p := &accessPlanet{startDev(t, "fra,tok", dir), t, dir}
	t.Cleanup(func() { closeDev(t, p.Dev) })
	awaitLevel(t, at(t, p.Dev, "fra", "_system"))
	awaitLevel(t, at(t, p.Dev, "tok", "_system"))
	p.send("fra", requests...)
	p.awaitWrites("fra", "tok")
	if err := p.Links().Cut("fra", "tok", false); err != nil {
		t.Fatal(err)
	}
	return p
}

// send sends requests of the form "METHOD PATH BODY" as root, and returns the last reply.
func (p accessPlanet) send(location string, requests ...string) (reply string) {
	p.t.Helper()
	for _, request := range requests {
		parts := append(strings.SplitN(request, " ", 3), "")
		var status int
		if status, reply = sendRequest(p.t, p.Node(location), "apikey "+key, parts[0], "/_api"+parts[1], parts[2]); status >= 300 {
			p.t.Fatalf("%s: %d %s", request, status, reply)
		}
	}
	return reply
}

func (p accessPlanet) awaitWrites(from, to string) {
	p.t.Helper()
	if err := at(p.t, p.Dev, to, "_system").Await(within(p.t), at(p.t, p.Dev, from, "_system").Seen()); err != nil {
		p.t.Fatal(err)
	}
}

func (p accessPlanet) expectStatus(user string, want int) {
	p.t.Helper()
	for _, n := range p.Nodes() {
		credential := "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":hay stack"))
		if status, text := sendRequest(p.t, n, credential, "GET", "/_api/collection", ""); status != want {
			p.t.Errorf("%s: %d %s; want %d", user, status, text, want)
		}
	}
}

func TestDeletedUserStaysDeletedAfterACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t, `POST /user {"user":"kim","passwd":"old password","roles":["admin"]}`, `PATCH /user/kim {"active":false}`)
		p.send("fra", "DELETE /user/kim")
		p.send("tok", `PUT /user/kim {"passwd":"hay stack"}`)
		p.Links().HealAll()
		p.awaitWrites("fra", "tok")
		p.awaitWrites("tok", "fra")
		p.expectStatus("kim", 401)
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
		p.Links().HealAll()
		p.send("fra", trust("dropped", "read"), trust("narrowed", "admin"))
		p.awaitWrites("fra", "tok")
		if err := p.Links().Cut("fra", "tok", false); err != nil {
			t.Fatal(err)
		}
		p.send("tok", "DELETE /user/removed", `PATCH /user/inactive {"active":false}`, "DELETE /user/reused", create("added"),
			`PUT /user/raised/roles ["read","admin"]`, "DELETE /issuers/dropped", trust("narrowed", "read"), "DELETE /user/last")
		if err := p.Node("fra").Evict(within(t), "demo", "_system", "tok"); err != nil {
			t.Fatal(err)
		}
		p.send("fra", "DELETE /user/reused", create("reused"), trust("dropped", "write"))
		p.Links().HealAll()
		eventually(t, "tok stops", func() bool { return p.Node("tok") == nil })
		closeDev(t, p.Dev)
		p.Dev = startDev(t, "fra,tok", p.dir)
		eventually(t, "the last withdrawal", func() bool { return !strings.Contains(p.send("fra", "GET /user"), `"last"`) })
		for user, want := range map[string]int{"removed": 401, "inactive": 401, "added": 401, "reused": 200, "raised": 200} {
			p.expectStatus(user, want)
		}
		for _, request := range []string{"GET /user/raised/roles", "GET /issuers"} {
			if reply := p.send("fra", request); !strings.Contains(reply, "read") || strings.Contains(reply, "admin") || strings.Contains(reply, "dropped") {
				t.Errorf("%s: %s", request, reply)
			}
		}
	})
}

func TestChangeOfTheRootPasswordWarnsOfTheSetting(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := cutAfter(t, `POST /user {"user":"kim","passwd":"hay stack"}`)
		p.send("fra", `POST /tenant {"name":"other","passwd":"hay stack"}`)
		for path, want := range map[string]bool{"/user/root": true, "/user/kim": false, "/tenant/demo": true, "/tenant/other": false} {
			if reply := p.send("fra", "PATCH "+path+` {"passwd":"another one"}`); strings.Contains(reply, "root-password") != want {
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
			if err := json.Unmarshal([]byte(p.send("tok", "POST /key "+body)), &reply); err != nil {
				t.Fatal(err)
			}
			return reply.Key
		}
		reader, narrowed, next := create(`{"keyid":"a","roles":["read"]}`), create(`{"keyid":"b"}`), create(`{"keyid":"next"}`)
		p.send("tok", `PUT /key/b/roles ["read"]`, "DELETE /key/"+strings.Split(key, ".")[1])
		if err := p.Node("fra").Evict(within(t), "demo", "_system", "tok"); err != nil {
			t.Fatal(err)
		}
		p.Links().HealAll()
		eventually(t, "tok stops", func() bool { return p.Node("tok") == nil })
		closeDev(t, p.Dev)
		p.Dev = startDev(t, "fra,tok", p.dir)
		status := func(apiKey string) int {
			got, _ := sendRequest(t, p.Node("fra"), "apikey "+apiKey, "GET", "/_api/user", "")
			return got
		}
		eventually(t, "the old key is refused", func() bool { return status(key) == 401 })
		eventually(t, "the new key", func() bool {
			return strings.Contains(fmt.Sprint(p.Node("fra").Service().Access().Keys("demo")), "next")
		})
		for apiKey, want := range map[string]int{next: 200, reader: 401, narrowed: 401} {
			if got := status(apiKey); got != want {
				t.Errorf("%s: %d, want %d", apiKey, got, want)
			}
		}
	})
}
