package fn

import "github.com/selvedge-db/selvedge/value"

// These name the functions that package predicate adds as type guards to the comparisons of a row rule (row-level security).
const (
	Comparable      = "COMPARABLE"
	ComparableItems = "COMPARABLE_ITEMS"
)

var comparableFunctions = []Function{{
	Name: Comparable, Family: "control", Internal: true, InFilters: true, Deterministic: true, Cost: 1, Returns: Bool,
	Params: []Param{one("left", Anything), one("right", Anything)},
	Doc:    "Tells whether two values can be compared without comparing different types, at any depth. Null fits every type.",
	Eval:   func(_ *Context, a []value.Value) value.Value { return value.Bool(sameType(a[0], a[1])) },
}, {
	Name: ComparableItems, Family: "control", Internal: true, InFilters: true, Deterministic: true, Cost: 5, Returns: Bool,
	Params: []Param{many("arrays", Anything)},
	Doc:    "Tells whether all arguments are arrays or null, and all their elements are of one type.",
	Eval:   func(_ *Context, a []value.Value) value.Value { return value.Bool(sameItemType(a)) },
}}

func sameType(a, b value.Value) bool {
	switch {
	case a.IsNull() || b.IsNull():
		return true
	case a.Kind() != b.Kind():
		return false
	case a.Kind() == value.KindArray:
		left, right := a.Items(), b.Items()
		for i := range min(len(left), len(right)) {
			if !sameType(left[i], right[i]) {
				return false
			}
		}
	case a.Kind() == value.KindObject:
		for _, m := range a.Members() {
			if other, _ := b.Get(m.Name); !sameType(m.Value, other) {
				return false
			}
		}
	}
	return true
}

// sameItemType reports whether all arguments are arrays or null, with elements of one type. Comparing each element only with
// the first non-null one keeps the work linear.
func sameItemType(arrays []value.Value) bool {
	first := value.Null()
	for _, array := range arrays {
		if !array.IsNull() && array.Kind() != value.KindArray {
			return false
		}
		for _, item := range array.Items() {
			if first.IsNull() {
				first = item
			} else if !sameType(item, first) {
				return false
			}
		}
	}
	return true
}
