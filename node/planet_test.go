package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

const key = testplanet.Key

func TestMain(m *testing.M) { testnet.Main(m) }

func makeCollection(t testing.TB, f *fabric.Fabric, name string) {
	t.Helper()
	spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}
	if _, err := f.CreateCollection(testplanet.Ctx(t), spec, nil); err != nil {
		t.Fatal(err)
	}
}

func put(t testing.TB, f *fabric.Fabric, collection, key string, n int64) {
	t.Helper()
	w := fabric.NewWrite(fabric.Upsert, collection, key, value.Object(value.Member{Name: "n", Value: value.Int(n)}))
	if _, err := f.Commit(testplanet.Ctx(t), fabric.Transaction{Writes: []fabric.Write{w}}); err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
}

func has(t testing.TB, f *fabric.Fabric, collection, key string) bool {
	t.Helper()
	_, found, err := f.Get(testplanet.Ctx(t), collection, key)
	return err == nil && found
}

// same waits until the fabrics have the same vector and checks that they then have the same digest.
func same(t testing.TB, fabrics ...*fabric.Fabric) {
	t.Helper()
	testplanet.Await(t, "equal vectors", func() bool {
		for _, f := range fabrics[1:] {
			if !f.Seen().Equal(fabrics[0].Seen()) {
				return false
			}
		}
		return true
	})
	testplanet.Await(t, "equal digests", func() bool {
		first, err := fabrics[0].Digest(testplanet.Ctx(t), 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range fabrics[1:] {
			d, err := f.Digest(testplanet.Ctx(t), first.At)
			if err != nil {
				t.Fatal(err)
			}
			if !d.Vector.Equal(first.Vector) {
				return false // something was written meanwhile
			}
			if d.Hash != first.Hash {
				t.Fatalf("digests differ at %s: %s and %s", first.Vector, first.Hash, d.Hash)
			}
		}
		return true
	})
}

// A location that has not heard of a fabric's end and changes its listing later must not bring it back, not even when who
// ended it is started again meanwhile.
func TestDroppedFabricStaysAway(t *testing.T) {
	t.Parallel()
	for name, restarted := range map[string]bool{"": false, "with a restart": true} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				p := testplanet.NewConnected(t, "fra", "syd")
				if err := p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}); err != nil {
					t.Fatal(err)
				}
				p.Fabric("syd", "shop")
				heal := p.Cut("fra", "syd")
				if err := p.Node("fra").DropFabric(p.Ctx(), "demo", "shop"); err != nil {
					t.Fatal(err)
				}
				if err := p.Node("syd").SetFabricMetadata(p.Ctx(), "demo", "shop", value.Object()); err != nil {
					t.Fatal(err)
				}
				if restarted {
					p.Stop("")
				}
				heal()
				p.Start("")
				for _, name := range []string{"fra", "syd"} {
					p.Await("the end of the fabric at "+name, func() bool {
						_, err := p.Node(name).Fabric("demo", "shop")
						return err != nil
					})
				}
				p.Await("a new fabric of that name", func() bool {
					return p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}) == nil
				})
				p.Await("it at syd", func() bool { _, err := p.Node("syd").Fabric("demo", "shop"); return err == nil })
			})
		})
	}
}

func TestFabricLivesOnlyInItsLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		fra := p.Node("fra")
		if err := fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra", "tok"}}); err != nil {
			t.Fatal(err)
		}
		home := p.Fabric("fra", "shop")
		makeCollection(t, home, "c")
		put(t, home, "c", "one", 1)
		far := p.Fabric("tok", "shop")
		p.Await("the document at tok", func() bool { return has(t, far, "c", "one") })
		same(t, home, far)
		if _, err := p.Node("syd").Fabric("demo", "shop"); err == nil {
			t.Fatal("the fabric is at syd, which was not asked for")
		}

		if err := fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "tok", "syd"}, false); err != nil {
			t.Fatal(err)
		}
		added := p.Fabric("syd", "shop")
		p.Await("the document at syd", func() bool { return has(t, added, "c", "one") })
		put(t, added, "c", "two", 2)
		p.Await("what syd wrote at fra", func() bool { return has(t, home, "c", "two") })

		if err := fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "syd"}, false); err != nil {
			t.Fatal(err)
		}
		p.Await("the fabric gone from tok", func() bool { _, err := p.Node("tok").Fabric("demo", "shop"); return err != nil })
		put(t, home, "c", "three", 3)
		p.Await("what fra wrote at syd", func() bool { return has(t, added, "c", "three") })
		p.Await("the eviction is over", func() bool { return len(home.Status().Members.Counted()) == 2 })
		same(t, home, added)

		if err := fra.DropFabric(p.Ctx(), "demo", "shop"); err != nil {
			t.Fatal(err)
		}
		p.Await("the fabric gone from syd", func() bool { _, err := p.Node("syd").Fabric("demo", "shop"); return err != nil })
	})
}

func TestPlanetGoesOnWhereItWas(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		d := testplanet.NewDev(t, "fra,syd,tok", dir)
		for i, name := range []string{"fra", "syd", "tok"} {
			f := d.Fabric(name, "_system")
			if i == 0 {
				makeCollection(t, f, "c")
			}
			testplanet.Await(t, "the collection at "+name, func() bool { _, ok := f.Collection("c"); return ok })
			put(t, f, "c", name, int64(i))
		}
		d.Stop()
		d = testplanet.NewDev(t, "fra,syd,tok", dir)
		if d.APIKey() != key {
			t.Fatalf("the key is %q now", d.APIKey())
		}
		var all []*fabric.Fabric
		for _, name := range []string{"fra", "syd", "tok"} {
			f := d.Fabric(name, "_system")
			for _, k := range []string{"fra", "syd", "tok"} {
				testplanet.Await(t, k+" at "+name, func() bool { return has(t, f, "c", k) })
			}
			all = append(all, f)
		}
		put(t, all[2], "c", "after", 9)
		testplanet.Await(t, "what was written after the restart", func() bool { return has(t, all[0], "c", "after") })
		same(t, all...)
	})
}

func TestBackupOfTheOnlyLocationIsRestoredAsANewIncarnation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		p := testplanet.New(t, "fra")
		f := p.Fabric("fra", "_system")
		makeCollection(t, f, "c")
		put(t, f, "c", "kept", 1)
		before := f.Status().Self
		if err := p.Node("fra").Backup(p.Ctx(), filepath.Join(dir, "backup")); err != nil {
			t.Fatal(err)
		}
		put(t, f, "c", "lost", 2)
		p.Stop("")
		if err := node.Restore(p.Ctx(), filepath.Join(dir, "backup"), filepath.Join(dir, "b", "fra"), false, node.EncryptionConfig{}); err != nil {
			t.Fatal(err)
		}
		p.Machine("fra").Config.Data = filepath.Join(dir, "b", "fra")
		p.Start("fra")
		f = p.Fabric("fra", "_system")
		if !has(t, f, "c", "kept") || has(t, f, "c", "lost") {
			t.Fatal("the restored data is not that of the backup")
		}
		if after := f.Status().Self; after == before {
			t.Fatalf("the restored location is %s as before, not a new incarnation", after)
		}
		put(t, f, "c", "new", 3)
		p.Await("the old incarnation is out of the vector", func() bool { return f.Seen().At(before) == 0 })
	})
}

// copyTree copies a folder of files.
func copyTree(t testing.TB, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
}

func TestDiskThatLiesAboutThePastBecomesANewIncarnation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		put(t, syd, "c", "early", 1)
		before := syd.Status().Self
		p.Stop("")
		old := filepath.Join(t.TempDir(), "old")
		copyTree(t, filepath.Join(p.Folder, "syd"), old)
		p.Start("")
		p.AwaitContact()
		fra, syd = p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		put(t, syd, "c", "late", 2)
		p.Await("what syd wrote late at fra", func() bool { return has(t, fra, "c", "late") })
		p.Stop("")
		copyTree(t, old, filepath.Join(p.Folder, "syd"))
		p.Start("")
		p.AwaitContact()
		p.Await("syd is a new incarnation that serves", func() bool {
			f, err := p.Node("syd").Fabric("demo", "_system")
			return err == nil && f.Status().Self != before && f.WritesRefused() == nil
		})
		fra, syd = p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		for _, k := range []string{"early", "late"} {
			p.Await(k+" at syd", func() bool { return has(t, syd, "c", k) })
		}
		put(t, syd, "c", "new", 3)
		p.Await("what the new incarnation wrote at fra", func() bool { return has(t, fra, "c", "new") })
		p.Await("the old incarnation is over", func() bool { return len(fra.Status().Members.Counted()) == 3 })
		same(t, fra, syd, p.Fabric("tok", "_system"))
	})
}

func TestEvictedLocationIsRefusedAndComesBackAsNew(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		put(t, syd, "c", "before", 1)
		// An eviction keeps only what has reached another member.
		p.Await("the write at tok", func() bool { return has(t, p.Fabric("tok", "_system"), "c", "before") })
		before := syd.Status().Self
		if err := evictVia(t, p.Node("tok"), "", "syd"); err != nil {
			t.Fatal(err)
		}
		stopEvicted(p, "syd")
		p.Await("syd is out at fra", func() bool { return len(fra.Status().Members.Counted()) == 2 })
		if !has(t, fra, "c", "before") {
			t.Fatal("what syd wrote before its eviction is lost at fra")
		}
		put(t, fra, "c", "meanwhile", 2)
		p.Restart("")
		p.AwaitContact()
		fra, syd = p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		if syd.Status().Self == before {
			t.Fatal("syd goes on as the incarnation that was evicted")
		}
		p.Await("what was written meanwhile at syd", func() bool { return has(t, syd, "c", "meanwhile") })
		put(t, syd, "c", "after", 3)
		p.Await("what syd wrote after at fra", func() bool { return has(t, fra, "c", "after") })
		same(t, fra, syd, p.Fabric("tok", "_system"))
	})
}

func TestWrongClockIsRefusedAndHarmsNobody(t *testing.T) {
	t.Parallel()
	for _, planet := range []string{"fra,syd", "fra,syd,tok", "fra,syd,tok,sao"} {
		for _, wrong := range []time.Duration{time.Hour, -time.Hour} {
			t.Run(planet+" "+wrong.String(), func(t *testing.T) {
				testnet.Run(t, func(t *testing.T) {
					p := testplanet.NewConnected(t, strings.Split(planet, ",")...)
					fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
					makeCollection(t, fra, "c")
					p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
					p.Stop("")
					p.SetClock("syd", wrong)
					p.Start("")
					p.AwaitContact()
					// By the lower median two clocks that differ leave the later one in the wrong, whichever it is.
					ahead := "syd"
					if wrong < 0 {
						ahead = ""
						if planet == "fra,syd" {
							ahead = "fra"
						}
					}
					checkClocks(t, p, ahead)
				})
			})
		}
	}
}

// checkClocks looks at a planet in which one location's clock is an hour ahead of the median, or none is: the others
// take writes, it does not, everybody has what is written, and no clock of the fabric is driven ahead.
func checkClocks(t *testing.T, p *testplanet.Planet, ahead string) {
	names := []string{}
	fabrics := map[string]*fabric.Fabric{}
	for _, n := range p.Nodes() {
		name := n.Local().Name
		f, err := n.Fabric("demo", "_system")
		if err != nil {
			t.Fatal(err)
		}
		names, fabrics[name] = append(names, name), f
	}
	if ahead != "" {
		p.Await(ahead+" refuses writes", func() bool { return p.Node(ahead).Health().ReadOnly != "" })
		w := fabric.NewWrite(fabric.Upsert, "c", "wrong", value.Object())
		_, err := fabrics[ahead].Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{w}})
		if fabric.CodeOf(err) != fabric.ReadOnly {
			t.Fatalf("%s, whose clock is an hour ahead, took a write: %v", ahead, err)
		}
	}
	for _, name := range names {
		if name == ahead {
			continue
		}
		p.Await(name+" takes writes", func() bool { return p.Node(name).Health().ReadOnly == "" })
		// The first write may arrive before replication knows how the clocks differ.
		for _, key := range []string{"first-of-" + name, "second-of-" + name} {
			put(t, fabrics[name], "c", key, 1)
			for _, other := range names {
				p.Await(key+" at "+other, func() bool { return has(t, fabrics[other], "c", key) })
			}
		}
	}
	limit := time.Now().Add(5 * time.Second).UnixMilli()
	for name, f := range fabrics {
		if newest := f.Seen().Newest().Millis(); newest > limit {
			t.Fatalf("the fabric's clock at %s is %d ms ahead", name, newest-limit)
		}
	}
}

func TestBackupAloneBringsALostPlanetBack(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		put(t, syd, "c", "kept", 1)
		p.Await("the document at fra", func() bool { return has(t, fra, "c", "kept") })
		if err := p.Node("fra").Backup(p.Ctx(), filepath.Join(dir, "backup")); err != nil {
			t.Fatal(err)
		}
		p.Stop("")
		if err := node.Restore(p.Ctx(), filepath.Join(dir, "backup"), filepath.Join(dir, "b", "fra"), true, node.EncryptionConfig{}); err != nil {
			t.Fatal(err)
		}
		p.Machine("fra").Config.Data = filepath.Join(dir, "b", "fra")
		p.Start("fra")
		fra = p.Fabric("fra", "_system")
		if !has(t, fra, "c", "kept") {
			t.Fatal("the restored planet lacks what the backup held")
		}
		put(t, fra, "c", "new", 2)
		if n := len(fra.Status().Members.Counted()); n != 1 {
			t.Fatalf("%d members count, want the restored one alone", n)
		}
		p.Restart("fra")
		p.Add("tok")
		tok := p.Fabric("tok", "_system")
		p.Await("all of it at a new location", func() bool { return has(t, tok, "c", "kept") && has(t, tok, "c", "new") })
		same(t, p.Fabric("fra", "_system"), tok)
	})
}

func TestLeavingTakesEverythingAlong(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		for i := range 50 {
			put(t, syd, "c", fmt.Sprint("k", i), int64(i))
		}
		if err := leavePlanet(t, p.Node("syd")); err != nil {
			t.Fatal(err)
		}
		for i := range 50 {
			if !has(t, fra, "c", fmt.Sprint("k", i)) {
				t.Fatalf("k%d did not come along", i)
			}
		}
		p.Await("syd is out", func() bool { return len(fra.Status().Members.Counted()) == 2 })
		same(t, fra, p.Fabric("tok", "_system"))
	})
}
