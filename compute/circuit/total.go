package circuit

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/value"
)

// retractable lists the C8QL aggregates that can be updated when a row is removed. LENGTH needs no state, because each group counts its rows.
var retractable = map[string]aggregate.Kind{
	"SUM": aggregate.Sum, "AVERAGE": aggregate.Mean, "MIN": aggregate.Min, "MAX": aggregate.Max, "COUNT_DISTINCT": aggregate.Count,
	"VARIANCE_POPULATION": aggregate.Variance, "VARIANCE_SAMPLE": aggregate.SampleVariance,
	"STDDEV_POPULATION": aggregate.StdDev, "STDDEV_SAMPLE": aggregate.SampleStdDev,
}

// aggregateState is the running state of one aggregate function for one group. It follows the rules of C8QL for nulls and types.
type aggregateState struct {
	numbers    aggregate.Accumulator
	nonNumbers int64       // how many values are neither numbers nor null
	extreme    value.Value // the result of MIN or MAX, wrapped by withSpelling
}

// add adds a value (weight 1) or retracts it (weight -1). values stores the inputs of MIN, MAX and COUNT_DISTINCT.
func (t *aggregateState) add(v value.Value, weight int64, values aggregate.Multiset) {
	switch kind := t.numbers.Kind; {
	case kind == aggregate.Count: // COUNT_DISTINCT: values.Add returns the change in the number of distinct values
		t.numbers.Add(v, values.Add(v, weight))
	case v.IsNull():
	case !kind.Invertible(): // MIN or MAX
		t.extreme = values.AddExtreme(kind, t.extreme, withSpelling(v), weight)
	case v.Kind() == value.KindNumber:
		t.numbers.Add(v, weight)
	default:
		t.nonNumbers += weight
	}
}

// withSpelling pairs a value with its JSON text, unless that is canonical, so that 1 and 1.0 differ. Otherwise the text of a
// minimum would depend on rows that were retracted.
func withSpelling(v value.Value) value.Value {
	if value.Identical(v, Normalize(v)) {
		return value.Array(v)
	}
	return value.Array(v, value.String(v.String()))
}

func (t *aggregateState) result(rows int64) value.Value {
	switch extreme := t.extreme.Items(); {
	case len(extreme) > 0:
		return extreme[0]
	case t.nonNumbers > 0:
		return value.Null()
	case t.numbers.Kind == aggregate.Sum && t.numbers.Count() == 0 && rows > 0:
		return value.Int(0)
	}
	return t.numbers.Result()
}

func (t *aggregateState) append(cell []byte) []byte {
	if !t.numbers.Kind.Invertible() {
		return appendText(cell, value.AppendJSON(nil, t.extreme))
	}
	return t.numbers.Append(binary.AppendVarint(cell, t.nonNumbers))
}

func (t *aggregateState) decode(d *decoder) {
	if !t.numbers.Kind.Invertible() {
		t.extreme = value.Lazy(d.readBytes())
		return
	}
	t.nonNumbers = d.readVarint()
	var err error
	if d.rest, err = t.numbers.Decode(d.rest); err != nil {
		d.markDamaged()
	}
}
