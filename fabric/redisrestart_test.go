package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

func TestContentOfAnExtendedKeyCanBeRestoredAfterARestart(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		before, extension, restart, read, want string
		lost                                   int
	}{
		{"HSET k a 1 b 2", "PEXPIRE k 90000", "HSET k c 3", "HMGET k a b c", "[1 2 3]", 2},
		{"HSET k a 1 b 2", "PERSIST k;HSET k a 5", "HSET k c 3", "HMGET k a b c", "[5 2 3]", 1},
		{"FILL k 1100", "PERSIST k", "SADD k new", "SCARD k", "1101", 1100},
		{"INCRBY k 7", "PERSIST k;INCR k", "INCR k", "GET k", "2", 1},               // the record has the earlier count
		{"HSET k a 1", "HSET k b 2", "HSET k c 3", "EXISTS k", "0", 0},              // it has only repeated the expiry
		{"SET k a", "SET k b EX 90", "SET k b EX 90", "GET k", "b", 0},              // it has replaced the content
		{"FILL k 1100;SET j 1", "EXPIRE j 90", "SADD k a;DEL j", "SCARD k", "1", 0}, // DEL means to remove
	} {
		p := newRedisPlanet(t, 1, 2)
		a, b := p.all[0], p.all[1]
		a.redis(c.before + ";PEXPIRE k 500")
		replicateAndMaintain(p.all)
		a.redis(c.extension)
		b.wall += 1000
		b.redis(c.restart)
		p.finish()
		records, _, err := a.core.Conflicts("", "", 2000)
		if noError(t, err); len(records) != c.lost {
			t.Errorf("%s against %s: %d conflicts, want %d", c.extension, c.restart, len(records), c.lost)
		}
		var writes []fabric.Write
		for _, r := range records {
			if r.Reason != "expired" {
				t.Fatalf("%s against %s: the reason is %q", c.extension, c.restart, r.Reason)
			}
			if _, exists, _, err := a.core.Get("r", r.Key, a.wall); err == nil && !exists {
				writes = append(writes, fabric.NewWrite(fabric.Insert, "r", r.Key, r.Lost.Value))
			}
		}
		if len(writes) > 0 {
			a.must(writes...)
		}
		if got := a.redis(c.read); got != c.want {
			t.Errorf("%s against %s: %s gives %s, want %s", c.extension, c.restart, c.read, got, c.want)
		}
	}
}

func TestSalvagedRestartSparesAnExtendedKey(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	survivor, evicted := p.all[0], p.all[1]
	survivor.redis("HSET kept a 1 n 5;PEXPIRE kept 500;FILL large 1100;PEXPIRE large 500")
	replicateAndMaintain(p.all)
	replicateAndMaintain(p.all)
	end := survivor.core.VisibleVector().At(evicted.self)
	survivor.redis("PERSIST kept;PERSIST large")
	evicted.wall += 1000
	evicted.redis("HSET kept b 2;HINCRBY kept n 1;SADD large new")
	current, replay := evictAfter(t, p, end)
	noError(t, replay(t.Context()))
	if got := mustRedis(t, current, "r", "HMGET kept a b n;TTL kept;SCARD large"); got != "[1 2 6] -1 1101" {
		t.Errorf("the keys are %s", got)
	}
}
