package policy

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// mask is a set of document fields, such as those that a role hides from its users. It is stored as a tree of names. Nil is the empty set.
type mask struct {
	name     string
	whole    bool    // includes all nested fields
	children []*mask // sorted by name
}

func maskOf(paths []value.Path) *mask {
	var root *mask
	for _, path := range paths {
		if root == nil {
			root = &mask{}
		}
		at := root
		for _, name := range path {
			i, ok := at.find(name)
			if !ok {
				at.children = slices.Insert(at.children, i, &mask{name: name})
			}
			at = at.children[i]
		}
		at.whole = true
	}
	return root
}

func (m *mask) find(name string) (int, bool) {
	return slices.BinarySearchFunc(m.children, name, func(b *mask, name string) int { return strings.Compare(b.name, name) })
}

// child returns the mask of a member, or nil.
func (m *mask) child(name string) *mask {
	if m == nil || m.whole {
		return m
	}
	if i, ok := m.find(name); ok {
		return m.children[i]
	}
	return nil
}

// overlaps reports whether the mask includes a path, or a field above or below it.
func (m *mask) overlaps(path value.Path) bool {
	for _, name := range path {
		if m = m.child(name); m == nil || m.whole {
			break
		}
	}
	return m != nil
}

// intersect returns the fields that are in both masks.
func intersect(a, b *mask) *mask {
	switch {
	case a == nil || b == nil:
		return nil
	case a.whole:
		return b
	case b.whole:
		return a
	}
	out := &mask{name: a.name}
	for _, x := range a.children {
		if i, ok := b.find(x.name); ok {
			if m := intersect(x, b.children[i]); m != nil {
				out.children = append(out.children, m)
			}
		}
	}
	if out.children == nil {
		return nil
	}
	return out
}

// union returns the fields that are in either mask.
func union(a, b *mask) *mask {
	switch {
	case a == nil:
		return b
	case b == nil || a.whole:
		return a
	case b.whole:
		return b
	}
	out := &mask{name: a.name, children: slices.Clone(a.children)}
	for _, x := range b.children {
		if i, ok := out.find(x.name); ok {
			out.children[i] = union(out.children[i], x)
		} else {
			out.children = slices.Insert(out.children, i, x)
		}
	}
	return out
}

// strip removes the masked fields from a value, including within arrays.
func (m *mask) strip(v value.Value) value.Value {
	if m == nil {
		return v
	}
	switch v.Kind() {
	case value.KindArray:
		items := v.Items()
		out := make([]value.Value, len(items))
		for i, item := range items {
			out[i] = m.strip(item)
		}
		return value.OwnItems(out)
	case value.KindObject:
		members := v.Members()
		out := make([]value.Member, 0, len(members))
		for _, member := range members {
			if child := m.child(member.Name); child == nil || !child.whole {
				out = append(out, value.Member{Name: member.Name, Value: child.strip(member.Value)})
			}
		}
		return value.OwnMembers(out)
	}
	return v
}

// findIn returns the path of a masked field that a value contains, or nil.
func (m *mask) findIn(v value.Value, path value.Path) value.Path {
	if m == nil {
		return nil
	}
	if m.whole {
		return path
	}
	for _, item := range v.Items() {
		if found := m.findIn(item, path); found != nil {
			return found
		}
	}
	for _, child := range m.children {
		if member, ok := v.Get(child.name); ok {
			if found := child.findIn(member, path.With(child.name)); found != nil {
				return found
			}
		}
	}
	return nil
}

// restore copies the masked fields of old into next, so that a caller cannot change what it
// cannot see. It returns the offending path if that is impossible.
func (m *mask) restore(old, next value.Value, path value.Path) (value.Value, value.Path) {
	if m == nil || m.findIn(old, value.Path{}) == nil {
		return next, nil
	}
	if m.whole {
		return old, nil
	}
	if value.Identical(m.strip(old), next) {
		return old, nil
	}
	if old.Kind() != value.KindObject || !next.IsNull() && next.Kind() != value.KindObject {
		return next, path
	}
	for _, child := range m.children {
		oldValue, ok := old.Get(child.name)
		if !ok || child.findIn(oldValue, value.Path{}) == nil {
			continue
		}
		newValue, _ := next.Get(child.name)
		kept, offending := child.restore(oldValue, newValue, path.With(child.name))
		if offending != nil {
			return next, offending
		}
		next = next.With(child.name, kept)
	}
	return next, nil
}
