package client_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/node"
)

// TestFailover stops the first of two real locations while a client uses it. The client reads its earlier writes at the other
// location, and its change feed misses nothing.
func TestFailover(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	places, err := node.ParsePlaces("fra,syd")
	must(t, err)
	dev, err := node.StartDev(ctx, node.DevConfig{Places: places, Port: testport.Take(t, 2), APIKey: "demo.root.secret", Data: t.TempDir(),
		Limits: node.DefaultConfig().Limits})
	must(t, err)
	t.Cleanup(func() { _ = dev.Close(context.Background()) })
	fra, syd := dev.Locations()[0].URL, dev.Locations()[1].URL
	c, err := client.New(client.Config{URL: fra + "," + syd, APIKey: "demo.root.secret", Deadline: 20 * time.Second})
	must(t, err)
	t.Cleanup(c.CloseIdle)
	_, err = c.CreateCollection(ctx, client.CollectionSpec{Name: "c"})
	must(t, err)
	feed := c.Changes(client.FeedConfig{Collection: "c", Since: client.FromStart})
	defer func() { _ = feed.Close() }()
	write := func(key string) {
		t.Helper()
		_, err := c.Insert(ctx, "c", map[string]string{"_key": key}, client.WriteOptions{})
		must(t, err)
	}
	received := map[string]bool{}
	readFeedUntil := func(key string) {
		t.Helper()
		for !received[key] {
			m, err := feed.Next(ctx)
			must(t, err)
			for _, change := range m.Changes {
				received[change.Key] = true
			}
		}
	}
	for i := range 5 {
		write(fmt.Sprint("before", i))
	}
	readFeedUntil("before2") // the others come from the location that takes over
	there, err := c.At(syd)
	must(t, err)
	_, err = there.Get(ctx, "c", "before4", nil) // waits until syd has all writes that fra acknowledged
	must(t, err)

	must(t, dev.Nodes()[0].Close(ctx))
	_, err = c.Get(ctx, "c", "before4", nil)
	must(t, err)
	write("after")
	if c.URL() != syd {
		t.Errorf("the client is at %s", c.URL())
	}
	readFeedUntil("after")
	if len(received) != 6 {
		t.Errorf("the feed delivered %v", received)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
