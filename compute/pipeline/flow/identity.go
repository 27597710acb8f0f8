package flow

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/query/ast"
)

// A pipeline's program consists of streaming SQL queries, input streams, and triggers, which generate rows on a schedule. Its checkpoint
// refers to them by position, and a new version of the program may reorder them. So the checkpoint has a fingerprint of what is at each
// position, and Plan.Open refuses that of another program. Plan.OpenFrom carries the state over to a new version instead: it uses
// matchQueries to decide which query inherits which state, such as open windows.

// identity identifies a query independently of its position in the program.
type identity struct {
	signature string // the streams that it reads and writes, and the layout of its state
	columns   string // columns and filters distinguish queries that have the same signature
	filters   string
}

// identify returns the identity of a query.
func identify(q *pipeline.Query) identity {
	var role, columns, filters strings.Builder
	addFilter := func(filter ast.Expr) {
		if filters.WriteByte(';'); filter != nil {
			filters.WriteString(pipeline.Text(filter))
		}
	}
	reads := []*pipeline.Stream{q.From}
	switch {
	case q.Pattern != nil:
		reads = nil
		for i := range q.Pattern.Stages {
			reads = append(reads, q.Pattern.Stages[i].From)
			addFilter(q.Pattern.Stages[i].Filter)
		}
	case q.StreamJoin != nil:
		reads = []*pipeline.Stream{q.StreamJoin.Sides[0].From, q.StreamJoin.Sides[1].From}
		addFilter(q.StreamJoin.Sides[0].Filter)
		addFilter(q.StreamJoin.Sides[1].Filter)
		addFilter(q.StreamJoin.On)
	case q.Join != nil:
		reads = []*pipeline.Stream{q.Join.Stream, q.Join.Table}
		addFilter(q.Join.On)
	case q.Each != nil: // the query unnests a list or object
		reads = []*pipeline.Stream{q.Each.Stream}
		addFilter(q.Each.Source)
	}
	addFilter(q.Filter)
	addFilter(q.Having)
	for _, s := range append(reads, q.Into) {
		if s != nil { // a stream with an alias is a join without a table
			fmt.Fprint(&role, unicode15.Sprintf("%q ", s.Target))
		}
	}
	hashQuery(&role, 0, q)
	for _, column := range q.Select {
		fmt.Fprint(&columns, unicode15.Sprintf("%q %q ", column.Name, pipeline.Text(column.Expr)))
	}
	return identity{role.String(), columns.String(), filters.String()}
}

// namedFingerprint hashes the layout of the state together with the input, trigger or query at each position. Columns and filters count
// only where they tell two queries apart: elsewhere they can change without an effect on the state.
func (p *Plan) namedFingerprint() uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%x", p.layout)
	for _, s := range p.Inputs {
		fmt.Fprint(h, unicode15.Sprintf("\ninput %q", s.Target))
	}
	for _, t := range p.triggers {
		fmt.Fprint(h, unicode15.Sprintf("\ntrigger %q", t.stream.Name))
	}
	if p.Program.UsesCache {
		fmt.Fprint(h, "\ncache")
	}
	roles := map[string]int{}
	for i := range p.queries {
		roles[p.queries[i].identity.signature]++
	}
	for i := range p.queries {
		q := &p.queries[i]
		if !q.stateful() {
			continue
		}
		if fmt.Fprint(h, unicode15.Sprintf("\nquery %q", q.identity.signature)); roles[q.identity.signature] > 1 {
			fmt.Fprint(h, unicode15.Sprintf(" %q %q", q.identity.columns, q.identity.filters))
		}
	}
	return h.Sum64()
}

// Fingerprint differs between programs that cannot continue from each other's checkpoints.
func (p *Plan) Fingerprint() uint64 { return p.fingerprint }

// WithLegacyFingerprint returns a copy of the plan with the fingerprint that earlier versions use, which covers the layout of the state but no names.
func (p *Plan) WithLegacyFingerprint() *Plan {
	out := *p
	out.fingerprint = p.layout
	return &out
}

// matchQueries returns, for each query, the index of the query in previous whose state it takes over, or -1. Both must have
// the same signature. Among several of one signature, columns decide and then filters; where neither does, the queries start empty.
func (p *Plan) matchQueries(previous *Plan) []int {
	out, taken := slices.Repeat([]int{-1}, len(p.queries)), make([]bool, len(previous.queries))
	for round, key := range []func(identity) identity{
		func(i identity) identity { return i },
		func(i identity) identity { return identity{signature: i.signature, columns: i.columns} },
		func(i identity) identity { return identity{signature: i.signature, filters: i.filters} },
		func(i identity) identity { return identity{signature: i.signature} },
	} {
		old := previous.groupUnmatched(key, func(number int) bool { return !taken[number] })
		for k, numbers := range p.groupUnmatched(key, func(number int) bool { return out[number] < 0 }) {
			if round > 0 && (len(numbers) > 1 || len(old[k]) > 1) { // queries that are equal in everything are matched in order
				continue
			}
			for i := range min(len(numbers), len(old[k])) {
				out[numbers[i]], taken[old[k][i]] = old[k][i], true
			}
		}
	}
	return out
}

// groupUnmatched groups the indexes of the stateful queries that are not matched yet by key.
func (p *Plan) groupUnmatched(key func(identity) identity, unmatched func(number int) bool) map[identity][]int {
	out := map[identity][]int{}
	for i := range p.queries {
		if q := &p.queries[i]; q.stateful() && unmatched(i) {
			out[key(q.identity)] = append(out[key(q.identity)], i)
		}
	}
	return out
}
