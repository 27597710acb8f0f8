package node_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

// The requests of a region read its parent, which a move closes and reopens under them.
func TestRegionsServeDuringMoves(t *testing.T) {
	t.Parallel()
	g, outsider := withOtherLocation(t, 0, 1, 2)
	owner := g.awaitOwner(0, 1, 2)
	shop := func(i int) *client.Client { return g.client(i).InFabric("shop") }
	_, err := outsider.Regions().Create(within(t), client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})
	g.must(err)
	_, err = outsider.CreateCollection(within(t), client.CollectionSpec{Name: "people", Placement: &client.Placement{By: "region"}})
	g.must(err)
	_, err = outsider.Insert(within(t), "c", map[string]string{"_key": "pen"}, client.WriteOptions{})
	g.must(err)
	awaitDocuments(t, shop(owner), 1)

	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	var written atomic.Int64
	for i, c := range []*client.Client{shop(0), shop(1), shop(2), outsider} {
		for name, insert := range regionalInserts(t.Context(), c) {
			writers.Go(func() {
				for ctx.Err() == nil {
					if err := insert(); err != nil {
						t.Errorf("%s through client %d: %v", name, i, err)
						stop()
					}
					written.Add(1)
				}
			})
		}
	}
	for _, regionAt := range []int{1, 2, 0} {
		g.moveFabric("shop.eu", (owner+regionAt)%3)
		for _, parentAt := range []int{1, 2, 0} {
			before := written.Load()
			eventually(t, "the writers go on", func() bool { return written.Load() > before+30 || t.Failed() })
			g.moveFabric("shop", (owner+parentAt)%3)
		}
	}
	stop()
	writers.Wait()
	if count, err := shop(owner).Count(within(t), "people"); err != nil || count != written.Load() {
		t.Errorf("%d rows after %d inserts: %v", count, written.Load(), err)
	}
}

// regionalInserts returns ways to insert one row into the region eu.
func regionalInserts(ctx context.Context, c *client.Client) map[string]func() error {
	row := map[string]string{"region": "eu"}
	return map[string]func() error{
		"an insert, after a global one": func() error {
			if _, err := c.Insert(ctx, "c", row, client.WriteOptions{}); err != nil {
				return err
			}
			_, err := c.Insert(ctx, "people", row, client.WriteOptions{})
			return err
		},
		"an array": func() error {
			items, err := c.InsertMany(ctx, "people", []any{row}, client.WriteOptions{})
			if err == nil && items[0].Err != nil {
				return items[0].Err
			}
			return err
		},
		"a query that reads the parent": func() error {
			return c.InRegion("eu").QueryAll(ctx, client.Query{Text: "FOR p IN c FILTER p._key == 'pen' INSERT {region: 'eu'} INTO people"}, new([]any))
		},
	}
}
