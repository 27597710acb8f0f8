package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// joinStreams builds the input of a query that joins two streams.
func (r *resolver) joinStreams(s *statement) {
	resolved, j := &StreamJoin{}, s.join
	row := &Stream{Name: "the join", at: s.from.at}
	if s.alias.text == "" {
		s.alias = s.from
	}
	names, inputs, sideWindows := [2]name{s.alias, j.alias}, [2]name{s.from, j.other}, [2]*windowCall{j.leftWindow, j.window}
	if names[0].text == names[1].text {
		r.fail(j.other.at, "both sides are called "+names[0].text, "give one another name with AS")
		return
	}
	for i := range resolved.Sides {
		from := r.input(inputs[i])
		resolved.Sides[i] = Side{From: from, First: len(row.Fields), Outer: j.outer[i]}
		if r.applySideWindow(&resolved.Sides[i], sideWindows[i]); j.unidirectional[i] {
			resolved.Sides[i].Kind = "" // this side's rows are matched on arrival and not kept
		}
		for _, f := range from.Fields {
			row.Fields = append(row.Fields, Field{f.Name, f.Type, names[i].text})
		}
	}
	if resolved.Sides[0].Kind == "" && resolved.Sides[1].Kind == "" {
		r.fail(j.other.at, "neither stream of the join has a window that keeps its rows", "write WINDOW SLIDING_TIME(1 min) after one or both of them")
	}
	row.initRowVariables()
	r.query.From, r.query.StreamJoin = row, resolved
	for i, filter := range []ast.Expr{s.filters, j.filter} {
		side := &resolved.Sides[i]
		r.stage = names[i].text // this side's fields need no qualifier
		side.Filter = simplifyCondition(r.inputExpr(filter))
		ast.Walk(side.Filter, func(e ast.Expr) bool {
			if x, ok := e.(*ast.Ref); ok && x.Var != nil && x.Var != row.EventTime && (x.Var.ID < side.First || x.Var.ID >= side.First+len(side.From.Fields)) {
				r.fail(filter.At().Offset, "the condition of "+names[i].text+" names a row of the other stream", "write it after ON")
			}
			return true
		})
	}
	r.stage, s.filters = "", nil
	if resolved.On = simplifyCondition(r.inputExpr(j.on)); r.err == nil {
		resolved.findJoinKey(resolved.On)
		resolved.On = row.guardKeys(resolved.On) // null keys must not match each other
	}
}

// applySideWindow applies the window of a side.
func (r *resolver) applySideWindow(side *Side, w *windowCall) {
	if w == nil {
		return
	}
	if w.unique != nil {
		r.fail(w.at, "the streams of a join cannot have unique windows", joinLatestHint)
	}
	i := r.windowNamed(w)
	if i < 0 {
		return
	}
	if side.Kind, side.Size = windows[i].Kind, w.size(windows[i].Rows); side.Kind != Sliding && side.Kind != LastRows || side.Size <= 0 {
		r.fail(w.at, "the streams of a join need sliding windows with a positive size", "write WINDOW SLIDING_TIME(1 min) or WINDOW SLIDING_LENGTH(10); to aggregate the result, add a window after ON")
	}
}

// findJoinKey finds an equality of one field of each side, by which rows are indexed.
func (m *StreamJoin) findJoinKey(e ast.Expr) {
	b, ok := e.(*ast.Binary)
	if !ok || m.Sides[0].JoinField != nil {
		return
	}
	if b.Op == ast.OpAnd {
		m.findJoinKey(b.L)
		m.findJoinKey(b.R)
		return
	}
	l, isRef := b.L.(*ast.Ref)
	r, bothRefs := b.R.(*ast.Ref)
	if b.Op != ast.OpEqual || !isRef || !bothRefs {
		return
	}
	if l.Var.ID > r.Var.ID {
		l, r = r, l
	}
	if second := &m.Sides[1]; l.Var.ID < second.First && r.Var.ID >= second.First && r.Var.ID < second.First+len(second.From.Fields) {
		m.Sides[0].JoinField, second.JoinField = l.Var, r.Var
	}
}

// inputs lists what a query reads.
func (q *Query) inputs() (out []*Stream) {
	switch {
	case q.Pattern != nil: // a sequence of events, as in MATCH_RECOGNIZE; each stage is one of its elements
		for _, s := range q.Pattern.Stages {
			if !slices.Contains(out, s.From) {
				out = append(out, s.From)
			}
		}
	case q.Join != nil: // a stream-table join
		out = append(out, q.Join.Stream)
	case q.Each != nil: // the query unnests a list or object
		out = append(out, q.Each.Stream)
	case q.StreamJoin != nil:
		out = append(out, q.StreamJoin.Sides[0].From)
		if other := q.StreamJoin.Sides[1].From; other != out[0] {
			out = append(out, other)
		}
	default:
		out = append(out, q.From)
	}
	return out
}

// resolvePartitionKeys resolves the key of each input of a query in a PARTITION WITH block, which the errors call a partition. As after
// Flink's keyBy, the block's queries keep separate state for each key. A stream named #name is private to one block (Stream.privateTo),
// and needs no key expression, because its rows keep their key.
func (r *resolver) resolvePartitionKeys(s *statement) {
	if inner := strings.HasPrefix(s.into.text, "#"); inner && (s.partitionBlock == nil || r.query.Into != nil && r.query.Into.privateTo != s.partitionBlock) {
		r.fail(s.into.at, s.into.text+" is a stream within a partition", "write a name without #")
	}
	if s.partitionBlock == nil {
		if i := slices.IndexFunc(r.query.inputs(), func(s *Stream) bool { return s.privateTo != nil }); i >= 0 {
			r.fail(s.at, r.query.inputs()[i].Name+" is a stream within a partition", "read it in a query of the partition")
		}
		return
	}
	for _, from := range r.query.inputs() {
		part := PartitionKey{Stream: from}
		if from.privateTo != nil && from.privateTo != s.partitionBlock {
			r.fail(s.at, from.Name+" is a stream within another partition", "write it as a stream without #, or put the queries into one partition")
		}
		if from.privateTo == nil {
			i := slices.IndexFunc(s.partitionBlock.keys, func(k partitionKey) bool { return k.stream.text == from.Name })
			if i < 0 {
				r.fail(s.at, "the partition has no key for "+from.Name, "write PARTITION WITH (field OF "+from.Name+")")
				return
			}
			part.Key = (&resolver{checker: r.checker, query: &Query{From: from}}).inputExpr(s.partitionBlock.keys[i].key)
		}
		r.query.PartitionKeys = append(r.query.PartitionKeys, part)
	}
}
