package search

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestVectorDefinitions(t *testing.T) {
	t.Parallel()
	for members, want := range map[string]string{
		`"fields":["a.v"],"params":{"metric":"l2","dimension":3,"nLists":9}`: `{"fields":["a.v"],"params":{"defaultNProbe":1,"dimension":3,"metric":"l2","nLists":9}}`,

		`"fields":["a","b"]`:                         "one field",
		`"fields":["a[*]"]`:                          "one array",
		`"fields":["v"]`:                             "a metric and a dimension",
		`"fields":["v"],"params":{"metric":"l1"}`:    "cosine, l2 or innerProduct",
		`"fields":["v"],"params":{"dimension":4097}`: "from 1 to 4096",
		`"fields":["v"],"params":{"factory":"IVF9"}`: `no parameter "factory"`,
	} {
		if x, err := DecodeVectorIndex("{" + members + "}"); err == nil && x.Encode() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, %v; want %s", members, x, err, want)
		}
	}
}

func TestVectorScoresAndChecks(t *testing.T) {
	t.Parallel()
	for metric, want := range map[Metric]float64{Cosine: 0.6, L2: -5, InnerProduct: 18} {
		if got := metric.Score([]float64{3, 4}, []float64{6, 0}); got != want {
			t.Errorf("%v: got %v", metric, got)
		}
	}
	x := &VectorIndex{Path: value.Path{"v"}, Metric: Cosine, Dimension: 2}
	for field, want := range map[string]string{
		`null`: "", `[1,0]`: "", `"a"`: "array of 2", `[1]`: "has 1 elements", `[1,null]`: "not a number", `[0,0]`: "is zero", `[1,1e39]`: "scale it",
	} {
		if err := x.Check(value.Lazy(`{"v":` + field + `}`)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", field, err, want)
		}
	}
}

func randomVectorDocument(n int, format func(float64, *rand.Rand) string) []byte {
	random, numbers := rand.New(rand.NewPCG(1, 2)), make([]string, n)
	for i := range numbers {
		numbers[i] = format(random.NormFloat64()/20, random)
	}
	return []byte(`{"v":[` + strings.Join(numbers, ",") + `]}`)
}

func FuzzExtractEqualsVector(f *testing.F) {
	for _, field := range []string{`[]`, `[1,2]`, `[-0,1e-7]`, `[1,2,3]`, `[1]`, `[1,"2"]`, `[[1],2]`, `[null,2]`, `7`, `[1e300,1]`, `[562949953421312.0625,1]`} {
		f.Add([]byte(`{"v":`+field+`,"w":"enough text for the fast path to be taken"}`), uint16(1))
	}
	for _, doc := range []string{`{}`, `{"a":{"v":[1]},"v":[2]}`, `{"vv":[1]}`, `{"a`} {
		f.Add([]byte(doc), uint16(0))
	}
	f.Add(randomVectorDocument(50000, func(x float64, r *rand.Rand) string {
		return strconv.FormatFloat(x*math.Pow10(r.IntN(18)-4), "fffe"[r.IntN(4)], r.IntN(23)-1, 64)
	}), uint16(50000-1))
	f.Fuzz(func(t *testing.T, text []byte, last uint16) {
		x := &VectorIndex{Path: value.Path{"v"}, Metric: L2, Dimension: int(last) + 1}
		x.Extract(nil, text)
		doc, err := value.Parse(text, value.Limits{})
		if err != nil {
			return
		}
		field, _ := doc.Get("v")
		want, err := x.Vector(nil, field)
		if got, ok := x.Extract(nil, value.AppendJSON(nil, doc)); ok != (err == nil) || ok && !slices.Equal(got, want) {
			t.Errorf("Extract (%v) differs from Vector (%v)", ok, err)
		}
	})
}

func BenchmarkExtractVector(b *testing.B) {
	x, dst := &VectorIndex{Path: value.Path{"v"}, Metric: L2, Dimension: 768}, make([]float64, 768)
	content := randomVectorDocument(768, func(x float64, _ *rand.Rand) string { return strconv.FormatFloat(x, 'f', -1, 32) })
	for b.Loop() {
		x.Extract(dst, content)
	}
}
