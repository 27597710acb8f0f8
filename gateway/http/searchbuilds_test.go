package http_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

// restartBuilds replaces the indexes of the dishes with equal ones that are not built yet.
func (w *world) restartBuilds(f *fabric.Fabric) {
	coll, _ := f.Collection("dishes")
	for _, x := range coll.Indexes {
		_, err := f.DropIndex(w.t.Context(), "dishes", x.Name)
		w.must(err)
		w.must(f.SchemaUpdate(w.t.Context(), fabric.CreateIndex("dishes", x.IndexSpec, new(fabric.Index))))
	}
}

// loseLink drops the index of the menu, as the merge of a concurrent drop does. The repair runs until the result is called.
func (w *world) loseLink(f *fabric.Fabric) (stop func()) {
	catalog := api.SearchCatalog(w.server.Service(), &api.Call{Tenant: "demo", FabricName: api.SystemFabric, Fabric: f})
	menu, err := catalog.View(w.t.Context(), "menu")
	w.must(err)
	_, err = f.DropIndex(w.t.Context(), "dishes", menu.Links[0].Index)
	w.must(err)
	var repair sync.WaitGroup
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	repair.Go(func() { catalog.Maintain(ctx, env.RealClock(), func(err error) { w.t.Error(err) }) })
	return func() {
		cancel()
		repair.Wait()
	}
}

// A transaction must get the same answers, scores included, whether or not the indexes were built when it began.
func TestTransactionSearchesAnIndexThatIsBeingBuilt(t *testing.T) {
	t.Parallel()
	ownWrites := []string{`FOR d IN dishes FILTER d.n == 4 UPDATE d WITH {text: "pizza soup", v: [0, 2]} IN dishes`,
		`INSERT {_key: "own", n: 7, v: [0, 0.1], text: "my pizza", in: "eu"} INTO dishes`, `FOR d IN dishes FILTER d.n == 0 REMOVE d IN dishes`}
	for name, c := range map[string]struct {
		placement, builder string
		header, writes     []string
		added              int
	}{
		"global":               {"", api.SystemFabric, nil, ownWrites, 5000}, // more than one batch to take back
		"shards":               {inShards, api.SystemFabric, nil, nil, 2},
		"region":               {`,"placement":{"by":"in"}`, region.FabricName(api.SystemFabric, "eu"), euRegionHeader, ownWrites, 2},
		"global from a region": {"", api.SystemFabric, euRegionHeader, nil, 2},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newRegionWorld(t)
				w.createMenu(c.placement)
				restricted := w.caller("ann", `{"rows":{"dishes":"d.n != 5"}}`)
				begin := func(header ...string) []string {
					reply := w.good(201, "POST", base+"/transaction/begin", `{"collections":{}}`, header...)
					return slices.Concat(header, []string{transactionHeader, field(t, reply, "result.id").Str()})
				}
				built := [][]string{begin(c.header...), begin(slices.Concat(c.header, restricted)...)}
				w.restartBuilds(w.fabric(c.builder))
				building := [][]string{begin(c.header...), begin(slices.Concat(c.header, restricted)...)}
				if c.placement != inShards { // the transaction has no snapshot of them
					w.rowsOf(fmt.Sprintf(`FOR i IN 1..%d INSERT {n: 9, v: [0, 0], text: "pizza pizza", in: "eu"} INTO dishes`, c.added))
					w.rowsOf(`FOR d IN dishes FILTER d.in == "eu" AND d.n == 0 REMOVE d IN dishes`)
					w.rowsOf(`FOR d IN dishes FILTER d.in == "eu" AND d.n == 2 UPDATE d WITH {text: "pizza", v: [0, 0.5]} IN dishes`)
				}
				for _, query := range slices.Concat([]string{"RETURN 1"}, c.writes) {
					w.rowsOf(query, building[0]...)
					w.rowsOf(query, built[0]...)
					for i := range built {
						for _, search := range []string{bestDishes, nearDishes, onMenu} {
							if got, want := w.rowsOf(search, building[i]...), w.rowsOf(search, built[i]...); got != want || want == "[]" {
								t.Errorf("after %s, caller %d: %s gives %s, want %s", query, i, search, got, want)
							}
						}
					}
				}
			})
		})
	}
}

func TestSearchOfAnUnbuiltIndexCountsAsARead(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.createMenu("")
		for _, status := range []int{200, 409} {
			w.restartBuilds(w.fabric(api.SystemFabric))
			id := w.openTransaction()
			w.rowsOf(onMenu, transactionHeader, id)
			w.good(202, "POST", base+"/document/drinks", `{}`, transactionHeader, id)
			if status == 409 {
				w.good(202, "POST", base+"/document/dishes", `{"text":"another pizza"}`)
			}
			w.good(status, "PUT", base+"/transaction/"+id, "")
		}
	})
}

func TestTransactionDoesNotWaitForADroppedIndex(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.createMenu("")
		w.restartBuilds(w.fabric(api.SystemFabric))
		id := w.openTransaction()
		w.good(200, "DELETE", base+"/view/menu", "")
		began := time.Now() // virtual
		w.bad(503, 30014, "POST", base+"/cursor", fmt.Sprintf(`{"query":%q}`, onMenu), transactionHeader, id, deadlineHeader, "30s")
		if time.Since(began) > 10*time.Second {
			t.Error("the search has waited for its deadline")
		}
	})
}

func TestSearchWaitsForALostLink(t *testing.T) {
	t.Parallel()
	for name, placement := range map[string]string{"global": "", "shards": inShards} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) { checkLostLink(t, placement) })
		})
	}
}

func checkLostLink(t *testing.T, placement string) {
	w := newRegionWorld(t)
	w.createMenu(placement)
	restricted := w.caller("ann", `{"rows":{"dishes":"d.n >= 0"}}`)
	w.deploy("find", fmt.Sprintf(`export default (_, db) => db.query(%q)`, onMenu), "")
	for route, search := range map[string]func() string{
		"query":    func() string { return w.rowsOf(onMenu) },
		"row rule": func() string { return w.rowsOf(onMenu, restricted...) },
		"function": func() string {
			return w.good(200, "POST", base+"/functions/find/call", `{}`, deadlineHeader, "30s").String()
		},
		"transaction": func() string { return w.rowsOf(onMenu, transactionHeader, w.openTransaction()) },
	} {
		func() {
			defer w.loseLink(w.fabric(api.SystemFabric))()
			w.bad(503, 30014, "POST", base+"/cursor", fmt.Sprintf(`{"query":%q}`, onMenu), deadlineHeader, "1s")
			expectParts(t, route+": "+search(), `[{"n":0},{"n":1},{"n":5}]`)
		}()
	}
}
