package fn

import (
	"encoding/base64"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Gather names the function by which a distributed query (package distribute) reads the results of the subqueries that it sent to regions:
// FOR row IN GATHER(n) reads the rows of subquery n.
const Gather = "GATHER"

var gatherFunctions = []Function{{
	Name: Gather, Family: "database", Internal: true, Cost: 1000, Returns: List,
	Params: []Param{one("part", Number)},
	Doc:    "Stands for the rows that regions send.",
	Eval:   func(c *Context, _ []value.Value) value.Value { return c.noData(Gather) }, // the executor streams them instead
}}

// These prefixes name the two phases of an aggregate. The first returns the state of its accumulator, and the second merges such
// states. The parser writes names in upper case, so no query can use them.
const (
	PartialPrefix = "partial "
	MergePrefix   = "merge "
)

// serializableAccumulator is an accumulator whose state can be sent to another location. Its implementations here include extreme (MIN, MAX),
// edge (FIRST, LAST), adder (sums, averages) and spread (variances).
type serializableAccumulator interface {
	Accumulator
	state() value.Value
	mergeState(value.Value)
}

type partialPhase struct{ serializableAccumulator }

func (p partialPhase) Merge(o Accumulator) {
	p.serializableAccumulator.Merge(o.(partialPhase).serializableAccumulator)
}
func (p partialPhase) Result() value.Value { return p.state() }

type mergePhase struct{ serializableAccumulator }

func (m mergePhase) Add(state value.Value) { m.mergeState(state) }
func (m mergePhase) Merge(o Accumulator) {
	m.serializableAccumulator.Merge(o.(mergePhase).serializableAccumulator)
}

// lookupPhase finds a phase of an aggregate. Aggregates that need all rows, such as MEDIAN, have none.
func lookupPhase(name string) (*Aggregate, bool) {
	base, partial := strings.CutPrefix(name, PartialPrefix)
	whole, ok := declared.aggregates[strings.TrimPrefix(base, MergePrefix)]
	if !ok {
		return nil, false
	}
	if whole.Name == "COUNT_DISTINCT" && partial { // regions may share values, so their counts do not add up
		whole = declared.aggregates["UNIQUE"]
	}
	if _, ok := whole.New().(serializableAccumulator); !ok {
		return nil, false
	}
	phase := *whole
	phase.Name, phase.New = name, func() Accumulator { return mergePhase{whole.New().(serializableAccumulator)} }
	if partial {
		phase.New = func() Accumulator { return partialPhase{whole.New().(serializableAccumulator)} }
	}
	return &phase, true
}

func (c *counter) state() value.Value { return c.Result() }
func (c *counter) mergeState(v value.Value) {
	n, _ := v.Int64()
	c.rows += n
}

func (x *extreme) state() value.Value       { return x.best }
func (x *extreme) mergeState(v value.Value) { x.Add(v) }

func (d *distinct) state() value.Value { return d.Result() }
func (d *distinct) mergeState(v value.Value) {
	for _, item := range v.Items() {
		d.Add(item)
	}
}

func (e *edge) state() value.Value       { return value.Array(e.best, value.Int(e.time)) }
func (e *edge) mergeState(v value.Value) { e.Add(v) }

// state is null without rows, false after a value that is not a number, and otherwise the count and the unrounded sum.
func (a *adder) state() value.Value {
	switch {
	case !a.seen:
		return value.Null()
	case a.wrong:
		return value.Bool(false)
	}
	return value.Array(value.Int(a.count), encodeState(a.sum.Append(nil)))
}

func (a *adder) mergeState(v value.Value) {
	if v.IsNull() {
		return
	}
	other := adder{seen: true, wrong: true}
	if items := v.Items(); len(items) == 2 {
		other.count, _ = items[0].Int64()
		other.wrong = other.sum.Decode(decodeState(items[1])) != nil
	}
	a.Merge(&other)
}

func (s *spread) state() value.Value {
	if s.wrong {
		return value.Bool(false)
	}
	return encodeState(s.numbers.Append(nil))
}

func (s *spread) mergeState(v value.Value) {
	other := *s
	_, err := other.numbers.Decode(decodeState(v))
	other.wrong = err != nil
	s.Merge(&other)
}

func encodeState(b []byte) value.Value { return value.String(base64.RawURLEncoding.EncodeToString(b)) }

// decodeState returns nil, which no decoder accepts, for a value that encodeState did not make.
func decodeState(v value.Value) []byte {
	b, err := base64.RawURLEncoding.DecodeString(v.Str())
	if err != nil {
		return nil
	}
	return b
}
