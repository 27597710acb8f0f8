package fabric_test

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// openWithSilentMember returns a fabric or region with a second member that acknowledges nothing, and its warnings.
func openWithSilentMember(t *testing.T, region string, level *atomic.Uint32) (*fabric.Fabric, chan string) {
	return addSilentMember(t, configOf(1), region, level)
}

func addSilentMember(t *testing.T, cfg fabric.Config, region string, level *atomic.Uint32) (*fabric.Fabric, chan string) {
	warnings := make(chan string, 10)
	cfg.DB, cfg.Scope.Region, cfg.Feature = autoSyncDB{memory.New(memory.Options{})}, region, level.Load
	cfg.OnDivergenceRisk = func(warning string) { warnings <- warning }
	f, err := fabric.Open(cfg)
	noError(t, err)
	t.Cleanup(func() { noError(t, f.Close()) })
	noError(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here"}))
	noError(t, f.AppendMember(t.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "there", Address: "there:1"}))
	return f, warnings
}

func TestReferenceAfterAnIndexDropIsRefusedBesideAnOlderVersion(t *testing.T) {
	t.Parallel()
	for placement, code := range map[string]fabric.Code{"": fabric.Overloaded, `{"here":["eu"]}`: fabric.UpgradeNeeded} {
		for _, older := range []uint32{0, feature.Repairs - 1} {
			synctest.Test(t, func(t *testing.T) {
				var level atomic.Uint32
				level.Store(older)
				f, _ := openWithSilentMember(t, "", &level)
				update := func(change fabric.SchemaChange) error { return f.SchemaUpdate(t.Context(), change) }
				for _, name := range []string{"countries", "orders", "people"} {
					extra := map[string]string{}
					if placement != "" {
						extra[schema.ExtraPlacement] = placement
					}
					noError(t, update(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: extra}, nil)))
				}
				// An older version drops a ttl index as this one drops any other.
				noError(t, update(fabric.CreateIndex("countries", fabric.IndexSpec{Name: "t", Type: schema.Persistent, Fields: []string{"at"}}, new(fabric.Index))))
				noError(t, update(changeReferences("people", "country->countries")))
				noError(t, update(fabric.DropIndex("countries", "t", new(fabric.Index))))
				refer := changeReferences("orders", "country->countries")
				if err := update(refer); fabric.CodeOf(err) != code || !strings.Contains(err.Error(), "upgrade") {
					t.Errorf("with the placement %q at the level %d: %v", placement, older, err)
				}
				if placement == "" {
					f.SetStable(f.Seen())
				} else {
					level.Store(feature.Repairs)
				}
				noError(t, update(refer))
			})
		}
	}
}

func TestUnheardMemberOfAnUpgradedPlanetIsNotOlder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var planetLevel, unknown atomic.Uint32
		planetLevel.Store(feature.Repairs)
		cfg := configOf(1)
		cfg.System, _ = openWithSilentMember(t, "", &planetLevel)
		f, _ := addSilentMember(t, cfg, "", &unknown)
		extra := map[string]string{schema.ExtraPlacement: `{"here":["eu"]}`}
		for _, change := range []fabric.SchemaChange{
			fabric.CreateCollection(fabric.CollectionSpec{Name: "countries", Type: fabric.DocumentCollection, Extra: extra}, nil),
			fabric.CreateCollection(fabric.CollectionSpec{Name: "orders", Type: fabric.DocumentCollection, Extra: extra}, nil),
			fabric.CreateIndex("countries", fabric.IndexSpec{Name: "t", Type: schema.Persistent, Fields: []string{"at"}}, new(fabric.Index)),
			fabric.DropIndex("countries", "t", new(fabric.Index)),
			changeReferences("orders", "country->countries"),
		} {
			noError(t, f.SchemaUpdate(t.Context(), change))
		}
		if f.MayHaveDiverged() {
			t.Error("the fabric warns of an older version")
		}
	})
}

func TestRegionWarnsOfDeclarationsThatAnOlderVersionMergesDifferently(t *testing.T) {
	t.Parallel()
	refer := changeReferences("orders", "country->countries")
	maxBy := func(by string) fabric.SchemaChange {
		return declareCRDT(t, "orders", "n", `{"type":"max","by":"`+by+`"}`)
	}
	for name, c := range map[string]struct {
		changes    []fabric.SchemaChange
		concurrent fabric.SchemaChange
		want       string
	}{
		"parents expire":  {[]fabric.SchemaChange{expiryOf("countries")}, refer, "contradicts a ttl index"},
		"children expire": {[]fabric.SchemaChange{refer}, expiryOf("orders"), "contradicts a ttl index"},
		"drop":            {[]fabric.SchemaChange{expiryOf("countries"), fabric.DropIndex("countries", "t", new(fabric.Index))}, refer, "follows the drop"},
		"rules":           {[]fabric.SchemaChange{maxBy("y")}, maxBy("x"), "concurrent merge rules"},
		"harmless":        {[]fabric.SchemaChange{maxBy("y")}, refer, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := newExpiryWorkload(t, 0, "", true)
			var copies []fabric.SchemaChange
			addCopy := func() {
				copies = append(copies, fabric.CopyDefinitions(slices.Collect(maps.Values(maps.Collect(w.definers[0].currentSchema().Definitions())))))
			}
			w.definers[1].mustSchema(c.concurrent)
			for _, change := range c.changes {
				w.definers[0].mustSchema(change)
				addCopy()
			}
			w.shareDefinitions()
			addCopy()
			for _, lowest := range []uint32{0, feature.Repairs - 1, feature.Repairs} {
				synctest.Test(t, func(t *testing.T) {
					var level atomic.Uint32
					level.Store(lowest)
					f, warnings := openWithSilentMember(t, "eu", &level)
					for _, change := range copies {
						noError(t, f.SchemaUpdate(t.Context(), change))
					}
					warns := c.want != "" && lowest < feature.Repairs
					if f.MayHaveDiverged() != warns || warns != (len(warnings) == 1) || warns && !strings.Contains(<-warnings, c.want) {
						t.Errorf("at the level %d: may have diverged: %v", lowest, f.MayHaveDiverged())
					}
					level.Store(feature.Repairs - 1) // as after a restart, the contradiction is older than the knowledge
					time.Sleep(10 * time.Second)
					if strings.HasSuffix(name, "expire") && !f.MayHaveDiverged() {
						t.Error("no warning of a stored contradiction")
					}
				})
			}
		})
	}
}
