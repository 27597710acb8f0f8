package flow

import (
	"fmt"
	"hash/fnv"
	"io"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/exec/closure"
)

// This file compiles a streaming SQL program: it turns expressions into Go closures, and connects each stream to the queries that read
// it. A query reads the stream From and writes the stream Into. It can aggregate over a window, join, or match a pattern: a sequence
// of events, such as "an order, then no payment for an hour" (NOT ... FOR), whose elements are called stages.
//
// Open windows and partial matches are stored, and the program may be edited before it resumes from that state. The hashes in this
// file detect whether the stored state fits the program.

// Plan is a program that is ready to run. Any number of Runs, each of which processes one input partition, can share it.
type Plan struct {
	Program      *pipeline.Program
	Inputs       []*pipeline.Stream // the streams of the fabric that the program reads
	shape        closure.Shape
	inputReaders [][]streamReader // the readers of each of Inputs
	splitReaders []splitReaders   // the same, for delayed events
	allInputs    upstream         // all inputs, as the sources of a watermark
	triggers     []trigger        // streams that produce rows on a schedule
	queries      []query
	mixesOrigins bool   // see WithMixedOrigins
	layout       uint64 // a hash of the layout of the stored state
	fingerprint  uint64 // a hash of layout and of the input, trigger or query at each position; stored with each state
}

// query is a compiled query.
type query struct {
	*pipeline.Query
	eventTimePlan
	filter, having closure.Test    // nil for none
	keys, args     []closure.Eval  // the window's grouping keys and aggregate arguments; an argument is nil for count()
	fields         []closure.Eval  // compute the fields of a row that other queries read
	emit           closure.Emit    // encodes a row that leaves the program; nil if no rows leave it
	key            closure.Eval    // the value that a join looks up, or the list to unnest; nil for none
	periods        []closure.Eval  // select the time buckets that a join reads from a roll-up table; see pipeline.Join.Periods
	unique         closure.Eval    // the unique key of a window; nil for none
	on             closure.Test    // the condition of the join
	stages         []closure.Test  // the condition of each pattern stage; nil for none
	isBranching    bool            // a partial match of its pattern can continue in several ways
	commonField    *ast.Variable   // the field by which branching matches are indexed
	sides          [2]closure.Test // the filter of each joined stream; nil for none
	downstream     []streamReader  // the readers of Into
	number         int             // its index in Plan.queries
	identity       identity        // identifies a stateful query independently of its position in the program
	lag            int64           // how far rows from other queries may lag behind the clock, in milliseconds
	ownLag         int64           // the lag that this query adds to its results
	patternLag     int64           // the part of ownLag that rows have when they reach its window
}

// Compile turns a checked program into a Plan.
func Compile(program *pipeline.Program) (*Plan, error) {
	p := &Plan{Program: program, queries: make([]query, len(program.Queries))}
	for i, source := range program.Queries {
		q := &p.queries[i]
		q.number = i
		err := q.compile(&p.shape, source)
		if err == nil {
			q.downstream, err = p.readers(source.Into)
		}
		if err != nil {
			return nil, err
		}
		if q.stateful() {
			q.identity = identify(source)
		}
	}
	for _, s := range program.Streams {
		if !s.Input && s.Trigger == nil {
			continue
		}
		readers, err := p.readers(s)
		switch {
		case err != nil:
			return nil, err
		case s.Input:
			p.Inputs, p.inputReaders = append(p.Inputs, s), append(p.inputReaders, readers)
		case len(readers) > 0:
			p.triggers = append(p.triggers, trigger{s, readers})
		}
	}
	if err := p.planEventTime(); err != nil {
		return nil, err
	}
	p.computeLags()
	p.splitInputReaders()
	p.layout = p.layoutHash()
	p.fingerprint = p.namedFingerprint()
	return p, nil
}

// computeLags computes how far each query's input can lag behind the event-time watermark. Session windows and, in version 1 of the
// language, patterns with NOT ... FOR can emit a row after its event time has passed, and these delays add up along a chain of queries.
func (p *Plan) computeLags() {
	lags := map[*pipeline.Stream]int64{}
	for i := range p.queries { // those that write a stream precede those that read it
		q := &p.queries[i]
		q.lag = lags[q.From]
		if q.Join != nil {
			q.lag = max(q.lag, lags[q.Join.Stream])
		}
		if q.Each != nil { // the query unnests a list
			q.lag = max(q.lag, lags[q.Each.Stream])
		}
		if q.StreamJoin != nil {
			q.lag = max(q.lag, lags[q.StreamJoin.Sides[0].From], lags[q.StreamJoin.Sides[1].From])
		}
		if q.Pattern != nil {
			for _, s := range q.Pattern.Stages {
				if q.lag = max(q.lag, lags[s.From]); s.AbsentMillis > 0 && !q.language2 {
					// Version 1 of the language checks the timeouts of NOT ... FOR only periodically.
					q.patternLag = q.expiryInterval()
				}
			}
		}
		if q.ownLag = q.patternLag; q.Window != nil {
			q.lag += q.Window.Latency
		}
		if q.Window != nil && q.Window.Kind == pipeline.Session {
			q.ownLag += q.Window.Size + q.closeInterval() // the session gap, plus the time between checks for ended sessions
		}
		lags[q.Into] = max(lags[q.Into], q.lag+q.ownLag)
		if q.Into.Faults != nil {
			lags[q.Into.Faults] = lags[q.Into]
		}
	}
}

// layoutHash differs between programs whose states have different layouts.
func (p *Plan) layoutHash() uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, p.Program.Placement) // how the input is partitioned, for example by key or by publishing location
	if len(p.Inputs) != 1 || len(p.triggers) > 0 {
		fmt.Fprintf(h, " %d %d", len(p.Inputs), len(p.triggers))
	}
	for i, q := range p.Program.Queries {
		hashQuery(h, i, q)
	}
	return h.Sum64()
}

// hashQuery writes what the state of a query depends on.
func hashQuery(h io.Writer, number int, q *pipeline.Query) {
	hashClauses(h, number, q)
	for i := 0; q.Pattern != nil && i < len(q.Pattern.Stages); i++ {
		s := &q.Pattern.Stages[i]
		fmt.Fprintf(h, "\n%d %t %d %v", s.AbsentMillis, q.Pattern.Every, q.Pattern.Within, s.From.Fields)
		if s.JoinField != nil {
			fmt.Fprintf(h, " %d %d", s.JoinField.ID, s.EarlierField.ID)
		}
		if isBranching(q.Pattern) {
			fmt.Fprintf(h, " %d %d %s %t %t %t", s.Min, s.Max, s.Pair, s.Forbidden, q.Pattern.Adjacent, q.Pattern.Restarts)
		}
	}
	if q.Window == nil {
		return
	}
	fmt.Fprintf(h, "\n%s %d", q.Window.Kind, q.Window.Size)
	for _, key := range q.Window.Keys {
		fmt.Fprint(h, unicode15.Sprintf(" %q", pipeline.Text(key)))
	}
	for _, t := range q.Window.Aggregates {
		fmt.Fprintf(h, " %s", t.Kind)
		if t.Arg != nil {
			fmt.Fprint(h, unicode15.Sprintf(" %q", pipeline.Text(t.Arg)))
		}
	}
	// A sliding window that must handle each row that leaves it, for example to emit a result then, has another operator and state.
	if tracksDepartures(q.Window) {
		fmt.Fprintf(h, " departures %t", q.Window.Shared)
	}
	if q.Window.Unique != nil {
		fmt.Fprint(h, unicode15.Sprintf(" unique %q", pipeline.Text(q.Window.Unique)))
	}
	if q.Window.Cron != nil {
		fmt.Fprint(h, unicode15.Sprintf(" cron %q", q.Window.Cron))
	}
}

// hashClauses writes what the state depends on besides windows and patterns.
func hashClauses(h io.Writer, number int, q *pipeline.Query) {
	for _, part := range q.PartitionKeys {
		if fmt.Fprintf(h, "\npart of %d", number); part.Key != nil {
			fmt.Fprint(h, unicode15.Sprintf(" %q", pipeline.Text(part.Key)))
		}
	}
	if q.Rate != nil {
		fmt.Fprintf(h, "\nrate of %d %v", number, *q.Rate)
		if q.Window == nil { // the output rate limiter then buffers rows of From
			fmt.Fprintf(h, " %v", q.From.Fields)
		}
	}
	for i := 0; q.StreamJoin != nil && i < len(q.StreamJoin.Sides); i++ {
		s := &q.StreamJoin.Sides[i]
		fmt.Fprintf(h, "\nside %s %d %v", s.Kind, s.Size, s.From.Fields)
		if s.JoinField != nil {
			fmt.Fprintf(h, " %d", s.JoinField.ID)
		}
	}
}

// streamReader is a query that reads a stream, as its input or as a stage of its pattern.
type streamReader struct {
	query, stage int
	partitionKey closure.Eval   // computes the key of PARTITION WITH; nil when a row keeps its key
	faults       []streamReader // the readers of the stream's error stream, pipeline.Stream.Faults
}

// These values of streamReader.stage mark readers that are not a single stage of a pattern.
const (
	asInput = -1
	asJoin  = -2 // the stream side of a join with a table
	asLeft  = -3 // the left side of a join of two streams
	asRight = -4
	asList  = -5 // the query splits a list in the row, and takes each element as a row
)

// readers lists the readers of a stream. Later stages of a pattern come first, so a row continues a match before it starts another.
func (p *Plan) readers(stream *pipeline.Stream) (out []streamReader, err error) {
	var faults []streamReader
	if stream.Faults != nil {
		if faults, err = p.readers(stream.Faults); err != nil {
			return nil, err
		}
	}
	for i, q := range p.Program.Queries {
		reader := streamReader{query: i, faults: faults}
		for _, part := range q.PartitionKeys {
			if part.Stream == stream && part.Key != nil {
				if reader.partitionKey, err = compilerFor(&p.shape, stream.Row).Eval(part.Key); err != nil {
					return nil, err
				}
			}
		}
		add := func(role int) { reader.stage = role; out = append(out, reader) }
		if q.From == stream {
			add(asInput)
		}
		if q.Join != nil && q.Join.Stream == stream {
			add(asJoin)
		}
		if q.Each != nil && q.Each.Stream == stream {
			add(asList)
		}
		for side := 0; q.StreamJoin != nil && side < 2; side++ {
			if q.StreamJoin.Sides[side].From == stream {
				add(asLeft - side)
			}
		}
		if isBranching(q.Pattern) {
			if stage := slices.IndexFunc(q.Pattern.Stages, func(s pipeline.Stage) bool { return s.From == stream }); stage >= 0 {
				add(stage) // it stands for all stages that read the stream
			}
			continue
		}
		for k := 0; q.Pattern != nil && k < len(q.Pattern.Stages); k++ {
			if stage := len(q.Pattern.Stages) - 1 - k; q.Pattern.Stages[stage].From == stream {
				add(stage)
			}
		}
	}
	return out, nil
}

func compilerFor(shape *closure.Shape, row []*ast.Variable) *closure.Compiler {
	return &closure.Compiler{Shape: shape, StrictNulls: true, Lookup: pipeline.Lookup, Slot: func(v *ast.Variable) int { return slices.Index(row, v) }}
}

func (q *query) compile(shape *closure.Shape, source *pipeline.Query) (err error) {
	q.Query = source
	input := compilerFor(shape, source.From.Row)
	out := input
	if err = q.compileKey(input, source); err != nil {
		return err
	}
	for i := 0; source.StreamJoin != nil && i < 2; i++ {
		if filter := source.StreamJoin.Sides[i].Filter; filter != nil {
			if q.sides[i], err = input.Test(filter); err != nil {
				return err
			}
		}
		if q.on, err = input.Test(source.StreamJoin.On); err != nil {
			return err
		}
	}
	if source.Pattern != nil {
		if err = q.compilePattern(input, source.Pattern); err != nil {
			return err
		}
	}
	if source.Filter != nil {
		if q.filter, err = input.Test(source.Filter); err != nil {
			return err
		}
	}
	if w := source.Window; w != nil {
		out = compilerFor(shape, append(slices.Clone(w.Row), w.EventTime, w.Start))
		if q.keys, err = input.Evals(w.Keys); err != nil {
			return err
		}
		q.args = make([]closure.Eval, len(w.Aggregates))
		for i, t := range w.Aggregates {
			if t.Arg == nil {
				continue
			}
			if q.args[i], err = input.Eval(t.Arg); err != nil {
				return err
			}
		}
	}
	if source.Having != nil {
		if q.having, err = out.Test(source.Having); err != nil {
			return err
		}
	}
	return q.compileColumns(shape, out)
}

func (q *query) compileColumns(shape *closure.Shape, out *closure.Compiler) (err error) {
	row := &ast.Object{}
	var computed []*ast.Variable
	for _, column := range q.Select {
		eval, err := out.Eval(column.Expr)
		if err != nil {
			return err
		}
		q.fields = append(q.fields, eval)
		if q.UsesCache { // emit then gets the result of columnsInOrder
			computed = append(computed, &ast.Variable{Name: column.Name, ID: len(computed)})
			column.Expr = &ast.Ref{Name: column.Name, Var: computed[len(computed)-1]}
		}
		row.Members = append(row.Members, ast.ObjectMember{Name: column.Name, Value: column.Expr})
	}
	if q.UsesCache {
		out = compilerFor(shape, computed)
	}
	if q.Into.Output {
		q.emit, err = out.Emit(row)
	}
	return err
}

func (q *query) compileKey(input *closure.Compiler, source *pipeline.Query) (err error) {
	if w := source.Window; w != nil && w.Unique != nil {
		if q.unique, err = input.Eval(w.Unique); err != nil {
			return err
		}
	}
	if source.Each != nil {
		q.key, err = input.Eval(source.Each.Source)
	}
	if j := source.Join; j != nil && j.Table != nil {
		if q.on, err = input.Test(j.On); err == nil && j.Equals != nil {
			q.key, err = input.Eval(j.Equals)
		}
		if err == nil {
			q.periods, err = input.Evals(j.Periods)
		}
	}
	return err
}

func (q *query) compilePattern(input *closure.Compiler, p *pipeline.Pattern) (err error) {
	if q.isBranching = isBranching(p); q.isBranching {
		q.commonField = commonField(p)
	}
	q.stages = make([]closure.Test, len(p.Stages))
	for i := range p.Stages {
		if filter := p.Stages[i].Filter; filter != nil {
			if q.stages[i], err = input.Test(filter); err != nil {
				return err
			}
		}
	}
	return nil
}
