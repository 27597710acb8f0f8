package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// commit writes one document at the location p, and returns the version vector of the client's session afterwards.
func (p *place) commit(t *testing.T, key string) clock.Vector {
	t.Helper()
	r, err := p.fabric.Commit(within(t), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, "c", key, parse(`{}`))}})
	if err != nil {
		t.Fatal(err)
	}
	return r.Vector
}

// expectSessionBlocks checks that resuming a session with the version vector seen times out: p neither has those writes nor reports them as lost.
func (p *place) expectSessionBlocks(t *testing.T, seen clock.Vector, why string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if r, err := p.fabric.Resume(ctx, seen); fabric.CodeOf(err) != fabric.Timeout || len(r.Lost) > 0 {
		t.Errorf("%s, %s: lost %v, %v; want it to wait", p.name, why, r.Lost, err)
	}
}

// TestSessionsSurviveEviction evicts two locations that have acknowledged but unreplicated writes. A session that has seen
// those writes waits while they can still arrive, is told once that they are lost, and then continues.
func TestSessionsSurviveEviction(t *testing.T) {
	t.Parallel()
	c := newCompany(t, 1, "fra", "syd", "tok", "sao")
	fra, syd, tok, sao := c.places[0], c.places[1], c.places[2], c.places[3]
	if _, err := fra.fabric.CreateCollection(within(t), fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection}, nil); err != nil {
		t.Fatal(err)
	}
	kept := fra.commit(t, "before")
	for _, p := range c.places {
		if err := p.fabric.Await(within(t), kept); err != nil {
			t.Fatal(err)
		}
	}
	feed, err := syd.fabric.Changes(fabric.Token{}, "c")
	if err != nil {
		t.Fatal(err)
	}
	kept = kept.Max(syd.commit(t, "shared"))
	for _, p := range c.places {
		if err := p.fabric.Await(within(t), kept); err != nil {
			t.Fatal(err)
		}
	}
	c.cut(syd, sao, tok) // isolates these locations
	seen := kept.Max(syd.commit(t, "lost-at-syd")).Max(sao.commit(t, "lost-at-sao"))
	var last fabric.Message
	for len(last.Changes) == 0 || last.Changes[0].Key != "lost-at-syd" {
		if last, err = feed.Next(within(t)); err != nil {
			t.Fatal(err)
		}
	}
	fra.expectSessionBlocks(t, seen, "before the eviction")
	for _, p := range []*place{syd, sao} {
		if err := fra.fabric.AppendMember(within(t), member.Change{Kind: member.Evict, Origin: p.fabric.Core().Self()}); err != nil {
			t.Fatal(err)
		}
	}
	fra.expectSessionBlocks(t, seen, "which knows of the eviction but not yet where the evicted logs end")
	tok.expectSessionBlocks(t, seen, "which has not heard of the eviction")
	c.cut(syd, sao) // reconnects tok, so that the evictions can complete
	for _, p := range []*place{fra, tok} {
		r, err := p.fabric.Resume(within(t), seen)
		slices.Sort(r.Lost)
		if err != nil || !slices.Equal(r.Lost, []string{"sao", "syd"}) || !r.Seen.Dominates(kept) || r.Seen.Dominates(seen) {
			t.Errorf("%s: lost %v, seen %s of %s and then %s, %v", p.name, r.Lost, r.Seen, kept, seen, err)
		}
		if again, err := p.fabric.Resume(within(t), r.Seen); err != nil || len(again.Lost) > 0 || !again.Seen.Equal(r.Seen) {
			t.Errorf("%s, after the loss was reported: lost %v, %v", p.name, again.Lost, err)
		}
		if _, err := p.fabric.Changes(last.Token, "c"); fabric.CodeOf(err) != fabric.HistoryGone {
			t.Errorf("%s resumes a feed whose reader has seen lost writes: %v", p.name, err)
		}
	}
	// The evicted location still has its own writes, so it reports no loss.
	if r, err := syd.fabric.Resume(within(t), seen.Without(sao.fabric.Core().Self())); err != nil || len(r.Lost) > 0 {
		t.Errorf("syd: lost %v, %v", r.Lost, err)
	}
}
