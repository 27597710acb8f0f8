package search

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

const (
	maxDimension = 4096
	// maxElement keeps squared distances within the float32 that the index computes with.
	maxElement = 1e15
	// minElement keeps the product of two squared lengths from rounding to zero.
	minElement = 1e-75
)

// Metric compares vectors.
type Metric uint8

// The metrics.
const (
	Cosine Metric = iota + 1
	L2
	InnerProduct
)

// String returns the name that definitions use.
func (m Metric) String() string { return [...]string{"", "cosine", "l2", "innerProduct"}[m] }

// Score returns the exact similarity of two vectors of one length. Greater is nearer, so for L2 it is the negated distance.
// It is finite for vectors that VectorIndex.Vector accepts.
func (m Metric) Score(a, b []float64) float64 {
	// The conversions forbid fused multiply-add, which would round differently on arm64.
	var ab, aa, bb float64
	b = b[:len(a)]
	if m == L2 {
		for i, x := range a {
			ab += float64((x - b[i]) * (x - b[i]))
		}
		return -math.Sqrt(ab)
	}
	for i, x := range a {
		ab += float64(x * b[i])
		aa += float64(x * x)
		bb += float64(b[i] * b[i])
	}
	if m == InnerProduct {
		return ab
	}
	return ab / math.Sqrt(aa*bb)
}

// AllProbes is the number of probes that makes a search exact.
const AllProbes = math.MaxInt32

// VectorIndex is the definition of a vector index. It is immutable.
type VectorIndex struct {
	Path      value.Path
	Metric    Metric
	Dimension int
	Probes    int // defaultNProbe: the least number of clusters that a search visits

	params       value.Value // including the tuning options that have no effect
	storedValues value.Value // another such option; null for none
}

// ParseVectorIndex reads fields, params and storedValues of a request that creates a vector index. Other members are left to the caller.
func ParseVectorIndex(body value.Value) (*VectorIndex, error) {
	fields, _ := body.Get("fields")
	if len(fields.Items()) != 1 || fields.Items()[0].Str() == "" {
		return nil, errors.New(`fields of a vector index must name one field, such as ["embedding"]`)
	}
	field := fields.Items()[0].Str()
	path, err := value.ParsePath(field)
	if err != nil {
		return nil, err
	}
	if strings.Contains(field, "[*]") || slices.Contains([]string{"_id", "_key", "_rev"}, path[0]) {
		return nil, fmt.Errorf("a vector index cannot use %q: name a field that holds one array of numbers", field)
	}
	x := &VectorIndex{Path: path, Probes: 1}
	params, _ := body.Get("params")
	for _, m := range params.Members() {
		if err := x.setParam(m.Name, m.Value); err != nil {
			return nil, err
		}
	}
	if x.Metric == 0 || x.Dimension == 0 {
		return nil, errors.New(`params of a vector index need a metric and a dimension, such as {"metric": "cosine", "dimension": 768}`)
	}
	x.params = params.Clone().With("defaultNProbe", value.Int(int64(x.Probes)))
	storedValues, _ := body.Get("storedValues")
	x.storedValues = storedValues.Clone()
	return x, nil
}

// WithoutStoredValues returns the stored form of a vector index less its storedValues, which do not make it another index.
func WithoutStoredValues(stored string) string {
	x, err := DecodeVectorIndex(stored)
	if err != nil {
		return stored
	}
	x.storedValues = value.Null()
	return x.Encode()
}

func (x *VectorIndex) setParam(name string, v value.Value) (err error) {
	count := func(limit int64) (int, error) {
		n, _ := v.Int64()
		if n < 1 || n > limit {
			return 0, fmt.Errorf("params.%s must be an integer from 1 to %d", name, limit)
		}
		return int(n), nil
	}
	switch name {
	case "metric":
		for x.Metric = Cosine; x.Metric <= InnerProduct; x.Metric++ {
			if x.Metric.String() == v.Str() {
				return nil
			}
		}
		err = errors.New("params.metric must be cosine, l2 or innerProduct")
	case "dimension":
		x.Dimension, err = count(maxDimension)
	case "defaultNProbe":
		x.Probes, err = count(math.MaxInt32)
	case "nLists", "trainingIterations":
		_, err = count(math.MaxInt32)
	default:
		err = fmt.Errorf("a vector index has no parameter %.64q: use metric, dimension, defaultNProbe, nLists and trainingIterations", name)
	}
	return err
}

// DecodeVectorIndex is the inverse of VectorIndex.Encode.
func DecodeVectorIndex(stored string) (*VectorIndex, error) {
	body, err := value.Parse([]byte(stored), value.Limits{})
	if err != nil {
		return nil, err
	}
	return ParseVectorIndex(body)
}

// Encode returns the stored form: canonical JSON, equal for equal definitions.
func (x *VectorIndex) Encode() string { return x.Properties().String() }

// Paths lists the one path of the index.
func (x *VectorIndex) Paths() []string { return []string{x.Path.String()} }

// Properties returns the definition as replies show it.
func (x *VectorIndex) Properties() value.Value {
	out := value.Object().With("fields", value.Array(value.String(x.Path.String()))).With("params", x.params)
	if x.storedValues.Len() > 0 {
		out = out.With("storedValues", x.storedValues)
	}
	return out
}

// Vector converts a value into dst[:0], or says why it is no vector of this index.
func (x *VectorIndex) Vector(dst []float64, v value.Value) ([]float64, error) {
	if v.Kind() != value.KindArray {
		return nil, fmt.Errorf("the vector must be an array of %d numbers", x.Dimension)
	}
	items := v.Items()
	dst = slices.Grow(dst[:0], len(items))
	for i, item := range items {
		if item.Kind() != value.KindNumber {
			return nil, fmt.Errorf("element %d of the vector is not a number", i)
		}
		dst = append(dst, item.Float64())
	}
	return dst, x.Validate(dst)
}

// Validate says why numbers are no vector of this index.
func (x *VectorIndex) Validate(vector []float64) error {
	if len(vector) != x.Dimension {
		return fmt.Errorf("the vector has %d elements, but the dimension of the index is %d", len(vector), x.Dimension)
	}
	for i, f := range vector {
		if !(math.Abs(f) <= maxElement) {
			return fmt.Errorf("element %d of the vector is %g: scale it to between -%g and %[3]g", i, f, maxElement)
		}
	}
	if x.Metric == Cosine && !slices.ContainsFunc(vector, func(f float64) bool { return math.Abs(f) >= minElement }) {
		return errors.New("the vector is zero, so it has no cosine with any other: give a vector that has a direction")
	}
	return nil
}

// Extract is Vector for the field of a document's canonical JSON. ok is false if the document has no valid vector.
func (x *VectorIndex) Extract(dst []float64, content []byte) (vector []float64, ok bool) {
	dst = slices.Grow(dst[:0], x.Dimension)[:x.Dimension]
	if !parseNumbers(dst, textFrom(content, x.Path)) || x.Validate(dst) != nil {
		return dst[:0], false
	}
	return dst, true
}

// Check refuses a document whose field is neither absent, null nor a vector of this index.
func (x *VectorIndex) Check(doc value.Value) error {
	v, _ := doc.At(x.Path)
	if v.IsNull() {
		return nil
	}
	if _, err := x.Vector(nil, v); err != nil {
		return fmt.Errorf("field %s has a vector index: %w", x.Path, err)
	}
	return nil
}
