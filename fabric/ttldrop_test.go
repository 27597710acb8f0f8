package fabric_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// The drop of a ttl index removes the expired documents, but not what another location has written to their keys.
func TestDroppedTTLIndexSparesConcurrentWrites(t *testing.T) {
	t.Parallel()
	all := newUserReplicas(t, 1).all
	fra, tok, syd := all[0], all[1], all[2]
	fra.mustSchema(fabric.CreateIndex("users", fabric.IndexSpec{Name: "t", Type: schema.TTL, Fields: []string{"t"}, ExpireAfter: 5}, new(fabric.Index)))
	for _, key := range []string{"inserted", "extended", "expired"} {
		fra.must(put(t, "users", key, `{"old":1,"t":`+itoa(wallBase/1000)+`}`))
	}
	healAndActivate(all)
	tok.must(write(t, fabric.Update, "users", "extended", `{"t":null}`))
	tok.wall += 10_000
	tok.must(write(t, fabric.Insert, "users", "inserted", `{"new":1}`))
	fra.wall += 20_000
	fra.mustSchema(fabric.DropIndex("users", "t", new(fabric.Index)))
	syd.pull(fra, fra.self, 1<<30)
	fra.crash()
	for _, r := range all {
		r.learn(all)
		r.upkeep()
	}
	healAndActivate(all)
	for _, r := range all {
		for key, want := range map[string]string{"inserted": `{"new":1}`, "extended": `{"old":1,"t":null}`, "expired": ""} {
			got, _, _, _ := r.core.Get("users", key, r.wall)
			first, _, _, _ := fra.core.Get("users", key, fra.wall)
			if r.text("users", key) != want || got.Rev() != first.Rev() {
				t.Errorf("%s: %s is %q at %s, want %q at %s", r.name, key, got.Text, got.Rev(), want, first.Rev())
			}
		}
	}
}

func TestDroppedTTLIndexRevivesNothingThatItsLocationHasPurged(t *testing.T) {
	t.Parallel()
	all := newPlanet(t, 1, 2).all
	fra, tok := all[0], all[1]
	fra.must(put(t, "docs", "expired", `{"at":`+itoa(wallBase/1000)+`}`), put(t, "docs", "alive", `{"at":`+itoa(wallBase/1000+100)+`}`))
	exchange(all)
	for _, r := range all {
		r.wall += 10_000
		r.renew()
	}
	fra.learn(all)
	fra.upkeep()
	fra.upkeep()
	fra.mustSchema(fabric.DropIndex("docs", "gone", new(fabric.Index)))
	if fra.definitionOf("docs").Extra[schema.ExtraExpelled] != "" {
		t.Fatal("the document was not purged before the drop")
	}
	exchange(all)
	if tok.text("docs", "expired") != "" || tok.text("docs", "alive") == "" || tok.count("docs") != 1 {
		t.Errorf("the expired document is %q, and the other %q", tok.text("docs", "expired"), tok.text("docs", "alive"))
	}
}

// Most documents expire soon, so that drops meet updates, inserts, folds and the purges of other replicas.
func TestRandomTTLDropsConverge(t *testing.T) {
	t.Parallel()
	seeds := []uint64{550} // of two concurrent drops, the later one becomes stable first
	for seed := range uint64(testsize.Of(40, 300)) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := newPlanet(t, seed, 3)
			dropFrom := 40 + p.rng.IntN(60)
			for step := range dropFrom + 40 {
				for _, r := range p.all {
					r.wall += int64(p.rng.IntN(200))
					r.renew()
				}
				r, other := p.all[p.rng.IntN(3)], p.all[p.rng.IntN(3)]
				_, expires := r.definitionOf("docs").IndexNamed("gone")
				switch n := p.rng.IntN(20); {
				case n < 2 && expires && step >= dropFrom:
					r.mustSchema(fabric.DropIndex("docs", "gone", new(fabric.Index)))
				case n < 5:
					r.write(fabric.NewWrite(fabric.UpsertPatch, "docs", p.key(), p.content(r).With("at", value.Int(r.wall/1000))))
				case n < 7:
					p.document(r)
				case n < 17 && r != other:
					r.pull(other, other.self, 1+p.rng.IntN(20))
				default:
					r.learn(p.all)
					r.upkeep()
				}
			}
			p.finish()
		})
	}
}

func TestExpiriesOfATTLDropKeepOlderVersionsOut(t *testing.T) {
	t.Parallel()
	for level, want := range map[uint32]uint32{0: 0, feature.MergedDefinitions - 1: 0, feature.MergedDefinitions: feature.MergedDefinitions} {
		f := openWithFeatureLevel(t, func() uint32 { return level })
		noError(t, f.AppendMember(t.Context(), secondMember)) // its silence keeps expired documents from being purged
		create(t, f, "c", nil)
		_, _, err := f.CreateIndex(t.Context(), "c", fabric.IndexSpec{Name: "t", Type: schema.TTL, Fields: []string{"t"}})
		noError(t, err)
		commit(t, f, put(t, "c", "expired", `{"t":1}`))
		if _, err := f.DropIndex(t.Context(), "c", "t"); err != nil || f.JoinLevel() != want {
			t.Errorf("at level %d: %v, and a join needs level %d, want %d", level, err, f.JoinLevel(), want)
		}
		noError(t, f.Close())
	}
}
