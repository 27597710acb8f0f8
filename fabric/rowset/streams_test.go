package rowset_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

// Queries can look a stream up by name, to publish to it, but lists of collections omit it.
func TestCollectionListOmitsStreams(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, spec := range []fabric.CollectionSpec{{Name: "events", Type: 2, Stream: &fabric.StreamSpec{}}, {Name: "docs", Type: 2}} {
		_, err := w.f.CreateCollection(w.ctx, spec, nil)
		w.check(err)
	}
	s, err := w.store.Snapshot(w.ctx)
	w.check(err)
	defer func() { _ = s.Close() }()
	if in, there := s.Collection("events"); !there || !in.Stream {
		t.Errorf("the stream is %+v", in)
	}
	var all []string
	for _, c := range s.Collections() {
		all = append(all, c.Name)
	}
	if slices.Contains(all, "events") || !slices.Contains(all, "docs") {
		t.Errorf("queries see the collections %q", all)
	}
}
