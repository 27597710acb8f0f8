package fabric_test

import (
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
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

func TestTTLIndexIsDroppedOnlyWithKnownVersions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for level, want := range map[uint32]fabric.Code{0: fabric.UpgradeNeeded, feature.MergedDefinitions - 1: ""} {
			f := openWithFeatureLevel(t, func() uint32 { return level })
			create(t, f, "c", nil)
			if _, _, err := f.CreateIndex(t.Context(), "c", fabric.IndexSpec{Name: "t", Type: schema.TTL, Fields: []string{"t"}}); err != nil {
				t.Error(err)
			}
			if _, err := f.DropIndex(t.Context(), "c", "t"); fabric.CodeOf(err) != want {
				t.Errorf("level %d: %v, want %q", level, err, want)
			}
			if err := f.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}
