package value

import (
	"strings"
	"testing"
)

// walkedMemory is Memory without the cache.
func walkedMemory(v Value) int {
	if v.in == nil {
		return v.TextLen()
	}
	n := containerBytes
	for _, item := range v.in.items {
		n += itemBytes + walkedMemory(item)
	}
	for _, m := range v.in.members {
		n += memberBytes + max(0, len(m.Name)-freeNameBytes) + walkedMemory(m.Value)
	}
	return n
}

func TestEveryConstructorCachesMemory(t *testing.T) {
	t.Parallel()
	const text = `{"b":[1,"two",[true,null,{}]],"a":{"x":null,"y":"text"}}`
	doc, err := Parse([]byte(text), Limits{})
	if err != nil {
		t.Fatal(err)
	}
	for name, v := range map[string]Value{
		"Parse":      doc,
		"Clone":      doc.Clone(),
		"With":       doc.With("a", doc).With(strings.Repeat("n", 1000), doc),
		"Without":    doc.Without("a"),
		"MergePatch": MergePatch(doc, doc.With("c", doc), false, true),
		"Array":      Array(doc, Lazy(`[1,2]`), Array()),
		"Object":     Object(Member{Name: "a", Value: doc}, Member{Name: "a", Value: Int(1)}),
		"OwnItems":   OwnItems([]Value{doc, doc}),
		"OwnMembers": OwnMembers([]Member{{Name: "a", Value: doc}}),
	} {
		if got, want := v.Memory(), walkedMemory(v); got != want {
			t.Errorf("%s: %d bytes, want %d", name, got, want)
		}
	}
}

func TestMemorySaturates(t *testing.T) {
	t.Parallel()
	array, object := Null(), Null()
	for range 100 {
		array = Array(array, array)
		object = Object(Member{Name: "a", Value: object}, Member{Name: "b", Value: object})
	}
	if array.Memory() != maxMemory || object.Memory() != maxMemory {
		t.Errorf("%d and %d bytes, want %d", array.Memory(), object.Memory(), maxMemory)
	}
}
