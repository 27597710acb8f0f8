package fabric_test

import (
	"fmt"
	"maps"
	"math"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// revisionMirror is a reader that keeps the revisions of the documents in "r" from a feed.
type revisionMirror struct {
	token   string
	revs    map[string]string
	expired int
}

func newRevisionMirror() *revisionMirror {
	return &revisionMirror{token: "start", revs: map[string]string{}}
}

// check reads the feed of a replica after its upkeep, and compares the result with the other ways to read.
func (m *revisionMirror) check(r *replica) (documents int) {
	r.t.Helper()
	r.upkeep()
	m.read(r, math.MaxInt)
	return m.compare(r)
}

// read takes some messages of the feed.
func (m *revisionMirror) read(r *replica, messages int) {
	r.t.Helper()
	feed, err := r.core.Changes(mustToken(r.t, m.token), "r")
	noError(r.t, err)
	for range messages {
		message, found, err := feed.Poll()
		if noError(r.t, err); !found {
			m.token = feed.ResumeToken().String()
			return
		}
		m.token = message.Token.String()
		for _, ch := range message.Changes {
			if m.revs[ch.Key] = ch.Rev; ch.Type != "write" {
				delete(m.revs, ch.Key)
			}
			if ch.Type == "expire" {
				m.expired++
			}
		}
	}
}

func (m *revisionMirror) compare(r *replica) (documents int) {
	r.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	listed := map[string]string{}
	noError(r.t, v.Each("r", "", false, func(d fabric.Document) bool { listed[d.Key] = d.Rev(); return true }))
	if !maps.Equal(m.revs, listed) || r.count("r") != int64(len(listed)) {
		r.t.Fatalf("%s: the feed leaves %d documents, %d are listed and %d counted", r.name, len(m.revs), len(listed), r.count("r"))
	}
	return len(listed)
}

func TestReadersDropExpiredKeysDuringAPartition(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		elsewhere, here string
		healed          int
	}{
		{"SET other 1 PX 1", "SET s v PX 600", 1},
		{"PEXPIRE big 90000", "SET s v PX 600", 602},
		{"PERSIST big;PERSIST s", "GET s", 603},
		{"SADD big late", "GET s", 1},
		{"DEL big;SADD big new", "GET s", 2},
		{"PEXPIRE big 700", "GET s", 1},
		{"HSET lasting a 1;PEXPIRE lasting 100", "HSET lasting b 2", 1},
	} {
		p, mirror := newRedisPlanet(t, 1, 2), newRevisionMirror()
		a, b := p.all[0], p.all[1]
		a.redis("SET kept v;SET s v PX 500;FILL big 600;PEXPIRE big 500")
		exchange(p.all)
		b.redis(c.elsewhere)
		a.redis(c.here)
		a.wall += 1000
		if shown := mirror.check(a); shown > 2 || mirror.expired != 602 {
			t.Errorf("%s: %d documents show in the partition, after %d expiries", c.elsewhere, shown, mirror.expired)
		}
		exchange(p.all)
		if shown := mirror.check(a); shown != c.healed {
			t.Errorf("%s: %d documents show after the partition, want %d", c.elsewhere, shown, c.healed)
		}
	}
}

func TestDocumentOfAnExpiredKeyIsAbsent(t *testing.T) {
	t.Parallel()
	a := newRedisPlanet(t, 1, 2).all[0]
	a.redis("HSET h f v;PEXPIRE h 500")
	a.wall += 1000
	v := a.core.NewView(a.wall)
	defer func() { _ = v.Close() }()
	for _, names := range []rediskey.Names{{Key: "h", Type: rediskey.String}, {Key: "h", Type: rediskey.Hash, Member: "f"}} {
		key := string(names.ID().AppendKey(nil))
		_, inView, errView := v.Get("r", key)
		_, found, _, err := a.core.Get("r", key, a.wall)
		if inView || found || errView != nil || err != nil {
			t.Errorf("%v is found in a view: %t, %v; without one: %t, %v", names, inView, errView, found, err)
		}
		if _, err := a.try(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, "r", key, value.Value{})}}); fabric.CodeOf(err) != fabric.NotFound {
			t.Errorf("the removal of %v: %v", names, err)
		}
	}
}

func TestFeedThatMovesGetsTheMembersOfAnExtendedKey(t *testing.T) {
	t.Parallel()
	p, mirror := newRedisPlanet(t, 1, 2), newRevisionMirror()
	a, b := p.all[0], p.all[1]
	a.redis("HSET h a 1 b 2;PEXPIRE h 500;SADD s m;PEXPIRE s 500")
	exchange(p.all)
	a.redis("PEXPIRE h 90000;PEXPIRE s 600")
	a.wall, b.wall = a.wall+1000, b.wall+1000
	if atB, atA := mirror.check(b), mirror.check(a); atB != 0 || atA != 3 {
		t.Errorf("the reader has %d documents, and then %d", atB, atA)
	}
}

func TestFeedThatMovesAmidExpiriesGetsTheMembersOfAnExtendedKey(t *testing.T) {
	t.Parallel()
	p, mirror := newRedisPlanet(t, 1, 2), newRevisionMirror()
	a, b := p.all[0], p.all[1]
	a.redis("FILL big 600;PEXPIRE big 500")
	exchange(p.all)
	mirror.check(b)
	a.wall += 300
	a.redis("PEXPIRE big 90000")
	a.upkeep()
	a.wall, b.wall = a.wall+700, b.wall+1000
	b.upkeep()
	if mirror.read(b, 1); mirror.expired == 0 || mirror.expired > 600 {
		t.Fatalf("the first message has %d expiries", mirror.expired)
	}
	if shown := mirror.check(a); shown != 601 {
		t.Errorf("the reader has %d documents", shown)
	}
}

func TestReaderBesideASlowExtensionGetsTheMembers(t *testing.T) {
	t.Parallel()
	a, mirror := newRedisPlanet(t, 1, 2).all[0], newRevisionMirror()
	a.redis("HSET h a 1 b 2;PEXPIRE h 5000")
	mirror.check(a)
	a.redis("PEXPIRE h 90000")
	a.wall += 6000
	clear(mirror.revs) // a snapshot at this time, before the extension was visible
	if shown := mirror.check(a); shown != 3 {
		t.Errorf("the reader has %d documents", shown)
	}
}

func TestFeedsFollowRandomRedisKeys(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Of(6, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := newRedisPlanet(t, 2*seed+1, 3)
			mirrors := []*revisionMirror{newRevisionMirror(), newRevisionMirror(), newRevisionMirror()}
			for i := range 200 {
				if p.redisStep(); i%4 == 0 {
					r := p.all[i/4%3]
					r.redis("PEXPIRE " + p.key() + " 400")
					mirrors[i/4%3].check(r)
				}
			}
		})
	}
}
