package value

import (
	"math/big"
	"testing"

	"pgregory.net/rapid"
)

// bigOf converts n to a big.Int.
func bigOf(n Integer) *big.Int {
	out, _ := new(big.Int).SetString(n.Value().Digits(), 10)
	return out
}

// TestIntegerArithmetic compares Integer with math/big, including results that overflow its range.
func TestIntegerArithmetic(t *testing.T) {
	t.Parallel()
	minInteger, maxInteger := new(big.Int).Lsh(big.NewInt(-1), 63), new(big.Int).SetUint64(1<<64-1)
	draw := rapid.Custom(func(t *rapid.T) Integer {
		n := Integer{magnitude: rapid.Uint64().Draw(t, "magnitude") >> rapid.IntRange(0, 63).Draw(t, "shift")}
		if rapid.Bool().Draw(t, "negative") && n.magnitude > 0 && n.magnitude <= 1<<63 {
			n.negative = true
		}
		return n
	})
	rapid.Check(t, func(t *rapid.T) {
		n, m := draw.Draw(t, "n"), draw.Draw(t, "m")
		x, y := bigOf(n), bigOf(m)
		for name, c := range map[string]struct {
			exact  func(x, y *big.Int) *big.Int // returns nil if the result is not an integer
			actual func(Integer) (Integer, bool)
		}{
			"plus":  {func(x, y *big.Int) *big.Int { return new(big.Int).Add(x, y) }, n.Add},
			"minus": {func(x, y *big.Int) *big.Int { return new(big.Int).Sub(x, y) }, n.Subtract},
			"times": {func(x, y *big.Int) *big.Int { return new(big.Int).Mul(x, y) }, n.Multiply},
			"left of": {func(x, y *big.Int) *big.Int {
				if y.Sign() == 0 {
					return nil
				}
				return new(big.Int).Rem(x, y)
			}, n.Remainder},
			"by": {func(x, y *big.Int) *big.Int {
				if y.Sign() == 0 || new(big.Int).Rem(x, y).Sign() != 0 {
					return nil
				}
				return new(big.Int).Quo(x, y)
			}, n.Divide},
			"negated": {func(x, _ *big.Int) *big.Int { return new(big.Int).Neg(x) }, func(Integer) (Integer, bool) { return n.Negate() }},
		} {
			want := c.exact(x, y)
			got, ok := c.actual(m)
			if inRange := want != nil && want.Cmp(minInteger) >= 0 && want.Cmp(maxInteger) <= 0; ok != inRange || ok && bigOf(got).Cmp(want) != 0 {
				t.Fatalf("%v %s %v is %v, %v; want %v", x, name, y, bigOf(got), ok, want)
			}
		}
		if back, ok := n.Value().Whole(); !ok || back != n {
			t.Fatalf("%v reads back as %v, %v", x, back, ok)
		}
		if f, _ := new(big.Float).SetInt(x).Float64(); n.Float64() != f {
			t.Fatalf("%v is %v as a double, want %v", x, n.Float64(), f)
		}
		if got, ok := n.Int64(); ok != x.IsInt64() || ok && got != x.Int64() {
			t.Fatalf("%v is %v, %v as int64", x, got, ok)
		}
	})
}

func TestWhole(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"0": "0", "-0": "0", "1.0": "1", "-10e1": "-100", "1.5": "", "1e300": "", "9007199254740993": "9007199254740993",
		"9007199254740993.0": "9007199254740992", "18446744073709551615": "18446744073709551615", "18446744073709551616": "",
		"-9223372036854775808": "-9223372036854775808", "-9223372036854777856": "", "1e18": "1000000000000000000", `"1"`: "", "null": "",
	} {
		n, ok := mustParse(t, text).Whole()
		if ok != (want != "") || ok && n.Value().Digits() != want {
			t.Errorf("%s is %v, %v; want %q", text, n.Value(), ok, want)
		}
	}
}

// TestDoublesKeepTheirValue checks that a large float64 is formatted with digits that denote the same number when they are read as an exact integer.
func TestDoublesKeepTheirValue(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		f := float64(rapid.Uint64().Draw(t, "near")>>rapid.IntRange(0, 12).Draw(t, "shift")) * rapid.SampledFrom([]float64{1, -1, 0.5, 4}).Draw(t, "factor")
		v := Float(f)
		if n, ok := v.Whole(); v.Float64() != f || ok && n.Float64() != f {
			t.Fatalf("%v is written as %s", f, v.Digits())
		}
		if mayBeRounded(f) && roundingOffset(v.text, f) != 0 {
			t.Fatalf("%v is written as %s, which is another integer", f, v.Digits())
		}
	})
}
