package kernel

import (
	"math"
	"math/rand"
	"slices"
	"testing"
)

func TestKernelsEqualPlainGo(t *testing.T) {
	t.Parallel()
	t.Log("accelerated:", accelerated())
	random := rand.New(rand.NewSource(1))
	for n := Lanes; n <= 1<<15; n += Lanes * (1 + n/256) {
		// Halves of small integers have exact sums in any order. The slices are not aligned.
		a, b, codes, tables := make([]float32, n+1)[1:], make([]float32, n), make([]byte, n+1)[1:], make([]byte, n)
		for i := range n {
			a[i], b[i] = float32(random.Intn(21)-10)/2, float32(random.Intn(21)-10)/2
			codes[i], tables[i] = byte(random.Intn(256)), byte(random.Intn(128))
		}
		check := func(name string, equal bool) {
			if !equal {
				t.Fatalf("%s differs at length %d", name, n)
			}
		}
		check("Dot", Dot(a, b) == plainDot(a, b))
		check("SquaredDistance", SquaredDistance(a, b) == plainSquaredDistance(a, b))

		got, want := make([]float32, n+1), make([]float32, n+1) // the last element shows a write past the end
		AddScaled(got[:n], a, b, -1.5)
		plainAddScaled(want[:n], a, b, -1.5)
		check("AddScaled", slices.Equal(got, want))
		Expand(got[:n], codes, 0.3)
		plainExpand(want[:n], codes, 0.3)
		check("Expand", slices.Equal(got, want))

		gotBytes, wantBytes := make([]byte, n+1), make([]byte, n+1)
		for _, scale := range []float32{0, 1, 3.3, 40, 1e30} {
			Quantize(gotBytes[:n], a, scale, 100)
			plainQuantize(wantBytes[:n], a, scale, 100)
			check("Quantize", slices.Equal(gotBytes, wantBytes))
		}

		gotSums, wantSums := [Lanes]uint16{1}, [Lanes]uint16{2}
		SumLookups(gotSums[:], codes, tables)
		plainSumLookups(&wantSums, codes, tables)
		check("SumLookups", gotSums == wantSums)

		gotTables, wantTables, sums := make([]byte, 4*n+1), make([]byte, 4*n+1), make([]uint16, n)
		Quantize(codes, a, 3.3, MaxElement)
		FillTables(gotTables[:4*n], codes)
		plainFillTables(wantTables[:4*n], codes)
		check("FillTables", slices.Equal(gotTables, wantTables))

		for i := range sums {
			sums[i] = uint16(random.Int())
		}
		c := &Coefficients{Base: 7, Weight: 3, Slope: -2, Offset: 5, Bias: 40000}
		Estimate(got[:n], sums, a, b, c)
		plainEstimate(want[:n], sums, a, b, c)
		check("Estimate", slices.Equal(got, want))

		a[random.Intn(n)] = float32(math.NaN())
		for _, limit := range []float32{-6, -5, 0, float32(math.Inf(1))} {
			positions := make([]int32, n)
			check("Select", slices.Equal(Select(make([]int32, n), a, limit), positions[:plainSelect(positions, a, limit)]))
		}
	}
}

func TestBadLengthsNeverReachAssembly(t *testing.T) {
	t.Parallel()
	for _, lengths := range [][2]int{{0, 0}, {33, 33}, {64, 32}} {
		func() {
			defer func() { _ = recover() }()
			Dot(make([]float32, lengths[0]), make([]float32, lengths[1]))
			t.Errorf("lengths %v were accepted", lengths)
		}()
	}
}
