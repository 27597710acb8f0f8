package http_test

import (
	"context"
	"encoding/base64"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// createUser creates a user, and returns its authorization header.
func (w *world) createUser(name string) []string {
	w.t.Helper()
	w.good(201, "POST", "/_api/user", `{"user":"`+name+`","passwd":"long enough"}`)
	return []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("demo/"+name+":long enough"))}
}

func TestRolesOverHTTP(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const clerk = `{"collections":{"orders":["read","write"]},"fields":{"customers":{"hide":["password"]}},"rows":{"orders":"d.owner == @user"}}`
		created := w.good(200, "PUT", base+"/role/clerk", clerk)
		got := w.good(200, "GET", base+"/role/clerk", "")
		if field(t, got, "name").Str() != "clerk" || field(t, got, "rows.orders").Str() != "d.owner == @user" || got.String() != created.String() {
			t.Errorf("created %s, got %s", created, got)
		}
		if again := w.good(200, "PUT", base+"/role/clerk", got.String()); again.String() != got.String() {
			t.Errorf("after writing back the role unchanged: %s", again)
		}
		if list := field(t, w.good(200, "GET", base+"/role", ""), "result"); list.Len() != 4 {
			t.Errorf("roles: %s", list)
		}
		w.bad(400, 10, "PUT", base+"/role/clerk", `{"row":{}}`)
		w.bad(400, 10, "PUT", base+"/role/admin", clerk)
		w.bad(400, 10, "PUT", base+"/role/clerk", `[]`)
		w.bad(404, 30044, "GET", base+"/role/none", "")
		ann, bob := w.createUser("ann"), w.createUser("bob")
		w.good(201, "POST", "/_api/key", `{"keyid":"till"}`)
		for _, holder := range []string{"/user/ann", "/apikey/till", "/key/till"} {
			if r := w.good(200, "GET", base+holder+"/roles", ""); holder != "/key/till" && !field(t, r, "unlimited").Bool() {
				t.Errorf("%s before: %s", holder, r)
			}
			w.good(200, "PUT", base+holder+"/roles", `["clerk"]`)
			if r := w.good(200, "GET", base+holder+"/roles", ""); field(t, r, "result").String() != `["clerk"]` || field(t, r, "unlimited").Bool() {
				t.Errorf("%s: %s", holder, r)
			}
		}
		refused := w.bad(409, 30045, "DELETE", base+"/role/clerk", "")
		if text := refused.String(); !strings.Contains(text, "ann") || !strings.Contains(text, "till") {
			t.Errorf("the error does not name the role's holders: %s", text)
		}
		w.bad(404, 30044, "PUT", base+"/user/ann/roles", `["none"]`)
		w.bad(400, 10, "PUT", base+"/user/ann/roles", `"clerk"`)
		w.bad(404, 1703, "PUT", base+"/user/nobody/roles", `["clerk"]`)
		w.bad(400, 10, "PUT", base+"/user/root/roles", `["clerk"]`)
		// A user with a restricted role can read only her own roles, and cannot manage any.
		w.good(200, "GET", base+"/user/ann/roles", "", ann...)
		w.bad(403, 11, "GET", base+"/user/bob/roles", "", ann...)
		w.bad(403, 11, "GET", base+"/role", "", ann...)
		w.bad(403, 11, "PUT", base+"/role/mine", clerk, ann...)
		w.bad(403, 11, "PUT", base+"/user/ann/roles", `["admin"]`, ann...)
		w.bad(403, 11, "PUT", "/_api/user/ann/attributes", `{"user":"bob"}`, ann...)
		w.bad(403, 11, "DELETE", base+"/user/ann/roles", "", ann...)
		// A fabric's administrator can assign its roles, but not to an unrestricted user, who would lose access to other fabrics.
		w.good(200, "PUT", base+"/user/ann/roles", `["admin"]`)
		w.bad(403, 11, "PUT", base+"/user/bob/roles", `["clerk"]`, ann...)
		w.good(200, "PUT", base+"/user/bob/roles", `[]`)
		w.good(200, "PUT", base+"/user/bob/roles", `["clerk"]`, ann...)
		w.bad(403, 11, "GET", base+"/role", "", bob...)
		for _, holder := range []string{"/user/ann", "/user/bob", "/key/till"} {
			w.good(200, "DELETE", base+holder+"/roles", "")
		}
		w.good(200, "DELETE", base+"/role/clerk", "")
		w.bad(404, 30044, "DELETE", base+"/role/clerk", "")
	})
}

// A key or ticket with fewer permissions than its user cannot be used to gain more.
func TestLimitedCredentialsStayLimited(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		key := field(t, w.good(201, "POST", "/_api/key", `{"keyid":"till"}`), "key").Str()
		w.good(200, "PUT", base+"/apikey/till/roles", `["read"]`)
		ticket := field(t, w.good(201, "POST", base+"/ticket", `{"roles":["admin"],"seconds":60}`), "ticket").Str()
		for _, header := range []string{"apikey " + key, "bearer " + ticket} {
			h := []string{"Authorization", header}
			w.bad(403, 11, "POST", "/_api/user", `{"user":"eve","passwd":"long enough"}`, h...)
			w.bad(403, 11, "PATCH", "/_api/user/root", `{"passwd":"long enough"}`, h...)
			w.bad(403, 11, "POST", "/_api/key", `{"keyid":"more"}`, h...)
			w.bad(403, 11, "PUT", base+"/database/locations/_system", `{"locations":["fra"]}`, h...)
			w.bad(403, 11, "DELETE", base+"/apikey/till/roles", "", h...)
		}
	})
}

// Losing its last grant does not make a key unrestricted. Only root can lift the restriction.
func TestKeyStaysRestrictedAfterLosingLastGrant(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", base+"/database", `{"name":"shop"}`)
		key := field(t, w.good(201, "POST", "/_api/key", `{"keyid":"till"}`), "key").Str()
		till, ann := []string{"Authorization", "apikey " + key}, w.createUser("ann")
		w.good(200, "PUT", base+"/apikey/till/database/shop", `{"grant":"rw"}`)
		expectRestricted := func() {
			t.Helper()
			w.bad(403, 11, "POST", "/_api/user", `{"user":"eve","passwd":"long enough"}`, till...)
		}
		expectRestricted()
		w.bad(403, 11, "DELETE", base+"/apikey/till/database/shop", "", till...)
		w.bad(403, 11, "PUT", base+"/user/ann/database/shop", `{"grant":"none"}`, till...)
		expectRestricted()
		w.good(200, "PUT", base+"/apikey/till/database/shop", `{"grant":"ro"}`, ann...)
		w.good(200, "DELETE", base+"/database/shop", "")
		expectRestricted()
		w.good(200, "GET", base+"/collection", "", till...)
		w.good(200, "DELETE", base+"/apikey/till/roles", "")
		w.good(201, "POST", "/_api/user", `{"user":"eve","passwd":"long enough"}`, till...)
	})
}

// Every route shows a fabric's metadata only to callers who may read the whole fabric.
func TestFabricMetadataNeedsReadPermission(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		for _, name := range []string{"shop", "yard"} {
			w.good(201, "POST", base+"/database", `{"name":"`+name+`","options":{"metadata":{"note":"about `+name+`"}}}`)
		}
		w.good(200, "PUT", "/_fabric/shop/_api/user/ann/roles", `["read"]`)
		w.good(200, "PUT", "/_fabric/yard/_api/role/clerk", `{"collections":{"orders":["read"]}}`)
		w.good(200, "PUT", "/_fabric/yard/_api/user/ann/roles", `["clerk"]`)
		full := w.good(200, "GET", base+"/database/user", "", ann...).String()
		yard := w.good(200, "GET", "/_fabric/yard/_api/database/current", "", ann...).String()
		if !strings.Contains(full, "about shop") || !strings.Contains(full, `"yard"`) || strings.Contains(full+yard, "about yard") {
			t.Errorf("in full: %s; the current one: %s", full, yard)
		}
	})
}

func TestTicketsForFabricsOverHTTP(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		created := w.good(201, "POST", base+"/ticket", `{"roles":["read"],"attributes":{"user":"u1"},"seconds":60}`)
		ticket := field(t, created, "ticket").Str()
		if field(t, created, "token").Str() != ticket {
			t.Errorf("ticket: %s", created)
		}
		if n, _ := field(t, created, "expires").Int64(); n < 1_600_000_000 || n > 99_999_999_999 {
			t.Errorf("the ticket expires at %d", n)
		}
		w.good(200, "GET", base+"/collection", "", "Authorization", "bearer "+ticket)
		for path, want := range map[string]int{
			base + "/changes?collection=c&ticket=" + ticket: 200, base + "/mesh/live?ticket=" + ticket: 200,
			base + "/collection?ticket=" + ticket: 401, base + "/changes?ticket=" + ticket + "x": 401,
		} {
			if got := getWithoutHeaders(t, "http://"+address+path); got.StatusCode != want {
				t.Errorf("%.40s: %d, want %d", path, got.StatusCode, want)
			}
		}
		for _, bad := range []string{`{"seconds":0}`, `{"seconds":86401}`, `{"roles":"read"}`, `{"attributes":{"a":{}}}`, `{"attributes":{"a":"` + strings.Repeat("x", 5000) + `"}}`} {
			w.bad(400, 10, "POST", base+"/ticket", bad)
		}
		w.bad(404, 30044, "POST", base+"/ticket", `{"roles":["none"]}`)
		w.good(201, "POST", base+"/ticket", "")
		ann := w.createUser("ann")
		w.good(200, "PUT", base+"/user/ann/roles", `["read"]`)
		w.good(201, "POST", base+"/ticket", value.Object().String(), ann...)
		w.bad(403, 11, "POST", base+"/ticket", `{"roles":["write"]}`, ann...)
		w.bad(403, 11, "POST", base+"/ticket", `{"attributes":{"user":"bob"}}`, ann...)
	})
}

// Feeds, cursors and transactions end for a caller whose rights change.
func TestRoleChangeEndsFeedsCursorsAndTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		ann := w.createUser("ann")
		w.good(200, "PUT", base+"/user/ann/roles", `["write"]`)
		w.bad(403, 11, "POST", base+"/collection", `{"name":"d"}`, ann...)
		cursor := field(t, w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..9 RETURN i","batchSize":2}`, ann...), "id").Str()
		w.good(200, "PUT", base+"/cursor/"+cursor, "", ann...)
		id := field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["c"]}}`, ann...), "result.id").Str()
		ticket := field(t, w.good(201, "POST", base+"/ticket", "", ann...), "ticket").Str()
		feed := getWithoutHeaders(t, "http://"+address+base+"/changes?collection=c&ticket="+ticket)
		w.good(200, "PUT", base+"/user/ann/roles", `["read"]`)
		w.bad(404, 1600, "PUT", base+"/cursor/"+cursor, "", ann...)
		w.bad(404, 1655, "PUT", base+"/transaction/"+id, "", ann...)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { // a feed rechecks its credential when it has a change to send
			defer close(done)
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				w.good(202, "POST", base+"/document/c", `{}`)
			}
		}()
		text, err := io.ReadAll(feed.Body)
		cancel()
		<-done
		if err != nil || !strings.Contains(string(text[max(0, len(text)-500):]), `"code":403`) {
			t.Errorf("the feed ends with %v: %.300s", err, text[max(0, len(text)-300):])
		}
	})
}

func TestCopyOfTheWriteRoleCanRead(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		shown := field(t, w.good(200, "GET", base+"/role/write", ""), "fabric")
		w.good(200, "GET", base+"/streams/s/messages", "", w.caller("copy", `{"fabric":`+shown.String()+`}`)...)
	})
}
