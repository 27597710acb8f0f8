package crdt

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/value"
)

// countedHere stands for the value of a bounded counter in the specification, the tests' reference model.
var countedHere = value.String("the bounded counter")

// counter computes the expected state of a bounded counter: its sum, and each replica's rights (escrow), by which it may move
// the counter on its own. Every operation counts, even if the field was cleared.
func (h history) counter(path value.Path) BoundedCounter {
	out := BoundedCounter{Path: path}
	for o := range clock.Origin(4) {
		r := Rights{Origin: o}
		for _, c := range h {
			switch {
			case !c.Path.Equal(path):
			case c.Kind == OpCount && c.stamp.Origin == o:
				r.Down, r.Up = r.Down+c.Number, r.Up-c.Number
				out.Sum += c.Number
			case c.Kind == OpGive:
				given := c.Number * (b2i(c.To == o) - b2i(c.stamp.Origin == o))
				if c.Sides == Down {
					r.Down += given
				} else {
					r.Up += given
				}
			}
		}
		if r.Down != 0 || r.Up != 0 {
			out.Rights = append(out.Rights, r)
		}
	}
	return out
}

func b2i(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// rightsAddUp compares the sums and rights of the replica's bounded counters with those of the reference model.
func (r *replica) rightsAddUp() error {
	for _, path := range []value.Path{{"a"}, {"b"}, {"a", "a"}, {"b", "a"}} {
		got, want := r.doc.Bounded(path), r.known.counter(path)
		got.Rights = slices.DeleteFunc(slices.Clone(got.Rights), func(r Rights) bool { return r.Down == 0 && r.Up == 0 })
		if got.Sum != want.Sum || !slices.Equal(got.Rights, want.Rights) {
			return fmt.Errorf("%s holds %+v, the specification says %+v", path, got, want)
		}
	}
	return nil
}

const boundedDeclarations = `{"stock":{"type":"counter","min":0},"o.n":{"type":"counter","min":-1,"max":2.5,"scale":1}}`

// put replaces the content of d with text, as a local write does, and returns the operations. An empty text removes the document.
func put(t *testing.T, d *Document, text string, decls Declarations) []Op {
	t.Helper()
	old, existed := d.View(decls)
	next := value.Value{}
	if text != "" {
		next = parse(t, text)
	}
	ops, err := Difference(old, existed, next, text != "", decls)
	if err != nil {
		t.Fatal(err)
	}
	d.CountFromHidden(old, existed, ops, decls)
	for _, op := range ops {
		if _, err := d.Merge(clock.Stamp{Time: d.Touched().Time + 1, Origin: 1}, nil, op, nil); err != nil {
			t.Fatal(err)
		}
	}
	if v, exists := d.View(decls); exists != (text != "") || exists && !value.Identical(v, next) {
		t.Errorf("wrote %s, and the document shows %s", text, value.AppendJSON(nil, v))
	}
	return ops
}

// A bounded counter keeps its sum when its document is removed. Fold, which discards merge metadata, may delete the document
// only once the counter is back in its initial state.
func TestBoundedCounterOutlivesItsDocument(t *testing.T) {
	t.Parallel()
	decls, d := declare(t, boundedDeclarations), New()
	all := clock.VectorOf(clock.Row{Origin: 1, Time: 1 << 40})
	for _, c := range []struct {
		text  string
		delta int64
	}{{`{"stock":500}`, 500}, {`{"stock":480,"a":1}`, -20}, {``, 0}, {`{"a":2}`, 0}, {`{"a":2,"stock":7}`, -473}, {`{"stock":7}`, 0}, {``, 0}, {`{"stock":7}`, 0}} {
		delta := int64(0)
		for _, op := range put(t, d, c.text, decls) {
			if op.Kind == OpCount {
				delta += op.Number
			}
		}
		if delta != c.delta {
			t.Errorf("writing %s changed the counter by %d, want %d", c.text, delta, c.delta)
		}
		if d.Fold(all, decls) {
			t.Errorf("after %s the document would be forgotten with its counter", c.text)
		}
	}
	put(t, d, `{"stock":0}`, decls)
	put(t, d, ``, decls)
	if !d.Fold(all, decls) {
		t.Error("a removed document is kept although its counter is back in its initial state")
	}
}

func TestConcurrentFirstInsertsAddUp(t *testing.T) {
	t.Parallel()
	decls, d := declare(t, boundedDeclarations), New()
	for o := range clock.Origin(2) {
		ops, err := Difference(value.Value{}, false, parse(t, `{"stock":500,"o":{"n":0.5}}`), true, decls)
		if err != nil {
			t.Fatal(err)
		}
		for _, op := range ops {
			if _, err := d.Merge(clock.Stamp{Time: 5, Origin: o + 1}, nil, op, nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	if v, _ := d.View(decls); string(value.AppendJSON(nil, v)) != `{"o":{"n":1},"stock":1000}` {
		t.Errorf("shows %s", value.AppendJSON(nil, v))
	}
}

func TestDeclarationsOfBounds(t *testing.T) {
	t.Parallel()
	decls := declare(t, boundedDeclarations)
	if b := decls.At(value.Path{"o", "n"}).Bounds; b != (Bounds{Sides: Down | Up, Min: -10, Max: 25}) || b.Initial() != (Rights{Down: 10, Up: 25}) {
		t.Errorf("read as %+v", b)
	}
	if again := declare(t, string(value.AppendJSON(nil, decls.Value()))); !value.Identical(again.Value(), decls.Value()) {
		t.Errorf("written and read: %s", value.AppendJSON(nil, again.Value()))
	}
	for text, want := range map[string]string{
		`{"type":"counter","min":1}`: "0 or less", `{"type":"counter","max":-1}`: "0 or more", `{"type":"counter","min":"x"}`: "must be a number",
		`{"type":"counter","max":0.5}`: "0 digits after", `{"type":"max","min":0}`: "no option", `{"type":"counter","max":1e18}`: "2^53",
	} {
		if _, err := ParseDeclaration(value.Path{"a"}, parse(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error with %q", text, err, want)
		}
	}
}
