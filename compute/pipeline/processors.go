package pipeline

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// A stream processor follows the name of a stream, as in FROM trucks#geo:crosses(id, lon, lat, fence). It drops or holds back rows, and
// can add fields. It becomes a query of its own before the one that names it. One with state is a Window of that query: the first
// aggregates are its arguments, and the next ones stand for the fields that it adds.

// The kinds of windows that are stream processors.
const (
	Deduplicate WindowKind = "deduplicate" // passes a row unless one with its key has passed within Size
	Crosses     WindowKind = "crosses"     // argument: whether the key's object is inside its fence
	Stationary  WindowKind = "stationary"  // arguments: a shape, and a radius in metres
	Beacons     WindowKind = "beacons"     // arguments: those of geo:locationApproximate after the key
	Proximity   WindowKind = "proximity"   // arguments: those of geo:proximity
	KSlack      WindowKind = "kslack"      // arguments: the timestamp, the largest slack, and whether to drop late rows; Size is the timeout
)

// Processor describes a stream processor.
type Processor struct {
	Name, Params, Doc string
	Fields            []string // that it adds to rows

	kind  WindowKind // empty for a processor without state
	args  []string   // the arguments of its window in C8QL, or without a window the values of Fields
	types []Type     // of Fields
}

// Signature is the call with its parameters.
func (p *Processor) Signature() string { return "#" + p.Name + "(" + p.Params + ")" }

// Processors lists the stream processors.
func Processors() []Processor { return slices.Clone(processors) }

const givenPoint = `[@longitude, @latitude]`

var processors = []Processor{
	{"geo:crosses", "id, longitude, latitude, fence", "Passes the rows with which an object enters the fence (true) or leaves it (false). Objects begin outside.",
		[]string{"crosses"}, Crosses, []string{`SHAPE_WITHIN(` + givenPoint + `, @fence)`}, []Type{Bool}},
	{"geo:crosses", "id, shape, fence", "The same for an object with an extent, which is inside when all of it is.",
		[]string{"crosses"}, Crosses, []string{`SHAPE_WITHIN(@shape, @fence)`}, []Type{Bool}},
	{"geo:stationary", "id, longitude, latitude, metres", "Passes the row with which an object stays within a radius of its last place (true), and the one with which it leaves that circle (false).",
		[]string{"stationary"}, Stationary, []string{givenPoint, `@metres`}, []Type{Bool}},
	{"geo:stationary", "id, shape, metres", "The same for an object with an extent.", []string{"stationary"}, Stationary, []string{`@shape`, `@metres`}, []Type{Bool}},
	{"geo:proximity", "id, longitude, latitude, metres", "Passes a row once for each other object whose last place it has come within a distance of (true), or has left (false).",
		[]string{"proximityWith", "inCloseProximity"}, Proximity, []string{`@id == null ? null : TO_STRING(@id)`, `@longitude`, `@latitude`, `@metres`}, []Type{String, Bool}},
	{"geo:locationApproximate", "id, latitude, longitude, proximity, beacon, weight, timestamp",
		"The weighted mean of the places of an object's beacons, at most 100. A beacon counts until its `proximity` is 'EXIT', or for 5 minutes after its `timestamp` in milliseconds.",
		[]string{"averagedLatitude", "averagedLongitude", "averageExist"}, Beacons,
		[]string{`@latitude`, `@longitude`, `@proximity`, `@beacon`, `@weight`, `@timestamp`}, []Type{Double, Double, Bool}},
	{"geo:closestPoints", "longitude, latitude, fence", "The place itself (1From2), and the point of the fence that is nearest to it (2From1).",
		[]string{"closestPointOf1From2Latitude", "closestPointOf1From2Longitude", "closestPointOf2From1Latitude", "closestPointOf2From1Longitude"}, "",
		[]string{`@latitude`, `@longitude`, `SHAPE_CLOSEST(` + givenPoint + `, @fence)[1]`, `SHAPE_CLOSEST(` + givenPoint + `, @fence)[0]`}, nil},
	{"reorder:kslack", "timestamp, [timeout], [maxSlack], [dropLate]", "[Sorts rows](pipeline-rules.md#stream-processors) by a number. `dropLate` can also come second or third.", nil, KSlack, nil, nil},
	{"reorder:akslack", "timestamp, field, [batchSize], [timeout], [maxSlack], [dropLate], [error], [confidence]",
		"The same. It always waits for the whole slack, so the other arguments are hints.", nil, KSlack, nil, nil},
}

// processorCall is a parsed stream processor.
type processorCall struct {
	eachCall
	filters ast.Expr // the conditions before it
	form    *Processor
}

func isProcessor(name string) bool {
	return slices.ContainsFunc(processors, func(p Processor) bool { return strings.EqualFold(p.Name, name) })
}

// processorHint says where a stream processor belongs, or is empty for other names.
func processorHint(name string) string {
	if !isProcessor(name) {
		return ""
	}
	return "write it after the stream: FROM name#" + name + "(...)"
}

// streamCall reads a tokenizer or a stream processor after a stream.
func (p *parser) streamCall(s *statement) {
	call := p.tokenizerCall()
	switch {
	case call == nil || !isProcessor(call.text):
		s.tokenizer = call
	case s.window != nil || s.stages != nil:
		p.fail(call.at, call.text+" cannot follow a window or a pattern", "write two queries, and let the second read the stream that the first writes")
	default:
		s.processors, s.filters = append(s.processors, &processorCall{eachCall: *call, filters: s.filters}), nil
	}
}

// lowerProcessors gives each stream processor of a statement a query of its own.
func (c *checker) lowerProcessors(s *statement) {
	for _, call := range s.processors {
		if call.form = c.processorForm(call); call.form == nil {
			return
		}
		if from := c.stream(s.from.text); from != nil && from.window != nil {
			c.fail(call.at, call.text+" cannot read the window "+from.Name, "write it after the stream that fills the window")
		}
		upstream := &statement{processor: call, filters: call.filters, ordered: c.Language == 2 && call.form.kind != KSlack}
		c.chainUpstream(s, upstream)
		c.NeedsWorkers = true
	}
}

func (c *checker) processorForm(call *processorCall) *Processor {
	var forms []string
	for i := range processors {
		if p := &processors[i]; strings.EqualFold(p.Name, call.text) {
			if f := (Function{Params: p.Params}); f.acceptsArgCount(len(call.args)) {
				return p
			}
			forms = append(forms, p.Signature())
		}
	}
	c.fail(call.at, call.text+"() has the wrong number of arguments", "write "+strings.Join(forms, " or "))
	return nil
}

// resolveProcessor sets up the query of a stream processor, and returns the columns that it adds.
func (r *resolver) resolveProcessor(s *statement) (added []Column) {
	call, pos := s.processor, posAt(s.processor.at)
	w := &Window{Kind: call.form.kind}
	var args, given []ast.Expr
	for _, arg := range call.args {
		given = append(given, r.inputExpr(arg))
	}
	for _, definition := range call.form.args {
		f := Function{Params: call.form.Params, Definition: definition}
		args = append(args, f.expandCall(pos, given))
	}
	switch w.Kind {
	case "":
		for i, field := range call.form.Fields {
			added, r.callTypes[args[i]] = append(added, Column{field, args[i]}), Double
		}
		return added
	case KSlack:
		args = r.slackArguments(call, w, given)
	case Proximity: // it compares the objects with each other, so they form one group
	default:
		s.groups = call.args[:1]
	}
	r.attachWindow(s, w)
	add := func(arg ast.Expr) ast.Expr {
		w.Aggregates, w.Row = append(w.Aggregates, AggregateCall{OwnValue, arg}), append(w.Row, &ast.Variable{Name: OwnValue})
		return ref(pos, w.Row[len(w.Row)-1])
	}
	for _, arg := range args {
		add(arg)
	}
	for i, field := range call.form.Fields {
		result := add(nil)
		added, r.callTypes[result] = append(added, Column{field, result}), call.form.types[i]
	}
	return added
}

// slackArguments sets the timeout of a reorder: processor, and returns the arguments of its window.
func (r *resolver) slackArguments(call *processorCall, w *Window, given []ast.Expr) []ast.Expr {
	settings := given[1:]
	if call.form.Name == "reorder:akslack" {
		r.warnIgnored("the tuning of reorder:akslack", "rows wait for the whole slack")
		settings = given[min(3, len(given)):min(6, len(given))]
	}
	maxSlack, dropLate := value.Int(math.MaxInt64), value.Bool(false)
	for i, e := range settings {
		setting := value.Null()
		if l, ok := e.(*ast.Literal); ok {
			setting = l.Value
		} else if u, ok := e.(*ast.Unary); ok && i == 0 && Text(u) == "-1" {
			setting = value.Int(-1)
		}
		switch n, whole := setting.Int64(); {
		case setting.Kind() == value.KindBool && i == len(settings)-1:
			dropLate = setting
		case i == 0 && whole && n == -1: // no timeout
		case i == 0 && whole && n > 0 && n <= maxDuration:
			w.Size = n
		case i == 1 && whole && n >= 0:
			maxSlack = setting
		default:
			r.fail(call.at, call.text+"() has an invalid setting", "write constants: the timeout in milliseconds or -1, the largest slack, and true or false")
		}
	}
	return []ast.Expr{given[0], &ast.Literal{Pos: posAt(call.at), Value: maxSlack}, &ast.Literal{Pos: posAt(call.at), Value: dropLate}}
}

// lowerDeduplicate rewrites UNIQUE:DEDUPLICATE. Its time counts from the key's last row that was 'seen', or from the last that has 'passed'.
func (c *checker) lowerDeduplicate(s *statement, w *windowCall, isFirst ast.Expr) {
	since := "seen"
	if c.ReferenceRules {
		since = "passed"
	}
	window := &windowCall{name: name{"SLIDING_TIME", w.at}, args: w.args}
	if len(w.args) == 2 {
		since, _ = stringLiteral(w.args[1].expr)
		window.args = w.args[:1]
		c.NeedsWorkers = true
	}
	upstream := &statement{window: window, groups: []ast.Expr{w.unique}, ordered: true}
	switch strings.ToLower(since) {
	case "seen":
		upstream.having = isFirst
	case "passed":
		window.kind = Deduplicate
	default:
		c.fail(w.at, "the third argument says from which row the time counts", "write 'seen' or 'passed'")
	}
	c.insertUpstream(s, upstream)
}

// chainUpstream inserts the statement upstream between s and its input.
func (c *checker) chainUpstream(s, upstream *statement) {
	intermediate := "the rows of " + s.from.text + " for " + s.into.text
	if s.partitionBlock != nil { // in a PARTITION WITH block, which runs per key, # marks a stream private to the block
		intermediate = "#" + intermediate
	}
	// A redeployed program finds its stored state by target, so target omits the suffix below, which depends on statement order.
	upstream.target = intermediate
	for slices.ContainsFunc(c.statements, func(other *statement) bool { return other.into.text == intermediate }) {
		intermediate += "'"
	}
	upstream.at, upstream.selectAll, upstream.partitionBlock, upstream.into = s.at, true, s.partitionBlock, name{intermediate, s.at}
	upstream.from, upstream.alias = s.from, s.alias
	s.alias, s.from = cmp.Or(s.alias, s.from), upstream.into
	c.statements = append(c.statements, upstream)
}
