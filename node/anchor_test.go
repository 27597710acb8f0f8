package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

func anchorAt(t *testing.T, n *node.Node, name string) string {
	t.Helper()
	m, err := n.MeshState("demo", name)
	if err != nil {
		t.Fatal(err)
	}
	return m.Anchor
}

func TestAnchorMovesAndIsTakenOver(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		p.Define("sao")
		fra, syd, tok := p.Node("fra"), p.Node("syd"), p.Node("tok")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
			t.Fatal(err)
		}
		makeCollection(t, p.Fabric("fra", "shop"), "c")
		shop := p.Fabric("syd", "shop")
		same(t, p.Fabric("fra", "shop"), shop, p.Fabric("tok", "shop")) // each knows that the others have joined

		// There and back, asked at a location that is neither.
		for _, to := range []string{"syd", "fra"} {
			if err := moveAnchorVia(t, tok, "shop", to); err != nil {
				t.Fatalf("moving the anchor to %s: %v", to, err)
			}
			if got := anchorAt(t, tok, "shop"); got != to {
				t.Fatalf("the anchor is %s, want %s", got, to)
			}
		}
		if err := tok.SetAnchor(p.Ctx(), "demo", "shop", "mars", false); err == nil {
			t.Fatal("a location that is no member became the anchor")
		}
		p.Await("the collection at syd", func() bool { _, ok := shop.Collection("c"); return ok })
		put(t, p.Fabric("fra", "shop"), "c", "last", 1)
		p.Await("what fra wrote at syd", func() bool { return has(t, shop, "c", "last") })
		p.Stop("fra")

		refused := func(what string, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), "--force") {
				t.Fatalf("%s without its anchor: %v", what, err)
			}
		}
		refused("evicting from a fabric", syd.Evict(p.Ctx(), "demo", "shop", "fra"))
		refused("moving the anchor of a fabric", syd.SetAnchor(p.Ctx(), "demo", "shop", "syd", false))
		if err := syd.SetAnchor(p.Ctx(), "demo", "shop", "tok", true); err == nil {
			t.Fatal("syd let tok take over")
		}
		for _, name := range []string{"shop", "_system"} {
			if err := syd.SetAnchor(p.Ctx(), "demo", name, "syd", true); err != nil {
				t.Fatalf("syd takes %s over: %v", name, err)
			}
			p.Await("tok knows the new anchor of "+name, func() bool { return anchorAt(t, tok, name) == "syd" })
		}
		if err := evictVia(t, tok, "", "fra"); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"shop", "_system"} {
			p.Await("fra is out of "+name, func() bool { return len(p.Fabric("tok", name).Status().Members.Counted()) == 2 })
		}

		p.JoinThrough("sao", "syd", "tok")
		p.Start("sao")
		p.AwaitContact()
		if err := tok.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"syd", "tok", "sao"}, false); err != nil {
			t.Fatal(err)
		}
		added := p.Fabric("sao", "shop")
		p.Await("what the first anchor wrote at sao", func() bool { return has(t, added, "c", "last") })
		put(t, added, "c", "new", 2)
		p.Await("what sao wrote at syd", func() bool { return has(t, shop, "c", "new") })
		same(t, shop, added, p.Fabric("tok", "shop"))
		if err := tok.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"tok", "sao"}, false); err == nil {
			t.Fatal("the anchor was dropped")
		}
	})
}
