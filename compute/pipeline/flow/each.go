package flow

import "github.com/selvedge-db/selvedge/value"

// unnest produces one row for each element of a list or member of an object, which the expression q.key computes. Each row has
// the input fields, followed by the index or name, and the value.
func unnest(r *Run, queryIndex int, row []value.Value, m eventMeta) {
	q := &r.plan.queries[queryIndex]
	fields := len(q.Each.Stream.Fields)
	joined := make([]value.Value, len(q.From.Row))
	copy(joined, row[:fields])
	joined[len(joined)-1] = value.Int(m.Time)
	source := q.key(r.env, joined)
	for i, item := range source.Items() {
		joined[fields], joined[fields+1] = value.Int(int64(i)), item
		r.filterRow(queryIndex, joined, m)
	}
	for _, member := range source.Members() {
		joined[fields], joined[fields+1] = value.String(member.Name), member.Value
		r.filterRow(queryIndex, joined, m)
	}
}
