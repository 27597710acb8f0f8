package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Drivers of AQL databases create a database and its users in one request.
func TestFabricUsers(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", base+"/database", `{"name":"shop","users":["demo",{"username":"root"},{"username":"ann","passwd":"long enough","extra":{"a":1}}]}`)
		if got := w.good(200, "GET", base+"/user/ann", ""); field(t, got, "extra.a").Digits() != "1" {
			t.Errorf("user: %s", got)
		}
		w.bad(409, 1207, "POST", base+"/database", `{"name":"shop","users":[{"username":"bob","passwd":"long enough"}]}`)
		w.bad(404, 1703, "GET", base+"/user/bob", "") // not created, because the creation of the fabric failed
		for body, want := range map[string]string{
			`{"name":"yard","users":[{"passwd":"long enough"}]}`: "users[0]:",
			`{"name":"yard","users":[7]}`:                        "users[0]:",
		} {
			if got := w.bad(400, 10, "POST", base+"/database", body); !strings.Contains(field(t, got, "errorMessage").Str(), want) {
				t.Errorf("%s: %s", body, got)
			}
		}
		w.good(201, "POST", base+"/database", `{"name":"yard","users":[{"username":"bob"}]}`) // a user without a password is not created
		w.bad(404, 1703, "GET", base+"/user/bob", "")
		if got := w.good(200, "GET", base+"/database", ""); field(t, got, "result").String() != `["_system","shop","yard"]` {
			t.Errorf("fabrics: %s", got)
		}
	})
}

func TestUsersOfANewFabricGetAWarning(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		got := newWorld(t).good(201, "POST", base+"/database", `{"name":"f","users":[{"username":"u","passwd":"secret"}]}`)
		wantMembers(t, got, map[string]string{"warnings": "all fabrics"})
	})
}
