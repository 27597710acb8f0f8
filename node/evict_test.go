package node_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func wantFailure(t *testing.T, err error, code api.Code, parts ...string) {
	t.Helper()
	if err == nil || api.AsError(err).Code != code {
		t.Fatalf("got %v, want %s", err, code)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q is missing in: %v", part, err)
		}
	}
}

// A refused eviction or departure names every fabric or collection that blocks it, and leaves the membership unchanged. An
// eviction removes a location by force. It needs the fabric's membership coordinator, called the anchor, which is fra here.
func TestRefusedEvictionNamesAllObstaclesAndChangesNothing(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Node("fra"), p.Node("syd")
		for _, spec := range []api.FabricSpec{{Name: "solo", Locations: []string{"fra"}}, {Name: "shop"}} {
			if err := fra.CreateFabric(p.Ctx(), "demo", spec); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"shop", "_system"} {
			f := p.Fabric("syd", name)
			if _, err := f.CreateCollection(p.Ctx(), fabric.CollectionSpec{Name: "in-" + name, Type: fabric.DocumentCollection, Local: true}, nil); err != nil {
				t.Fatal(err)
			}
			put(t, f, "in-"+name, "k", 1)
		}
		wantFailure(t, syd.Leave(p.Ctx(), "demo", "", false), api.Refused, "in-shop", "in-_system")

		p.Stop("fra")
		wantFailure(t, syd.Evict(p.Ctx(), "demo", "", "fra"), api.Refused, `anchor of fabric "shop", fabric "_system"`, `"solo" lives only at fra`)
		for _, name := range []string{"shop", "_system"} {
			wantFailure(t, syd.Evict(p.Ctx(), "demo", name, "syd"), api.Refused, "cannot be reached", "shop", name)
			if !syd.IsListed("demo", "shop", "syd") { // the catalogue of fabrics must still assign shop to syd
				t.Fatalf("the refused eviction from %s took syd off the list", name)
			}
		}

		err := syd.EvictUnchecked(p.Ctx(), "demo", "shop", "syd") // skips the check that the anchor is reachable
		wantFailure(t, err, api.DeadlineExceeded, "has begun")
		if !api.AsError(err).InDoubt {
			t.Errorf("not in doubt: %v", err)
		}
	})
}

// A location can rejoin a tenant's system fabric in the middle of its eviction from the cluster. It must still end up evicted from that fabric.
func TestEvictedLocationDoesNotStayInATenant(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra := p.Node("fra")
		if err := fra.CreateFabric(p.Ctx(), "other", api.FabricSpec{Name: "_system"}); err != nil {
			t.Fatal(err)
		}
		for _, name := range p.Locations() {
			awaitMembers(p, name, "other", "_system", p.Locations()...)
		}
		tenant, err := fra.Fabric("other", "_system")
		if err != nil {
			t.Fatal(err)
		}
		err = fra.EvictWithPause(p.Ctx(), "syd", func() {
			p.Await("syd joins the tenant again", func() bool {
				members := tenant.Status().Members
				_, joined := members.ByName("syd")
				return joined && members.Evicted() > 0
			})
		})
		if err != nil {
			t.Fatal(err)
		}
		// Counted lists the members that must have a write before it is stable (fully replicated).
		p.Await("only fra counts for stability", func() bool { return len(tenant.Status().Members.Counted()) == 1 })

		p.Stop("syd")
		startEmpty(p, "syd", "fra")
		awaitMembers(p, "syd", "other", "_system", p.Locations()...)
	})
}
