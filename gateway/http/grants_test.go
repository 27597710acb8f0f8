package http_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Users and API keys have the same routes for access levels. The replies have the form that the drivers jsC8 and pyC8 expect.
func TestAccessLevels(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", "/_api/user", `{"user":"ann","passwd":"long enough"}`)
		w.good(201, "POST", "/_api/key", `{"keyid":"reader"}`)
		w.good(201, "POST", base+"/database", `{"name":"shop"}`)
		w.good(200, "POST", "/_fabric/shop/_api/collection", `{"name":"orders"}`)
		for _, holderPath := range []string{"/_api/user/ann", base + "/key/reader", base + "/apikey/reader"} {
			read := func(path, want string) {
				t.Helper()
				if got := field(t, w.good(200, "GET", holderPath+path, ""), "result").String(); got != want {
					t.Errorf("%s%s is %s, want %s", holderPath, path, got, want)
				}
			}
			set := func(path, level, name string) {
				t.Helper()
				if got := field(t, w.good(200, "PUT", holderPath+path, `{"grant":"`+level+`"}`), name).Str(); got != level {
					t.Errorf("%s%s was set to %s", holderPath, path, got)
				}
			}
			read("/database?full=False", `{"_system":"rw","shop":"rw"}`)
			read("/database/shop", `"rw"`)
			set("/database/shop", "ro", "shop")
			set("/database/shop/collection/orders", "none", "shop/orders")
			set("/database/shop/restql/report", "ro", "shop/report")
			set("/database/shop/stream/topic", "wo", "topic")
			read("/database/shop", `"ro"`)
			read("/database", `{"_system":"rw","shop":"ro"}`)
			read("/database/shop/collection", `{}`)
			read("/database/shop/collection?full=true", `{"orders":"none"}`)
			read("/database/shop/collection/orders", `"none"`)
			read("/database/shop/orders", `"none"`)
			read("/database/shop/restql", `{"report":"ro"}`)
			read("/database/shop/stream", `{"topic":"wo"}`)
			read("/database/shop/stream/topic?global=True", `"wo"`)
			if got := field(t, w.good(200, "GET", holderPath+"/database?full=true", ""), "result.shop").String(); !strings.Contains(got, `"permission":"ro"`) {
				t.Errorf("in full: %s", got)
			}
			w.good(200, "PUT", holderPath+"/database/shop/orders", `{"grant":"rw"}`)
			read("/database/shop/collection/orders", `"rw"`)
			w.good(202, "DELETE", holderPath+"/database/shop/orders", "")
			for _, path := range []string{"/database/shop", "/database/shop/collection/orders", "/database/shop/restql/report", "/database/shop/stream/topic"} {
				w.good(202, "DELETE", holderPath+path, "")
			}
			read("/database/shop/collection/orders", `"rw"`)
			w.bad(404, 1228, "GET", holderPath+"/database/none", "")
			w.bad(404, 1203, "PUT", holderPath+"/database/shop/collection/none", `{"grant":"ro"}`)
			w.bad(400, 10, "PUT", holderPath+"/database/shop", `{"grant":"all"}`)
			w.bad(400, 10, "PUT", holderPath+"/database/shop", `{}`)
			read("/billing", `{"billing":"none"}`)
			set("/billing", "ro", "billing")
			read("/billing", `{"billing":"ro"}`)
			w.good(202, "DELETE", holderPath+"/billing", "")
			read("/billing", `{"billing":"none"}`)
			w.good(200, "PUT", holderPath+"/attributes", `{"foo":"bar","boo":"baz","soo":"kon"}`)
			w.good(200, "PUT", holderPath+"/attributes", `{"foo":"baz","boo":"bar"}`)
			read("/attributes", `{"boo":"bar","foo":"baz","soo":"kon"}`)
			w.good(202, "DELETE", holderPath+"/attributes/soo", "")
			w.good(202, "DELETE", holderPath+"/attributes/none", "")
			read("/attributes", `{"boo":"bar","foo":"baz"}`)
			w.good(202, "DELETE", holderPath+"/attributes/truncate", "")
			read("/attributes", `{}`)
		}
		for holderPath, num := range map[string]int64{"/_api/user/nobody": 1703, "/_api/key/none": 100015} {
			for _, path := range []string{"/database", "/database/shop", "/database/shop/collection", "/database/shop/stream", "/billing", "/attributes"} {
				w.bad(404, num, "GET", holderPath+path, "")
			}
			w.bad(404, num, "PUT", holderPath+"/database/shop", `{"grant":"ro"}`)
			w.bad(404, num, "DELETE", holderPath+"/database/shop", "")
			w.bad(404, num, "PUT", holderPath+"/billing", `{"grant":"ro"}`)
			w.bad(404, num, "PUT", holderPath+"/attributes", `{"a":1}`)
			w.bad(404, num, "DELETE", holderPath+"/attributes/truncate", "")
		}
	})
}

func TestFabricAdminCannotCloseOtherFabricsWithAFirstRole(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", base+"/database", `{"name":"shop"}`)
		shopAdmin, unrestricted := w.createUser("ann"), w.createUser("bob")
		w.good(200, "PUT", "/_fabric/shop/_api/user/ann/roles", `["admin"]`)
		w.createUser("kim")
		w.good(201, "POST", "/_api/key", `{"keyid":"till"}`)
		for _, holder := range []string{"/_api/user/kim", "/_api/apikey/till"} {
			roles := "/_fabric/shop" + holder + "/roles"
			grantOnly := func(fabric string) {
				w.good(200, "DELETE", roles, "")
				w.good(200, "PUT", holder+"/database/"+fabric, `{"grant":"ro"}`)
			}
			wantSystemLevel := func(want string) {
				t.Helper()
				if got := field(t, w.good(200, "GET", holder+"/database/_system", ""), "result").Str(); got != want {
					t.Errorf("%s has %s on _system, want %s", holder, got, want)
				}
			}
			grantOnly("shop")
			w.bad(403, 11, "PUT", roles, `["read"]`, shopAdmin...)
			w.bad(403, 11, "PUT", roles, `[]`, shopAdmin...)
			wantSystemLevel("rw")
			w.good(200, "PUT", roles, `["read"]`, unrestricted...)
			wantSystemLevel("none")
			w.good(200, "PUT", roles, `[]`, shopAdmin...)

			grantOnly("*") // a role leaves an explicit default as it is
			w.good(200, "PUT", roles, `["read"]`, shopAdmin...)
			wantSystemLevel("ro")
		}
	})
}

// Queries can ask for the attributes of the user, the API key and the ticket.
func TestAttributesInQueries(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", "/_api/user", `{"user":"ann","passwd":"long enough","extra":{"team":"old"}}`)
		ann := []string{"Authorization", "Basic ZGVtby9hbm46bG9uZyBlbm91Z2g="}
		expectAttributes := func(want string, header ...string) {
			t.Helper()
			got := field(t, w.good(201, "POST", base+"/cursor", `{"query":"RETURN [CURRENT_USER_ATTRIBUTE('team'), CURRENT_APIKEY_ATTRIBUTE('team')]"}`, header...), "result").String()
			if got != "["+want+"]" {
				t.Errorf("attributes %s, want %s", got, want)
			}
		}
		expectAttributes(`["old",null]`, ann...)
		w.good(200, "PUT", "/_api/user/ann/attributes", `{"team":"blue"}`)
		expectAttributes(`["blue",null]`, ann...)
		key := field(t, w.good(201, "POST", "/_api/key", `{"keyid":"hers"}`, ann...), "key").Str()
		w.good(200, "PUT", "/_api/key/hers/attributes", `{"team":"red"}`)
		expectAttributes(`["blue","red"]`, "Authorization", "apikey "+key)
		ticket := field(t, w.good(201, "POST", base+"/ticket", `{"attributes":{"team":"green"}}`), "ticket").Str()
		expectAttributes(`["green",null]`, "Authorization", "bearer "+ticket)
	})
}

// Access tokens are API keys that the drivers of AQL databases send as a password.
func TestAccessTokens(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		w.bad(403, 11, "POST", "/_api/token/root", `{"name":"ci"}`, ann...)
		w.bad(400, 10, "POST", "/_api/token/ann", `{}`, ann...)
		w.bad(400, 10, "POST", "/_api/token/ann", `{"name":"ci","valid_until":1}`, ann...)
		w.bad(404, 1703, "GET", "/_api/token/nobody", "")
		created := w.good(200, "POST", "/_api/token/ann", `{"name":"ci"}`, ann...)
		w.bad(409, 100020, "POST", "/_api/token/ann", `{"name":"ci"}`, ann...)
		token, id := field(t, created, "token").Str(), field(t, created, "id").Digits()
		for _, name := range []string{"", "ann", "demo/ann"} {
			w.good(200, "GET", base+"/collection", "", "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(name+":"+token)))
		}
		w.bad(401, 11, "GET", base+"/collection", "", "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("root:"+token)))
		login := field(t, w.good(200, "POST", "/_open/auth", `{"username":"","password":"`+token+`"}`, "Authorization", ""), "jwt").Str()
		if list := field(t, w.good(200, "GET", "/_api/token/ann", "", "Authorization", "bearer "+login), "tokens"); list.Len() != 1 || strings.Contains(list.String(), token) {
			t.Errorf("tokens: %s", list)
		}
		w.good(200, "DELETE", "/_api/token/ann/"+id, "")
		w.bad(404, 100015, "DELETE", "/_api/token/ann/"+id, "")
		w.bad(401, 11, "GET", base+"/collection", "", "Authorization", "bearer "+login)
	})
}

// A ticket is limited to one fabric, so its holder must not learn what the API key that issued it can do elsewhere.
func TestTicketDoesNotOwnTheKeyThatIssuedIt(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		key := []string{"Authorization", "apikey " + field(t, w.good(201, "POST", base+"/key", `{"keyid":"backend"}`), "key").Str()}
		w.good(200, "PUT", base+"/role/reader", `{"fabric":["read"]}`)
		ticket := asBearer(field(t, w.good(201, "POST", base+"/ticket", `{"roles":["reader"]}`, key...), "ticket").Str())
		for _, path := range []string{"/database", "/database/_system", "/attributes"} {
			w.good(200, "GET", base+"/key/backend"+path, "", key...)
			w.expectStatus(403, [][3]string{{"GET", base + "/key/backend" + path}}, ticket...)
		}
		w.expectStatus(404, [][3]string{{"GET", base + "/key/backend"}, {"DELETE", base + "/key/backend"}}, ticket...)
	})
}

func TestLevelsOnWorkersAreListed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.createUser("ann")
		const levels = "/_api/user/ann/database/_system/restql"
		for _, name := range []string{"open", "closed"} {
			w.good(200, "POST", base+"/restql", `{"query":{"name":"`+name+`","value":"RETURN 1"}}`)
		}
		w.good(200, "PUT", levels+"/closed", `{"grant":"none"}`)
		w.good(200, "PUT", levels+"/later", `{"grant":"ro"}`)
		for query, want := range map[string]string{"": `{"later":"ro","open":"rw"}`, "?full=true": `{"closed":"none","later":"ro","open":"rw"}`} {
			if got := field(t, w.good(200, "GET", levels+query, ""), "result").String(); got != want {
				t.Errorf("the list%s is %s, want %s", query, got, want)
			}
		}
	})
}
