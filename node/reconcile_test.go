package node_test

import (
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// TestFabricIsNotJudgedByAnOlderDirectory creates a fabric, and lets a location join one, between the moment in which a
// location looks at the directory and the one in which it acts on what it saw.
func TestFabricIsNotJudgedByAnOlderDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	d := startDev(t, "fra,syd", dir)
	defer closeDev(t, d)
	fra, syd := d.Node("fra"), d.Node("syd")
	act := fra.Compare()
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}}); err != nil {
		t.Fatal(err)
	}
	shop := at(t, d, "fra", "shop")
	makeCollection(t, shop, "c")
	put(t, shop, "c", "first", 1)
	act()
	if f, err := fra.Fabric("demo", "shop"); err != nil || !has(t, f, "c", "first") {
		t.Fatalf("the new fabric is gone: %v", err)
	}

	act = syd.Compare()
	if err := fra.SetFabricLocations(within(t), "demo", "shop", []string{"fra", "syd"}, false); err != nil {
		t.Fatal(err)
	}
	here := at(t, d, "syd", "shop")
	before := here.Status().Self
	act()
	put(t, here, "c", "second", 2)
	if f := at(t, d, "syd", "shop"); f != here || f.Status().Self != before {
		t.Error("syd has left the fabric that it had just joined")
	}
}

// TestPutBackOnTheListWhileLeaving has a location ask to be out of a fabric whose list names it again by the time that it
// is: it comes back as a new incarnation, and stays.
func TestPutBackOnTheListWhileLeaving(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	if err := d.Node("fra").CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	makeCollection(t, at(t, d, "fra", "shop"), "c")
	before := at(t, d, "syd", "shop").Status().Self
	if err := d.Node("syd").AskOut(within(t), "demo", "shop"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "syd is back", func() bool {
		f, err := d.Node("syd").Fabric("demo", "shop")
		return err == nil && f.WritesRefused() == nil && f.Status().Self != before
	})
	syd := at(t, d, "syd", "shop")
	back := syd.Status().Self
	for range 3 {
		d.Node("syd").Reconcile()
	}
	put(t, syd, "c", "after", 1)
	if now := at(t, d, "syd", "shop").Status().Self; now != back {
		t.Errorf("syd is %s, and was %s when it had come back", now, back)
	}
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
}

// TestNoMemberWithoutTheFabric takes a location off a fabric's list that has asked to join, and lost the answer.
func TestNoMemberWithoutTheFabric(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	fra, syd := d.Node("fra"), d.Node("syd")
	ask, end := syd.HoldJoin("demo", "shop")
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	if err := ask(within(t)); err != nil {
		t.Fatal(err)
	}
	members := func() int { return len(at(t, d, "fra", "shop").Status().Members.Counted()) }
	if n := members(); n != 2 {
		t.Fatalf("the fabric has %d members", n)
	}
	if err := fra.Delist(within(t), "demo", "shop", "syd"); err != nil {
		t.Fatal(err)
	}
	if err := at(t, d, "syd", "_system").Await(within(t), at(t, d, "fra", "_system").Seen()); err != nil {
		t.Fatal(err)
	}
	end()
	eventually(t, "fra is the only member", func() bool { return members() == 1 })
	if _, err := syd.Fabric("demo", "shop"); err == nil {
		t.Error("syd has the fabric")
	}
	if err := fra.SetFabricLocations(within(t), "demo", "shop", []string{"fra", "syd"}, false); err != nil {
		t.Fatal(err)
	}
	makeCollection(t, at(t, d, "syd", "shop"), "c")
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
}

// TestDroppedWhileJoiningAgain drops a fabric that a location is joining again: that ends, and the next fabric of that name
// comes there.
func TestDroppedWhileJoiningAgain(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	fra, syd := d.Node("fra"), d.Node("syd")
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	here := at(t, d, "syd", "shop")
	syd.Deafen("demo", "_system", true)
	if err := fra.DropFabric(within(t), "demo", "shop"); err != nil {
		t.Fatal(err)
	}
	over := syd.Replace("demo", "shop") // the anchor does not have the fabric any more
	eventually(t, "syd asks to join again", func() bool { return !here.Here() })
	syd.Deafen("demo", "_system", false)
	if err := ends(t, "joining what was dropped", over); err == nil {
		t.Error("syd has joined a fabric that was dropped")
	}
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	makeCollection(t, at(t, d, "syd", "shop"), "c")
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
}

// TestCreatedAgainUnnoticed drops a fabric and creates it again before a location has heard of either.
func TestCreatedAgainUnnoticed(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	fra, syd := d.Node("fra"), d.Node("syd")
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	makeCollection(t, at(t, d, "syd", "shop"), "old")
	eventually(t, "syd knows all who created the fabric", func() bool { return !syd.Founding("demo", "shop") })
	syd.Deafen("demo", "_system", true)
	if err := fra.DropFabric(within(t), "demo", "shop"); err != nil {
		t.Fatal(err)
	}
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	makeCollection(t, at(t, d, "fra", "shop"), "new")
	syd.Deafen("demo", "_system", false)
	eventually(t, "the new fabric at syd", func() bool {
		f, err := syd.Fabric("demo", "shop")
		if err != nil {
			return false
		}
		_, there := f.Collection("new")
		return there
	})
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
}

// TestCreatedAgainAfterALeave has a location leave a fabric that is dropped and created again where nobody has heard of that:
// the new fabric lives at all locations.
func TestCreatedAgainAfterALeave(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	fra, syd := d.Node("fra"), d.Node("syd")
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	at(t, d, "syd", "shop")
	fra.Deafen("demo", "_system", true)
	if err := syd.Leave(within(t), "demo", "shop", false); err != nil {
		t.Fatal(err)
	}
	if err := fra.DropFabric(within(t), "demo", "shop"); err != nil {
		t.Fatal(err)
	}
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	fra.Deafen("demo", "_system", false)
	makeCollection(t, at(t, d, "fra", "shop"), "new")
	eventually(t, "the new fabric at syd", func() bool {
		f, err := syd.Fabric("demo", "shop")
		if err != nil {
			return false
		}
		_, there := f.Collection("new")
		return there
	})
	same(t, at(t, d, "fra", "_system"), at(t, d, "syd", "_system"))
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
}

// TestCreatedAgainWhileBeingCopied drops a fabric and creates it again while a location still waits for the data of the first
// one, to which an anchor has let it in that did not create it.
func TestCreatedAgainWhileBeingCopied(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd,tok", t.TempDir())
	defer closeDev(t, d)
	fra, syd := d.Node("fra"), d.Node("syd")
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	at(t, d, "tok", "shop")
	here := at(t, d, "syd", "shop")
	if err := moveAnchorVia(t, fra, "shop", "tok"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the anchor at syd", func() bool { return anchorAt(t, syd, "shop") == "tok" })
	eventually(t, "the anchor in the directory at fra", func() bool {
		entry, _, _ := at(t, d, "fra", "_system").Get(within(t), "_fabrics", "demo:shop:g1")
		return strings.Contains(string(entry.Text), `"anchor":"tok"`)
	})
	syd.Deafen("demo", "shop", true)
	if err := ends(t, "joining again", syd.Replace("demo", "shop")); err != nil || here.Here() {
		t.Fatalf("syd does not wait for a copy: %v", err)
	}
	syd.Deafen("demo", "_system", true)
	if err := fra.DropFabric(within(t), "demo", "shop"); err != nil {
		t.Fatal(err)
	}
	if err := fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	syd.Deafen("demo", "_system", false)
	makeCollection(t, at(t, d, "syd", "shop"), "c")
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"), at(t, d, "tok", "shop"))
}

// TestAdoptedOnce has a location decide to join a fabric that has come meanwhile: it stays as it is. Opened twice it would have two
// writers.
func TestAdoptedOnce(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	if err := d.Node("fra").CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	at(t, d, "syd", "shop")
	if twice, err := d.Node("syd").AdoptLate(within(t), "demo", "shop"); twice || err != nil {
		t.Errorf("syd has opened the fabric twice: %t, %v", twice, err)
	}
}

// TestCrashAfterTheLastOfTheData: a fabric whose data came whole is ready after a restart, though nothing had noted that.
func TestCrashAfterTheLastOfTheData(t *testing.T) {
	t.Parallel()
	d := startDev(t, "fra,syd", t.TempDir())
	defer closeDev(t, d)
	if err := d.Node("fra").CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop"}); err != nil {
		t.Fatal(err)
	}
	makeCollection(t, at(t, d, "syd", "shop"), "c")
	if err := d.Node("syd").Crash("demo", "shop"); err != nil {
		t.Fatal(err)
	}
	put(t, at(t, d, "syd", "shop"), "c", "after", 1)
	same(t, at(t, d, "fra", "shop"), at(t, d, "syd", "shop"))
}

// hesitant is a store in which others get their turn between what somebody reads and what he writes next.
type hesitant struct{ kv.DB }

func (h hesitant) Get(key []byte) ([]byte, bool, error) {
	value, found, err := h.DB.Get(key)
	for range 1000 {
		runtime.Gosched()
	}
	return value, found, err
}

// TestNumbersOfFabrics registers many fabrics at once. Two with one number would have one place in the store: one takes the data
// of the other for its own, and replaces it or never gets ready.
func TestNumbersOfFabrics(t *testing.T) {
	t.Parallel()
	next, seen := node.Numbers(hesitant{memory.New(memory.Options{})}), sync.Map{}
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			number, err := next()
			if _, twice := seen.LoadOrStore(number, true); twice || err != nil {
				t.Errorf("number %d is given twice, %v", number, err)
			}
		})
	}
	all.Wait()
}

// TestMixedUpFabrics starts a location in whose store two fabrics have one number: both are there again, each with its own data.
func TestMixedUpFabrics(t *testing.T) {
	t.Parallel()
	dir, names := t.TempDir(), []string{"books", "shop"}
	d := startDev(t, "fra,syd", dir)
	for _, name := range names {
		if err := d.Node("fra").CreateFabric(within(t), "demo", api.FabricSpec{Name: name}); err != nil {
			t.Fatal(err)
		}
		f := at(t, d, "syd", name)
		makeCollection(t, f, name)
		put(t, f, name, name, 1)
		same(t, at(t, d, "fra", name), f)
	}
	if err := d.Node("syd").Mix("demo", "books", "shop"); err != nil {
		t.Fatal(err)
	}
	closeDev(t, d)
	d = startDev(t, "fra,syd", dir)
	defer closeDev(t, d)
	for _, name := range names {
		f := at(t, d, "syd", name)
		put(t, f, name, "after", 1)
		if !has(t, f, name, name) {
			t.Errorf("%s has lost its document", name)
		}
		same(t, at(t, d, "fra", name), f)
	}
}
