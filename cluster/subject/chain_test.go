package subject

import (
	"context"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// moveThrough moves eu:ana through some regions to us, drops those regions, and returns her last name. With older, her last record
// is as an older version stores it.
func (w *fixture) moveThrough(regions []string, older bool) string {
	for _, name := range regions {
		if _, exists := w.others.Load(name); !exists {
			w.others.Store(name, w.newRegion(name, 1))
		}
	}
	w.dropped = regions
	defer w.others.Clear()
	defer w.start()()
	w.check(w.eu.write(ana))
	name := "eu:ana"
	for _, to := range append(regions, "us") {
		var err error
		name, err = w.move(name, to)
		w.check(err)
	}
	if older {
		w.check(w.us.commit(w.Context(), func(s *State) (*fabric.Transaction, error) {
			r, err := s.record(region.RecordKey(name))
			r.Earlier, r.FromFirst = nil, false
			return r.transaction(), err
		}))
	}
	return name
}

func TestErasureBridgesDroppedRegions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		via              string
		older, recreated bool
	}{
		"one":              {via: "uk"},
		"three":            {via: "uk ch no"},
		"recreated":        {via: "uk ch", recreated: true},
		"older":            {via: "uk", older: true},
		"older, recreated": {via: "uk", older: true, recreated: true},
	} {
		for _, byFirstName := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				withFixture(t, func(w *fixture) {
					name := w.moveThrough(strings.Fields(c.via), c.older)
					if c.recreated {
						w.others.Store("uk", w.newRegion("uk", 1))
					}
					defer w.start()()
					if byFirstName {
						name = "eu:ana"
					}
					if r := w.erase(name, true); !r.Complete || r.Regions[0].Documents != 1 {
						w.Fatalf("%+v", r)
					}
					w.us.wantDocuments()
					w.wantCode(w.eu.write(ana), fabric.SubjectErased)
				})
			})
		}
	}
}

func TestReceiptIsIncompleteWhileAnOlderChainMayContinue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ via, recreated string }{{"uk ch", ""}, {"uk ch", "ch"}, {"uk ch", "uk ch"}, {"ch uk ch", ""}} {
		withFixture(t, func(w *fixture) {
			latest := w.moveThrough(strings.Fields(c.via), true)
			for name := range strings.FieldsSeq(c.recreated) {
				w.others.Store(name, w.newRegion(name, 1))
			}
			defer w.start()()
			if r := w.erase("eu:ana", true); r.Complete || !strings.Contains(r.Regions[1].Problem, "dropped region ch") {
				w.Fatalf("%+v: %+v", c, r)
			}
			if !w.erase(latest, true).Complete || !w.erase("eu:ana", true).Complete {
				w.Fatalf("%+v: erasing the latest name does not complete the receipts", c)
			}
		})
	}
}

// addOlderMover stores what an older version has left of another subject that moved from eu through uk and ch to us.
func (w *fixture) addOlderMover() {
	for s, other := range map[*testRegion]record{
		w.eu: {State: region.Closed, To: "uk:b", Next: LinkTo("uk:b")},
		w.us: {Arrived: true, Links: []Link{LinkTo("ch:b")}},
	} {
		other.Version, other.hash = 1, region.RecordKey(s.name+":bo")
		w.check(s.commit(w.Context(), func(*State) (*fabric.Transaction, error) { return other.transaction(), nil }))
	}
}

func TestKeptMovesBridgeAnOlderChain(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		uk, ch := w.newRegion("uk", 1), w.newRegion("ch", 1)
		w.others.Store("uk", uk)
		w.others.Store("ch", ch)
		w.moveThrough([]string{"uk", "ch"}, true)
		w.addOlderMover()
		kept := map[Link][]Moves{}
		for _, s := range []*testRegion{uk, ch} {
			w.check(EachMoved(s.Fabric, 0, func(hash string, m Moves) {
				m.Before = m.Before[len(m.Before)-1:] // an older version knows only the name before
				kept[Link{s.name, hash}] = []Moves{m}
			}))
		}
		w.eu.CheckDropped = func(_ context.Context, e DroppedErasure) (Unconfirmed, error) {
			return Unconfirmed{Moves: kept[e.Last]}, nil
		}
		defer w.start()()
		if r := w.erase("eu:ana", true); !r.Complete || len(r.Regions) != 4 {
			w.Fatalf("%+v", r)
		}
		w.us.wantDocuments()
		w.wantCode(w.eu.write(ana), fabric.SubjectErased)
		w.check(w.us.write(`people us:bo {"region":"us"}`))
	})
}

// Without kept moves, no record says which of the two subjects that left eu is which of the two in us.
func TestReceiptSaysThatAnOlderChainCannotBeToldFromAnother(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		latest := w.moveThrough([]string{"uk", "ch"}, true)
		w.addOlderMover()
		defer w.start()()
		for _, name := range []string{"eu:ana", latest, "eu:ana"} {
			if r := w.erase(name, true); r.Complete || !strings.HasSuffix(r.Regions[len(r.Regions)-1].Problem, untracedHelp) {
				w.Fatalf("%s: %+v", name, r)
			}
		}
		w.us.wantDocuments()
		w.erase("us:bo", true)
		if r := w.erase("eu:ana", true); !r.Complete {
			w.Fatalf("after the other's erasure: %+v", r)
		}
	})
}

func TestErasureFollowsAMoveOutOfARecreatedRegion(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.moveThrough(nil, true)
		w.eu = w.newRegion("eu", 1)
		w.dropped = []string{"eu"}
		defer w.start()()
		if r := w.erase("eu:ana", true); !r.Complete {
			w.Fatalf("%+v", r)
		}
		w.us.wantDocuments()
	})
}

func TestReceiptIsIncompleteWhileAnOlderChainMayBeginEarlier(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		latest := w.moveThrough([]string{"uk", "ch"}, true)
		defer w.start()()
		if r := w.erase(latest, true); r.Complete || !strings.Contains(r.Regions[2].Problem, "from region eu") {
			w.Fatalf("%+v", r)
		}
		if !w.erase("eu:ana", true).Complete || !w.erase(latest, true).Complete {
			w.Fatal("erasing the first name does not complete the receipts")
		}
	})
}

// A pipeline in ap has gathered from uk, whose list of gatherers was dropped with it.
func TestErasureFindsGatherersOfDroppedRegion(t *testing.T) {
	t.Parallel()
	for _, history := range []string{"moved in", "moved through", "recreated", "recreated with a row"} {
		t.Run(history, func(t *testing.T) {
			withFixture(t, func(w *fixture) {
				uk := w.newRegion("uk", 1)
				w.others.Store("uk", uk)
				asked, inUK := "uk:ana", "uk:ana"
				if history == "recreated with a row" {
					w.check(uk.write(`people uk:ana {"region":"uk"}`))
				} else if history != "recreated" {
					stop := w.start()
					w.check(w.eu.write(ana))
					var err error
					asked = "eu:ana"
					if inUK, err = w.move(asked, "uk"); err == nil && history == "moved through" {
						_, err = w.move(inUK, "us")
					}
					stop()
					w.check(err)
					w.others.Clear()
				}
				w.dropped = []string{"uk"}
				ap := w.newRegion("ap", 1)
				w.others.Store("ap", ap)
				w.check(reserved.Ensure(w.Context(), ap.Fabric, reserved.Gatherers))
				w.check(ap.write(reserved.Gatherers + " ap {}"))
				defer w.start()()
				if r := w.erase(asked, true); !r.Complete {
					w.Fatalf("%+v", r)
				}
				w.wantCode(ap.write("people "+region.Alias("ap", region.RecordKey(inUK))+` {"region":"ap"}`), fabric.SubjectErased)
			})
		})
	}
}

func TestReceiptWaitsForThePurgeOfADroppedRegion(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.moveThrough([]string{"uk"}, false)
		w.eu.CheckDropped = func(context.Context, DroppedErasure) (Unconfirmed, error) {
			return Unconfirmed{}, context.DeadlineExceeded
		}
		defer w.start()()
		if r := w.erase("eu:ana", true); r.Complete || r.Regions[1].State != Purging || r.Regions[1].Problem == "" {
			w.Fatalf("%+v", r)
		}
		if r := w.erase("eu:bob", true); !r.Complete {
			w.Fatalf("a subject that has not been there: %+v", r)
		}
	})
}

// us:x came from eu:ana before both regions were dropped, and eu:ana is another person now.
func TestKeptMovesSpareAReusedName(t *testing.T) {
	t.Parallel()
	withFixture(t, func(w *fixture) {
		w.dropped = []string{"eu", "us"}
		w.us.CheckDropped = func(context.Context, DroppedErasure) (Unconfirmed, error) {
			return Unconfirmed{Moves: []Moves{{Before: []Link{LinkTo("eu:ana"), LinkTo("eu:ana")}, Arrived: true}}}, nil
		}
		defer w.start()()
		if r := w.erase("us:x", true); r.Complete || !strings.Contains(r.Regions[1].Problem, "created again") {
			w.Fatalf("%+v", r)
		}
		w.check(w.eu.write(ana))
		if !w.erase("eu:ana", true).Complete || !w.erase("us:x", true).Complete {
			w.Fatal("erasing the first name does not complete the receipt")
		}
	})
}
