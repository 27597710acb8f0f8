package client_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/node"
)

// TestNearest starts a client at a location that lacks the fabric. The client must find the nearest location that holds it, and
// fail over to the other holder when that one stops.
func TestNearest(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	places, err := node.ParsePlaces("fra,syd,tok")
	must(t, err)
	dev, err := node.StartDev(ctx, node.DevConfig{Places: places, Port: testport.Take(t, 3), APIKey: "demo.root.secret", Data: t.TempDir(),
		Limits: node.DefaultConfig().Limits})
	must(t, err)
	t.Cleanup(func() { _ = dev.Close(context.Background()) })
	fra, syd, tok := dev.Locations()[0].URL, dev.Locations()[1].URL, dev.Locations()[2].URL
	first, err := client.New(client.Config{URL: fra, APIKey: "demo.root.secret"})
	must(t, err)
	t.Cleanup(first.CloseIdle)
	must(t, first.CreateFabric(ctx, "shop", "fra", "syd"))

	cfg := client.Config{URL: tok, APIKey: "demo.root.secret", Fabric: "shop"}
	atTok, err := client.New(cfg)
	must(t, err)
	t.Cleanup(atTok.CloseIdle)
	melbourne := client.Position{Latitude: -37.8, Longitude: 145}
	list, err := atTok.Nearest(ctx, &melbourne)
	// The test waits until tok has heard of the fabric and of both holders, and syd has copied it.
	for client.NumOf(err) == client.NumFabricNotFound || err == nil && len(list) < 2 || slices.ContainsFunc(list, func(l client.NearLocation) bool { return l.Copying }) {
		list, err = atTok.Nearest(ctx, &melbourne)
	}
	must(t, err)
	if len(list) != 2 || list[0].Name != "syd" || list[1].Name != "fra" || list[0].URL != syd || list[0].Milliseconds > 20 || list[1].Milliseconds < 200 {
		t.Fatalf("from Melbourne: %+v", list)
	}
	measured, err := client.Connect(ctx, cfg, nil)
	must(t, err)
	t.Cleanup(measured.CloseIdle)
	if at := measured.URL(); at != fra && at != syd {
		t.Errorf("the fastest one is %s", at)
	}

	c, err := client.Connect(ctx, cfg, &melbourne)
	must(t, err)
	t.Cleanup(c.CloseIdle)
	if c.URL() != syd {
		t.Errorf("the client is at %s", c.URL())
	}
	must(t, dev.Nodes()[1].Close(ctx))
	_, err = c.Collections(ctx, false)
	must(t, err)
	if c.URL() != fra {
		t.Errorf("after syd has ended the client is at %s", c.URL())
	}
	if _, err := client.Connect(ctx, client.Config{URL: fra, APIKey: "demo.root.secret", Fabric: "nowhere"}, nil); client.NumOf(err) != client.NumFabricNotFound {
		t.Errorf("an unknown fabric: %v", err)
	}
}
