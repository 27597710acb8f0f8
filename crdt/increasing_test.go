package crdt

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// declareIncreasing adds an increasing field at path to the declarations of allTypes. Such a field can only be raised, like a
// top bid. If it holds objects, by names the member to compare.
func declareIncreasing(t *testing.T, path string, by string) Declarations {
	t.Helper()
	at, err := value.ParsePath(path)
	if err != nil {
		t.Fatal(err)
	}
	decls, err := declare(t, allTypes).With(at, Declaration{Type: Increasing, By: by})
	if err != nil {
		t.Fatal(err)
	}
	return decls
}

func TestIncreasingFieldAcceptsOnlyRaises(t *testing.T) {
	t.Parallel()
	decls := declareIncreasing(t, "lot.highest", "amount")
	for _, c := range []struct {
		old, new string
		removes  bool
	}{
		{`{"lot":{"highest":{"amount":5}}}`, `{"lot":{"highest":{"amount":4}}}`, false},
		{`{"lot":{"highest":{"amount":5,"who":1}}}`, `{"lot":{"highest":{"amount":5,"who":2}}}`, false},
		{`{"lot":{"highest":{"amount":5}}}`, `{"lot":{}}`, true},
		{`{"lot":{"highest":{"amount":5}}}`, `{}`, true},
		{`{"lot":{"highest":{"amount":5}}}`, `{"lot":7}`, true},
	} {
		var refused *NotRaisedError
		_, err := Difference(parse(t, c.old), true, parse(t, c.new), true, decls)
		if !errors.As(err, &refused) || refused.Removes != c.removes || refused.Path.String() != "lot.highest" || value.Identical(refused.Present, value.Null()) {
			t.Errorf("%s over %s: %v", c.new, c.old, err)
		}
	}
	var notExpressible *NotExpressible
	if _, err := Difference(parse(t, `{}`), true, parse(t, `{"lot":{"highest":8}}`), true, decls); !errors.As(err, &notExpressible) {
		t.Errorf("a number where objects are compared: %v", err)
	}
	for _, c := range [][2]string{{`{"lot":{"highest":{"amount":5}}}`, `{"lot":{"highest":{"amount":6}}}`}, {`{"lot":{}}`, `{"lot":{"highest":{"amount":6}}}`}} {
		ops, err := Difference(parse(t, c[0]), true, parse(t, c[1]), true, decls)
		if err != nil || len(ops) != 1 || ops[0].Kind != OpRaise || ops[0].Path.String() != "lot.highest" {
			t.Errorf("%s over %s: %v, %v", c[1], c[0], ops, err)
		}
	}
	old := parse(t, `{"lot":{"highest":{"amount":5}}}`)
	if _, err := Difference(old, true, old.With("a", value.Int(1)), true, decls); err != nil {
		t.Errorf("a write of another field: %v", err)
	}
	if _, err := Difference(old, true, value.Value{}, false, decls); err != nil {
		t.Errorf("removal of the document: %v", err)
	}
}

func stamp(ms int64, o clock.Origin) clock.Stamp {
	return clock.Stamp{Time: clock.TimeOf(ms), Origin: o}
}

// A seal closes an increasing field. The earliest seal wins, and only raises with earlier timestamps count, whatever their order of arrival.
func TestEarliestSealExcludesLaterRaises(t *testing.T) {
	t.Parallel()
	path, decls := value.Path{"level"}, declareIncreasing(t, "level", "")
	d := New()
	merge := func(ms int64, o clock.Origin, kind OpKind, path value.Path, v value.Value) {
		t.Helper()
		if _, err := d.Merge(stamp(ms, o), nil, Op{Kind: kind, Path: path, Value: v}, nil); err != nil {
			t.Fatal(err)
		}
	}
	wantView := func(want string) {
		t.Helper()
		if v, _ := d.View(decls); string(value.AppendJSON(nil, v)) != want {
			t.Errorf("shows %s, want %s", value.AppendJSON(nil, v), want)
		}
	}
	merge(1, 1, OpInsert, nil, value.Object())
	merge(10, 1, OpRaise, path, value.Int(3))
	merge(20, 1, OpRaise, path, value.Int(7))
	merge(30, 2, OpSeal, path, value.Value{})
	wantView(`{"level":7}`)
	merge(15, 3, OpSeal, path, value.Value{})
	wantView(`{"level":3}`)
	merge(12, 2, OpRaise, path, value.Int(4))
	wantView(`{"level":4}`)
	stable := clock.VectorOf(clock.Row{Origin: 1, Time: clock.TimeOf(99)}, clock.Row{Origin: 2, Time: clock.TimeOf(99)}, clock.Row{Origin: 3, Time: clock.TimeOf(99)})
	d.Fold(stable, decls) // discards the merge metadata of writes that all locations have
	wantView(`{"level":4}`)
	seal, sealed := d.Sealed(path)
	if !sealed || seal.At != clock.TimeOf(15) || !seal.Stamp.IsZero() || len(d.root.Children) != 1 || len(d.root.Children[0].Node.Slots.Raises) != 0 {
		t.Errorf("after Fold: sealed %v %v, %+v", seal, sealed, d.root)
	}
	for _, kind := range []OpKind{OpRaise, OpSeal} {
		var refused *SealedError
		// Pending is the placeholder timestamp of a local write that is not committed yet.
		if _, err := d.Merge(Pending, nil, Op{Kind: kind, Path: path, Value: value.Int(9)}, nil); !errors.As(err, &refused) || refused.At != clock.TimeOf(15) {
			t.Errorf("%v on a sealed field: %v", kind, err)
		}
	}
}

// A max field is redeclared as increasing while writes to it are still replicating. The largest value wins, before and after
// Fold discards the merge metadata.
func TestMaximumBecomesIncreasing(t *testing.T) {
	t.Parallel()
	path, decls := value.Path{"level"}, declareIncreasing(t, "level", "")
	for _, folds := range []bool{false, true} {
		d := New()
		for _, op := range []struct {
			ms   int64
			o    clock.Origin
			kind OpKind
			v    value.Value
		}{{1, 1, OpMax, value.Int(5)}, {2, 2, OpMax, value.Int(9)}, {3, 1, OpRaise, value.Int(7)}} {
			if _, err := d.Merge(stamp(op.ms, op.o), nil, Op{Kind: op.kind, Path: path, Value: op.v}, nil); err != nil {
				t.Fatal(err)
			}
		}
		if folds {
			d.Fold(clock.VectorOf(clock.Row{Origin: 2, Time: clock.TimeOf(9)}), decls)
		}
		if v, _ := d.View(decls); string(value.AppendJSON(nil, v)) != `{"level":9}` {
			t.Errorf("folded %v: shows %s", folds, value.AppendJSON(nil, v))
		}
		d.Fold(clock.VectorOf(clock.Row{Origin: 1, Time: clock.TimeOf(9)}, clock.Row{Origin: 2, Time: clock.TimeOf(9)}), decls)
		if v, _ := d.View(decls); string(value.AppendJSON(nil, v)) != `{"level":9}` || !d.Quiet() { // Quiet: no per-field merge metadata is left
			t.Errorf("after the last Fold: shows %s, %+v", value.AppendJSON(nil, v), d.root)
		}
	}
}
