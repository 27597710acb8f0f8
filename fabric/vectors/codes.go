package vectors

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
)

const (
	// codeError is two standard deviations of an estimated inner product, in units of code.factor times the length of the query.
	codeError = 2 * 0.6
	// negligible is a length whose inverse is still far from overflow.
	negligible = 1e-30
	// prefetchBytes is how much of an array is requested early. The processor follows by itself from there.
	prefetchBytes = 512
)

// code approximates a residual, the difference of a vector from a centre, by one bit per element. This is the estimator of RaBitQ.
type code struct {
	signs  []byte  // a bit is set for a negative element
	square float32 // the squared length of the residual
	factor float32 // turns an inner product with the signs into an unbiased estimate of that with the residual
}

// encode sets the code, reusing its memory.
func (c *code) encode(residual []float32) {
	c.signs = c.signs[:0]
	var sum float32
	for i := 0; i < len(residual); i += 8 {
		low, lowSum := splitSigns((*[4]float32)(residual[i:]))
		high, highSum := splitSigns((*[4]float32)(residual[i+4:]))
		c.signs, sum = append(c.signs, low|high<<4), sum+(lowSum+highSum)
	}
	c.square = kernel.Dot(residual, residual)
	c.factor = c.square / max(sum, negligible)
}

func splitSigns(v *[4]float32) (signs byte, magnitudes float32) {
	const sign = 1 << 31
	a, b, c, d := math.Float32bits(v[0]), math.Float32bits(v[1]), math.Float32bits(v[2]), math.Float32bits(v[3])
	return byte(a>>31 | b>>31<<1 | c>>31<<2 | d>>31<<3),
		math.Float32frombits(a&^sign) + math.Float32frombits(b&^sign) + math.Float32frombits(c&^sign) + math.Float32frombits(d&^sign)
}

// codeSet holds codes around one centre, interleaved for kernel.SumLookups.
type codeSet struct {
	count            int
	signs            []byte
	squares, factors []float32
}

func padded(count int) int { return (count + kernel.Lanes - 1) &^ (kernel.Lanes - 1) }

func newCodeSet(capacity, width int) codeSet {
	n := padded(capacity)
	floats := slices.Repeat([]float32{float32(math.NaN())}, 2*n)
	return codeSet{signs: make([]byte, n*width/8), squares: floats[:n], factors: floats[n:]}
}

func (s *codeSet) add(c code) {
	lane := s.count % kernel.Lanes
	group := s.signs[(s.count-lane)*len(c.signs):]
	for j, b := range c.signs {
		group[j*kernel.Lanes+lane] = b
	}
	s.squares[s.count], s.factors[s.count] = c.square, c.factor
	s.count++
}

func (s *codeSet) bytes() int { return len(s.signs) + 8*len(s.squares) }

// estimator compares a query with codes. A distance is the squared Euclidean one, or else the negated inner product.
type estimator struct {
	innerProduct      bool
	residual, bounds  []float32
	quantized, tables []byte
	sums              []uint16
	selected          []int32 // room for kernel.Select among the bounds
}

func newEstimator(width int, innerProduct bool) *estimator {
	return &estimator{innerProduct: innerProduct, residual: make([]float32, width), quantized: make([]byte, width), tables: make([]byte, 4*width)}
}

func (e *estimator) distance(a, b []float32) float32 {
	if e.innerProduct {
		return -kernel.Dot(a, b)
	}
	return kernel.SquaredDistance(a, b)
}

// lowerBounds returns for each code a distance that its vector very likely exceeds, and NaN for the unused capacity of the set.
// The result is valid until the next call.
func (e *estimator) lowerBounds(query, centre []float32, set *codeSet) []float32 {
	n := len(set.squares)
	if n == 0 {
		return nil
	}
	if len(e.bounds) < n {
		room := max(n+n/2, maxMembers)
		e.bounds, e.sums, e.selected = make([]float32, room), make([]uint16, room), make([]int32, room)
	}
	kernel.Prefetch(set.signs[:min(len(set.signs), prefetchBytes)])
	c, productWeight := kernel.Coefficients{Base: e.distance(query, centre), Bias: uint16(kernel.TableBias * len(query) / 4)}, float32(-1)
	length := sqrt(c.Base)
	if e.innerProduct {
		length = sqrt(kernel.Dot(query, query))
	} else {
		kernel.AddScaled(e.residual, query, centre, -1)
		query, c.Weight, productWeight = e.residual, 1, -2
	}
	// The greatest element stands for three standard deviations.
	step := max(3*length/sqrt(float32(len(query)))/kernel.MaxElement, negligible)
	c.Slope, c.Offset = productWeight*step, productWeight*codeError*length
	kernel.Quantize(e.quantized, query, 1/step, kernel.MaxElement)
	kernel.FillTables(e.tables, e.quantized)
	kernel.Prefetch(set.squares[:kernel.Lanes])
	kernel.Prefetch(set.factors[:kernel.Lanes])
	kernel.SumLookups(e.sums[:n], set.signs, e.tables)
	kernel.Estimate(e.bounds[:n], e.sums[:n], set.squares, set.factors, &c)
	return e.bounds[:n]
}

func sqrt(f float32) float32 { return float32(math.Sqrt(float64(f))) }
func abs(f float32) float32  { return math.Float32frombits(math.Float32bits(f) &^ (1 << 31)) }
