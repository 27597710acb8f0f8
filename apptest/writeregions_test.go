package apptest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestWriteMatrixInARegion runs a sample of the cases of TestWriteMatrix on collections in a region: a geo-partition that only
// some locations store. The other locations are called outsiders. Each case, or cell, tests one scenario of a constraint
// (promise) through one API (path) with one kind of write (verb).
func TestWriteMatrixInARegion(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	m := newWriteMatrix(t, sampleCells(t), "eu")
	for _, s := range []situation{{name: "at a stale location", remote: true, durability: "2"}, {name: "cut off", remote: true, cut: true, durability: "local"}} {
		t.Run(s.name, func(t *testing.T) { m.run(t, s) })
	}
	t.Run("the Go client at an outsider", m.routeByClient)
}

// sampleCells chooses, for each write path and constraint, the cell whose verb and scenario have been chosen least often. It
// fails if a verb or scenario is never chosen.
func sampleCells(t *testing.T) (sample []*matrixCell) {
	all, verbs, scenarios := matrixCells(t), map[string]int{}, map[*writeScenario]int{}
	verbOf := func(c *matrixCell) string { return c.path.name + " " + string(c.verb) }
	timesChosen := func(c *matrixCell) int { return min(verbs[verbOf(c)], 1)*len(all) + scenarios[c.scenario] }
	for rest := all; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].path == rest[0].path && rest[n].promise == rest[0].promise {
			n++
		}
		c := slices.MinFunc(rest[:n], func(a, b *matrixCell) int { return timesChosen(a) - timesChosen(b) })
		verbs[verbOf(c)]++
		scenarios[c.scenario]++
		sample, rest = append(sample, c), rest[n:]
	}
	for _, c := range all {
		if verbs[verbOf(c)] == 0 || scenarios[c.scenario] == 0 {
			t.Errorf("the sample lacks the verb or the scenario of %s", c)
		}
	}
	return sample
}

// createRegion creates the region at fra and then adds syd, so that fra is its anchor (membership coordinator).
func (m *writeMatrix) createRegion(t *testing.T) {
	for _, c := range m.cells {
		c.keyPrefix = m.region + ":"
	}
	m.admin(t, "POST", "/regions", object{"name": m.region, "locations": []string{"fra"}})
	m.admin(t, "PATCH", "/regions/"+m.region, object{"locations": []string{"fra", "syd"}})
	until(t, "a copy of the region at syd", func() string {
		if r := m.syd.inRegion(m.region).send("GET", "/mesh", nil); !r.ok() || !strings.Contains(r.body, `"anchor":"fra"`) {
			return r.String()
		}
		return ""
	})
}

// withPlacement adds the placement of the matrix, if it has one, to the spec of a collection or stream.
func (m *writeMatrix) withPlacement(spec object) object {
	if m.region != "" {
		spec["placement"] = object{"here": []string{m.region}}
	}
	return spec
}

func (c restClient) inRegion(name string) restClient {
	if name == "" {
		return c
	}
	return c.with("Selvedge-Region", name)
}

// routeByClient checks that clients which know only fra reach a region at syd that refuses requests through other locations. It
// reuses the matrix's cluster to save time.
func (m *writeMatrix) routeByClient(t *testing.T) {
	m.admin(t, "POST", "/regions", object{"name": "au", "locations": []string{"syd"}})
	m.admin(t, "POST", "/collection", object{"name": "people", "placement": object{"by": "region"}})
	until(t, "the region at syd", func() string {
		if r := m.syd.inRegion("au").send("GET", "/collection/people/count", nil); !r.ok() {
			return r.String()
		}
		return ""
	})
	succeeds := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, o := t.Context(), client.WriteOptions{}
	for key, regional := range map[string]bool{"ana": false, "bob": true} {
		connect := func() *client.Client { // a new client has not learnt the regions
			c, err := client.New(client.Config{URL: url(m.fra.port), APIKey: apiKey, Regional: regional})
			succeeds(c, err)
			t.Cleanup(c.CloseIdle)
			return c.With(client.Levels{Deadline: time.Minute})
		}
		items, err := connect().InsertMany(ctx, "people", []object{{"_key": key, "region": "au"}, {"_key": key, "region": "eu"}}, o)
		if succeeds(items, err); items[0].Key != "au:"+key || items[1].Key != "eu:"+key {
			t.Fatalf("%+v", items)
		}
		succeeds(connect().Get(ctx, "people", "au:"+key, new(object)))
		succeeds(connect().Atomic(ctx, []client.Operation{{Op: "insert", Collection: "people", Document: object{"region": "au"}}}, o))
		tx, err := connect().InRegion("au").Begin(ctx, client.TransactionOptions{})
		succeeds(tx, err)
		succeeds(tx.Update(ctx, "people", "au:"+key, object{"n": 1}, o))
		succeeds(nil, tx.Commit(ctx))
		var found []object
		if succeeds(nil, connect().QueryAll(ctx, client.Query{Text: "FOR p IN people FILTER p.region == 'au' RETURN p", BatchSize: 1}, &found)); len(found) < 2 {
			t.Errorf("the query finds %v", found)
		}
		if _, exists, err := connect().Exists(ctx, "people", "au:"+key); !exists {
			t.Errorf("the document does not exist: %v", err)
		}
	}
}
