package exec

import (
	"bytes"

	"github.com/selvedge-db/selvedge/query/exec/closure"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/value"
)

// distinctStep lets the first of equal values through.
type distinctStep struct {
	below step
	eval  closure.Eval
	out   int
	alive []int
}

func (s *scope) distinct(n *plan.Distinct, below step) (step, error) {
	eval, err := s.expr.Eval(n.Expr)
	return &distinctStep{below: below, eval: eval, out: s.slot(n.Out), alive: s.alive[n]}, err
}

func (s *distinctStep) open(t *task, f *frame) (source, error) {
	below, err := s.below.open(t, f)
	return &distinguishing{s: s, t: t, frame: f, below: below}, err
}

type distinguishing struct {
	s     *distinctStep
	t     *task
	frame *frame
	below source
	seen  map[string]struct{}
	room  []byte
	held  int64

	// Once seen is full, rows with other values wait in byValue for the end of the input. The first of each value then moves to byPosition.
	byValue, byPosition *rowSorter
	repeats             spill.Repeats
	waiting             int
	out                 builder
}

func (d *distinguishing) next() (*block, error) {
	for d.byPosition == nil {
		b, err := d.below.next()
		switch {
		case err != nil || b == nil && d.byValue == nil:
			return nil, err
		case b == nil:
			err = d.sortWaiting()
		default:
			if err = d.filter(b); err == nil && b.n > 0 {
				return b, nil
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return d.byPosition.nextBlock(&d.out, d.frame.seed)
}

// filter leaves the rows in a block that are known to be the first of their values.
func (d *distinguishing) filter(b *block) error {
	if d.seen == nil {
		d.seen = map[string]struct{}{}
	}
	kept := 0
	for i := range b.n {
		row, mark := b.row(i), d.t.grown
		v := d.s.eval(&d.t.env, row)
		d.t.releaseTransient(mark)
		if err := d.t.step(); err != nil {
			return err
		}
		d.room = value.AppendKey(d.room[:0], v)
		if _, ok := d.seen[string(d.room)]; ok {
			continue
		}
		if d.s.out >= 0 {
			row[d.s.out] = v
		}
		size := int64(len(d.room) + seenBytes)
		if d.byValue != nil || d.t.mustSpill(d.held, size, spillShares) {
			if err := d.postpone(row); err != nil {
				return err
			}
			continue
		}
		d.seen[string(d.room)] = struct{}{}
		d.held += size
		if err := d.t.grow(size); err != nil {
			return err
		}
		b.move(i, kept)
		kept++
	}
	b.n = kept
	return nil
}

func (d *distinguishing) postpone(row []value.Value) error {
	if d.byValue == nil {
		d.byValue = d.t.newRowSorter(spill.Distinct, d.s.alive)
	}
	at := positionOf(d.waiting)
	d.waiting++
	if err := d.byValue.add(d.room, at[:], row); err != nil || !d.repeats.Add(d.byValue.Sorter, spill.Hash(d.room)) {
		return err
	}
	firsts := d.t.newRowSorter(spill.Distinct, d.s.alive)
	err := d.drainFirsts(firsts.Add)
	d.byValue = firsts
	d.repeats.Combined(firsts.Sorter)
	return err
}

// drainFirsts visits the first waiting row of each value, and closes byValue.
func (d *distinguishing) drainFirsts(visit func(key, payload []byte) error) error {
	defer d.byValue.Close()
	if err := d.byValue.Finish(); err != nil {
		return err
	}
	d.room = d.room[:0]
	return d.byValue.Each(func(key, payload []byte) error {
		if bytes.Equal(key, d.room) {
			return nil
		}
		d.room = append(d.room[:0], key...)
		return visit(key, payload)
	})
}

// sortWaiting drops the duplicates among the waiting rows, and restores the order of the others.
func (d *distinguishing) sortWaiting() error {
	d.forgetSeen()
	d.byPosition = d.t.newRowSorter(spill.Distinct, d.s.alive)
	if err := d.drainFirsts(func(_, payload []byte) error { return d.byPosition.Add(cutPosition(payload)) }); err != nil {
		return err
	}
	return d.byPosition.Finish()
}

func (d *distinguishing) forgetSeen() {
	d.t.shrink(d.held)
	d.held, d.seen = 0, nil
}

func (d *distinguishing) reset() {
	d.forgetSeen()
	for _, sorter := range [...]*rowSorter{d.byValue, d.byPosition} {
		if sorter != nil {
			sorter.Close()
		}
	}
	d.byValue, d.byPosition, d.waiting, d.repeats = nil, nil, 0, spill.Repeats{}
	d.out.reset()
	d.below.reset()
}

func (d *distinguishing) close() { d.below.close() }
