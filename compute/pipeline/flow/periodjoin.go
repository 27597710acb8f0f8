package flow

import (
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// KeysAfter, as the field of Step.Find, asks for the documents whose keys sort after the value.
const KeysAfter = "_key >"

// CREATE AGGREGATION stores one document per time bucket (period) and GROUP BY group. Its key begins with
// pipeline.PeriodPrefix, followed by pipeline.GroupPrefix. The period's prefix plus periodEnd sorts after all keys of that
// period.
const periodEnd = "~"

// periodDocuments returns the documents of an aggregation that a row joins with. q.periods evaluates to the two times of the
// join's WITHIN clause, followed by the values of the leading GROUP BY columns. ok is false if the table cannot be read by key
// range.
func (q *query) periodDocuments(r *Run, row []value.Value) (out []value.Value, ok bool) {
	values := make([]value.Value, len(q.periods))
	for i, eval := range q.periods {
		values[i] = eval(r.env, row)
	}
	from, to := values[0], values[1]
	if from.IsNull() || to.IsNull() {
		return nil, true
	}
	group, end := pipeline.GroupPrefix(values[2:]), pipeline.PeriodPrefix(to)+periodEnd
	next := pipeline.PeriodPrefix(from) + group
	visit := func(doc value.Value) bool {
		key, _ := doc.Get("_key")
		if r.work += documentWork; key.Str() >= end {
			return false
		}
		if skip := skipToGroup(key.Str(), group); skip > key.Str() {
			next = skip
			return false
		}
		if q.matchesDocument(r, row, doc) {
			out = append(out, doc)
		}
		if len(out) > maxJoinMatches {
			r.fail(fmt.Errorf("a row of %s matches more than %d documents of %s: make WITHIN shorter, or the unit after PER longer", q.Join.Stream.Name, maxJoinMatches, q.Join.Table.Name))
		}
		return r.rowErr == nil
	}
	for next != "" && r.rowErr == nil {
		after := value.String(next)
		next = ""
		indexed, err := r.tables.find(q.Join.Table.Target, KeysAfter, after, visit)
		if r.fail(err); !indexed {
			return nil, false
		}
	}
	return out, true
}

// skipToGroup returns where a scan for group, a pipeline.GroupPrefix, continues: at key itself, unless key belongs to another group.
func skipToGroup(key, group string) string {
	n := min(len(key), pipeline.PeriodPrefixLen)
	switch period, rest := key[:n], key[n:]; {
	case n < pipeline.PeriodPrefixLen || strings.HasPrefix(rest, group):
		return key
	case rest < group:
		return period + group
	default:
		return period + periodEnd
	}
}
