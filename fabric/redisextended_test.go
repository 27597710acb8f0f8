package fabric_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
)

func TestSalvageReportsTheContentOfAnExtendedKey(t *testing.T) {
	t.Parallel()
	const far = " 9000000000" // in Unix seconds, after the real time by which the salvage runs
	large := strings.Repeat("x", 400_000)
	for _, c := range []struct {
		before, evicted, survivor, read, want string
		lost                                  int
		resumes                               bool
	}{
		{before: "HSET k a 1 b 2;PEXPIRE k 500", evicted: "PERSIST k;HSET k c 3", read: "HMGET k a b c;TTL k", want: "[1 2 3] -1", lost: 2},
		{before: "SET k v PX 500", evicted: "EXPIREAT k" + far, read: "GET k;EXPIRETIME k", want: "v" + far, lost: 1, resumes: true},
		{before: "SET k 7 PX 500", evicted: "INCR k;PERSIST k", read: "GET k", want: "8", lost: 1},
		{before: "RPUSH k a b;PEXPIRE k 500", evicted: "PERSIST k", survivor: "RPUSH k c", read: "LLEN k", want: "3", lost: 2},
		{before: strings.ReplaceAll("HSET k a # b # c # d #;PEXPIRE k 500", "#", large), evicted: "PERSIST k", read: "HLEN k", want: "4", lost: 4},
		{before: "SET k v PX 500", evicted: "PERSIST k;DEL k", read: "EXISTS k", want: "0"},
		{before: "SET k v PX 500", evicted: "SET k w", read: "GET k", want: "w"},
		{before: "SADD k a;EXPIREAT k" + far, evicted: "PERSIST k", read: "SCARD k;TTL k", want: "1 -1", resumes: true},
		{before: "SET k 1 EXAT" + far, evicted: "INCR k", survivor: "INCR k", read: "GET k", want: "3"},
	} {
		t.Run(c.evicted, func(t *testing.T) {
			t.Parallel()
			old, current, end := evictAndExpire(t, c.before, c.evicted)
			if c.survivor != "" {
				mustRedis(t, current, "r", c.survivor)
			}
			recommit := newRecommit(current)
			noError(t, old.EachUnsent(end, func(stamp clock.Stamp, record []byte) error {
				if c.resumes {
					recommit = newRecommit(current)
				}
				_, err := recommit.ReplayEntry(t.Context(), stamp, record)
				return err
			}))
			records, _, err := current.Conflicts(t.Context(), "", "", 10)
			if noError(t, err); len(records) != c.lost {
				t.Errorf("%d conflicts, want %d", len(records), c.lost)
			}
			for _, r := range records {
				_, err := current.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, "r", r.Key, r.Lost.Value)}})
				noError(t, err)
			}
			if got := mustRedis(t, current, "r", c.read); got != c.want {
				t.Errorf("%s gives %s, want %s", c.read, got, c.want)
			}
		})
	}
}

// evictAndExpire evicts a location with some unsent commands. The other one then removes the keys that expire within seconds.
func evictAndExpire(t *testing.T, before, unsent string) (old, current *fabric.Fabric, end clock.Time) {
	p := newRedisPlanet(t, 1, 2)
	survivor, evicted := p.all[0], p.all[1]
	survivor.redis(before)
	replicateAndMaintain(p.all)
	replicateAndMaintain(p.all)
	end = survivor.core.VisibleVector().At(evicted.self)
	evicted.redis(unsent)
	for _, change := range []member.Change{{Kind: member.Evict, Origin: evicted.self}, {Kind: member.End, Origin: evicted.self, Epoch: survivor.core.Members().Epoch(), End: end}} {
		survivor.do(func() error { _, err := survivor.core.AppendMember(change, survivor.wall); return err })
	}
	survivor.wall += 5000
	replicateAndMaintain(p.all[:1])
	survivor.removeExpiredKeys()
	return openRunning(t, evicted.moveToPebble(), configOf(3)), openRunning(t, survivor.moveToPebble(), configOf(3)), end
}
