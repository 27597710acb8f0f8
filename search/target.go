package search

import (
	"cmp"
	"fmt"
	"math"

	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

// Target builds the conditions on one attribute. They carry the attribute's boost, and do not analyze their arguments. The
// conditions of the zero Target match nothing.
type Target struct {
	Field    Field
	Analyzer *text.Analyzer // nil if the attribute's strings are not indexed with the analyzer that was asked for

	analyzers []string // all those of the attribute
	boost     float64
}

// Target finds an attribute by its steps, which are names and positions in arrays. An empty analyzer stands for the field's own in an
// inverted index, and for identity in a link. ok is false if the attribute is not indexed.
func (x *Index) Target(steps []value.Value, analyzer string) (t Target, ok bool) {
	if len(steps) == 0 || steps[0].Kind() != value.KindString || steps[0].Str() == "_rev" {
		return Target{}, false
	}
	a := x.root
	var path []byte
	for _, step := range steps {
		if step.Kind() == value.KindString {
			a, path = a.child(step.Str()), appendName(path, step.Str())
		} else if position, whole := step.Int64(); whole && position >= 0 && a.trackPositions {
			path = appendListPosition(path, position)
		} else {
			a = nil
		}
		if a == nil || len(path[1:]) > maxPathBytes {
			return Target{}, false
		}
	}
	if x.link {
		analyzer = cmp.Or(analyzer, text.Identity)
	}
	t = Target{Field: Field{Path: string(path[1:]), Analyzer: analyzer}, boost: a.boost}
	for _, i := range a.analyzers {
		own := x.analyzers[i]
		t.analyzers = append(t.analyzers, own.Name)
		if analyzer == "" || analyzer == own.Name {
			t.Analyzer, t.Field.Analyzer = own, own.Name
		}
	}
	return t, len(t.analyzers) > 0
}

func (t Target) onStrings(q Query) *Query {
	if t.Analyzer == nil {
		return &Query{}
	}
	q.Field, q.Boost = t.Field, t.boost
	return &q
}

func (t Target) onValues(q Query) *Query {
	if len(t.analyzers) == 0 {
		return &Query{}
	}
	q.Field, q.Boost = Field{Path: t.Field.Path, Analyzer: typedValues}, t.boost
	return &q
}

// Term matches a term of any length.
func (t Target) Term(term string) *Query { return t.onStrings(Query{Op: Term, Text: storedTerm(term)}) }

// Expansion completes a Prefix, Like or Fuzzy query.
func (t Target) Expansion(q Query) (*Query, error) {
	if err := checkComparable(q.Text); err != nil {
		return nil, err
	}
	return t.onStrings(q), nil
}

// checkComparable refuses a text that cannot be compared with what is kept of a long term.
func checkComparable(s string) error {
	if len(s) > keptBytes {
		return fmt.Errorf("a prefix, pattern or bound in SEARCH can have at most %d bytes: shorten it, or use FILTER", keptBytes)
	}
	return nil
}

func checkScalar(v value.Value) error {
	if v.Kind() == value.KindArray || v.Kind() == value.KindObject {
		return fmt.Errorf("SEARCH cannot compare with an %s: compare its elements, or use FILTER", v.Kind())
	}
	return nil
}

func valueTerm(v value.Value) string {
	if v.Kind() == value.KindString {
		return v.Str()
	}
	return string(value.AppendKey(nil, v))
}

// Equal matches a string, number, boolean or null.
func (t Target) Equal(v value.Value) (*Query, error) {
	if err := checkScalar(v); err != nil {
		return nil, err
	}
	if v.Kind() == value.KindString {
		return t.Term(v.Str()), nil
	}
	return t.onValues(Query{Op: Term, Text: valueTerm(v)}), nil
}

// Bound is one end of a range.
type Bound struct {
	Value     value.Value
	Inclusive bool
}

// kindRange matches all terms of a type. Only strings are scored: how rare a price is says nothing about relevance.
func kindRange(kind value.Kind) Query {
	var least, greatest value.Value
	switch kind {
	case value.KindString:
		return Query{Op: Range}
	case value.KindBool:
		least, greatest = value.Bool(false), value.Bool(true)
	case value.KindNumber:
		least, greatest = value.Float(-math.MaxFloat64), value.Float(math.MaxFloat64)
	}
	return Query{Op: Range, Text: valueTerm(least), Upper: valueTerm(greatest) + "\x00", Unscored: true}
}

// Range matches the values between two bounds that have the bounds' type. One bound may be nil.
func (t Target) Range(low, high *Bound) (*Query, error) {
	from, to := cmp.Or(low, high).Value, cmp.Or(high, low).Value
	if from.Kind() != to.Kind() {
		return nil, fmt.Errorf("the bounds of a range must have one type, not %s and %s", from.Kind(), to.Kind())
	}
	if err := cmp.Or(checkScalar(from), checkComparable(from.Str()), checkComparable(to.Str())); err != nil {
		return nil, err
	}
	q := kindRange(from.Kind())
	if low != nil {
		if q.Text = valueTerm(from); !low.Inclusive {
			q.Text += "\x00"
		}
	}
	if high != nil {
		if q.Upper = valueTerm(to); high.Inclusive {
			q.Upper += "\x00"
		}
		if q.Upper <= q.Text {
			return &Query{}, nil
		}
	}
	if from.Kind() == value.KindString {
		return t.onStrings(q), nil
	}
	return t.onValues(q), nil
}

// Exists matches if the attribute has a value of a type as EXISTS names it, or any value if kind is empty.
func (t Target) Exists(kind string) (*Query, error) {
	var others Query
	switch kind {
	case "null":
		return t.onValues(kindRange(value.KindNull)), nil
	case "bool", "boolean":
		return t.onValues(kindRange(value.KindBool)), nil
	case "numeric":
		return t.onValues(kindRange(value.KindNumber)), nil
	case "type":
		return t.onValues(Query{Op: Range, Upper: stringMarker, Unscored: true}), nil
	case "analyzer", "string":
		if kind == "analyzer" && t.Analyzer == nil {
			return &Query{}, nil
		}
		others = Query{Op: Term, Text: stringMarker, Unscored: true}
	case "":
		others = Query{Op: Exists}
	default:
		return nil, fmt.Errorf("EXISTS knows no type %.40q: want null, bool, boolean, numeric, type, string or analyzer", kind)
	}
	q := &Query{Op: Or, Children: []*Query{t.onValues(others)}}
	for _, name := range t.analyzers {
		q.Children = append(q.Children, &Query{Op: Exists, Field: Field{Path: t.Field.Path, Analyzer: name}})
	}
	return q, nil
}
