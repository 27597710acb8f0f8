package flow

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/ast"
)

// A state lists what the queries hold by their position, behind a print of the program. The print names the owner of each position, so that Resume
// refuses the state of a program whose queries, inputs or triggers stand in another order. Adopt then gives each part to its owner.

// identity identifies a query independently of its position in the program.
type identity struct {
	role    string // the streams that it reads and writes, and the layout of its state
	columns string // with filters, these tell queries of one role apart
	filters string
}

// identify gives the identity of a query.
func identify(q *pipeline.Query) identity {
	var role, columns, filters strings.Builder
	note := func(filter ast.Expr) {
		if filters.WriteByte(';'); filter != nil {
			filters.WriteString(ast.String(filter))
		}
	}
	reads := []*pipeline.Stream{q.From}
	switch {
	case q.Pattern != nil:
		reads = nil
		for i := range q.Pattern.Stages {
			reads = append(reads, q.Pattern.Stages[i].From)
			note(q.Pattern.Stages[i].Filter)
		}
	case q.Meeting != nil:
		reads = []*pipeline.Stream{q.Meeting.Sides[0].From, q.Meeting.Sides[1].From}
		note(q.Meeting.Sides[0].Filter)
		note(q.Meeting.Sides[1].Filter)
		note(q.Meeting.On)
	case q.Join != nil:
		reads = []*pipeline.Stream{q.Join.Stream, q.Join.Table}
		note(q.Join.On)
	case q.Each != nil:
		reads = []*pipeline.Stream{q.Each.Stream}
		note(q.Each.Of)
	}
	note(q.Filter)
	note(q.Having)
	for _, s := range append(reads, q.Into) {
		if s != nil { // a stream with an alias is a join without a table
			fmt.Fprintf(&role, "%q ", s.Target)
		}
	}
	printQuery(&role, 0, q)
	for _, column := range q.Select {
		fmt.Fprintf(&columns, "%q %q ", column.Name, ast.String(column.Expr))
	}
	return identity{role.String(), columns.String(), filters.String()}
}

// namedPrint adds the owners of all positions to the layout. Columns and filters count only where they tell two queries apart: elsewhere they can
// change without an effect on the state.
func (p *Plan) namedPrint() uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%x", p.layout)
	for _, s := range p.Inputs {
		fmt.Fprintf(h, "\ninput %q", s.Target)
	}
	for _, t := range p.triggers {
		fmt.Fprintf(h, "\ntrigger %q", t.stream.Name)
	}
	roles := map[string]int{}
	for i := range p.queries {
		roles[p.queries[i].identity.role]++
	}
	for i := range p.queries {
		q := &p.queries[i]
		if !q.holds() {
			continue
		}
		if fmt.Fprintf(h, "\nquery %q", q.identity.role); roles[q.identity.role] > 1 {
			fmt.Fprintf(h, " %q %q", q.identity.columns, q.identity.filters)
		}
	}
	return h.Sum64()
}

// Print differs between programs that cannot Resume each other's states.
func (p *Plan) Print() uint64 { return p.print }

// Unnamed gives the plan as earlier versions have it: the print of its states covers their layout, and no names.
func (p *Plan) Unnamed() *Plan {
	out := *p
	out.print = p.layout
	return &out
}

// matching gives for each query the number of the query of another program whose state it takes over, -1 for none. Both have the same role. Among several
// of one role, columns decide and then filters; where neither does, the queries begin again.
func (p *Plan) matching(before *Plan) []int {
	out, taken := slices.Repeat([]int{-1}, len(p.queries)), make([]bool, len(before.queries))
	for round, key := range []func(identity) identity{
		func(i identity) identity { return i },
		func(i identity) identity { return identity{role: i.role, columns: i.columns} },
		func(i identity) identity { return identity{role: i.role, filters: i.filters} },
		func(i identity) identity { return identity{role: i.role} },
	} {
		old := before.holdersBy(key, func(number int) bool { return !taken[number] })
		for k, numbers := range p.holdersBy(key, func(number int) bool { return out[number] < 0 }) {
			if round > 0 && (len(numbers) > 1 || len(old[k]) > 1) { // queries that are equal in everything go on in their order
				continue
			}
			for i := range min(len(numbers), len(old[k])) {
				out[numbers[i]], taken[old[k][i]] = old[k][i], true
			}
		}
	}
	return out
}

// holdersBy groups the numbers of the queries that hold something and are still free.
func (p *Plan) holdersBy(key func(identity) identity, free func(number int) bool) map[identity][]int {
	out := map[identity][]int{}
	for i := range p.queries {
		if q := &p.queries[i]; q.holds() && free(i) {
			out[key(q.identity)] = append(out[key(q.identity)], i)
		}
	}
	return out
}
