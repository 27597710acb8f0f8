package sim

import (
	"testing"
	"testing/synctest"
	"time"

	sessiontoken "github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

// stableToken waits until all writes at the location p are stable (present at every member), and returns the version vector in
// the session token of a read there.
func (p *place) stableToken(t *testing.T) (rows clock.Vector) {
	t.Helper()
	<-time.After(30 * time.Second) // virtual time, under synctest
	reply := sessiontoken.Reply{Name: sessionFabric, Fabric: p.fabric, Seen: p.fabric.Seen()}
	if stable := p.fabric.Core().Stable(); !stable.Dominates(reply.Seen) {
		t.Fatalf("%s has %s, of which %s is stable", p.name, reply.Seen, stable)
	}
	text := sessiontoken.Append(nil, reply)
	if len(text) == 0 {
		return nil
	}
	rows, _, err := sessiontoken.Parse(string(text), "", sessionFabric)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

// An evicted location must not serve a session that has seen later writes, even though tokens omit stable writes. The test
// evicts a partitioned location, a connected one, and then the anchor (the membership coordinator) that evicted both.
func TestEvictedLocationServesNoNewerSession(t *testing.T) {
	long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// A slowDisk would sleep while holding a mutex, which stops synctest's virtual clock.
		records := recordcache.New(recordCacheBytes, layout.DocumentKeys{})
		c := newCompanyOn(t, 1, func() kv.DB { return memory.New(memory.Options{Records: records}) }, "fra", "syd", "tok", "sao", "nyc")
		fra, syd, tok, sao, nyc := c.places[0], c.places[1], c.places[2], c.places[3], c.places[4]
		if _, err := fra.fabric.CreateCollection(within(t), fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil); err != nil {
			t.Fatal(err)
		}
		if token := tok.stableToken(t); len(token) > 0 {
			t.Errorf("the token is %s without an eviction", token)
		}
		changeMembership := func(by *place, kind member.Kind, target *place, epoch uint16) {
			origin, _ := target.fabric.Membership()
			if err := by.fabric.AppendMember(within(t), member.Change{Kind: kind, Origin: origin, Epoch: epoch}); err != nil {
				t.Fatal(err)
			}
		}
		var evicted []*place
		evict := func(anchor, target *place) {
			changeMembership(anchor, member.Evict, target, 0)
			evicted = append(evicted, target)
			tok.commit(t, "after-"+target.name)
			token := tok.stableToken(t)
			for _, p := range evicted {
				p.expectSessionBlocks(t, token, "after the eviction of "+target.name)
			}
			if has := nyc.fabric.Seen(); len(token) != 1 || !has.Dominates(token) {
				t.Errorf("the token is %s; want one row that is covered by a member's vector %s", token, has)
			}
		}
		c.cut(syd)
		evict(fra, syd)
		evict(fra, sao)
		c.cut(syd, fra)
		changeMembership(tok, member.Anchor, tok, 1)
		evict(tok, fra)
	})
}
