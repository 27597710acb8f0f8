package flow

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// accumulator is an aggregate of one group.
type accumulator struct {
	count        int64       // the number of values
	intSum       int64       // sum of whole numbers
	sum, squares float64     // the sum of all other numbers; for stddev, the mean and the sum of squared deviations
	value        value.Value // the result of min, max, first and last
	seen         map[string]struct{}
	list         []value.Value // the values of collect
}

// accumulatorSize estimates how many bytes an aggregate takes in State, besides strings.
const accumulatorSize = 12

// add adds a value, and returns how many bytes State grows by.
func (t *accumulator) add(kind string, countsRows bool, v value.Value) (grown int) {
	if t.count == 0 {
		grown = accumulatorSize
	}
	if countsRows {
		t.count++
		return grown
	}
	if v.IsNull() && kind != "last" && kind != "first" {
		return 0
	}
	switch kind {
	case "count":
		t.count++
	case "sum", "avg", "stddev":
		if v.Kind() != value.KindNumber {
			return 0
		}
		t.count++
		t.addNumber(kind, v)
	case "distinctcount":
		return grown + t.addDistinct(v)
	case "union":
		for _, item := range v.Items() {
			grown += t.addDistinct(item)
		}
		if t.count == 0 { // the list was empty
			return 0
		}
	case "collect":
		t.count++
		t.list = append(t.list, v.Clone())
		return grown + itemSize(v)
	default:
		t.count++
		order := value.Compare(v, t.value)
		if t.count == 1 || kind == "last" || kind == "min" && order < 0 || kind == "max" && order > 0 {
			grown += encodedSize(v) - encodedSize(t.value)
			t.value = v.Clone()
		}
	}
	return grown
}

// addDistinct records a value among the distinct ones, and returns how many bytes State grows by.
func (t *accumulator) addDistinct(v value.Value) int {
	text := string(value.AppendJSON(nil, v))
	if _, known := t.seen[text]; known {
		return 0
	}
	if t.seen == nil {
		t.seen = map[string]struct{}{}
	}
	t.seen[text] = struct{}{}
	t.count++
	return len(text) + 1
}

// itemSize estimates how many bytes an element of a list takes in State.
func itemSize(v value.Value) int { return 2 + encodedSize(v) }

// addNumber adds a number to a sum. Integers are added exactly, as long as they fit.
func (t *accumulator) addNumber(kind string, v value.Value) {
	if kind == "stddev" { // Welford's algorithm
		x := v.Float64()
		delta := x - t.sum
		t.sum += delta / float64(t.count)
		t.squares += delta * (x - t.sum)
		return
	}
	if n, ok := v.Int64(); ok && (n >= 0) == (t.intSum+n >= t.intSum) {
		t.intSum += n
		return
	}
	t.sum += v.Float64()
}

// result returns the value of the aggregate.
func (t *accumulator) result(kind string) value.Value {
	switch kind {
	case "count", "distinctcount":
		return value.Int(t.count)
	case "collect":
		return value.Array(t.list...)
	case "union":
		all := make([]value.Value, 0, len(t.seen))
		for text := range t.seen {
			all = append(all, value.Lazy([]byte(text)))
		}
		slices.SortFunc(all, value.Compare)
		return value.OwnItems(all)
	case "sum", "avg", "stddev":
		switch {
		case t.count == 0:
			return value.Null()
		case kind == "stddev":
			return value.Float(math.Sqrt(t.squares / float64(t.count)))
		case kind == "avg":
			return value.Float((float64(t.intSum) + t.sum) / float64(t.count))
		case t.sum == 0:
			return value.Int(t.intSum)
		}
		return value.Float(float64(t.intSum) + t.sum)
	}
	return t.value
}

// merge absorbs the aggregate of later rows.
func (t *accumulator) merge(kind string, o *accumulator) {
	switch kind {
	case "stddev": // Chan's parallel algorithm
		n, m := float64(t.count), float64(o.count)
		if delta := o.sum - t.sum; n+m > 0 {
			t.squares += o.squares + delta*delta*n*m/(n+m)
			t.sum += delta * m / (n + m)
		}
	case "sum", "avg":
		t.sum += o.sum
		if (o.intSum >= 0) == (t.intSum+o.intSum >= t.intSum) {
			t.intSum += o.intSum
		} else {
			t.sum += float64(o.intSum)
		}
	case "collect":
		t.list = append(t.list, o.list...)
	case "distinctcount", "union":
		for s := range o.seen {
			if _, known := t.seen[s]; !known {
				if t.seen == nil {
					t.seen = map[string]struct{}{}
				}
				t.seen[s] = struct{}{}
			}
		}
		t.count = int64(len(t.seen))
		return
	case "min", "max":
		if order := value.Compare(o.value, t.value); o.count > 0 && (t.count == 0 || kind == "min" && order < 0 || kind == "max" && order > 0) {
			t.value = o.value
		}
	case "last":
		if o.count > 0 {
			t.value = o.value
		}
	case "first":
		if t.count == 0 {
			t.value = o.value
		}
	}
	t.count += o.count
}
