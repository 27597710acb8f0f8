package redis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestRoles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		root := logIn(p, "fra", rootKey)
		const writer, refused = `"collections":{"redis0":["read","write"],"redis1":["read","write"]}`, "-NOPERM; -NOPERM; -NOPERM; -NOPERM; -NOPERM"
		for i, c := range []struct{ role, want string }{
			{`"collections":{"redis0":["admin","read","write"]}`, "1; OK; [a]; 1; OK"},
			{writer, "1; OK; [a]; 1; -NOPERM"},
			{`"collections":{"redis0":["read"]}`, "1; -NOPERM; [a]; -NOPERM; -NOPERM"},
			{`"collections":{"redis0":["write"]}`, refused},
			{`"collections":{"redis1":["read","write"]}`, refused},
			{writer + `,"rows":{"redis0":"d.owner == @user"}`, refused},
			{writer + `,"fields":{"redis0":{"hide":["value"]}}`, refused},
			{writer + `,"fields":{"redis0":{"change":["sum"]}}`, refused},
			{writer + `,"operations":{"deny":["runRedis"]}`, refused},
			{writer + `,"operations":{"deny":["getDocument"]}`, refused},
			{writer + `,"operations":{"deny":["removeDocument"]}`, "1; -NOPERM; [a]; -NOPERM; -NOPERM"},
			{writer + `,"operations":{"deny":["exportCollection"]}`, "1; OK; -NOPERM; 1; -NOPERM"},
		} {
			root.Expect("SET a 1", "OK")
			key := keyWith(p, fmt.Sprint("role", i), "{"+c.role+"}")
			t.Log(c.role)
			logIn(p, "fra", key).Expect("PING; GET a; SET a 2; KEYS *; DEL a; FLUSHDB", "PONG; "+c.want)
			for _, padding := range []string{"", strings.Repeat(" ", 5000)} { // a long request takes another way
				status, body := sendREST(t, p.URL("fra"), "apikey "+key, `POST /redis/redis0 ["SET","a",3]`+padding)
				if allowed := strings.HasPrefix(c.want, "1; OK"); allowed != (status == 200) {
					t.Errorf("%s: %d %s", c.role, status, body)
				}
			}
		}
		c := logIn(p, "fra", keyWith(p, "writer", "{"+writer+"}"))
		c.Expect("SELECT 1; GET a; SET a 1", "OK; nil; -NOPERM forbidden")
		root.Expect("SELECT 1; SET b 1", "OK; OK")
		c.Expect("SET a 1; MULTI; SET a 2; FLUSHDB; EXEC; GET a", "OK; OK; QUEUED; QUEUED; -NOPERM; 1")
		p.Call("fra", "_system", `PUT /role/writer {"collections":{"redis1":["read"]}}`)
		c.Expect("GET a; SET a 2; BLPOP q 0", "1; -NOPERM; -NOPERM")
		p.Call("fra", "_system", "DELETE /key/writer")
		c.Expect("GET a; PING", "-NOAUTH; -NOAUTH")
	})
}

func TestTicketsAndPasswords(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		c := logIn(p, "fra", "root secret")
		for range 11 {
			dial(p, "fra").Expect("AUTH root wrong", "-")
		}
		c.Expect("SET a 1", "OK") // the throttle spares it
		dial(p, "fra").Expect("AUTH root secret", "-TRYAGAIN")

		logIn(p, "fra", newTicket(p, `{"roles":["read"]}`)).Expect("GET a; DEL a", "1; -NOPERM")
		for c = dial(p, "fra"); c.Do("AUTH "+newTicket(p, `{"roles":["read"],"seconds":1}`)) != "OK"; {
		}
		c.Await("GET a; GET a; PING", "-NOAUTH Authentication required.; -NOAUTH Authentication required.; -NOAUTH Authentication required.")
	})
}

func TestTenants(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		p.Call("fra", "_system", `POST /tenant {"name":"acme","passwd":"haystack1"}`)
		p.Call("fra", "_system", `POST /database {"name":"shop"}`)
		logIn(p, "fra", rootKey).Expect("SET a system", "OK")
		logIn(p, "fra", "shop:apikey "+rootKey).Expect("GET a; SET a shop", "nil; OK")
		dial(p, "fra").Expect("AUTH shop:acme/root haystack1", "-NOPERM")
		c := logIn(p, "fra", "acme/root haystack1")
		c.Expect("GET a; SET a acme; SET b 1", "nil; OK; OK")
		logIn(p, "fra", rootKey).Expect("GET a", "system")

		p.Call("fra", "_system", `PUT /plan/tiny {"limits":{"stored-bytes":1}}`)
		p.Call("fra", "_system", `PATCH /tenant/acme {"plan":"tiny"}`)
		p.Node("fra").Service().MeasureTenants()
		c.Expect("GET a; SET c 1; DEL b", "acme; -OOM; 1")
	})
}

func TestRESTForm(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		p.Call("fra", "_system", `POST /collection {"name":"own"}`)
		p.Call("fra", "_system", `POST /collection {"name":"split","placement":{"shardBy":"_key","shards":2}}`)
		for _, c := range [][2]string{
			{`POST /redis/own ["SET","a",1]`, `"result":"OK"`},
			{`GET /redis/own/INCRBY/a/2`, `"result":3`},
			{`POST /redis/own [["GET","a"]]`, `"result":["3"]`},
			{`POST /redis/own ["LPUSH","a",1]`, `WRONGTYPE`},
			{`POST /redis/own ["MULTI"]`, `400 `},
			{`POST /redis/own ["BLPOP","q",0]`, `400 `},
			{`POST /redis/own {}`, `400 `},
			{`GET /redis/own/SET//a/b`, `400 `},
			{`POST /redis/missing ["SET","a",1]`, `404 `},
			{`POST /redis/_users ["DBSIZE"]`, `40`},
			{`POST /redis/redis7 ["GET","a"]`, `"result":null`},
			{`POST /redis/split ["SET","a",1]`, `400 `},
			{`POST /redis/split ["GET","a"]`, `400 `},
		} {
			if status, body := sendREST(t, p.URL("fra"), "apikey "+rootKey, c[0]); !strings.Contains(fmt.Sprint(status, " ", body), c[1]) {
				t.Errorf("%s: got %d %s, want %s", c[0], status, body, c[1])
			}
		}
		if status, body := sendREST(t, p.URL("fra"), "Basic cm9vdDpzZWNyZXQ=", "GET /redis/own/DEL/a"); status != 403 {
			t.Errorf("a GET that writes with a password: %d %s", status, body)
		}
	})
}
