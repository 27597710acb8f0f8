package api

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// unclaimed returns a puller of a global subscription with one slice, which no location has handled.
func unclaimed(t *testing.T) (*puller, slicing.Slice) {
	f := alone(t)
	if err := fabric.ShareSubscriptions(t.Context(), f); err != nil {
		t.Fatal(err)
	}
	s := &Service{clock: env.Real().Clock}
	s.globals.init(env.Real().Rand)
	t.Cleanup(s.globals.close)
	g := &global{at: &storedStream{fabric: f, core: f.Core(), name: "s"}, id: "g", slices: 1}
	return &puller{globalVerbs: globalVerbs{StreamsOf(s)}, global: g, known: s.globals.of(g.id)}, slicing.All(1, nil)[0]
}

// TestClaimOutlivesItsRequest also claims the slice a second time, which leaves its term alone.
func TestClaimOutlivesItsRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, one := unclaimed(t)
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		_ = p.claim(gone, p.global, 0, one) // it may or may not be faster than the context
		synctest.Wait()
		first, err := storedTerm(p.global.at, fabric.SliceKey("g", one.Name))
		if err != nil || first == "" {
			t.Fatalf("the term is %q, %v", first, err)
		}
		if err := p.claim(t.Context(), p.global, 0, one); err != nil {
			t.Fatal(err)
		}
		if second, err := storedTerm(p.global.at, fabric.SliceKey("g", one.Name)); err != nil || second != first {
			t.Errorf("the term %q has become %q, %v", first, second, err)
		}
	})
}

// TestConsumersWaitForTheTerm has the home of a slice here, with an earlier term, while the claim that brought it is in flight.
func TestConsumersWaitForTheTerm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, one := unclaimed(t)
		if err := p.claim(t.Context(), p.global, 0, one); err != nil {
			t.Fatal(err)
		}
		inFlight := &sliceClaim{done: make(chan struct{})}
		p.service.globals.claims[fabric.SliceKey("g", one.Name)] = inFlight
		handles := make(chan bool, 1)
		go func() {
			here, err := p.handles(t.Context(), one)
			handles <- here && err == nil
		}()
		if synctest.Wait(); len(handles) > 0 {
			t.Error("a consumer joins before the claim has ended")
		}
		if close(inFlight.done); !<-handles {
			t.Error("a consumer does not join after the claim")
		}
	})
}
