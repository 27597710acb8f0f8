package dispatchtest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/redistest"
)

// The protocol of Redis expresses none of the commands of Client. So it has scripts of its own, for the same places and faults.

// newRedisDataset has only credentials, because the first write creates a database.
func newRedisDataset(t *testing.T, n *tenant) *dataset {
	t.Helper()
	d := &dataset{tenant: n, gateway: Gateway{Name: "redis"}, logins: map[caller]Login{}}
	n.administer(t, shop, `PUT /role/clerk_redis `+strings.ReplaceAll(clerkRole, docs, "redis0"))
	for who, roles := range map[caller]string{admin: "", reader: `,"roles":["read"]`, clerk: `,"roles":["clerk_redis"]`} {
		key := n.administer(t, shop, fmt.Sprintf(`POST /key {"keyid":"%s_redis"%s}`, who, roles))
		d.logins[who] = Login{APIKey: field(key, "key").Str()}
	}
	return d
}

func (d *dataset) dialRedis(t *testing.T, who caller, address string) *redistest.Client {
	t.Helper()
	c := redistest.Dial(t, address)
	c.Expect("AUTH shop:apikey "+d.logins[who].APIKey, "OK")
	return c
}

// checkRedis checks results, refusals, usage and the audit log. A move ends a watch, so its transaction may then fail.
func (d *dataset) checkRedis(t *testing.T, address string, moving bool) {
	c, other := d.dialRedis(t, admin, address), d.dialRedis(t, admin, address)
	before := d.usage()
	c.Expect("GET a", "nil")
	c.Expect("SET a 1", "OK")
	c.Expect("MULTI; INCR a; LPUSH a x; GET a; EXEC", "OK; QUEUED; QUEUED; QUEUED; [2 -WRONGTYPE Operation against a key holding the wrong kind of value 2]")
	if got, want := d.usage(), (usage{reads: before.reads + 1, writes: before.writes + 2, queries: before.queries}); got != want {
		t.Errorf("usage went from %+v to %+v, want %+v", before, got, want)
	}
	c.Expect("WATCH a", "OK")
	other.Expect("INCR a; GET a", "3; 3")
	c.Expect("MULTI; SET a 0; EXEC; GET a", "OK; QUEUED; nil; 3")
	if !moving {
		c.Expect("WATCH a; MULTI; INCR a; EXEC", "OK; OK; QUEUED; [4]")
	}
	c.Block("BLPOP queue 0")
	other.Expect("RPUSH queue job", "1")
	if got := c.Receive(); got != "[queue job]" {
		t.Errorf("BLPOP: got %s", got)
	}
	readOnly := d.dialRedis(t, reader, address)
	readOnly.Expect("EXISTS a queue", "1")
	readOnly.Expect("SET a 0", "-NOPERM")
	d.dialRedis(t, clerk, address).Expect("GET a", "-NOPERM")
	c.Expect("AUTH shop:apikey "+d.logins[admin].APIKey+"0; AUTH nowhere:apikey "+d.logins[admin].APIKey, "-WRONGPASS; -NOPERM")
	c.Expect("FLUSHDB; DBSIZE", "OK; 0")
	entry := func(who caller, operation, outcome string) auditEntry {
		return auditEntry{string(who) + "_redis", operation, shop, "redis0", outcome, true}
	}
	must(t, d.checkAuditLog(auditLog{entry(admin, "createCollection", "done"): 1, entry(admin, "truncateCollection", "done"): 1,
		entry(reader, "runRedis", "refused"): 1, entry(clerk, "readRedis", "refused"): 1,
		{"admin_redis", "connectRedis", "nowhere", "", "refused", true}: 1}))
}

// redisLostReply checks that a follower sends a read again, and no write.
func redisLostReply(t *testing.T, d *dataset) {
	d.awaitReplication(t)
	_, followers := ownerAndFollowers(d.planet, home)
	c, loss := d.dialRedis(t, admin, addressOf(d.planet, home, followers[0])), dispatch.ErrInDoubt
	d.seams.nextReply.Store(&loss)
	if got := c.Do("INCR a"); !strings.HasPrefix(got, "-ERR") || !strings.Contains(got, "may have taken effect") {
		t.Errorf("a write without a reply: got %s", got)
	}
	d.seams.nextReply.Store(&loss)
	c.Expect("GET a", "1")
}

// redisTakeover deposes the owner before a read is answered. The read runs again, a watch counts as changed, and a pop keeps waiting.
func redisTakeover(t *testing.T, d *dataset) {
	d.awaitReplication(t)
	owner, followers := ownerAndFollowers(d.planet, home)
	dial := func(machine string) *redistest.Client {
		return d.dialRedis(t, admin, addressOf(d.planet, home, machine))
	}
	atOwner, survivor, watcher, consumer := dial(owner), dial(followers[0]), dial(followers[1]), dial(followers[1])
	watcher.Expect("SET a 1; WATCH b", "OK; OK")
	paused, release := context.WithCancel(t.Context())
	defer release()
	reached := d.pauseAtFence(paused)
	atOwner.Send("GET a")
	<-reached
	consumer.Block("BLPOP queue 0")
	heal := isolate(d.planet, owner)
	defer heal()
	awaitService(d.planet, followers[0])
	survivor.Await("SET a 2", "OK")
	heal()
	release()
	survivor.Expect("RPUSH queue job", "1")
	if got := atOwner.Receive() + " " + consumer.Receive(); got != "2 [queue job]" {
		t.Errorf("got %s", got)
	}
	watcher.Expect("MULTI; SET b 1; EXEC", "OK; QUEUED; nil")
}
