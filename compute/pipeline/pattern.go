package pipeline

import (
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
)

// A pattern matches a series of stream rows, like SQL's MATCH_RECOGNIZE. `EVERY a=orders -> b=payments[id == a.id] WITHIN 5 sec` finds orders
// that are paid within five seconds; a and b are its stages. This file validates a parsed pattern and resolves the names in it.

// stageRowsField names the field of a match that holds all rows of a stage. Programs access it as name[position].
const stageRowsField = "[]"

// hiddenField is the name of fields that programs cannot refer to.
const hiddenField = ""

// resolvePattern builds the input of a query that matches a sequence of rows.
func (r *resolver) resolvePattern(s *statement) {
	p := &Pattern{Every: s.every, Restarts: s.restarts, Adjacent: s.adjacent, Within: s.within}
	match := &Stream{Name: "the pattern", at: s.from.at}
	for i, st := range s.stages {
		from := r.input(st.from)
		if st.text == "" {
			st.text = st.from.text
		}
		if match.hasStage(st.text) {
			r.fail(st.from.at, "two rows of the pattern are called "+st.text, "give each a name: "+st.text+strconv.Itoa(i+1)+"="+st.from.text)
		}
		p.Stages = append(p.Stages, Stage{Name: st.text, From: from, First: len(match.Fields), AbsentMillis: st.absentMillis, Min: st.minRows, Max: st.maxRows, Pair: st.pair, Forbidden: st.negated && st.absentMillis == 0})
		for _, f := range from.Fields {
			match.Fields = append(match.Fields, Field{f.Name, f.Type, st.text})
		}
		if st.maxRows > 0 {
			match.Fields = append(match.Fields, Field{stageRowsField, Object, st.text})
		}
	}
	for i := range s.stages {
		p.checkStage(r, s, i)
	}
	match.initRowVariables()
	r.query.From, r.query.Pattern = match, p
	for i := range p.Stages {
		resolved, parsed := &p.Stages[i], &s.stages[i]
		r.stage = resolved.Name // this stage's fields need no qualifier
		resolved.Filter = simplifyCondition(r.inputExpr(parsed.filter))
		r.checkReferences(i, parsed.filter)
		if r.err != nil {
			return
		}
		resolved.findJoinKey(match, resolved.Filter)
		resolved.Filter = match.guardKeys(resolved.Filter) // null keys must not match each other
	}
	r.stage = ""
}

// checkStage refuses a stage that is not allowed at its position in the pattern. In a Stage, AbsentMillis is the duration of NOT ...
// FOR, Forbidden marks NOT without FOR, and Pair is the AND or OR that links it to the next stage. Min and Max bound a repetition,
// and are 0 without one.
func (p *Pattern) checkStage(r *resolver, s *statement, i int) {
	st, at := &p.Stages[i], s.stages[i].from.at
	second := i > 0 && p.Stages[i-1].Pair != ""
	paired, last := st.Pair != "" || second, i == len(p.Stages)-1
	switch {
	case st.AbsentMillis > 0 && i == 0:
		r.fail(at, "a pattern cannot begin with NOT ... FOR", "write what comes before: every a=... -> NOT "+s.stages[i].from.text+" FOR 5 sec")
	case paired && (st.Max > 0 || st.AbsentMillis > 0):
		r.fail(at, "a row with AND or OR cannot have a repetition or FOR", "write a query for each of the cases")
	case st.Forbidden && !paired:
		r.fail(at, "NOT "+s.stages[i].from.text+" has no duration", "write NOT "+s.stages[i].from.text+" FOR 5 sec, or AND and the row that ends the wait")
	case st.Forbidden && (st.Pair == Either || second && (p.Stages[i-1].Pair == Either || p.Stages[i-1].Forbidden)):
		r.fail(at, "NOT without FOR needs AND with a row that is not negated", "write NOT a AND b")
	case p.Adjacent && (st.Forbidden || st.AbsentMillis > 0):
		r.fail(at, "a sequence cannot use NOT, because its rows are consecutive", "write -> in place of the commas")
	case st.Max > 0 && st.Min == 0 && (i == 0 || last):
		r.fail(at, "a pattern cannot begin or end with an optional row", "leave "+st.Name+" out, or write + in place of * and ?")
	case st.Forbidden && (i == 0 || i == 1 && second):
		r.reportMistake(at, "NOT has no effect at the start of a pattern", "write the row that begins the match first, as in x=s -> NOT a AND b")
	}
}

func (s *Stream) hasStage(name string) bool {
	for _, f := range s.Fields {
		if f.qualifier == name {
			return true
		}
	}
	return false
}

// checkReferences refuses a stage's condition if it refers to a later stage, or to the other stage of its AND or OR pair.
func (r *resolver) checkReferences(i int, written ast.Expr) {
	stages, s := r.query.Pattern.Stages, &r.query.Pattern.Stages[i]
	// A match holds the fields of all stages in order, and a variable's ID is the index of its field. This stage's fields begin at First.
	before, end := s.First, s.First+len(s.From.Fields)
	if s.Max > 0 {
		end++ // a repeated stage also has the field stageRowsField
	}
	if i > 0 && stages[i-1].Pair != "" {
		before = stages[i-1].First
	}
	ast.Walk(s.Filter, func(e ast.Expr) bool {
		if x, ok := e.(*ast.Ref); ok && x.Var != nil && x.Var != r.query.From.EventTime && (x.Var.ID >= end || x.Var.ID >= before && x.Var.ID < s.First) {
			r.fail(written.At().Offset, "the condition of "+s.Name+" names a row that comes later", "write it after that row, or after WHERE")
		}
		return true
	})
}

// findJoinKey finds an equality between the row and an earlier one, by which matches are indexed.
func (s *Stage) findJoinKey(match *Stream, e ast.Expr) {
	b, ok := e.(*ast.Binary)
	if !ok || s.JoinField != nil {
		return
	}
	if b.Op == ast.OpAnd {
		s.findJoinKey(match, b.L)
		s.findJoinKey(match, b.R)
		return
	}
	l, isRef := b.L.(*ast.Ref)
	r, bothRefs := b.R.(*ast.Ref)
	if b.Op != ast.OpEqual || !isRef || !bothRefs || l.Var == match.EventTime || r.Var == match.EventTime {
		return
	}
	if l.Var.ID < r.Var.ID {
		l, r = r, l
	}
	if l.Var.ID >= s.First && r.Var.ID < s.First {
		s.JoinField, s.EarlierField = l.Var, r.Var
	}
}

// resolveIndexedRow resolves name[position].field, where the name is that of a stage with several rows.
func (r *resolver) resolveIndexedRow(e *ast.Attribute) ast.Expr {
	index, ok := e.Of.(*ast.Index)
	if !ok {
		return nil
	}
	owner, ok := index.Of.(*ast.Ref)
	if !ok || len(r.query.From.fieldsOf(owner.Name)) == 0 {
		return nil
	}
	from := r.query.From
	rowsField := from.stageFieldIndex(owner.Name, stageRowsField)
	switch {
	case rowsField < 0:
		r.fail(e.Pos.Offset, owner.Name+" is one row", "write "+owner.Name+"."+e.Name+", or "+owner.Name+"=stream<2:5> for several rows")
	case from.stageFieldIndex(owner.Name, e.Name) < 0:
		r.fail(e.Pos.Offset, owner.Name+" has no field "+abbreviate(e.Name), "it has "+formatFieldNames(from.fieldsOf(owner.Name)))
	case hasReference(index.Index): // locations that run older releases could not compile it
		r.fail(e.Pos.Offset, "the position in "+owner.Name+"[...] cannot depend on a field", "write a fixed position, as in "+owner.Name+"[0] or "+owner.Name+"[last]")
	default:
		out := &ast.Attribute{Pos: e.Pos, Name: e.Name, Of: &ast.Index{Pos: e.Pos, Of: ref(e.Pos, from.Row[rowsField]), Index: index.Index}}
		r.callTypes[out] = from.Fields[from.stageFieldIndex(owner.Name, e.Name)].Type.widened()
		return out
	}
	return e
}

// hasReference reports whether an expression names a field or a row.
func hasReference(e ast.Expr) (found bool) {
	ast.Walk(e, func(e ast.Expr) bool {
		_, isRef := e.(*ast.Ref)
		found = found || isRef
		return !found
	})
	return found
}

// resolveRowIsNull resolves name IS NULL, where name stands for a row of a pattern or join. The row counts as absent if all its fields are null.
func (r *resolver) resolveRowIsNull(e *ast.Binary) (out ast.Expr) {
	owner, isRef := e.L.(*ast.Ref)
	null, isLiteral := e.R.(*ast.Literal)
	if !isRef || !isLiteral || !null.Value.IsNull() || owner.Name == hiddenField || r.query.From.fieldIndex(owner.Name) >= 0 {
		return nil
	}
	for i, f := range r.query.From.Fields {
		if f.qualifier == owner.Name {
			out = conjoin(out, &ast.Binary{Pos: e.Pos, Op: ast.OpEqual, L: ref(e.Pos, r.query.From.Row[i]), R: null})
		}
	}
	if out != nil && e.Op == ast.OpNotEqual {
		out = &ast.Unary{Pos: e.Pos, Op: ast.OpNot, X: out}
	}
	return out
}

// refersToRow reports whether an expression refers to a field of the input, or tests whether one of its rows is present.
func (r *resolver) refersToRow(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ref:
		return true
	case *ast.Binary:
		return (e.Op == ast.OpEqual || e.Op == ast.OpNotEqual) && r.resolveRowIsNull(e) != nil
	case *ast.Attribute:
		owner := e.Of
		if index, ok := owner.(*ast.Index); ok {
			owner = index.Of
		}
		row, ok := owner.(*ast.Ref)
		return ok && (row.Name == r.query.From.Name || len(r.query.From.fieldsOf(row.Name)) > 0)
	}
	return false
}
