package client_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// TestFailover stops the first of two locations while a client uses it. The client reads its earlier writes at the other
// location, and its change feed misses nothing.
func TestFailover(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "syd")
		p.Settle("_system")
		ctx := p.Ctx()
		fra, syd := p.URL("fra"), p.URL("syd")
		c, err := client.New(client.Config{URL: fra + "," + syd, APIKey: testplanet.Key, Deadline: 20 * time.Second})
		p.Must(err)
		t.Cleanup(c.CloseIdle)
		_, err = c.CreateCollection(ctx, client.CollectionSpec{Name: "c"})
		p.Must(err)
		feed := c.Changes(client.FeedConfig{Collection: "c", Since: client.FromStart})
		defer func() { _ = feed.Close() }()
		write := func(key string) {
			t.Helper()
			_, err := c.Insert(ctx, "c", map[string]string{"_key": key}, client.WriteOptions{})
			p.Must(err)
		}
		received := map[string]bool{}
		readFeedUntil := func(key string) {
			t.Helper()
			for !received[key] {
				m, err := feed.Next(ctx)
				p.Must(err)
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
		p.Must(err)
		_, err = there.Get(ctx, "c", "before4", nil) // waits until syd has all writes that fra acknowledged
		p.Must(err)

		p.Stop("fra")
		_, err = c.Get(ctx, "c", "before4", nil)
		p.Must(err)
		write("after")
		if c.URL() != syd {
			t.Errorf("the client is at %s", c.URL())
		}
		readFeedUntil("after")
		if len(received) != 6 {
			t.Errorf("the feed delivered %v", received)
		}
	})
}
