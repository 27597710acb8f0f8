package fabric_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
)

func TestBestScoreHoldsInEveryOrderOfArrival(t *testing.T) {
	t.Parallel()
	commands := []string{"ZADD z GT 100 m", "ZADD z GT 50 m", "ZADD z 70 m", "ZREM z m", "ZINCRBY z 0.5 m"}
	for seed := range uint64(8) {
		p := newRedisPlanet(t, seed, len(commands))
		p.all[0].redis("ZADD z 1 m")
		replicateAndMaintain(p.all)
		for i, at := range p.rng.Perm(len(commands)) {
			p.all[at].wall += int64(10 * i)
			p.all[at].redis(commands[at])
		}
		for _, r := range p.all {
			for _, from := range p.rng.Perm(len(commands)) {
				r.pull(p.all[from], p.all[from].self, 100)
				r.learn(p.all)
				r.upkeep()
			}
		}
		p.finish()
		for _, r := range p.all {
			if got := r.redis("ZSCORE z m"); got != "100.5" {
				t.Errorf("seed %d: the score at %s is %s", seed, r.name, got)
			}
		}
		replicateAndMaintain(p.all)
		p.all[1].redis("ZADD z 2 m") // it has seen the best score, which is folded
		if p.finish(); p.all[0].redis("ZSCORE z m") != "2" {
			t.Errorf("seed %d: the best score has survived a later write", seed)
		}
	}
}

func TestSalvageKeepsTheBestScore(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	w.onBoth(func(f *fabric.Fabric) { create(t, f, "r", nil) })
	mustRedis(t, w.evicted, "r", "GET nothing")
	after := w.evicted.Seen().Newest()
	mustRedis(t, w.evicted, "r", "ZADD high GT 100 a 10 b 100 c;ZINCRBY high 1 c;ZADD low LT 1 a")
	mustRedis(t, w.evicted, "r", "ZADD high GT 200 a")
	mustRedis(t, w.survivor, "r", "ZADD high GT 150 a 50 b 50 c;ZADD low LT 5 a")
	w.recommitAfter(after)
	if got := mustRedis(t, w.survivor, "r", "ZMSCORE high a b c;ZSCORE low a"); got != "[200 50 101] 1" {
		t.Errorf("the scores are %s", got)
	}
	if got := w.conflicts(); strings.Contains(got, "written since") {
		t.Errorf("the conflicts are %s", got)
	}
}

// The previous release refuses a change with a flag that it does not know.
func TestKeyChangesHaveTheirOldFormBesideAnOlderMember(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	r := p.all[0]
	r.redis("HSET h f v;PEXPIRE h 10;RPUSH l a")
	r.mixed, r.wall = true, r.wall+20
	r.crash()
	prepared, err := r.core.PrepareKeys("r", r.wall, func(tx *fabric.KeyTx) error {
		runScript(tx, "ZADD z GT 1 m;HSET h g v;LPOP l;SET lock a NX")
		return nil
	})
	noError(t, err)
	changes, err := codec.DecodeChanges(prepared.Body)
	if noError(t, err); len(changes) < 4 {
		t.Fatalf("four commands have %d changes", len(changes))
	}
	for _, ch := range changes {
		c := *ch.Ops[0].Key
		old := rediskey.Change{Names: c.Names, Clear: c.Clear, ClearExpiry: c.ClearExpiry, HasValue: c.HasValue, Value: c.Value, ExpiresMs: c.ExpiresMs}
		if c != old {
			t.Errorf("the log has %+v", c)
		}
	}
}
