package flow

import (
	"fmt"
	"hash/fnv"
	"io"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
)

// Plan is a program that is ready to run. Any number of Runs can share it.
type Plan struct {
	Program  *pipeline.Program
	Inputs   []*pipeline.Stream // those of the fabric that it reads
	shape    closure.Shape
	first    [][]reading // who reads each of Inputs
	triggers []trigger
	queries  []query
	layout   uint64 // differs when a state has other parts
	print    uint64 // of its states, see namedPrint
}

// query is a compiled one.
type query struct {
	*pipeline.Query
	filter, having closure.Test    // nil for none
	keys, args     []closure.Eval  // of the window; an argument is nil for count()
	fields         []closure.Eval  // of a row for other queries
	emit           closure.Emit    // the row as it leaves the program, nil when it does not
	key            closure.Eval    // what a field of joined documents is, or the list of which each element is a row; nil for none
	on             closure.Test    // whether they are the right ones
	stages         []closure.Test  // of the pattern; nil for none
	branches       bool            // see branch.go
	common         *ast.Variable   // likewise
	sides          [2]closure.Test // of streams that are joined; nil for none
	next           []reading       // who reads Into
	number         int
	identity       identity // of one that holds something
	lag            int64    // how far behind the clock rows may be that come from other queries, in milliseconds
	own            int64    // likewise, how much further its results are behind
}

// Compile prepares a program.
func Compile(program *pipeline.Program) (*Plan, error) {
	p := &Plan{Program: program, queries: make([]query, len(program.Queries))}
	for i, of := range program.Queries {
		q := &p.queries[i]
		q.number = i
		err := q.compile(&p.shape, of)
		if err == nil {
			q.next, err = p.readers(of.Into)
		}
		if err != nil {
			return nil, err
		}
		if q.holds() {
			q.identity = identify(of)
		}
	}
	p.delay()
	for _, s := range program.Streams {
		if !s.Input && s.Trigger == nil {
			continue
		}
		readers, err := p.readers(s)
		switch {
		case err != nil:
			return nil, err
		case s.Input:
			p.Inputs, p.first = append(p.Inputs, s), append(p.first, readers)
		case len(readers) > 0:
			p.triggers = append(p.triggers, trigger{s, readers})
		}
	}
	p.layout = p.sum()
	p.print = p.namedPrint()
	return p, nil
}

// delay finds out which queries wait for rows about a time that has passed: those of sessions, and of rows that did not come.
func (p *Plan) delay() {
	lags := map[*pipeline.Stream]int64{}
	for i := range p.queries { // those that write a stream stand before those that read it
		q := &p.queries[i]
		q.lag = lags[q.From]
		if q.Join != nil {
			q.lag = max(q.lag, lags[q.Join.Stream])
		}
		if q.Each != nil {
			q.lag = max(q.lag, lags[q.Each.Stream])
		}
		if q.Meeting != nil {
			q.lag = max(q.lag, lags[q.Meeting.Sides[0].From], lags[q.Meeting.Sides[1].From])
		}
		if q.Pattern != nil {
			for _, s := range q.Pattern.Stages {
				if q.lag = max(q.lag, lags[s.From]); s.Absent > 0 {
					q.own = q.paceOf()
				}
			}
		}
		if q.Window != nil && q.Window.Kind == pipeline.Session {
			q.own += q.Window.Size + q.pace()
		}
		lags[q.Into] = max(lags[q.Into], q.lag+q.own)
	}
}

// sum tells programs with different windows apart.
func (p *Plan) sum() uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, p.Program.Placement)
	if len(p.Inputs) != 1 || len(p.triggers) > 0 {
		fmt.Fprintf(h, " %d %d", len(p.Inputs), len(p.triggers))
	}
	for i, q := range p.Program.Queries {
		printQuery(h, i, q)
	}
	return h.Sum64()
}

// printQuery writes what the state of a query depends on.
func printQuery(h io.Writer, number int, q *pipeline.Query) {
	printMore(h, number, q)
	for i := 0; q.Pattern != nil && i < len(q.Pattern.Stages); i++ {
		s := &q.Pattern.Stages[i]
		fmt.Fprintf(h, "\n%d %t %d %v", s.Absent, q.Pattern.Every, q.Pattern.Within, s.From.Fields)
		if s.Own != nil {
			fmt.Fprintf(h, " %d %d", s.Own.ID, s.Past.ID)
		}
		if branches(q.Pattern) {
			fmt.Fprintf(h, " %d %d %s %t %t %t", s.Least, s.Most, s.Pair, s.Never, q.Pattern.Adjacent, q.Pattern.Again)
		}
	}
	if q.Window == nil {
		return
	}
	fmt.Fprintf(h, "\n%s %d", q.Window.Kind, q.Window.Size)
	for _, key := range q.Window.Keys {
		fmt.Fprintf(h, " %q", ast.String(key))
	}
	for _, t := range q.Window.Totals {
		fmt.Fprintf(h, " %s", t.Kind)
		if t.Arg != nil {
			fmt.Fprintf(h, " %q", ast.String(t.Arg))
		}
	}
}

// printMore has what a state means besides windows and patterns.
func printMore(h io.Writer, number int, q *pipeline.Query) {
	for _, part := range q.Parts {
		if fmt.Fprintf(h, "\npart of %d", number); part.Key != nil {
			fmt.Fprintf(h, " %q", ast.String(part.Key))
		}
	}
	if q.Rate != nil {
		fmt.Fprintf(h, "\nrate of %d %v", number, *q.Rate)
		if q.Window == nil { // it holds rows of From
			fmt.Fprintf(h, " %v", q.From.Fields)
		}
	}
	for i := 0; q.Meeting != nil && i < len(q.Meeting.Sides); i++ {
		s := &q.Meeting.Sides[i]
		fmt.Fprintf(h, "\nside %s %d %v", s.Kind, s.Size, s.From.Fields)
		if s.Own != nil {
			fmt.Fprintf(h, " %d", s.Own.ID)
		}
	}
}

// reading is a query that reads a stream, as its input or as a stage of its pattern.
type reading struct {
	query, stage int
	part         closure.Eval // the part of a partition to which a row belongs; nil when it stays where it is
	from         *pipeline.Stream
}

// Stages that are none.
const (
	asInput = -1
	asJoin  = -2 // with a table
	asLeft  = -3 // of two streams
	asRight = -4
	asAny   = -5 // any stage of a pattern whose matches can go on in several ways
	asList  = -6 // each element is a row
)

// readers lists who reads a stream. A row is the later one of a pattern before it begins another match.
func (p *Plan) readers(of *pipeline.Stream) (out []reading, err error) {
	for i, q := range p.Program.Queries {
		one := reading{query: i, from: of}
		for _, part := range q.Parts {
			if part.Of == of && part.Key != nil {
				if one.part, err = over(&p.shape, of.Row).Eval(part.Key); err != nil {
					return nil, err
				}
			}
		}
		add := func(as int) { one.stage = as; out = append(out, one) }
		if q.From == of {
			add(asInput)
		}
		if q.Join != nil && q.Join.Stream == of {
			add(asJoin)
		}
		if q.Each != nil && q.Each.Stream == of {
			add(asList)
		}
		for side := 0; q.Meeting != nil && side < 2; side++ {
			if q.Meeting.Sides[side].From == of {
				add(asLeft - side)
			}
		}
		if branches(q.Pattern) {
			if slices.ContainsFunc(q.Pattern.Stages, func(s pipeline.Stage) bool { return s.From == of }) {
				add(asAny)
			}
			continue
		}
		for k := 0; q.Pattern != nil && k < len(q.Pattern.Stages); k++ {
			if stage := len(q.Pattern.Stages) - 1 - k; q.Pattern.Stages[stage].From == of {
				add(stage)
			}
		}
	}
	return out, nil
}

func over(shape *closure.Shape, row []*ast.Variable) *closure.Compiler {
	return &closure.Compiler{Shape: shape, Slot: func(v *ast.Variable) int { return slices.Index(row, v) }}
}

func (q *query) compile(shape *closure.Shape, of *pipeline.Query) (err error) {
	q.Query = of
	in := over(shape, of.From.Row)
	out := in
	if err = q.compileKey(in, of); err != nil {
		return err
	}
	for i := 0; of.Meeting != nil && i < 2; i++ {
		if filter := of.Meeting.Sides[i].Filter; filter != nil {
			if q.sides[i], err = in.Test(filter); err != nil {
				return err
			}
		}
		if q.on, err = in.Test(of.Meeting.On); err != nil {
			return err
		}
	}
	if of.Pattern != nil {
		if err = q.compilePattern(in, of.Pattern); err != nil {
			return err
		}
	}
	if of.Filter != nil {
		if q.filter, err = in.Test(of.Filter); err != nil {
			return err
		}
	}
	if w := of.Window; w != nil {
		out = over(shape, append(slices.Clone(w.Row), w.When, w.Start))
		if q.keys, err = in.Evals(w.Keys); err != nil {
			return err
		}
		q.args = make([]closure.Eval, len(w.Totals))
		for i, t := range w.Totals {
			if t.Arg == nil {
				continue
			}
			if q.args[i], err = in.Eval(t.Arg); err != nil {
				return err
			}
		}
	}
	if of.Having != nil {
		if q.having, err = out.Test(of.Having); err != nil {
			return err
		}
	}
	row := &ast.Object{}
	for _, column := range of.Select {
		eval, err := out.Eval(column.Expr)
		if err != nil {
			return err
		}
		q.fields = append(q.fields, eval)
		row.Members = append(row.Members, ast.ObjectMember{Name: column.Name, Value: column.Expr})
	}
	if of.Into.Output {
		q.emit, err = out.Emit(row)
	}
	return err
}

func (q *query) compileKey(in *closure.Compiler, of *pipeline.Query) (err error) {
	if of.Each != nil {
		q.key, err = in.Eval(of.Each.Of)
	}
	if j := of.Join; j != nil && j.Table != nil {
		if q.on, err = in.Test(j.On); err == nil && j.Is != nil {
			q.key, err = in.Eval(j.Is)
		}
	}
	return err
}

func (q *query) compilePattern(in *closure.Compiler, p *pipeline.Pattern) (err error) {
	if q.branches = branches(p); q.branches {
		q.common = commonField(p)
	}
	q.stages = make([]closure.Test, len(p.Stages))
	for i := range p.Stages {
		if filter := p.Stages[i].Filter; filter != nil {
			if q.stages[i], err = in.Test(filter); err != nil {
				return err
			}
		}
	}
	return nil
}
