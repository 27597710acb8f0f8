package fabric_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// Only the first replica has folded the raise when the field is written again.
func TestRaisedFieldThatMeetsACounterIsWrittenWhole(t *testing.T) {
	t.Parallel()
	for writer := range 3 {
		w := newExpiryWorkload(t, 0, "", false)
		w.all[0].declareRules(`n`)
		w.all[0].must(put(t, "orders", "eu:1", `{"n":10}`))
		w.all[1].declareRules(`n {"type":"counter"}`)
		w.purge()
		w.all[writer].must(write(t, fabric.UpsertPatch, "orders", "eu:1", `{"n":11}`))
		exchange(w.all)
		for _, r := range w.all {
			if got := r.text("orders", "eu:1"); got != `{"n":11}` {
				t.Errorf("after a write at %s, %s has %s", w.all[writer].name, r.name, got)
			}
		}
		if got := w.all[2].definitionOf("orders").Declared.Value().String(); got != `{"n":{"disputed":true,"type":"counter"}}` {
			t.Errorf("the properties show %s", got)
		}
	}
}

// olderIncreasing makes a field of orders increasing without checks, and without the record of its path.
func olderIncreasing(field string) fabric.SchemaChange {
	return fabric.SetProperties("orders", fabric.Properties{Extra: map[string]string{schema.ExtraPromises: `{"invariants":{"increasing":["` + field + `"]}}`}})
}

// Version 0.4.0 records no path, and its users may have counted in such a field ever since.
func TestCounterThatOverruledAnOlderDeclarationKeepsCounting(t *testing.T) {
	t.Parallel()
	w := newExpiryWorkload(t, 0, "", false)
	w.all[0].mustSchema(olderIncreasing("n"))
	w.all[1].declareRules(`n {"type":"counter"}`)
	w.all[1].must(put(t, "orders", "eu:1", `{"n":10}`))
	w.purge()
	for _, r := range w.all {
		r.must(write(t, fabric.UpsertPatch, "orders", "eu:1", `{"n":11}`))
	}
	exchange(w.all)
	if got, overruled := w.all[0].text("orders", "eu:1"), w.all[0].definitionOf("orders").CountOverruled(); got != `{"n":13}` || overruled != 1 {
		t.Errorf("the document is %s, and %d fields are overruled", got, overruled)
	}
}

// The declarations and writes of 0.4.0 can also arrive after its upgrade.
func TestOverruledFieldWarns(t *testing.T) {
	t.Parallel()
	for _, lowest := range []uint32{feature.Oldest, feature.Current} {
		synctest.Test(t, func(t *testing.T) {
			var level atomic.Uint32
			level.Store(lowest)
			f, _ := openWithSilentMember(t, "", &level)
			for _, change := range []fabric.SchemaChange{collectionOf("orders"), declareCRDT(t, "orders", "n", `{"type":"counter"}`)} {
				noError(t, f.SchemaUpdate(t.Context(), change))
			}
			before := f.MayHaveDiverged()
			noError(t, f.SchemaUpdate(t.Context(), olderIncreasing("n")))
			if before || !f.MayHaveDiverged() {
				t.Errorf("level %d: the warning is %t before the contradiction, and %t after it", lowest, before, f.MayHaveDiverged())
			}
		})
	}
}

func TestIncreasingObjectIsRecordedAndStaysOneUnit(t *testing.T) {
	t.Parallel()
	r := newExpiryWorkload(t, 0, "", false).all[0]
	r.declareRules(`n.x`)
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "lots", Type: fabric.DocumentCollection,
		Extra: map[string]string{schema.ExtraPromises: `{"invariants":{"increasing":["n.x"]}}`}}, nil))
	for _, name := range []string{"orders", "lots"} {
		if options := r.definitionOf(name).Extra; options["raisedAt:n"] != "true" {
			t.Errorf("%s has the options %v", name, options)
		}
		if _, err := declareCRDT(t, name, "n.x", `{"type":"max"}`)(r.currentSchema()); fabric.CodeOf(err) != fabric.BadArgument {
			t.Errorf("a rule for the member of %s: %v", name, err)
		}
	}
}

func TestIncreasingFieldThatMeetsAnotherRuleConverges(t *testing.T) {
	t.Parallel()
	rules := []string{`n {"type":"max"}`, `n {"type":"max","by":"x"}`, `n {"type":"max","by":"y"}`, `n {"type":"min"}`, `n {"type":"counter"}`, `n {"type":"counter","min":0}`,
		`n {"type":"set"}`, `n {"type":"multi"}`, `n.x {"type":"counter","scale":2}`, `n.x {"type":"counter","min":0}`, `n.x {"type":"max"}`, `n.y {"type":"min"}`, `n`, `n.y`, `n.x.z`}
	for i, increasing := range []string{`n`, `n.x`, `n.x.z`} {
		for j, other := range rules {
			if increasing == `n.x.z` && other == `n {"type":"counter","min":0}` {
				continue // a rule above the field stays in force, and these replicas cannot ask each other for rights
			}
			t.Run(fmt.Sprint(i, "-", j), func(t *testing.T) {
				t.Parallel()
				for seed := range testsize.Of[uint64](2, 20) {
					w := newExpiryWorkload(t, seed*1000+uint64(i*len(rules)+j), "", false)
					w.all[seed%2].declareRules(increasing)
					w.all[2].declareRules(other)
					for range 3 {
						w.writeNested(30)
						w.purge()
					}
					w.compare()
				}
			})
		}
	}
}

// writeNested is writeRuled with deeper objects and more documents, so that many are written at only one replica.
func (w *expiryWorkload) writeNested(writes int) {
	for range writes {
		r, x, y := w.all[w.rng.IntN(3)], w.rng.IntN(50), w.rng.IntN(50)
		r.wall += int64(w.rng.IntN(20))
		object := fmt.Sprintf(`{"x":%d,"y":%d}`, x, y)
		v := [...]string{object, object, fmt.Sprintf(`{"x":{"z":%d},"y":%d}`, x, y), fmt.Sprint(x), fmt.Sprintf("[%d]", x)}[w.rng.IntN(5)]
		r.write(write(w.t, fabric.UpsertPatch, "orders", fmt.Sprint("eu:", w.rng.IntN(expiryKeys)), `{"n":`+v+`}`))
	}
}
