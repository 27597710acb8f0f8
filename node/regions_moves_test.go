package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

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
	_, err = outsider.CreateCollection(within(t), client.CollectionSpec{Name: "carts", Placement: &client.Placement{ShardBy: "region", Shards: 2}})
	g.must(err)
	_, err = outsider.Insert(within(t), "c", map[string]string{"_key": "pen", "region": "eu"}, client.WriteOptions{})
	g.must(err)
	awaitDocuments(t, shop(owner), 1)

	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	var written atomic.Int64
	for i, c := range []*client.Client{shop(0), shop(1), shop(2), outsider, endUserOf(g, owner)} {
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
	checkLongReadOutlivesItsParent(g, (owner+1)%3, owner)
}

// checkLongReadOutlivesItsParent moves the parent away while an end user's read of the region waits for the rest of its body.
func checkLongReadOutlivesItsParent(g *machineGroup, from, to int) {
	_, err := g.client(from).InFabric("shop").Insert(within(g.t), "people", map[string]string{"_key": "ann", "region": "eu"}, client.WriteOptions{})
	g.must(err)
	g.moveFabric("shop.eu", from)
	g.moveFabric("shop", from)
	body, upload := io.Pipe()
	defer upload.Close()
	hr, err := http.NewRequestWithContext(within(g.t), "PUT", "http://"+g.configs[from].HTTP.Listen+"/_fabric/shop/_api/document/people?onlyget=true", body)
	g.must(err)
	hr.Header = http.Header{"Authorization": {"bearer " + endUserToken(g, from)}, "Selvedge-Region": {"eu"}, "Expect": {"100-continue"}}
	answer := make(chan string, 1)
	go func() {
		reply, err := (&http.Transport{ExpectContinueTimeout: time.Minute, DisableKeepAlives: true}).RoundTrip(hr)
		if err != nil {
			answer <- err.Error()
			return
		}
		defer reply.Body.Close()
		text, _ := io.ReadAll(reply.Body)
		answer <- string(text)
	}()
	_, err = io.WriteString(upload, `["eu:ann"`) // returns when the request has been authorised
	g.must(err)
	g.moveFabric("shop", to)
	_, err = io.WriteString(upload, `]`)
	g.must(errors.Join(err, upload.Close()))
	if got := <-answer; !strings.Contains(got, `"_key":"eu:ann"`) {
		g.t.Errorf("the read got %s", got)
	}
}

// regionalInserts returns ways to insert one row into the region eu.
func regionalInserts(ctx context.Context, c *client.Client) map[string]func() error {
	row := map[string]string{"region": "eu"}
	return map[string]func() error{
		"an insert, after a global and a sharded one": func() error {
			for _, collection := range []string{"c", "carts", "people"} {
				if _, err := c.Insert(ctx, collection, row, client.WriteOptions{}); err != nil {
					return err
				}
			}
			return nil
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

// endUserOf returns a client whose ticket and row rule make each request read the parent.
func endUserOf(g *machineGroup, machine int) *client.Client {
	c, err := client.New(client.Config{URL: "http://" + g.configs[machine].HTTP.Listen, Token: endUserToken(g, machine), Fabric: "shop", Retries: -1})
	g.must(err)
	g.t.Cleanup(c.CloseIdle)
	return c
}

func endUserToken(g *machineGroup, machine int) string {
	var role client.Role
	g.must(json.Unmarshal([]byte(`{"name":"local","collections":{"c":["read","write"],"carts":["read","write"],"people":["read","write"]},
		"rows":{"people":"d.region IN @regions"},"memberships":{"regions":{"collection":"c","where":{"_key":"@user"},"select":"region"}}}`), &role))
	admin := g.client(machine).InFabric("shop")
	_, err := admin.SetRole(within(g.t), role)
	g.must(err)
	ticket, err := admin.Ticket(within(g.t), client.TicketRequest{Roles: []string{"local"}, Attributes: map[string]any{"user": "pen"}})
	g.must(err)
	return ticket.Token
}
