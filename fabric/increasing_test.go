package fabric_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// bid is an accepted bid.
type bid struct {
	amount int64
	stamp  clock.Stamp
}

// auction models replicas that bid for one lot, and records the acknowledged bids and seals. The highest bid is an increasing
// field: writes may only raise it, and a seal closes it to later writes.
type auction struct {
	t            *testing.T
	rng          *rand.Rand
	all          []*replica
	bids         []bid
	seals        []clock.Stamp
	finalReports int // how often a replica called the result final
}

func newAuction(t *testing.T, seed uint64, n int) *auction {
	a := &auction{t: t, rng: rand.New(rand.NewPCG(seed, 5))}
	for i := range n {
		a.all = append(a.all, newReplica(t, fmt.Sprint("r", i+1), seed*100+uint64(i)))
	}
	first := a.all[0]
	first.found() // creates the fabric
	first.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "lots", Type: 2}, nil))
	if err := first.declare("lots", "null", `{"increasing":["highest.amount"]}`); err != nil {
		t.Fatal(err)
	}
	first.must(write(t, fabric.Insert, "lots", "k", `{"name":"vase"}`))
	for done := false; !done; done = first.activate() { // repeats until the constraint is active
		first.learn(a.all[:1]) // tells the replica which writes are fully replicated
	}
	first.join(a.all[1:]...)
	exchange(a.all)
	a.shareProgress()
	return a
}

func (a *auction) shareProgress() {
	for _, r := range a.all {
		r.sync()
	}
	for _, r := range a.all {
		r.learn(a.all)
	}
}

func (a *auction) state(r *replica) fabric.IncreasingState {
	a.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	state, err := v.IncreasingState("lots", "k", "highest")
	if err != nil {
		a.t.Fatal(err)
	}
	return state
}

// bid offers slightly more or less than the replica's current amount, and checks that only a higher bid is accepted.
func (a *auction) bid(r *replica) {
	before := a.state(r)
	present, _ := before.Value.Get("amount")
	now, _ := present.Int64()
	amount := max(1, now+int64(a.rng.IntN(8))-2)
	receipt, err := r.try(fabric.Transaction{Writes: []fabric.Write{write(a.t, fabric.Update, "lots", "k", fmt.Sprintf(`{"highest":{"amount":%d,"by":%q}}`, amount, r.name))}})
	r.seal() // closes the group commit; unrelated to sealing the field
	r.sync()
	want := fabric.Code("")
	switch {
	case before.Sealed != 0:
		want = fabric.Sealed
	case before.Present && amount <= now:
		want = fabric.NotRaised
	}
	if receipt.Stamp.IsZero() && err == nil {
		return // an identical bid writes nothing
	}
	if fabric.CodeOf(err) != want {
		a.t.Fatalf("%s bids %d over %s, sealed %s: %v, want %q", r.name, amount, before.Value, before.Sealed, err, want)
	}
	if err == nil {
		if a.bids = append(a.bids, bid{amount, receipt.Stamp}); !receipt.Results[0].Raised {
			a.t.Fatal("the reply does not say that the bid is provisional")
		}
	}
}

func (a *auction) seal(r *replica) {
	receipt, err := r.try(fabric.Transaction{Writes: []fabric.Write{write(a.t, fabric.SealField, "lots", "k", `{"field":"highest"}`)}})
	r.seal()
	r.sync()
	if err == nil {
		a.seals = append(a.seals, receipt.Stamp)
	} else if fabric.CodeOf(err) != fabric.Sealed {
		a.t.Fatal(err)
	}
}

// winner returns the highest bid before the earliest seal. The earlier bid wins a tie.
func (a *auction) winner() (best bid) {
	for _, b := range a.bids {
		late := false
		for _, s := range a.seals {
			late = late || s.Less(b.stamp)
		}
		if !late && (best.stamp.IsZero() || b.amount > best.amount || b.amount == best.amount && b.stamp.Less(best.stamp)) {
			best = b
		}
	}
	return best
}

func (a *auction) step() {
	r := a.all[a.rng.IntN(len(a.all))]
	r.wall += int64(a.rng.IntN(30))
	switch n := a.rng.IntN(100); {
	case n < 35:
		a.bid(r)
	case n < 37:
		a.seal(r)
	case n < 80:
		if o := a.all[a.rng.IntN(len(a.all))]; r != o {
			r.pull(o, a.all[a.rng.IntN(len(a.all))].self, 1+a.rng.IntN(3))
		}
	case n < 97:
		r.learn(a.all)
		r.upkeep() // runs background maintenance
	default:
		r.crash()
	}
	for _, r := range a.all {
		a.check(r)
	}
}

// check verifies that a result that r reports as final matches the winner among all bids so far.
func (a *auction) check(r *replica) {
	s := a.state(r)
	if !s.Final {
		return
	}
	a.finalReports++
	amount, _ := s.Value.Get("amount")
	if n, _ := amount.Int64(); n != a.winner().amount || s.Present != (n != 0) {
		a.t.Fatalf("%s says that %s is final, the winner is %+v; bids %+v, seals %v", r.name, s.Value, a.winner(), a.bids, a.seals)
	}
}

// TestAuctions runs random auctions at several replicas. A result that is reported as final must agree with all acknowledged bids and seals.
func TestAuctions(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range testsize.Of[uint64](21, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			a := newAuction(t, seed, 2+int(seed%3))
			for range 150 {
				a.step()
			}
			exchange(a.all)
			a.shareProgress()
			if a.seal(a.all[0]); len(a.seals) == 0 {
				t.Fatal("nobody sealed the lot")
			}
			exchange(a.all)
			a.shareProgress()
			for _, r := range a.all {
				r.upkeep()
				if s := a.state(r); !s.Final {
					t.Errorf("%s still says that %s is provisional", r.name, s.Value)
				}
				a.check(r)
				r.crash()
				if s := a.state(r); !s.Final {
					t.Errorf("%s has forgotten that %s is final", r.name, s.Value)
				}
				a.bid(r)
			}
		})
	}
}

// The errors for bids that are too low or too late include the current bid.
func TestRefusedBidReportsCurrentValue(t *testing.T) {
	t.Parallel()
	a := newAuction(t, 1, 2)
	r := a.all[0]
	r.must(write(t, fabric.Update, "lots", "k", `{"highest":{"amount":7}}`))
	refused := func(code fabric.Code, op fabric.WriteOp, doc string) {
		t.Helper()
		var e *fabric.Error
		_, err := r.try(fabric.Transaction{Writes: []fabric.Write{write(t, op, "lots", "k", doc)}})
		if !errors.As(err, &e) || e.Code != code || e.Present.String() != `{"amount":7}` {
			t.Errorf("%s: %v", doc, err)
		}
	}
	refused(fabric.NotRaised, fabric.Update, `{"highest":{"amount":7,"by":"x"}}`)
	refused(fabric.NotRaised, fabric.Replace, `{"name":"vase"}`)
	a.seal(r)
	refused(fabric.Sealed, fabric.Update, `{"highest":{"amount":9}}`)
	refused(fabric.Sealed, fabric.Update, `{"highest":{"amount":2}}`)
	r.must(write(t, fabric.Update, "lots", "k", `{"name":"urn"}`))
	if s := a.state(r); s.Sealed == 0 || s.Final {
		t.Errorf("want sealed but not final before the other location reports: %+v", s)
	}
	tx := r.core.BeginTx(r.wall, fabric.TxOptions{})
	defer tx.Rollback()
	if _, err := tx.Write(write(t, fabric.Update, "lots", "k", `{"highest":{"amount":9}}`)); fabric.CodeOf(err) != fabric.Sealed {
		t.Errorf("in a transaction: %v", err)
	}
}

// TestSealRequiresActiveDeclaration refuses a seal while another location may not know yet that the field only increases.
func TestSealRequiresActiveDeclaration(t *testing.T) {
	t.Parallel()
	a := newAuction(t, 1, 2)
	r := a.all[1]
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "new", Type: 2}, nil))
	if err := r.declare("new", "null", `{"increasing":["level"]}`); err != nil {
		t.Fatal(err)
	}
	r.must(write(t, fabric.Insert, "new", "k", `{"level":1}`))
	seal := func(collection, field string) fabric.Code {
		_, err := r.try(fabric.Transaction{Writes: []fabric.Write{write(t, fabric.SealField, collection, "k", `{"field":"`+field+`"}`)}})
		return fabric.CodeOf(err)
	}
	if code := seal("new", ""); code != fabric.PromisePending {
		t.Errorf("before the other location knows: %q", code)
	}
	for done := false; !done; done = r.activate() {
		exchange(a.all)
		a.shareProgress()
	}
	if code := seal("new", "level"); code != "" {
		t.Errorf("when every location knows: %q", code)
	}
	if code := seal("lots", "name"); code != fabric.BadArgument {
		t.Errorf("another field: %q", code)
	}
}

func TestIncreasingFieldOfExpiredDocumentIsNotFound(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "a", 1)
	r.found()
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "lots", Type: 2, Expires: true}, nil))
	if err := r.declare("lots", "null", `{"increasing":["n"]}`); err != nil {
		t.Fatal(err)
	}
	r.must(put(t, "lots", "k", fmt.Sprintf(`{"n":1,"expireAt":%d}`, wallBase/1000+10)))
	for ms, want := range map[int64]fabric.Code{0: "", 10_000: fabric.NotFound} {
		v := r.core.NewView(wallBase + ms)
		if got, err := v.IncreasingState("lots", "k", "n"); fabric.CodeOf(err) != want {
			t.Errorf("after %d ms: %+v, %v, want %q", ms, got, err, want)
		}
		_ = v.Close()
	}
}
