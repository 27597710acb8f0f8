package value

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

func FuzzNumbersEqualStrconv(f *testing.F) {
	random, numbers := rand.New(rand.NewPCG(1, 2)), []string{"-0.00000000", "9.999999999999999", "1.5E+0000001", "1.00000000E1"}
	for range 20000 {
		numbers = append(numbers, strconv.FormatFloat(random.NormFloat64()*math.Pow10(random.IntN(6)-3), "fffe"[random.IntN(4)], random.IntN(19)-1, 64))
	}
	f.Add(strings.Join(numbers, ","))
	for _, rest := range []string{`1`, `",,]"`, `[1,2],3`, `{},1`, `,,,,`, `0.1234567é`} {
		f.Add(strings.Repeat("1,", 17) + rest)
	}
	f.Fuzz(func(t *testing.T, list string) {
		v, _ := Parse([]byte("["+list+"]"), Limits{})
		if cap(v.Items()) != v.Len() {
			t.Errorf("%d items have room for %d", v.Len(), cap(v.Items()))
		}
		for _, item := range v.Items() {
			if want, _ := strconv.ParseFloat(item.text, 64); item.kind == KindNumber && math.Float64bits(item.Float64()) != math.Float64bits(want) {
				t.Errorf("%s is read as %v", item.text, item.Float64())
			}
		}
	})
}
