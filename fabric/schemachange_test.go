package fabric

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// After each random schema change, the incrementally updated schema must equal one that is rebuilt from the schema documents.
func TestIncrementalSchemaMatchesRebuiltSchema(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range uint64(20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 1))
			c, err := OpenCore(memory.New(memory.Options{}), Options{Number: 1, Random: random.Uint64})
			if err != nil {
				t.Fatal(err)
			}
			wall := int64(1_800_000_000_000)
			createFabric(t, c, wall)
			committed := 0
			for range 120 {
				wall++
				if commitChange(t, c, randomChange(random), wall) {
					committed++
				}
				if random.IntN(4) == 0 {
					inGroup(t, c, wall, func() error { _, err := c.Upkeep(wall); return err })
				}
				fresh, err := c.readSchema(c.db)
				if err != nil {
					t.Fatal(err)
				}
				if got, want := describeSchema(c.schema), describeSchema(fresh); !reflect.DeepEqual(got, want) {
					t.Fatalf("after %d changes the schema is\n%v\nthe documents say\n%v", committed, got, want)
				}
			}
			if committed < 40 {
				t.Errorf("only %d changes were possible", committed)
			}
		})
	}
}

func createFabric(t *testing.T, c *Core, wall int64) {
	t.Helper()
	c.Renew()
	inGroup(t, c, wall, func() error { return nil })
	inGroup(t, c, wall, func() error {
		_, err := c.Create(member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here", Address: "a:1"}, wall)
		return err
	})
}

// inGroup runs do inside one group commit, and marks the group durable.
func inGroup(t *testing.T, c *Core, wall int64, do func() error) {
	t.Helper()
	c.Begin()
	if err := do(); err != nil {
		t.Fatal(err)
	}
	g, err := c.Seal(wall)
	if err != nil {
		t.Fatal(err)
	}
	if g != nil {
		c.Durable(g)
	}
}

// commitChange commits a schema change, and returns false if it was refused.
func commitChange(t *testing.T, c *Core, change SchemaChange, wall int64) (committed bool) {
	t.Helper()
	p, err := c.PrepareSchema(change, wall)
	if CodeOf(err) != "" {
		return false
	}
	if err != nil {
		t.Fatal(err)
	}
	inGroup(t, c, wall, func() error { _, err := c.Sequence(p, wall); return err })
	return true
}

// randomChange creates, alters or drops one of a few collections, so that the targets of references keep appearing and disappearing.
func randomChange(random *rand.Rand) SchemaChange {
	name := func() string { return string(rune('a' + random.IntN(6))) }
	in := name()
	switch random.IntN(8) {
	case 0, 1, 2:
		return CreateCollection(CollectionSpec{Name: in, Type: DocumentCollection + CollectionType(random.IntN(2)), Local: random.IntN(5) == 0}, nil)
	case 3:
		return DropCollection(in)
	case 4:
		return CreateIndex(in, IndexSpec{Type: []string{schema.Persistent, schema.TTL}[random.IntN(2)], Fields: []string{name()}}, &Index{})
	case 5:
		return SetProperties(in, Properties{CRDT: map[string]value.Value{name(): value.Object(value.Member{Name: "type", Value: value.String("counter")})}})
	}
	var invariants schema.Promises
	if random.IntN(4) > 0 {
		invariants.Reference = []schema.Reference{{Field: "r" + name(), Collection: name(), HideChild: random.IntN(2) == 0}}
	}
	return SetProperties(in, Properties{Declaration: &Declaration{Invariants: &invariants, By: 1, Number: random.Uint64()>>12 | 1, Kinds: []string{schema.ReferenceKind}}})
}

// describeSchema formats a schema for comparison, without pointers.
func describeSchema(s *schema.Schema) (out []string) {
	keys := func(list []*schema.ForeignKey) (out []string) {
		for _, f := range list {
			out = append(out, fmt.Sprintf("%s %d>%d %v %d %v", f.Field, f.From.Number, f.To.Number, f.HideChild, f.Since, *f.Index))
			if from, _ := s.Numbered(f.From.Number); from != f.From {
				out = append(out, "from an earlier schema")
			}
			if to, _ := s.Numbered(f.To.Number); to != f.To {
				out = append(out, "to an earlier schema")
			}
		}
		return out
	}
	for _, c := range s.All() {
		by, _ := s.Collection(c.Name)
		out = append(out, fmt.Sprintf("%v %d, the name stands for %d of %d, extra %v, %v, indexes %v, %v, %v", c.Identity(), c.Number, by.Number, s.Newest(c.Name), c.Extra,
			c.CRDT.Value(), c.Indexes, keys(c.References), keys(c.ReferencedBy)))
	}
	for _, c := range s.WithUpkeep() {
		out = append(out, "upkeep of "+c.Name)
	}
	for _, c := range s.Local() {
		current, _ := s.Numbered(c.Number)
		out = append(out, fmt.Sprint("local ", c.Number, c == current))
	}
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		for _, c := range s.Referring(name) {
			out = append(out, fmt.Sprint(name, " is referred to by ", c.Number))
		}
		out = append(out, fmt.Sprint(s.Newest(name)))
	}
	return append(out, s.Names()...)
}
