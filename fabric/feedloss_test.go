package fabric_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// A local collection shadows a replicated one of the same name. Like reads, a feed shows the replicated one only after a drop
// of the local one uncovers it.
func TestFeedsOmitShadowedCollections(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.join(b)
	for _, name := range []string{"c", "d"} {
		a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Local: true}, nil))
		b.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}, nil))
	}
	a.must(write(t, fabric.Insert, "c", "own", `{}`))
	b.must(write(t, fabric.Insert, "c", "kept", `{}`), write(t, fabric.Insert, "c", "own", `{}`))
	b.must(write(t, fabric.Remove, "c", "own", `null`))
	b.mustSchema(fabric.DropCollection("d"))
	exchange([]*replica{a, b})
	a.mustSchema(fabric.DropCollection("c"))
	b.must(write(t, fabric.Insert, "c", "later", `{}`))
	exchange([]*replica{a, b})
	messages := ready(t, a.feed("start", ""))
	if got, want := describe(messages), "write c/own ; drop c/ write c/kept ; write c/later ;"; got != want {
		t.Fatalf("got %s\nwant %s", got, want)
	}
	if messages[1].Changes[1].Document == nil {
		t.Error("the uncovered document has no content")
	}
}

// The changelog does not list the documents of a large collection that is uncovered, so its readers have to read it again.
func TestFeedsEndWhenALargeCollectionIsUncovered(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.join(b)
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: fabric.DocumentCollection, Local: true}, nil))
	for _, name := range []string{"c", "other"} {
		b.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}, nil))
	}
	writes := make([]fabric.Write, 1001)
	for i := range writes {
		writes[i] = write(t, fabric.Insert, "c", strconv.Itoa(i), `{}`)
	}
	b.must(writes...)
	exchange([]*replica{a, b})
	a.mustSchema(fabric.DropCollection("c"))
	a.must(write(t, fabric.Insert, "other", "k", `{}`))
	for _, restart := range []bool{false, true} {
		if restart {
			a.crash()
		}
		for _, feed := range []*fabric.Feed{a.feed("start", "c"), a.feed("start", "")} {
			for range 2 {
				if m, _, err := feed.Poll(); fabric.CodeOf(err) != fabric.HistoryGone {
					t.Errorf("restart %v: %d changes, %v", restart, len(m.Changes), err)
				}
			}
		}
		if got := describe(ready(t, a.feed("start", "other"))); got != "write other/k ;" {
			t.Errorf("restart %v: the feed of another collection has %s", restart, got)
		}
		ofView, err := a.core.ChangesOnly(mustToken(t, "start"), func(name string) bool { return name == "c" })
		if err != nil {
			t.Fatal(err)
		}
		if got := describe(ready(t, ofView)); got != "drop c/ ;" {
			t.Errorf("restart %v: the feed of a materialized query has %s", restart, got)
		}
	}
}

// A reader moves from syd to fra while fra lacks a write that the reader has seen. The feed goes on only if that write arrives.
func TestOpenFeedsReportAnEviction(t *testing.T) {
	t.Parallel()
	for _, arrives := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			all := startLocations(t, schema.Promises{}, "fra", "syd")
			fra, syd := all[0], all[1]
			syd.partitioned.Store(!arrives)
			first, err := syd.Changes(mustToken(t, "now"), "c")
			if err != nil {
				t.Fatal(err)
			}
			timedCommit(t, syd, write(t, fabric.Insert, "c", "a", `{}`))
			seen, err := first.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			second, err := fra.Changes(seen.Token, "c")
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			ended := make(chan error, 1)
			go func() {
				_, err := second.Next(ctx)
				ended <- err
			}()
			time.Sleep(time.Second) // virtual time
			syd.partitioned.Store(true)
			end, _ := fra.Known()
			for _, change := range []member.Change{{Kind: member.Evict, Origin: syd.self}, {Kind: member.End, Origin: syd.self, End: end.At(syd.self)}} {
				if err := fra.AppendMember(t.Context(), change); err != nil {
					t.Fatal(err)
				}
			}
			if err := <-ended; (fabric.CodeOf(err) == fabric.HistoryGone) == arrives {
				t.Errorf("the write arrives: %v; the feed ends with %v", arrives, err)
			}
		})
	}
}
