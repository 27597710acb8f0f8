package vectors

import (
	"encoding/binary"
	"math"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
)

const (
	// queryLimit bounds the elements of a quantized query, so that the sum of eight fits a byte. It stands for three standard deviations.
	queryLimit = 15
	// tableBias makes the sum of four such elements positive.
	tableBias = 4 * queryLimit
	// codeError is two standard deviations of an estimated inner product, in units of code.factor times the length of the query.
	codeError = 2 * 0.6
	// negligible is a length whose inverse is still far from overflow.
	negligible = 1e-30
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

func newCodeSet(capacity, width int) codeSet {
	padded := (capacity + kernel.Lanes - 1) &^ (kernel.Lanes - 1)
	return codeSet{signs: make([]byte, padded*width/8), squares: make([]float32, padded), factors: make([]float32, padded)}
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

// lowerBounds returns for each code a distance that its vector very likely exceeds. The result is valid until the next call.
func (e *estimator) lowerBounds(query, centre []float32, set *codeSet) []float32 {
	base, squareWeight, productWeight := e.distance(query, centre), float32(0), float32(1)
	if !e.innerProduct {
		kernel.AddScaled(e.residual, query, centre, -1)
		query, squareWeight, productWeight = e.residual, 1, 2
	}
	length := sqrt(kernel.Dot(query, query))
	step := max(3*length/sqrt(float32(len(query)))/queryLimit, negligible)
	kernel.Quantize(e.quantized, query, 1/step, queryLimit)
	total := fillTables(e.tables, e.quantized)

	// The inner product with the signs is the total less twice the sum over the set bits.
	slope, offset := productWeight*2*step, productWeight*(step*float32(total)+codeError*length)
	bias := uint16(tableBias * len(query) / 4)
	if len(e.bounds) < len(set.squares) {
		e.bounds = make([]float32, 2*len(set.squares))
	}
	var sums [kernel.Lanes]uint16
	for at := 0; at < set.count; at += kernel.Lanes {
		kernel.SumLookups(&sums, set.signs[at*len(query)/8:][:len(e.tables)], e.tables)
		bounds, squares, factors := e.bounds[at:][:kernel.Lanes], set.squares[at:][:kernel.Lanes], set.factors[at:][:kernel.Lanes]
		for i, sum := range &sums {
			bounds[i] = base + squareWeight*squares[i] + factors[i]*(slope*float32(int16(sum-bias))-offset)
		}
	}
	return e.bounds[:set.count]
}

// fillTables writes for every four elements the biased sums of their 16 subsets, eight at a time. It returns the sum of all elements.
func fillTables(tables, elements []byte) (total int64) {
	const everyByte = 0x0101010101010101
	for i := 0; i < len(elements); i += 4 {
		four, table := (*[4]byte)(elements[i:i+4]), (*[16]byte)(tables[4*i:4*i+16])
		a, b, c, d := int64(int8(four[0])), int64(int8(four[1])), int64(int8(four[2])), int64(int8(four[3]))
		sums := tableBias*everyByte + a*0x0100010001000100 + b*0x0101000001010000 + c*0x0101010100000000
		binary.LittleEndian.PutUint64(table[:], uint64(sums))
		binary.LittleEndian.PutUint64(table[8:], uint64(sums+d*everyByte))
		total += a + b + c + d
	}
	return total
}

func sqrt(f float32) float32 { return float32(math.Sqrt(float64(f))) }
func abs(f float32) float32  { return math.Float32frombits(math.Float32bits(f) &^ (1 << 31)) }
