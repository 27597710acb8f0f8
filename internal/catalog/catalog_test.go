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

	stamp clock.Stamp
	deps  clock.Vector
	ops   []crdt.Op
}

// incarnation specifies to which incarnation a change belongs: the one after all whose removal it has seen.
func (c *change) incarnation(known map[*change]catalog.Incarnation) catalog.Incarnation {
	if known[c] == 0 {
		known[c] = 1
		for _, earlier := range c.past {
			if earlier.removes {
				known[c] = max(known[c], earlier.incarnation(known)+1)
			}
		}
	}
	return known[c]
}

// specified returns the incarnations that are created and not removed among some changes, each with its earliest creation.
func specified(changes []*change, known map[*change]catalog.Incarnation) map[catalog.Incarnation]int64 {
	live := map[catalog.Incarnation]int64{}
	for _, c := range changes {
		n := c.incarnation(known)
		if !slices.ContainsFunc(changes, func(r *change) bool { return r.removes && r.incarnation(known) == n }) && (live[n] == 0 || c.atMs < live[n]) {
			live[n] = c.atMs
		}
	}
	return live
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
	_, patch := entry.Create(c.atMs)
	if c.removes {
		patch = entry.Remove()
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
		random, known := rand.New(rand.NewPCG(seed, 0)), map[*change]catalog.Incarnation{}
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
			entry, live := catalog.Read(doc), specified(r.seen, known)
			if isLive := entry.Exists() && !entry.Removed; len(live) > 1 || isLive != (len(live) == 1) || live[entry.Latest] != entry.CreatedMs {
				t.Fatalf("seed %d, step %d: the entry is %s, want the creations %v", seed, step, doc, live)
			}
			for _, c := range r.seen {
				if n := c.incarnation(known); entry.HasEnded(n) != (live[n] == 0) || entry.HasEnded(entry.Latest+1) {
					t.Fatalf("seed %d, step %d: the entry %s is wrong about the end of incarnation %d", seed, step, doc, n)
				}
			}
		}
	}
}

func TestStoredForms(t *testing.T) {
	t.Parallel()
	entry := catalog.Read(value.Lazy(`{"created:36:1800000000500":true,"created:36:1800000000000":true,"removed:35":true}`))
	next, creation := entry.Create(7)
	name, n := catalog.SplitKey("f@36")
	parsed, _ := catalog.ParseTag("_10")
	if entry.Latest != 36 || entry.Removed || entry.CreatedMs != 1800000000000 || name != "f" || n != 36 || parsed != 36 {
		t.Errorf("decoded %+v, %s, %d and %d", entry, name, n, parsed)
	}
	for _, form := range [][2]string{
		{catalog.EntryKey("f"), ":f"}, {catalog.Incarnation(0).Key("f"), "f"}, {catalog.Incarnation(1).Key("f"), "f"}, {next.Key("f"), "f@37"}, {next.Tag(), "_11"},
		{catalog.Apply(value.Null(), creation).String(), `{"created:37:7":true}`},
		{catalog.Apply(value.Null(), entry.Remove()).String(), `{"removed:36":true}`},
		{catalog.Entry{}.Remove().String(), `{"removed:1":true}`},
	} {
		if form[0] != form[1] {
			t.Errorf("got %s, want %s", form[0], form[1])
		}
	}
}
