package files

import (
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/value"
)

var seeds = flag.Int("seeds", 12, "the number of random histories")

func TestReclaim(t *testing.T) {
	t.Parallel()
	withWorld(t, 2, func(w *world, a, b *location) {
		for _, name := range []string{"truncated", "dropped", "renamed", "local"} {
			b.create(fabric.CollectionSpec{Name: name, Local: name == "local"})
			b.put(Owner{name, "1"}, "a", 1)
		}
		local, renamed := b.put(Owner{"local", "1"}, "a", 2), b.put(Owner{"renamed", "1"}, "a", 3)
		moves, err := b.f.MoveCollections(w.Context(), func(_ *fabric.View, c *fabric.Collection) (bool, error) { return c.Name == "renamed", nil })
		w.check(err)
		w.check(b.f.Truncate(w.Context(), "truncated"))
		w.check(b.f.SchemaUpdate(w.Context(), fabric.DropCollection("dropped")))
		staging := fabric.Staging{Fabric: b.f, Target: "dropped"}
		w.check(staging.Create(w.Context(), fabric.CollectionSpec{Name: "staged", Type: fabric.DocumentCollection}, nil))
		staged := b.put(Owner{"staged", "1"}, "a", 4)
		w.check(staging.Publish(w.Context(), "staged", false))
		b.put(one, "a", (chunksPerCommit+1)*ChunkBytes)
		w.check(b.write(fabric.Remove, one, value.Null()))
		b.begin(Upload{Owner: one}, content(ChunkBytes+1)).Abort()
		for range recordsPerRound {
			b.upload(one, 1)
		}
		unattached, err := b.begin(Upload{Owner: one}, content(5)).Finish()
		w.check(err)
		expiring := b.put(two, "a", 6)
		w.check(b.write(fabric.Update, two, w.parse(`{"expireAt":%d}`, w.WallMs()/1000+30*3600)))
		w.reclaim()
		a.wantStored(renamed, staged, unattached, expiring)

		w.skip(blob.Lease)
		w.reclaim()
		w.reclaim()
		a.wantStored(renamed, staged, expiring)
		w.wantCode(b.write(fabric.Insert, one, Attach("a", unattached)), fabric.BadDocument)
		w.skip(6 * time.Hour)
		w.reclaim()
		b.wantStored(renamed, staged, local)
		a.wantFiles(Owner{moves[0].To, "1"}, renamed)
		a.wantFiles(Owner{"dropped", "1"}, staged)
		b.wantFiles(Owner{"local", "1"}, local)
	})
}

func TestCutOffWritesKeepTheirFiles(t *testing.T) {
	t.Parallel()
	withWorld(t, 2, func(w *world, a, b *location) {
		revived, late := a.put(one, "a", 1), a.upload(two, 2)
		w.exchange()
		w.check(a.write(fabric.Remove, one, value.Null()))
		for range 6 {
			w.skip(blob.Lease)
			w.check(a.reclaimer.Pass(w.Context()))
		}
		w.check(b.write(fabric.Update, one, w.parse(`{"n":1}`)))
		w.check(b.write(fabric.Insert, two, Attach("a", late)))
		w.reclaim()
		w.check(a.write(fabric.Update, two, Attach("b", late))) // the mark is gone
		a.wantFiles(one, revived)
		a.wantFiles(two, late, late)
	})
}

func TestConflictThatOnlyALateLocationLists(t *testing.T) {
	t.Parallel()
	withWorld(t, 3, func(w *world, a, c *location) {
		b := w.all[1]
		lost := b.upload(one, 1)
		w.exchange()
		passes := func() {
			for range 6 {
				w.skip(shortLease)
				w.check(a.reclaimer.Pass(w.Context()))
			}
		}
		passes()
		c.pull(a, -1)
		a.pull(c, -1)
		w.check(b.write(fabric.Insert, one, Attach("a", lost)))
		kept := b.put(one, "a", 2)
		b.pull(a, -1)
		a.pull(b, -1) // the mark is stable, and nothing here refers to the blob
		a.wantFiles(one, kept)
		passes()
		c.put(one, "a", 3)
		w.reclaim()
		w.check(c.write(fabric.Update, one, c.parse(`{"_files":{"a":%s}}`, c.conflicts()[0].Lost.Value)))
		c.wantFiles(one, lost)
	})
}

func TestRunWakesForTheFirstBlob(t *testing.T) {
	t.Parallel()
	withWorld(t, 1, func(w *world, a, _ *location) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(w.Context())
		defer cancel()
		running.Go(func() { a.reclaimer.Run(ctx, func(err error) { w.Error(err) }) })
		w.skip(0)
		a.upload(one, 1)
		for range 60 {
			w.exchange()
			w.skip(time.Minute)
		}
		a.wantStored()
	})
}

// history takes random steps at locations of which one may be cut off.
type history struct {
	*world
	random   *rand.Rand
	cutOff   int // the index of a location, or beyond them
	uploaded map[Owner][]Descriptor
}

func (h *history) step() {
	at, o, name := h.random.IntN(len(h.all)), []Owner{one, two}[h.random.IntN(2)], strconv.Itoa(h.random.IntN(2))
	var err error
	switch l, kind := h.all[at], h.random.IntN(40); {
	case kind < 6:
		h.uploaded[o] = append(h.uploaded[o], l.put(o, name, h.random.IntN(4)))
	case kind < 8:
		h.uploaded[o] = append(h.uploaded[o], l.upload(o, 1))
	case kind < 13 && len(h.uploaded[o]) > 0:
		err = l.write(fabric.UpsertPatch, o, Attach(name, h.uploaded[o][max(0, len(h.uploaded[o])-1-h.random.IntN(6))]))
	case kind < 15:
		err = l.write(fabric.Update, o, Detach(name))
	case kind < 17:
		err = l.write(fabric.Remove, o, value.Null())
	case kind < 20:
		err = l.write(fabric.Replace, o, h.parse(`{"expireAt":%d}`, h.WallMs()/1000+600<<h.random.IntN(16)))
	case kind == 20:
		err = l.f.Truncate(h.Context(), "c")
	case kind < 23:
		h.cutOff = h.random.IntN(2 * len(h.all))
	default:
		for from := range h.all {
			if at != h.cutOff && from != h.cutOff {
				l.pull(h.all[from], h.random.IntN(12)-8)
			}
		}
		h.skip(gracePeriod)
		err = l.reclaimer.Pass(h.Context())
	}
	if code := fabric.CodeOf(err); code != fabric.NotFound && code != fabric.BadDocument {
		h.check(err)
	}
	h.all[at].files(one)
	h.all[at].files(two)
}

func TestRandomHistories(t *testing.T) {
	t.Parallel()
	for seed := range *seeds {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			withWorld(t, 3, func(w *world, a, _ *location) {
				h := history{world: w, random: rand.New(rand.NewPCG(uint64(seed), 0)), uploaded: map[Owner][]Descriptor{}}
				for range 200 {
					h.step()
				}
				w.reclaim()
				for _, l := range w.all {
					for _, c := range l.conflicts() {
						path, _ := value.ParsePath(c.Path)
						if len(path) > 2 {
							w.Fatalf("a conflict has a part of a descriptor: %+v", c)
						}
						for _, d := range blob.Below(path, c.Lost.Value) {
							l.wantReadable(Owner{c.Collection, c.Key}, d)
						}
					}
				}
				w.skip(48 * time.Hour)
				w.reclaim()
				for before := []Descriptor{{}}; !slices.Equal(before, append(a.files(one), a.files(two)...)); w.reclaim() { // until none expires
					before = append(a.files(one), a.files(two)...)
				}
				for _, l := range w.all {
					l.wantFiles(one, a.files(one)...)
					l.wantFiles(two, a.files(two)...)
					l.wantStored(slices.Compact(append(a.files(one), a.files(two)...))...)
				}
			})
		})
	}
}
