package node_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/value"
)

// TestEvictedLocationRecommitsUnsentWrites evicts a location that has written during a network partition. After it
// rejoins, its transactions reach all locations, except one that violates a unique constraint. That one appears whole in the
// list of conflicts.
func TestEvictedLocationRecommitsUnsentWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		checkRecommitAfterEviction(t, func(p *testplanet.Planet) { p.Network.HealAll() })
	})
}

// TestRejoinWithStaleDirectoryRefusesWrites lets the location rejoin before it learns that it was removed from the fabric's
// list of locations. It must refuse writes meanwhile.
func TestRejoinWithStaleDirectoryRefusesWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		checkRecommitAfterEviction(t, func(p *testplanet.Planet) {
			syd := p.Node("syd")
			f, err := syd.Fabric("demo", "shop")
			if err != nil {
				t.Fatal(err)
			}
			syd.Deafen("demo", "_system", true) // drops updates of the directory
			p.Network.HealAll()
			testplanet.Await(t, "syd has the fabric again and refuses writes", func() bool {
				err := f.WritesRefused()
				return err != nil && strings.Contains(err.Error(), "off the list") && has(t, f, "users", "frankfurt")
			})
			syd.Deafen("demo", "_system", false)
		})
	})
}

// checkRecommitAfterEviction evicts syd after it has written during a partition, calls heal, adds syd to the fabric again, and checks its writes.
func checkRecommitAfterEviction(t *testing.T, heal func(*testplanet.Planet)) {
	p := testplanet.NewConnected(t, "fra", "syd")
	fra := p.Node("fra")
	if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	fraShop, syd := p.Fabric("fra", "shop"), p.Fabric("syd", "shop")
	makeCollection(t, syd, "c")
	promises, err := schema.ParseInvariants(mustParse(`{"unique":[["email"]]}`))
	if err != nil {
		t.Fatal(err)
	}
	promises.Owner = syd.Status().Self
	users := fabric.CollectionSpec{Name: "users", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPromises: promises.Text()}}
	if _, err := syd.CreateCollection(p.Ctx(), users, nil); err != nil {
		t.Fatal(err)
	}
	write(t, syd, insert("c", "both", `{"a":1,"b":1}`))
	p.Await("all of it at fra", func() bool { return has(t, fraShop, "c", "both") })

	p.Cut("fra", "syd")
	write(t, syd, insert("c", "one", `{}`), insert("c", "two", `{}`))
	write(t, syd, fabric.NewWrite(fabric.Update, "c", "both", mustParse(`{"a":2}`)))
	write(t, syd, insert("users", "sydney", `{"email":"x@example.org"}`), insert("c", "with-it", `{}`))
	if err := fra.Evict(p.Ctx(), "demo", "shop", "syd"); err != nil {
		t.Fatal(err)
	}
	p.Await("syd is out", func() bool { return len(fraShop.Status().Members.Counted()) == 1 })
	write(t, fraShop, fabric.NewWrite(fabric.Update, "c", "both", mustParse(`{"b":2}`)))
	write(t, fraShop, insert("users", "frankfurt", `{"email":"x@example.org"}`))
	heal(p)
	p.Await("the fabric gone from syd", func() bool { _, err := p.Node("syd").Fabric("demo", "shop"); return err != nil })
	if err := fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "syd"}, false); err != nil {
		t.Fatal(err)
	}

	syd = p.Fabric("syd", "shop")
	for _, f := range []*fabric.Fabric{fraShop, syd} {
		p.Await("what syd had written", func() bool { return has(t, f, "c", "one") && has(t, f, "c", "two") })
		p.Await("both changes of one document", func() bool { return documentText(t, f, "c", "both") == `{"a":2,"b":2}` })
	}
	var lost []string
	p.Await("the refused transaction among the conflicts", func() bool {
		records, _, err := syd.Conflicts(p.Ctx(), "", "", 100)
		if err != nil {
			t.Fatal(err)
		}
		lost = nil
		for _, r := range records {
			if strings.HasPrefix(r.Reason, "salvaged: ") {
				lost = append(lost, r.Collection+"/"+r.Key+" "+string(value.AppendJSON(nil, r.Lost.Value)))
			}
		}
		return len(lost) > 0
	})
	if got, want := strings.Join(lost, ", "), `users/sydney {"email":"x@example.org"}, c/with-it {}`; got != want {
		t.Errorf("among the conflicts: %s; want %s", got, want)
	}
	if has(t, fraShop, "c", "with-it") || has(t, syd, "users", "sydney") {
		t.Error("a part of the refused transaction was committed")
	}
	restoreLostWrite(t, p.Node("syd").URL()+"/_fabric/shop/_api/why/c/with-it")
	p.Await("the restored document at fra", func() bool { return has(t, fraShop, "c", "with-it") })
}

// restoreLostWrite restores the first lost write that a document's /why route reports.
func restoreLostWrite(t *testing.T, whyURL string) {
	t.Helper()
	_, _, answer := page(t, whyURL, key)
	lost, _ := mustParse(answer).Get("lost")
	if len(lost.Items()) == 0 {
		t.Fatalf("no lost write in %s", answer)
	}
	token, _ := lost.Items()[0].Get("restore")
	r, err := http.NewRequestWithContext(testplanet.Ctx(t), http.MethodPost, whyURL, strings.NewReader(fmt.Sprintf(`{"restore":%q}`, token.Str())))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "apikey "+key)
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusAccepted {
		t.Errorf("restoring: %s", res.Status)
	}
}

// TestLocationEvictedFromThePlanetCommitsAgain evicts a location from the whole cluster, and restarts the process before it rejoins.
func TestLocationEvictedFromThePlanetCommitsAgain(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		for _, other := range []string{"fra", "tok"} {
			p.Cut("syd", other)
		}
		makeCollection(t, syd, "new")
		write(t, syd, insert("c", "a", `{}`), insert("new", "b", `{}`))
		if err := evictVia(t, p.Node("tok"), "", "syd"); err != nil {
			t.Fatal(err)
		}
		p.Await("syd is out", func() bool { return len(fra.Status().Members.Counted()) == 2 })
		p.Network.HealAll()
		stopEvicted(p, "syd")
		p.Restart("")
		p.AwaitContact()
		for _, name := range []string{"fra", "syd", "tok"} {
			f := p.Fabric(name, "_system")
			p.Await("what syd had written at "+name, func() bool { return has(t, f, "c", "a") && has(t, f, "new", "b") })
		}
	})
}

func mustParse(text string) value.Value {
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		panic(err)
	}
	return v
}

func insert(collection, key, text string) fabric.Write {
	return fabric.NewWrite(fabric.Insert, collection, key, mustParse(text))
}

func write(t *testing.T, f *fabric.Fabric, writes ...fabric.Write) {
	t.Helper()
	if _, err := f.Commit(testplanet.Ctx(t), fabric.Transaction{Writes: writes}); err != nil {
		t.Fatal(err)
	}
}

func documentText(t *testing.T, f *fabric.Fabric, collection, key string) string {
	t.Helper()
	doc, _, err := f.Get(context.Background(), collection, key)
	if err != nil {
		t.Fatal(err)
	}
	return string(doc.Text)
}
