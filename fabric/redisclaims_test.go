package fabric_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func TestDuplicatePopsAndLocksAreReported(t *testing.T) {
	t.Parallel()
	long := "x" + strings.Repeat("é", 100)
	for _, c := range []struct{ before, earlier, later, shows string }{
		{"RPUSH k x y", "LPOP k", "LPOP k", `"value":"x"`},
		{"RPUSH k " + long, "RPOP k", "RPOPLPUSH k busy", `"value":"` + long[:127] + `"`},
		{"ZADD k 1 a 2 b", "ZPOPMIN k", "ZPOPMIN k 2", `"member":"a"`},
		{"SADD k a", "SPOP k", "SPOP k", `"member":"a"`},
		{"SET j 1", "SET k a NX", "SET k b NX", `"value":"a"`},
		{"SET j 1", "SETNX k a", "SETNX k a", `"value":"a"`},
		{"SET j 1", "SET k a NX|DEL k", "SET k b NX|DEL k", `"key":"k"`},
		{"RPUSH k x y", "LPOP k", "RPOP k", ""},
		{"SET j 1", "SET k 0 NX|INCR k", "SET k 0 NX|INCR k", ""},
		{"RPUSH k x y", "LREM k 1 x", "DEL k", ""},
		{"SET k a NX|DEL k", "SET j 1 NX", "SET k b NX|DEL k|SET k c NX", ""},
		{"ZADD k 1 a|ZPOPMIN k", "SET j 1", "ZADD k 1 a;ZPOPMIN k", ""},
		{"FILL k 1100", "SET j 1", "SPOP k 1100", ""},
	} {
		p := newRedisPlanet(t, 1, 2)
		run := func(r *replica, scripts string) {
			for script := range strings.SplitSeq(scripts, "|") {
				r.redis(script)
			}
		}
		run(p.all[0], c.before)
		exchange(p.all)
		run(p.all[0], c.earlier)
		p.all[1].wall += 10
		run(p.all[1], c.later)
		p.finish()
		for _, r := range p.all {
			records, _, err := r.core.Conflicts("", "", 10)
			noError(t, err)
			if len(records) != min(len(c.shows), 1) {
				t.Errorf("%s against %s: %s has %d conflicts", c.earlier, c.later, r.name, len(records))
			}
			for _, record := range records {
				sides := string(value.AppendJSON(value.AppendJSON(nil, record.Kept.Value), record.Lost.Value))
				if !strings.HasPrefix(record.Reason, "duplicate: ") || !strings.Contains(sides, c.shows) {
					t.Errorf("%s against %s: %s reports %q with %s", c.earlier, c.later, r.name, record.Reason, sides)
				}
			}
		}
	}
}

func TestSalvageReportsADuplicatePop(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	p.all[0].redis("RPUSH jobs a b c")
	replicateAndMaintain(p.all)
	end := p.all[0].core.VisibleVector().At(p.all[1].self)
	p.all[0].redis("LPOP jobs")
	p.all[1].redis("LPOP jobs 2")
	current, replay := evictAfter(t, p, end)
	noError(t, replay(t.Context()))
	records, _, err := current.Conflicts(t.Context(), "", "", 10)
	if got := mustRedis(t, current, "r", "LRANGE jobs 0 -1"); got != "[c]" || err != nil || len(records) != 1 ||
		!strings.Contains(string(value.AppendJSON(nil, records[0].Lost.Value)), `"value":"a"`) {
		t.Errorf("the list is %s, and the conflicts are %v; %v", got, records, err)
	}
}

// decide runs commands as a script that changes the key k.
func (r *replica) decide(script string) {
	r.writeKeys(func(tx *fabric.KeyTx) error {
		tx.Claim("k", rediskey.None, "", "")
		runScript(tx, script)
		return nil
	})
	r.seal()
	r.sync()
}

func TestConcurrentDecisionsAreReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		before, one, other string
		records            int
	}{
		{"SET j 1", "HSET k a 1", "HSET k b 1", 1},
		{"SET j 1", "SET k a", "SET k b", 2}, // the lost value has its own record
		{"SADD k a b", "SREM k a", "SREM k b", 1},
		{"FILL k 1100", "DEL k", "SADD k new;DEL k", 1},
		{"SADD k a", "SREM k a", "SADD k b;SREM k b", 0},
	} {
		p := newRedisPlanet(t, 1, 3)
		p.all[0].decide(c.before)
		replicateAndMaintain(p.all)
		p.all[0].decide(c.one)
		p.all[1].decide(c.other)
		p.finish()
		p.all[2].decide("DEL k;SADD k later")
		p.finish()
		for _, r := range p.all {
			records, _, err := r.core.Conflicts("", "", 10)
			if noError(t, err); len(records) != c.records {
				t.Errorf("%s against %s: %s has the conflicts %v", c.one, c.other, r.name, records)
			}
		}
	}
}
