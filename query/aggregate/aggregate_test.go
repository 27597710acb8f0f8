package aggregate

import (
	"encoding/hex"
	"maps"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// randomNumber returns a number and its exact value. It draws from the first n of these families: small integers, decimals,
// int64, uint64, tiny floats and huge floats.
func randomNumber(r *rand.Rand, n int) (value.Value, *big.Rat) {
	var f float64
	switch r.IntN(n) {
	case 0:
		f = float64(r.IntN(200) - 100)
	case 1:
		f = float64(r.IntN(1e6)) / 100
	case 2:
		i := int64(r.Uint64())
		return value.Int(i), new(big.Rat).SetInt64(i)
	case 3:
		u := r.Uint64()
		return value.Uint(u), new(big.Rat).SetUint64(u)
	case 4:
		f = math.Ldexp(r.Float64()-0.5, -r.IntN(1070))
	default:
		f = math.Ldexp(r.Float64()-0.5, 100+r.IntN(924))
	}
	return value.Float(f), new(big.Rat).SetFloat64(f)
}

func roundTrip(t *testing.T, a *Accumulator) *Accumulator {
	t.Helper()
	out := &Accumulator{Kind: a.Kind}
	if rest, err := out.Decode(append(a.Append([]byte{1}), 2)[1:]); err != nil || len(rest) != 1 {
		t.Fatalf("%v, %d bytes left", err, len(rest))
	}
	return out
}

func rounded(x *big.Rat) string {
	f, _ := x.Float64()
	return value.Float(f).String()
}

func TestSumsAndVariancesAreExact(t *testing.T) {
	t.Parallel()
	for seed := range 600 {
		r, families := rand.New(rand.NewPCG(uint64(seed), 0)), 1+seed%6
		halves := [2]Accumulator{{Kind: Variance}, {Kind: Variance}}
		var n, sum, squares big.Rat
		for range 1 + r.IntN(12) {
			retracted, _ := randomNumber(r, families)
			v, x := randomNumber(r, families)
			weight := 1 + r.Int64N(2)*r.Int64N(1000)
			halves[r.IntN(2)].Add(retracted, weight)
			halves[r.IntN(2)].Add(v, weight)
			halves[r.IntN(2)].Add(retracted, -weight)
			term := big.NewRat(weight, 1)
			n.Add(&n, term)
			sum.Add(&sum, term.Mul(term, x))
			squares.Add(&squares, term.Mul(term, x))
		}
		all := roundTrip(t, &halves[0])
		all.Merge(roundTrip(t, &halves[1]))
		want := rounded(&sum)
		if sum.IsInt() && (sum.Num().IsInt64() || sum.Num().IsUint64()) {
			want = sum.Num().String()
		}
		if got := all.sum.Value().String(); got != want {
			t.Fatalf("seed %d: the sum is %s, want %s", seed, got, want)
		}
		mean := sum.Quo(&sum, &n)
		if got, want := all.Result().String(), rounded(squares.Sub(squares.Quo(&squares, &n), mean.Mul(mean, mean))); got != want {
			t.Fatalf("seed %d: the variance is %s, want %s", seed, got, want)
		}
	}
}

func TestResultsAndStoredForms(t *testing.T) {
	t.Parallel()
	const sum, squares = "060108000000000000e03f", "0114000000000000d03f"
	for kind, want := range map[Kind][2]string{
		Count: {"3", "06"}, Sum: {"4.5", sum}, Mean: {"1.5", sum},
		Variance: {"1.1666666666666667", sum + squares}, SampleVariance: {"1.75", sum + squares},
		StdDev: {"1.0801234497346435", sum + squares}, SampleStdDev: {"1.3228756555322954", sum + squares},
		Min: {"0.5", "0606302e3500"}, Max: {"3", "06023300"}, First: {"3", "0602330261"}, Last: {"1", "0602310263"},
	} {
		a, later := Accumulator{Kind: kind}, Accumulator{Kind: kind}
		if empty := roundTrip(t, &a).Result(); empty.IsNull() == (kind == Count) {
			t.Errorf("kind %d without input is %s", kind, empty)
		}
		a.AddOrdered(value.Int(1), []byte("c"))
		later.AddOrdered(value.Float(0.5), []byte("b"))
		later.AddOrdered(value.Int(3), []byte("a"))
		a.Merge(roundTrip(t, &later))
		if got := [2]string{a.Result().String(), hex.EncodeToString(a.Append(nil))}; got != want {
			t.Errorf("kind %d: got %v, want %v", kind, got, want)
		}
		total, deviations := a.Moments()
		if again := FromMoments(kind, a.Count(), total, deviations); kind.Invertible() && again.Result().String() != want[0] {
			t.Errorf("kind %d from its moments is %s", kind, again.Result())
		}
	}
}

// cellMap is an in-memory ordered key-value store to back a Multiset.
type cellMap map[string][]byte

func (m cellMap) Get(key []byte) ([]byte, bool) { v, ok := m[string(key)]; return v, ok }
func (m cellMap) Put(key, v []byte)             { m[string(key)] = v }
func (m cellMap) Delete(key []byte)             { delete(m, string(key)) }

func (m cellMap) Scan(from, to []byte, visit func(key, v []byte) bool) {
	slices.All(slices.Sorted(maps.Keys(m)))(m.rangeVisitor(from, to, visit))
}

func (m cellMap) ScanReverse(from, to []byte, visit func(key, v []byte) bool) {
	slices.Backward(slices.Sorted(maps.Keys(m)))(m.rangeVisitor(from, to, visit))
}

func (m cellMap) rangeVisitor(from, to []byte, visit func(key, v []byte) bool) func(int, string) bool {
	return func(_ int, key string) bool {
		return key < string(from) || key >= string(to) || visit([]byte(key), m[key])
	}
}

func TestMultisetFollowsASlidingWindow(t *testing.T) {
	t.Parallel()
	r, cells := rand.New(rand.NewPCG(1, 2)), cellMap{}
	var window []value.Value
	var least, greatest value.Value
	var distinct int64
	for range 1000 {
		v, weight := []value.Value{value.Int(r.Int64N(9) - 4), value.String("a"), value.Array(value.Int(r.Int64N(2)))}[r.IntN(3)], int64(1)
		if r.IntN(8) < len(window) {
			v, weight, window = window[0], -1, window[1:]
		} else {
			window = append(window, v)
		}
		least = Multiset{cells, []byte("a")}.AddExtreme(Min, least, v, weight)
		greatest = Multiset{cells, []byte("b")}.AddExtreme(Max, greatest, v, weight)
		distinct += Multiset{cells, []byte("c")}.Add(v, weight)
		var got []value.Value
		Multiset{cells, []byte("c")}.Each(func(v value.Value, _ int64) bool { got = append(got, v); return true })
		want := slices.CompactFunc(slices.SortedFunc(slices.Values(window), value.Compare), value.Equal)
		if !slices.EqualFunc(got, want, value.Equal) || int(distinct) != len(want) {
			t.Fatalf("%d values %v, want %v", distinct, got, want)
		}
		if len(want) == 0 {
			want = []value.Value{value.Null()}
		}
		if !value.Equal(least, want[0]) || !value.Equal(greatest, want[len(want)-1]) {
			t.Fatalf("values %v: got minimum %s and maximum %s", want, least, greatest)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for kind := range Last + 1 {
		a := Accumulator{Kind: kind}
		a.Add(value.Float(1e300), 1)
		a.Add(value.Float(0.1), 1)
		f.Add(uint8(kind), a.Append(nil))
	}
	f.Fuzz(func(t *testing.T, kind uint8, data []byte) {
		a := Accumulator{Kind: Kind(kind) % (Last + 1)}
		if _, err := a.Decode(data); err != nil || !a.Kind.Invertible() {
			return
		}
		if got := roundTrip(t, &a).Result(); !value.Equal(got, a.Result()) {
			t.Errorf("%s became %s", a.Result(), got)
		}
	})
}
