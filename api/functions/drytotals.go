package functions

import (
	"context"
	"regexp"
	"slices"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A migration can ask for a total over all regions. If it also writes the fields that the total is made of, the later regions get
// another total. Dry runs write nothing, so they try whether another total would change the writes.

var (
	fieldRead    = regexp.MustCompile(`\.(\w+)`)
	fieldWritten = regexp.MustCompile(`(\w+)"?\s*:`) // in JSON and in queries
)

// noteFields remembers the fields in the arguments of a write, if the code has asked for a total of its collection.
func (r *dryRun) noteFields(collection string, args []value.Value) {
	if len(r.totals[collection]) == 0 {
		return
	}
	for _, match := range fieldWritten.FindAllStringSubmatch(value.Array(args...).String(), -1) {
		r.fields[[2]string{collection, match[1]}] = match[1] != region.KeyField
	}
}

// changesItsTotals reports whether the writes of a run depend on a total whose fields they set.
func (s *splitCheck) changesItsTotals(ctx context.Context, whole *dryRun) bool {
	changed := false
	for collection, calls := range whole.totals {
		isWritten := func(match []string) bool { return whole.fields[[2]string{collection, match[1]}] }
		for _, call := range calls {
			answer, err := value.Parse(s.answers[call], value.DefaultLimits)
			if err == nil && slices.ContainsFunc(fieldRead.FindAllStringSubmatch(call, -1), isWritten) {
				original := s.answers[call]
				defer func() { s.answers[call] = original }()
				s.answers[call], changed = value.AppendJSON(nil, withOtherNumbers(answer)), true
			}
		}
	}
	return changed && whole.effects.contradict(s.dryRun(ctx, s.freeze(), "", nil).effects)
}

func withOtherNumbers(v value.Value) value.Value {
	switch v.Kind() {
	case value.KindNumber:
		n, _ := v.Int64() // any other number will do
		return value.Int(2*n + 3)
	case value.KindArray:
		items := slices.Clone(v.Items())
		for i := range items {
			items[i] = withOtherNumbers(items[i])
		}
		return value.Array(items...)
	}
	for _, m := range v.Members() {
		v = v.With(m.Name, withOtherNumbers(m.Value))
	}
	return v
}
