package apply

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
)

// Fragments of application definitions. A region is a subset of a fabric's locations, and a placed collection stores each row in one region.
const (
	regionEU     = `"regions":{"eu":{"locations":["fra"]}}`
	placedA      = `"collections":{"a":{"placement":{"by":"region"},"events":true}}`
	placedInEU   = regionEU + "," + placedA
	shardedCarts = `"collections":{"carts":{"placement":{"shardBy":"user","shards":2}}}`
)

func migrationOf(query string) string {
	return `,"migrations":[{"name":"m","language":"c8ql","code":"` + query + `"}]`
}

func newThreeLocationFixture(t testing.TB) *fixture {
	w := newFixture(t)
	w.others = []string{"lon", "nyc"}
	return w
}

// The plan of an apply states where a change of a region copies, deletes or exposes data.
func TestPlanWarnsAboutRegionalDataMovement(t *testing.T) {
	t.Parallel()
	w := newThreeLocationFixture(t)
	w.must(errorOf(w.apply(w.declare("{" + placedInEU + "}"))))
	before := w.pull()
	for _, c := range []struct{ settings, want string }{
		{`["fra","nyc"]`, "copied to nyc"},
		{`["lon"]`, "deleted at fra"},
		{`["fra"],"outside":"forward"`, "pass through locations outside"},
		{`["fra"],"outside":"aggregates","public":["a.city"]`, "a.city may now leave"},
		{`["fra"],"public":["b.city"]`, "b.city is public, but"},
	} {
		d := w.diff(w.declare(`{"regions":{"eu":{"locations":` + c.settings + `}},` + placedA + `}`))
		if len(d.Problems) > 0 || !strings.Contains(string(encode(d.Changes)), c.want) || !equalJSON(before, w.pull()) {
			t.Errorf("%s: %s", c.settings, encode(d))
		}
	}
}

// A sharded collection implies one region per shard, here s1of2 and s2of2. A definition may therefore omit them without
// dropping them, and the definition that pull reads back lists only the shard whose settings are not the default.
func TestImpliedShards(t *testing.T) {
	t.Parallel()
	w := newThreeLocationFixture(t)
	w.must(errorOf(w.apply(w.declare(`{"regions":{"s1of2":{"locations":["lon"],"outside":"forward"}},` + shardedCarts + `}`))))
	w.wantUnchanged(w.declare("{" + shardedCarts + "}"))
	if s, pulled := w.status(), sortedKeys(w.pull().Regions); len(s.Drift)+len(s.Unmanaged) > 0 || !slices.Equal(pulled, []string{"s1of2"}) {
		t.Errorf("%s, and the pull has %v", encode(s), pulled)
	}
}

// An apply plans again in each request, and assumes that an existing placed collection has rows. It must remember those that it
// has just created, or it would refuse their TTL index and shorter retention as destructive.
func TestContinuedApplyKnowsItsPlacedCollectionsAreEmpty(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	r := w.declare("{" + regionEU + `,"collections":{"a":{"placement":{"here":["eu"]},"events":true,"indexes":[{"type":"ttl","fields":["at"]}]}},
		"materialized":{"m":{"query":"FOR d IN a COLLECT n = d.n WITH COUNT INTO c RETURN {n, c}","indexes":[{"fields":["n"]}]}},
		"streams":{"a:events":{"retention":"1h"}},"functions":{"f":{"code":"x","stream":"a:events"}},"queries":{"q":{"query":"FOR d IN a RETURN d"}}}`)
	w.must(errorOf(w.apply(r, oneStepPerRequest)))
	w.wantUnchanged(r)

	w.regions.reset(nil) // as after a drop with force
	if changes, err := w.apply(r); err != nil || fmt.Sprint(changes) != "[create region eu]" {
		t.Errorf("%v: %v", changes, err)
	}
}

// The regions of the fixture answer without running a batch, which must neither finish the migration nor repeat forever.
func TestMigrationFailsIfItsRegionRunsNothing(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	_, err := w.apply(w.declare("{" + placedInEU + migrationOf(`RETURN DOCUMENT(CONCAT('a/eu:', RAND()))`) + "}"))
	if !strings.Contains(fmt.Sprint(err), "has run no batch") || slices.ContainsFunc(w.status().Migrations, func(m MigrationStatus) bool { return m.Done }) {
		t.Errorf("%v, with %v", err, w.status().Migrations)
	}
}

// The stored record of the last apply has format 2 only if it uses regions, because older versions cannot read that format.
func TestRecordWithRegions(t *testing.T) {
	t.Parallel()
	const sample = `{"format":2,"version":"ab","contents":{` + regionEU + `,"collections":{"a":{"placement":{"by":"region"}}}},` +
		`"managed":[{"kind":"collection","name":"a"},{"kind":"region","name":"eu"}],"newlyPlaced":["a"]}`
	if r, err := decodeRecord([]byte(sample)); err != nil || string(encode(r)) != sample {
		t.Errorf("%s: %v", encode(r), err)
	}
	w := newFixture(t)
	for i, text := range []string{`"collections":{"b":{}}`, regionEU + `,"collections":{"b":{}}`} {
		w.must(errorOf(w.apply(w.declare("{" + text + "}"))))
		if r, err := loadRecord(w.fabric); err != nil || r.Format != i+1 {
			t.Errorf("%s has the format %d: %v", text, r.Format, err)
		}
	}
}

func isGeneratedShard(name string, _ definition.Region) bool { return strings.HasSuffix(name, "of2") }

// unsyncedJoin is a location that has admitted nyc to its fabric, and has not synced that yet. It is also evicting lon.
type unsyncedJoin struct{ *scratchLocation }

func (l unsyncedJoin) MeshState(_, _ string) (api.MeshState, error) {
	return api.MeshState{Location: l.self.Name, Anchor: l.self.Name,
		Locations: []api.Location{l.self, {Name: "nyc", State: "down"}, {Name: "lon", State: "evicting"}}}, nil
}

func TestRegionAtALocationThatHasJustJoined(t *testing.T) {
	t.Parallel()
	w, machine := newThreeLocationFixture(t), env.Real()
	w.service.Close()
	w.start(unsyncedJoin{w.scratchLocation}, api.Config{Env: machine, Functions: &dryRunRunner{},
		Queries: query.New(query.Config{Clock: machine.Clock, Random: machine.Rand})})
	w.must(errorOf(w.apply(w.declare(`{"regions":{"us":{"locations":["nyc"]}},` + shardedCarts + `}`))))
	if d := w.diff(w.declare(`{"regions":{"us":{"locations":["lon"]}},` + shardedCarts + `}`)); len(d.Problems) == 0 {
		t.Errorf("a region can move to a location that is being evicted: %s", encode(d))
	}
}
