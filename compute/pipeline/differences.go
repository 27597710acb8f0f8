package pipeline

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// What language 2 does where language 1 does something else.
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
	parsesJSON       = "json: functions parse texts"
)

// differs records a meaning of language 2 that the program depends on.
func (c *checker) differs(meaning string) { c.differences[meaning] = true }

// warn records a warning for the deployment.
func (p *Program) warn(text string) {
	if !slices.Contains(p.warnings, text) {
		p.warnings = append(p.warnings, text)
	}
}

// languageWarnings says how language 2 would change the results of a program that names no language.
func (p *Program) languageWarnings() []string {
	if p.Language != 1 || p.explicitLanguage {
		return nil
	}
	c := read(p.src, 2, p.Placement)
	for _, q := range c.Queries {
		q.findDifferences(c.differs)
	}
	if len(c.differences) == 0 {
		return nil
	}
	return []string{"the program runs as language 1; in language 2, " + strings.Join(slices.Sorted(maps.Keys(c.differences)), "; ") +
		": write @App:language('2') above it, or @App:language('1') to keep its meaning without this warning"}
}

// findDifferences reports the meanings of language 2 that show in a checked query.
func (q *Query) findDifferences(differs func(meaning string)) {
	expressions := []ast.Expr{q.Filter, q.Having}
	var matches []ast.Expr // null keys match nothing in either language
	for _, column := range q.Select {
		expressions = append(expressions, column.Expr)
	}
	for _, part := range q.Parts {
		expressions = append(expressions, part.Key)
	}
	if q.Pattern != nil || q.Rate != nil {
		differs(sortsEvents)
	}
	for i := 0; q.Pattern != nil && i < len(q.Pattern.Stages); i++ {
		matches = append(matches, q.Pattern.Stages[i].Filter)
	}
	if q.Join != nil {
		matches = append(matches, q.Join.On)
	}
	if j := q.StreamJoin; j != nil {
		matches, expressions = append(matches, j.On), append(expressions, j.Sides[0].Filter, j.Sides[1].Filter)
		if j.Sides[0].Outer || j.Sides[1].Outer {
			differs(outerJoinsWait)
		}
		if j.Sides[0].Kind != Sliding || j.Sides[1].Kind != Sliding {
			differs(sortsEvents)
		}
	}
	if w := q.Window; w != nil {
		w.findDifferences(differs)
		expressions = append(expressions, w.Keys...)
		for _, a := range w.Aggregates {
			expressions = append(expressions, a.Arg)
		}
	}
	for i, e := range slices.Concat(matches, expressions) {
		ast.Walk(e, func(e ast.Expr) bool {
			switch call, ok := e.(*ast.Call); {
			case !ok:
			case call.Name == quotientCall:
				differs(dividesIntegers)
			case strings.HasPrefix(call.Name, logicPrefix), call.Name == presentCall && i >= len(matches):
				differs(threeValuedLogic)
			}
			return true
		})
	}
}

func (w *Window) findDifferences(differs func(meaning string)) {
	picksRow := slices.ContainsFunc(w.Aggregates, func(a AggregateCall) bool { return a.Kind == "first" || a.Kind == "last" })
	if w.Kind == Sliding || w.Kind == LastRows || w.Kind == Batch || picksRow && w.Kind != Running {
		differs(sortsEvents)
	}
	if w.Shared {
		differs(sharesLength)
	}
	if w.Offset != 0 {
		differs(weeksFromMonday)
	}
}
