package client_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// TestNearest starts a client at a location that lacks the fabric. The client must find the nearest location that holds it, and
// fail over to the other holder when that one stops.
func TestNearest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = testplanet.AtItsPlace
		p.Add("fra", "syd", "tok")
		p.Settle("_system")
		ctx := p.Ctx()
		fra, syd, tok := p.URL("fra"), p.URL("syd"), p.URL("tok")
		first, err := client.New(client.Config{URL: fra, APIKey: testplanet.Key})
		p.Must(err)
		t.Cleanup(first.CloseIdle)
		p.Must(first.CreateFabric(ctx, "shop", "fra", "syd"))

		cfg := client.Config{URL: tok, APIKey: testplanet.Key, Fabric: "shop"}
		atTok, err := client.New(cfg)
		p.Must(err)
		t.Cleanup(atTok.CloseIdle)
		melbourne := client.Position{Latitude: -37.8, Longitude: 145}
		list, err := atTok.Nearest(ctx, &melbourne)
		// The test waits until tok has heard of the fabric and of both holders, and syd has copied it.
		for client.NumOf(err) == client.NumFabricNotFound || err == nil && len(list) < 2 || slices.ContainsFunc(list, func(l client.NearLocation) bool { return l.Copying }) {
			list, err = atTok.Nearest(ctx, &melbourne)
		}
		p.Must(err)
		if len(list) != 2 || list[0].Name != "syd" || list[1].Name != "fra" || list[0].URL != syd || list[0].Milliseconds > 20 || list[1].Milliseconds < 200 {
			t.Fatalf("from Melbourne: %+v", list)
		}
		measured, err := client.Connect(ctx, cfg, nil)
		p.Must(err)
		t.Cleanup(measured.CloseIdle)
		if at := measured.URL(); at != fra && at != syd {
			t.Errorf("the fastest one is %s", at)
		}

		c, err := client.Connect(ctx, cfg, &melbourne)
		p.Must(err)
		t.Cleanup(c.CloseIdle)
		if c.URL() != syd {
			t.Errorf("the client is at %s", c.URL())
		}
		p.Stop("syd")
		_, err = c.Collections(ctx, false)
		p.Must(err)
		if c.URL() != fra {
			t.Errorf("after syd has ended the client is at %s", c.URL())
		}
		if _, err := client.Connect(ctx, client.Config{URL: fra, APIKey: testplanet.Key, Fabric: "nowhere"}, nil); client.NumOf(err) != client.NumFabricNotFound {
			t.Errorf("an unknown fabric: %v", err)
		}
	})
}
