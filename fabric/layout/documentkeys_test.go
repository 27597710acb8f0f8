package layout

import "testing"

func TestDocumentKeys(t *testing.T) {
	t.Parallel()
	var set DocumentKeys
	keys := NewKeys(7)
	document := keys.Document(nil, 20, "a")
	if !set.Contains(document) || set.Contains(keys.Count(20)) || set.Contains(Prefix(7)) {
		t.Error("the set must contain the document alone")
	}
	for n := 1; n <= len(document); n++ {
		if prefix := document[:n]; !set.Overlaps(prefix, End(prefix)) || !set.Overlaps(nil, End(prefix)) || !set.Overlaps(NewKeys(6).LogSpace(1), End(prefix)) {
			t.Errorf("a range with the prefix %q has no documents", prefix)
		}
	}
	for _, prefix := range [][]byte{keys.LogSpace(1), keys.Space(nil, Conflicts), keys.IndexSpace(nil, 20), []byte("e"), []byte("g")} {
		if set.Overlaps(prefix, End(prefix)) {
			t.Errorf("the prefix %q has documents", prefix)
		}
	}
}
