package fabric_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// declareRules declares merge rules of orders at a replica. Each is "FIELD JSON", or only the name of an increasing field.
func (r *replica) declareRules(rules string) {
	for rule := range strings.SplitSeq(rules, "; ") {
		if field, declaration, typed := strings.Cut(rule, " "); typed {
			r.mustSchema(declareCRDT(r.t, "orders", field, declaration))
		} else {
			noError(r.t, r.declare("orders", "false", `{"increasing":["`+field+`"]}`))
		}
	}
}

// writeRuled writes values of all kinds at all replicas, which refuse those that do not fit their rule.
func (w *expiryWorkload) writeRuled(writes int) {
	for range writes {
		r, x, y := w.all[w.rng.IntN(3)], w.rng.IntN(50), w.rng.IntN(50)
		r.wall += int64(w.rng.IntN(20))
		object := fmt.Sprintf(`{"x":%d,"y":%d}`, x, y)
		v := [...]string{object, object, fmt.Sprint(x), fmt.Sprintf("[%d]", x)}[w.rng.IntN(4)]
		r.write(write(w.t, fabric.UpsertPatch, "orders", fmt.Sprint("eu:", w.rng.IntN(4)), `{"n":`+v+`}`))
	}
	exchange(w.all)
}

// Only the first replica folds the writes under one rule before the region copies a concurrent one.
func TestLateMergeRuleInARegionConverges(t *testing.T) {
	t.Parallel()
	rules := []string{`n {"type":"max","by":"x"}`, `n {"type":"max","by":"y"}`, `n {"type":"min"}`, `n {"type":"counter"}`, `n {"type":"counter","scale":2}`,
		`n {"type":"set"}`, `n.x {"type":"counter","scale":2}`, `n.x {"type":"max"}`, `n`, `n.x`, `n.y`, `n {"type":"max","by":"y"}; n.y`}
	for i, first := range rules {
		for j, late := range rules {
			t.Run(fmt.Sprint(i, "-", j), func(t *testing.T) {
				t.Parallel()
				for seed := range testsize.Of[uint64](1, 10) {
					w := newExpiryWorkload(t, seed*1000+uint64(i*len(rules)+j), "", true)
					w.definers[2].declareRules(late)
					for rule := range strings.SplitSeq(first, "; ") {
						w.definers[0].declareRules(rule)
						if w.copyDefinitions(0); (i+j+int(seed))%4 == 0 { // the region gets the rules concurrently
							w.copyDefinitions(2)
							w.writeRuled(4)
						}
						exchange(w.all)
						w.writeRuled(20)
					}
					w.purge()
					w.copyDefinitions(2)
					w.compare()
					w.writeRuled(20)
					w.compare()
				}
			})
		}
	}
}

func TestRegionShowsAFieldByItsFirstRule(t *testing.T) {
	t.Parallel()
	w := newExpiryWorkload(t, 0, "", true)
	w.definers[2].declareRules(`n {"type":"max","by":"x"}`)
	w.define(0, declareCRDT(t, "orders", "n", `{"type":"max","by":"y"}`))
	exchange(w.all)
	w.all[0].must(put(t, "orders", "eu:1", `{"n":{"x":1,"y":2}}`))
	w.all[1].must(put(t, "orders", "eu:1", `{"n":{"x":2,"y":1}}`))
	w.purge()
	w.copyDefinitions(2)
	exchange(w.all)
	for _, r := range w.all {
		orders := r.definitionOf("orders")
		if got := r.text("orders", "eu:1"); got != `{"n":{"x":1,"y":2}}` || !orders.KeepsFirstRules || orders.Extra[`region:firstRule:{"n":{"by":"y","type":"max"}}`] == "" {
			t.Errorf("%s has %s, and the options %v", r.name, got, orders.Extra)
		}
	}
}
