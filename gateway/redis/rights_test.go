package redis_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestRoles(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra", "secret")
	root := p.as(0, rootKey)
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
		key := p.keyWith(fmt.Sprint("role", i), "{"+c.role+"}")
		t.Log(c.role)
		p.as(0, key).Expect("PING; GET a; SET a 2; KEYS *; DEL a; FLUSHDB", "PONG; "+c.want)
		for _, padding := range []string{"", strings.Repeat(" ", 5000)} { // a long request takes another way
			status, body := p.try("apikey "+key, `POST /redis/redis0 ["SET","a",3]`+padding)
			if allowed := strings.HasPrefix(c.want, "1; OK"); allowed != (status == 200) {
				t.Errorf("%s: %d %s", c.role, status, body)
			}
		}
	}
	c := p.as(0, p.keyWith("writer", "{"+writer+"}"))
	c.Expect("SELECT 1; GET a; SET a 1", "OK; nil; -NOPERM forbidden")
	root.Expect("SELECT 1; SET b 1", "OK; OK")
	c.Expect("SET a 1; MULTI; SET a 2; FLUSHDB; EXEC; GET a", "OK; OK; QUEUED; QUEUED; -NOPERM; 1")
	p.administer(`PUT /role/writer {"collections":{"redis1":["read"]}}`, "")
	c.Expect("GET a; SET a 2; BLPOP q 0", "1; -NOPERM; -NOPERM")
	p.administer("DELETE /key/writer", "")
	c.Expect("GET a; PING", "-NOAUTH; -NOAUTH")
}

func TestTicketsAndPasswords(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra", "secret")
	c := p.as(0, "root secret")
	for range 11 {
		p.dial(0).Expect("AUTH root wrong", "-")
	}
	c.Expect("SET a 1", "OK") // the throttle spares it
	p.dial(0).Expect("AUTH root secret", "-TRYAGAIN")

	p.as(0, p.administer(`POST /ticket {"roles":["read"]}`, "ticket")).Expect("GET a; DEL a", "1; -NOPERM")
	for c = p.dial(0); c.Do("AUTH "+p.administer(`POST /ticket {"roles":["read"],"seconds":1}`, "ticket")) != "OK"; {
	}
	c.Await("GET a; GET a; PING", "-NOAUTH Authentication required.; -NOAUTH Authentication required.; -NOAUTH Authentication required.")
}

func TestTenants(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra", "secret")
	p.administer(`POST /tenant {"name":"acme","passwd":"haystack1"}`, "")
	p.administer(`POST /database {"name":"shop"}`, "")
	p.as(0, rootKey).Expect("SET a system", "OK")
	p.as(0, "shop:apikey "+rootKey).Expect("GET a; SET a shop", "nil; OK")
	p.dial(0).Expect("AUTH shop:acme/root haystack1", "-NOPERM")
	c := p.as(0, "acme/root haystack1")
	c.Expect("GET a; SET a acme; SET b 1", "nil; OK; OK")
	p.as(0, rootKey).Expect("GET a", "system")

	p.administer(`PUT /plan/tiny {"limits":{"stored-bytes":1}}`, "")
	p.administer(`PATCH /tenant/acme {"plan":"tiny"}`, "")
	p.Node("fra").Service().MeasureTenants()
	c.Expect("GET a; SET c 1; DEL b", "acme; -OOM; 1")
}

func TestRESTForm(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, "fra", "secret")
	p.administer(`POST /collection {"name":"own"}`, "")
	p.administer(`POST /collection {"name":"split","placement":{"shardBy":"_key","shards":2}}`, "")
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
		if status, body := p.try("apikey "+rootKey, c[0]); !strings.Contains(fmt.Sprint(status, " ", body), c[1]) {
			t.Errorf("%s: got %d %s, want %s", c[0], status, body, c[1])
		}
	}
	if status, body := p.try("Basic cm9vdDpzZWNyZXQ=", "GET /redis/own/DEL/a"); status != 403 {
		t.Errorf("a GET that writes with a password: %d %s", status, body)
	}
}
