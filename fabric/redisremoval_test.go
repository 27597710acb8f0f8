package fabric_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/value"
)

// Members that all locations have seen are removed without a merge, and a whole tree without its leaves.
func TestRemovalByPrefixOfStableAndRecentMembers(t *testing.T) {
	t.Parallel()
	const size = 3000 // the trees have three levels
	var scored, elements strings.Builder
	for i := range size {
		fmt.Fprintf(&scored, " %d m%d", i%7, i)
		fmt.Fprintf(&elements, " m%d", i)
	}
	fill := "ZADD z" + scored.String() + ";RPUSH l" + elements.String() + ";SET s v;EXPIRE z 1000"
	cases := []struct{ remover, other, want string }{
		{"DEL z l s", "GET s", "0 [] []"},
		{"FLUSHDB", "GET s", "0 [] []"},
		{"ZADD z 9 recent;RPUSH l recent|DEL z l;ZADD z 1 m1;RPUSH l again", "GET s", "3 [m1] [again]"},
		{"FLUSHDB", "ZINCRBY z 1 m5;ZADD z 2 new;LSET l 7 changed", "2 [m5 new] [changed]"},
		{"DEL z l s", "ZINCRBY z 1 m5;ZADD z 2 new;LSET l 7 changed", "2 [m5 new] [changed]"},
	}
	for i, c := range slices.Repeat(cases, 2) {
		p := newRedisPlanet(t, uint64(i/len(cases)), 2) // with the first seed the store deletes ranges
		a, b := p.all[0], p.all[1]
		a.mustSchema(fabric.CreateIndex("r", fabric.IndexSpec{Name: "by_score", Type: "persistent", Fields: []string{"score"}}, &fabric.Index{}))
		a.redis(fill)
		replicateAndMaintain(p.all)
		replicateAndMaintain(p.all)
		b.redis(c.other)
		for script := range strings.SplitSeq(c.remover, "|") {
			a.writeKeys(func(tx *fabric.KeyTx) error { runScript(tx, script); return nil })
		}
		a.pull(b, b.self, 100) // a merge in the same group must see the removal
		a.do(func() error { return nil })
		p.finish()
		for _, r := range p.all {
			if r.checkKeys(); r.redis("DBSIZE;ZRANGE z 0 -1;LRANGE l 0 -1") != c.want {
				t.Errorf("%s against %s: %s has %.200s, want %s", c.remover, c.other, r.name, r.redis("DBSIZE;ZRANGE z 0 -1;LRANGE l 0 -1"), c.want)
			}
			coll := r.collectionNamed("r")
			if left := r.bytesInSpace(layout.NewKeys(3).RedisSpace(coll.Number)); left > 1000 {
				t.Errorf("%s: the index of %s keeps %d bytes", c.remover, r.name, left)
			}
		}
	}
}

func TestSalvagedRemovalSparesAnEarlierIncrementThatItHadNotSeen(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	survivor, evicted := p.all[0], p.all[1]
	evicted.redis("SET stable 1")
	replicateAndMaintain(p.all)
	replicateAndMaintain(p.all)
	survivor.redis("INCRBY n 10;INCRBY m 10;INCRBY again 10;INCRBY expiring 10;INCRBY plain 10")
	evicted.wall += 10
	evicted.redis("INCR n;INCR m;SET text a;INCR again;INCR expiring;INCR plain")
	evicted.redis("DEL again")
	survivor.pull(evicted, evicted.self, 100)
	end := survivor.core.VisibleVector().At(evicted.self)
	evicted.redis("DEL n text stable;INCR m")
	evicted.wall += 10
	evicted.redis("DEL m;SET again 5;EXPIRE expiring 100")
	evicted.redis("DEL expiring")
	evicted.must(fabric.NewWrite(fabric.Remove, "r", string(rediskey.ID{Key: rediskey.DigestOf("plain"), Type: rediskey.String}.AppendKey(nil)), value.Null()))
	current, replay := evictAfter(t, p, end)
	noError(t, replay(t.Context()))
	conflicts, _, err := current.Conflicts(t.Context(), "", "", 10)
	if got := mustRedis(t, current, "r", "MGET n m again expiring plain text stable"); got != "[11 12 10 11 11 nil nil]" || len(conflicts) != 5 || err != nil {
		t.Errorf("the keys are %s, with %d conflicts; %v", got, len(conflicts), err)
	}
}

// The EXPIRE is left out, so the document has no trace of it when the DEL is repeated.
func TestResumedSalvageSparesAnIncrementThatItHadNotSeen(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	survivor, evicted := p.all[0], p.all[1]
	survivor.redis("INCRBY n 10")
	evicted.wall += 10
	evicted.redis("INCR n")
	survivor.pull(evicted, evicted.self, 100)
	end := survivor.core.VisibleVector().At(evicted.self)
	for _, command := range []string{"EXPIRE n 100", "DEL n"} {
		evicted.wall += 10
		evicted.redis(command)
	}
	old, current := evictSecond(t, p, end)
	noError(t, old.EachUnsent(end, func(stamp clock.Stamp, record []byte) error {
		_, err := newRecommit(current).ReplayEntry(t.Context(), stamp, record)
		return err
	}))
	conflicts, _, err := current.Conflicts(t.Context(), "", "", 10)
	if got := mustRedis(t, current, "r", "GET n"); got != "11" || len(conflicts) != 1 || err != nil {
		t.Errorf("the counter is %s, with %d conflicts; %v", got, len(conflicts), err)
	}
}

func newRecommit(f *fabric.Fabric) *fabric.Recommit {
	return &fabric.Recommit{Fabric: f, IsSystemCollection: func(name string) bool { return strings.HasPrefix(name, "_") }}
}

// evictSecond evicts the second location, of which the first has the log up to end.
func evictSecond(t *testing.T, p *planet, end clock.Time) (old, current *fabric.Fabric) {
	survivor, evicted := p.all[0], p.all[1]
	for _, change := range []member.Change{{Kind: member.Evict, Origin: evicted.self}, {Kind: member.End, Origin: evicted.self, Epoch: survivor.core.Members().Epoch(), End: end}} {
		survivor.do(func() error { _, err := survivor.core.AppendMember(change, survivor.wall); return err })
	}
	replicateAndMaintain(p.all[:1])
	return openRunning(t, evicted.moveToPebble(), configOf(3)), openRunning(t, survivor.moveToPebble(), configOf(3))
}

// evictAfter is evictSecond. replay salvages the rest of the log, as after a restart.
func evictAfter(t *testing.T, p *planet, end clock.Time) (current *fabric.Fabric, replay func(context.Context) error) {
	old, current := evictSecond(t, p, end)
	return current, func(ctx context.Context) error {
		recommit := newRecommit(current)
		return old.EachUnsent(end, func(stamp clock.Stamp, record []byte) error {
			_, err := recommit.ReplayEntry(ctx, stamp, record)
			return err
		})
	}
}

func TestInterruptedSalvageOfALargeRemovalTakesAllMembers(t *testing.T) {
	t.Parallel()
	p := newRedisPlanet(t, 1, 2)
	p.all[1].redis("FILL s 1100")
	replicateAndMaintain(p.all)
	end := p.all[0].core.VisibleVector().At(p.all[1].self)
	p.all[1].redis("DEL s")
	current, replay := evictAfter(t, p, end)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	removed := 0
	stop := current.Observers().Add(func(r *changelog.Record) {
		if removed += len(r.Transactions); removed >= 300 {
			interrupt()
		}
	})
	err := replay(ctx)
	if stop(); err == nil {
		t.Fatal("the first attempt has ended")
	}
	noError(t, replay(t.Context()))
	if got := mustRedis(t, current, "r", "SCARD s"); got != "0" {
		t.Errorf("%s members are left", got)
	}
}
