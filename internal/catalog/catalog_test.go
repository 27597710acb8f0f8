package catalog_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// change is a creation or removal, with what its location had seen.
type change struct {
	removes bool
	atMs    int64
	past    []*change
	created catalog.Incarnation

	stamp clock.Stamp
	deps  clock.Vector
	ops   []crdt.Op
}

// specified returns the creations among some changes that no removal has seen.
func specified(changes []*change) (live []catalog.Incarnation, earliestMs int64) {
	for _, c := range changes {
		if !c.removes && !slices.ContainsFunc(changes, func(r *change) bool { return r.removes && slices.Contains(r.past, c) }) {
			if live = append(live, c.created); len(live) == 1 || c.atMs < earliestMs {
				earliestMs = c.atMs
			}
		}
	}
	slices.Sort(live)
	return live, earliestMs
}

// replica is the entry at one location, merged as the database merges documents.
type replica struct {
	*testing.T
	doc    *crdt.Document
	seen   []*change
	vector clock.Vector
}

func (r *replica) merge(c *change) {
	for _, op := range c.ops {
		if _, err := r.doc.Merge(c.stamp, c.deps, op, nil); err != nil {
			r.Fatal(err)
		}
	}
	r.seen, r.vector = append(r.seen, c), r.vector.With(c.stamp.Origin, c.stamp.Time)
}

// toggle removes the definition if it exists, and creates it otherwise.
func (r *replica) toggle(origin clock.Origin, random *rand.Rand) {
	doc, exists := r.doc.View(crdt.Declarations{})
	entry := catalog.Read(doc)
	c := &change{removes: exists && !entry.Removed, atMs: 1 + random.Int64N(20), past: slices.Clone(r.seen), deps: r.vector,
		stamp: clock.Stamp{Origin: origin, Time: r.vector.Newest() + 1 + clock.Time(random.IntN(50))}}
	patch := entry.Remove()
	if !c.removes {
		c.created, patch = entry.CreateAt(uint32(origin), c.atMs)
	}
	var err error
	if c.ops, err = crdt.Difference(doc, exists, catalog.Apply(doc, patch), true, crdt.Declarations{}); err != nil {
		r.Fatal(err)
	}
	r.merge(c)
}

func TestEntriesFollowTheSpecification(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		replicas := []*replica{{T: t, doc: crdt.New()}, {T: t, doc: crdt.New()}, {T: t, doc: crdt.New()}}
		for step := range 60 {
			at := random.IntN(len(replicas))
			r := replicas[at]
			if random.IntN(2) == 0 {
				r.toggle(clock.Origin(at+1), random)
			} else {
				from := replicas[random.IntN(len(replicas))].seen // each prefix is causally complete
				for _, c := range from[:random.IntN(len(from)+1)] {
					if !slices.Contains(r.seen, c) {
						r.merge(c)
					}
				}
			}
			doc, _ := r.doc.View(crdt.Declarations{})
			entry := catalog.Read(doc)
			live, earliestMs := specified(r.seen)
			if !slices.Equal(entry.Live, live) || entry.CreatedMs != earliestMs || entry.Removed != (len(r.seen) > 0 && len(live) == 0) {
				t.Fatalf("seed %d, step %d: the entry is %s, want the creations %v", seed, step, doc, live)
			}
			for _, other := range replicas {
				for _, c := range other.seen {
					if !c.removes && entry.HasEnded(c.created) != (slices.Contains(r.seen, c) && !slices.Contains(live, c.created)) {
						t.Fatalf("seed %d, step %d: the entry %s is wrong about the end of incarnation %d", seed, step, doc, c.created)
					}
				}
			}
		}
	}
}

func TestStoredForms(t *testing.T) {
	t.Parallel()
	entry := catalog.Read(value.Lazy(`{"created:36:1800000000500":true,"created:36:1800000000000":true,"removed:35":true}`))
	next, creation := entry.Create(7)
	own, ownCreation := entry.CreateAt(2, 7)
	name, n := catalog.SplitKey("f@36")
	parsed, _ := catalog.ParseTag("_10")
	if entry.Latest != 36 || entry.Removed || entry.CreatedMs != 1800000000000 || name != "f" || n != 36 || parsed != 36 {
		t.Errorf("decoded %+v, %s, %d and %d", entry, name, n, parsed)
	}
	for _, form := range [][2]string{
		{catalog.EntryKey("f"), ":f"}, {catalog.Incarnation(0).Key("f"), "f"}, {catalog.Incarnation(1).Key("f"), "f"}, {next.Key("f"), "f@37"}, {next.Tag(), "_11"},
		{catalog.Apply(value.Null(), creation).String(), `{"created:37:7":true}`},
		{catalog.Apply(value.Null(), entry.Remove()).String(), `{"removed:36":true}`},
		{own.Key("f"), "f@4294967333"}, {own.Generation().Tag(), "_11"}, {ownCreation.String(), `{"created:4294967333:7":true}`},
		{catalog.Entry{}.Remove().String(), `{"removed:1":true}`},
	} {
		if form[0] != form[1] {
			t.Errorf("got %s, want %s", form[0], form[1])
		}
	}
}
