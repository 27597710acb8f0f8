package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

// stamped commits and checks that the stamp is no further ahead of the right time than clocks may be.
func stamped(t *testing.T, f *fabric.Fabric, key string) {
	t.Helper()
	w := fabric.NewWrite(fabric.Upsert, "c", key, value.Object())
	r, err := f.Commit(testplanet.Ctx(t), fabric.Transaction{Writes: []fabric.Write{w}})
	if err != nil {
		t.Fatalf("writing %s: %v", key, err)
	}
	if ahead := r.Stamp.Time.Millis() - env.RealClock().WallMs(); ahead > clock.DefaultMaxOffset {
		t.Fatalf("%s is stamped %d ms ahead", key, ahead)
	}
}

// TestClockThatJumpsStopsWritesAtOnce sets a clock while the location runs: no write passes, others are not bothered, and
// when the clock is set right again nothing of it is left.
func TestClockThatJumpsStopsWritesAtOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		for round, jump := range []time.Duration{time.Hour, -time.Hour} {
			stamped(t, syd, "before")
			p.SetClock("syd", jump)
			w := fabric.NewWrite(fabric.Upsert, "c", "wrong", value.Object())
			if _, err := syd.Commit(p.Ctx(), fabric.Transaction{Writes: []fabric.Write{w}}); fabric.CodeOf(err) != fabric.ReadOnly {
				t.Fatalf("the first write after a jump by %s: %v", jump, err)
			}
			p.Await("syd says what is wrong", func() bool { return p.Node("syd").Health().ReadOnly != "" })
			for i := range 10 {
				key := fmt.Sprintf("fra-%d-%d", round, i)
				stamped(t, fra, key)
				p.Await(key+" at syd", func() bool { return has(t, syd, "c", key) })
			}
			p.SetClock("syd", 0)
			p.Await("syd takes writes again", func() bool { return syd.WritesRefused() == nil })
			stamped(t, syd, "after")
		}
		same(t, fra, syd)
	})
}

// TestClockThatIsSetRight starts a location an hour late, and sets its clock while it runs.
func TestClockThatIsSetRight(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Define("fra")
		p.Define("syd")
		p.Define("tok")
		p.SetClock("syd", -time.Hour)
		for _, name := range []string{"fra", "tok", "syd"} { // the late one last: of two, the later clock is believed
			p.Start(name)
		}
		fra, syd := p.Fabric("fra", "_system"), p.Fabric("syd", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := syd.Collection("c"); return ok })
		p.Await("syd says that its clock is late", func() bool { return len(p.Node("syd").Health().Reasons) > 0 })
		stamped(t, syd, "late")
		p.SetClock("syd", 0)
		p.Await("syd finds its clock right", func() bool { return len(p.Node("syd").Health().Reasons) == 0 })
		stamped(t, syd, "right")
		same(t, fra, syd, p.Fabric("tok", "_system"))
	})
}

// TestStartWithAWrongClockLeavesNoTrace starts a location whose clock is an hour ahead, and starts it again when the
// clock is right.
func TestStartWithAWrongClockLeavesNoTrace(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		fra := p.Fabric("fra", "_system")
		makeCollection(t, fra, "c")
		p.Await("the collection at syd", func() bool { _, ok := p.Fabric("syd", "_system").Collection("c"); return ok })
		p.Stop("syd")
		p.SetClock("syd", time.Hour)
		p.Start("syd")
		wrong := p.Node("syd")
		p.Await("syd refuses writes", func() bool { return wrong.Health().ReadOnly != "" })
		for i := range 10 {
			key := fmt.Sprintf("fra-%d", i)
			stamped(t, fra, key)
			p.Await(key+" at syd", func() bool { return hasAt(t, wrong, key) })
		}
		p.Stop("syd")
		p.SetClock("syd", 0)
		p.Start("syd")
		stamped(t, p.Fabric("syd", "_system"), "after")
		same(t, fra, p.Fabric("syd", "_system"))
	})
}

// hasAt looks a document up at a location that takes no writes.
func hasAt(t *testing.T, n *node.Node, key string) bool {
	t.Helper()
	f, err := n.Fabric("demo", "_system")
	return err == nil && has(t, f, "c", key)
}

func TestClockOfALocationThatLeftCountsNoMore(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd", "tok")
		fra := p.Node("fra")
		p.Await("fra hears the clock of tok", func() bool { return fra.Hears("tok") })
		if err := fra.Evict(p.Ctx(), "demo", "", "tok"); err != nil {
			t.Fatal(err)
		}
		p.Await("the clock of tok is forgotten", func() bool { return !fra.Hears("tok") })
		if !fra.Hears("syd") {
			t.Error("the clock of syd is forgotten too")
		}
	})
}

// TestNothingToForget has a location that has heard no other clock not look at its fabrics every few seconds.
func TestNothingToForget(t *testing.T) {
	t.Parallel()
	for _, heard := range []bool{false, true} {
		if looks := node.LooksToForget(heard); looks != heard {
			t.Errorf("a clock was heard: %t, the fabrics are looked at: %t", heard, looks)
		}
	}
}
