package pipeline

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// These texts describe how version 2 of the pipeline language ("language 2") differs from version 1.
const (
	threeValuedLogic = "comparisons with null and NOT null give null"
	dividesIntegers  = "dividing whole numbers drops the remainder"
	castsColumns     = "columns are cast to their declared types"
	sortsEvents      = "events are taken in the order of their times"
	outerJoinsWait   = "outer joins wait for a partner"
	weeksFromMonday  = "weeks begin on Monday"
	sharesLength     = "SLIDING_LENGTH counts the rows of all groups"
	emitsAllRows     = "a tumbling window without totals emits all its rows"
	addsToNull       = "adding to a missing field gives null"
	equatesNumbers   = "7.0 and 7 are the same key"
	parsesJSON       = "json: functions parse texts"
)

// recordDifference records that one of the differences above affects the program.
func (c *checker) recordDifference(difference string) { c.differences[difference] = true }

// warn records a warning for the deployment.
func (p *Program) warn(text string) {
	if !slices.Contains(p.warnings, text) {
		p.warnings = append(p.warnings, text)
	}
}

// LanguageWarnings says how language 2 would change the results of a program that names no language.
func (p *Program) LanguageWarnings() []string {
	differences := p.LanguageDifferences()
	if len(differences) == 0 {
		return nil
	}
	return []string{"the program runs as language 1; in language 2, " + strings.Join(differences, "; ") +
		": write @App:language('2') above it, or @App:language('1') to keep its meaning without this warning"}
}

// LanguageDifferences lists what LanguageWarnings warns of.
func (p *Program) LanguageDifferences() []string {
	if p.Language != 1 || p.explicitLanguage {
		return nil
	}
	c := read(p.src, 2, p.Placement)
	for _, q := range c.Queries {
		q.findDifferences(c.recordDifference)
		if q.Window != nil && q.Window.Kind == Running && q.Into.read { // in language 2, a downstream window can make this query sort its input
			c.recordDifference(sortsEvents)
		}
	}
	if c.err != nil {
		c.recordDifference("the program is refused, as " + c.err.Message)
	}
	return slices.Sorted(maps.Keys(c.differences))
}

// findDifferences calls record for each difference between the languages that affects a checked query.
func (q *Query) findDifferences(record func(meaning string)) {
	expressions := []ast.Expr{q.Filter, q.Having}
	var matchConditions []ast.Expr // null keys match nothing in either language
	for _, column := range q.Select {
		expressions = append(expressions, column.Expr)
	}
	for _, part := range q.PartitionKeys {
		expressions = append(expressions, part.Key)
	}
	if q.Pattern != nil || q.Rate != nil {
		record(sortsEvents)
	}
	for i := 0; q.Pattern != nil && i < len(q.Pattern.Stages); i++ {
		matchConditions = append(matchConditions, q.Pattern.Stages[i].Filter)
	}
	if q.HasFractionalKeys() {
		record(equatesNumbers)
	}
	if q.Each != nil {
		expressions = append(expressions, q.Each.Source)
	}
	if q.Join != nil {
		matchConditions = append(matchConditions, q.Join.On)
	}
	if j := q.StreamJoin; j != nil {
		matchConditions, expressions = append(matchConditions, j.On), append(expressions, j.Sides[0].Filter, j.Sides[1].Filter)
		if j.Sides[0].Outer || j.Sides[1].Outer {
			record(outerJoinsWait)
		}
		if j.Sides[0].Kind != Sliding || j.Sides[1].Kind != Sliding {
			record(sortsEvents)
		}
	}
	if w := q.Window; w != nil {
		w.findDifferences(record)
		expressions = append(append(expressions, w.Unique), w.Keys...)
		for _, a := range w.Aggregates {
			expressions = append(expressions, a.Arg)
		}
	}
	for i, e := range slices.Concat(matchConditions, expressions) {
		ast.Walk(e, func(e ast.Expr) bool {
			if q.From.comparesOwnFields(e) {
				record(threeValuedLogic)
			}
			switch call, ok := e.(*ast.Call); {
			case !ok:
			case call.Name == quotientCall:
				record(dividesIntegers)
			case strings.HasPrefix(call.Name, logicPrefix), call.Name == presentCall && i >= len(matchConditions):
				record(threeValuedLogic)
			}
			return true
		})
	}
}

// comparesOwnFields reports whether an expression is a == b AND IS_PRESENT(...), as simplifyCondition generates it, with a and
// b from the same join side or pattern stage. In language 1 such an equality is true for two nulls.
func (s *Stream) comparesOwnFields(e ast.Expr) bool {
	and, ok := e.(*ast.Binary)
	if !ok {
		return false
	}
	call, ok := and.R.(*ast.Call)
	return ok && call.Name == presentCall && len(s.qualifiersIn(and.L)) == 1
}

// HasFractionalKeys reports whether a query tells rows apart by a field of the type DOUBLE or FLOAT, in which 7 is often written as 7.0.
// Language 1 stores such keys as they are written, and language 2 by their value.
func (q *Query) HasFractionalKeys() bool {
	var keys []ast.Expr
	if w := q.Window; w != nil {
		keys = append([]ast.Expr{w.Unique}, w.Keys...)
		for _, a := range w.Aggregates {
			if a.Kind == "distinctcount" {
				keys = append(keys, a.Arg)
			}
		}
	}
	for i := 0; q.StreamJoin != nil && i < len(q.StreamJoin.Sides); i++ {
		keys = append(keys, &ast.Ref{Var: q.StreamJoin.Sides[i].JoinField})
	}
	return slices.ContainsFunc(keys, q.From.isFractional) || slices.ContainsFunc(q.PartitionKeys, func(p PartitionKey) bool { return p.Stream.isFractional(p.Key) })
}

func (s *Stream) isFractional(e ast.Expr) bool {
	x, ok := e.(*ast.Ref)
	return ok && x.Var != nil && x.Var.ID < len(s.Fields) && s.Fields[x.Var.ID].Type.widened() == Double
}

func (w *Window) findDifferences(record func(meaning string)) {
	needsOrder := slices.ContainsFunc(w.Aggregates, func(a AggregateCall) bool { return a.Kind == "first" || a.Kind == "last" || a.Kind == "collect" })
	if w.Kind == Sliding || w.Kind == LastRows || w.Kind == Batch || needsOrder && w.Kind != Running {
		record(sortsEvents)
	}
	if w.Shared { // all groups share one window
		record(sharesLength)
	}
	if w.Offset != 0 {
		record(weeksFromMonday)
	}
}
