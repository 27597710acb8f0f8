package precise_test

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/selvedge-db/selvedge/query/fn/precise"
)

// TestRoots checks roots whose exponents are exact in float64. 1/3 is not exact: 64 to that power is less than 4.
func TestRoots(t *testing.T) {
	t.Parallel()
	for _, root := range []int{2, 4, 8, 16} {
		for n := 2; n < 1000; n++ {
			power := math.Round(math.Pow(float64(n), float64(root)))
			if power > 1<<53 {
				break
			}
			if got := precise.Pow(power, 1/float64(root)); got != float64(n) {
				t.Fatalf("the root %d of %v is %v, want %d", root, power, got, n)
			}
		}
	}
}

// TestWholePowers compares integer powers with arbitrary-precision arithmetic.
func TestWholePowers(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		x, y := random.NormFloat64()*math.Exp(random.Float64()*8), random.IntN(30)
		exact := new(big.Float).SetPrec(3000).SetInt64(1)
		for range y {
			exact.Mul(exact, big.NewFloat(x))
		}
		if want, _ := exact.Float64(); precise.Pow(x, float64(y)) != want {
			t.Fatalf("%v to the power %d is %v, want %v", x, y, precise.Pow(x, float64(y)), want)
		}
		if want := precise.Pow(x, float64(y)); want != 0 && math.Abs(precise.Pow(x, float64(-y))*want-1) > 1e-15 {
			t.Fatalf("%v to the power %d is %v", x, -y, precise.Pow(x, float64(-y)))
		}
	}
}

func TestSpecialCases(t *testing.T) {
	t.Parallel()
	special := []float64{0, math.Copysign(0, -1), 1, -1, 2, -2, 0.5, 1e308, 5e-324, math.Inf(1), math.Inf(-1), math.NaN()}
	for _, x := range special {
		if got, want := precise.Log10(x), math.Log10(x); math.IsInf(got, 0) != math.IsInf(want, 0) || math.IsNaN(got) != math.IsNaN(want) {
			t.Errorf("the logarithm of %v is %v, want %v", x, got, want)
		}
		for _, y := range special {
			if got, want := precise.Pow(x, y), math.Pow(x, y); math.Float64bits(got) != math.Float64bits(want) && math.Abs(got/want-1) > 1e-15 {
				t.Errorf("%v to the power %v is %v, want %v", x, y, got, want)
			}
		}
	}
}

func TestLogarithms(t *testing.T) {
	t.Parallel()
	const least = 5e-324
	if got := precise.Log(least); got != -744.4400719213812 {
		t.Errorf("the logarithm of %v is %v", least, got)
	}
	if got := precise.Log2(least); got != -1074 {
		t.Errorf("the logarithm to base 2 of %v is %v", least, got)
	}
	for n := range 23 {
		if got := precise.Log10(math.Pow10(n)); got != float64(n) {
			t.Errorf("the logarithm of 1e%d is %v", n, got)
		}
	}
}
