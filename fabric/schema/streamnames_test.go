package schema

import "testing"

// Earlier versions gave streams the generations of collections.
func TestCollectionBesideAStreamOfAnEarlierVersion(t *testing.T) {
	t.Parallel()
	for _, local := range []bool{false, true} {
		b := NewBuilder()
		b.Add(&Collection{CollectionSpec: CollectionSpec{Name: "x", Local: local, Stream: &StreamSpec{}}, Generation: 1, Number: FirstNumber})
		before, _ := b.Schema()
		stream, _ := before.Collection("x")
		table := CollectionSpec{Name: "x", Separate: true}
		if before.Occupant(&table) != nil || before.Occupant(&CollectionSpec{Name: "x"}) == nil {
			t.Fatal("only a separate collection can be created")
		}
		// Each location must choose the same generation, whether or not it has the local stream.
		id := before.NewIdentity(&table)
		if want := map[bool]uint32{false: 2, true: 1}[local]; id.Generation != want {
			t.Errorf("the generation is %d, want %d", id.Generation, want)
		}
		b = before.Edit()
		b.Add(&Collection{CollectionSpec: table, Generation: id.Generation, Number: FirstNumber + 1})
		both, _ := b.Schema()
		moved, _ := both.FindStream("x")
		if c, _ := both.Collection("x"); c.Stream != nil || moved.Identity() != stream.Identity() || moved.Name == "x" || stream.Name != "x" {
			t.Fatalf("the collection is %+v, the stream %+v", c, moved)
		}
		b = both.Edit()
		b.Remove(id)
		after, _ := b.Schema()
		if c, ok := after.FindStream(moved.Name); !ok || c.Name != "x" || c.Identity() != stream.Identity() {
			t.Errorf("after the drop the stream is %+v", c)
		}
	}
}
