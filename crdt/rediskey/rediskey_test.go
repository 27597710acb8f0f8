package rediskey_test

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/value"
)

func FuzzContent(f *testing.F) {
	f.Add("k", "m", "1.5", byte(rediskey.SortedSet), int64(0))
	f.Add("\xff", "\"\\\n", "\x00\":", byte(rediskey.Hash), int64(0))
	f.Add("k", "stream", "3:1-0", byte(rediskey.Stream), int64(0))
	f.Add("", "", `{"key":"k","type":"string","value":"\`, byte(rediskey.String), int64(9))
	f.Fuzz(func(t *testing.T, key, member, text string, typ byte, expiresMs int64) {
		_, _ = rediskey.ParseContent([]byte(text)) // any text is read or refused
		c := rediskey.Content{Names: rediskey.Names{Key: key, Type: 1 + rediskey.Type(typ-1)%rediskey.LastType, Member: member}, HasValue: true, Value: text, ExpiresMs: expiresMs}
		switch c.Type {
		case rediskey.String:
			c.Member = ""
		case rediskey.Set:
			c.Value = ""
		}
		written := c.AppendJSON(nil)
		parsed, err := value.Parse(written, value.Limits{Depth: 2, Bytes: len(written)})
		if err != nil || string(value.AppendJSON(nil, parsed)) != string(written) {
			t.Fatalf("%s is not canonical: %v", written, err)
		}
		if read, err := rediskey.ParseContent(written); err != nil || read != c {
			t.Fatalf("%s is read as %+v: %v", written, read, err)
		}
		if id, ok := rediskey.ParseID(string(c.ID().AppendKey(nil))); !ok || id != c.ID() {
			t.Fatalf("the _key of %s is read as %v", written, id)
		}
	})
}

func TestPositionsKeepTheirOrderAndStayShort(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for name, c := range map[string]struct {
		index    func(size int) int
		maxBytes int
	}{
		"anywhere":        {func(size int) int { return rng.IntN(size + 1) }, 400},
		"before the last": {func(size int) int { return max(size-1, 0) }, 40},
		"after the first": {func(size int) int { return min(size, 1) }, 40},
	} {
		list := []string{"", ""} // both ends
		for n := range uint64(5000) {
			at := c.index(len(list) - 2)
			position := rediskey.Between(list[at], list[at+1], rediskey.Tag{1<<50 + n<<16, 1})
			if list = slices.Insert(list, at+1, position); !rediskey.IsPosition(position) || len(position) > c.maxBytes {
				t.Fatalf("%s: position %d is %x", name, n, position)
			}
		}
		if !slices.IsSorted(list[:len(list)-1]) {
			t.Errorf("%s: the positions are out of order", name)
		}
	}
}

func TestScoresSortAsNumbers(t *testing.T) {
	t.Parallel()
	previous := ""
	for _, score := range []float64{math.Inf(-1), -1e300, -1, -5e-324, 0, 5e-324, 0.5, 1 << 53, math.Inf(1)} {
		key := rediskey.ScoreKey(score, "m")
		if read, member := rediskey.SplitScoreKey(key); key <= previous || read != score || member != "m" {
			t.Errorf("%g has the key %x, which gives %g", score, key, read)
		}
		previous = key
	}
	if rediskey.ScoreKey(math.Copysign(0, -1), "m") != rediskey.ScoreKey(0, "m") {
		t.Error("the two zeros differ")
	}
}

func TestSumsAreExact(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{{"0.1", "0.2", "0.3"}, {"9223372036854775807", "1", "9223372036854775808"}, {"1e3", "-1000.0", "0"},
		{"1e+20", "1e-05", "100000000000000000000.00001"}, {"010", "+1", "11"}, {"1.50", "0", "1.5"}} {
		if sum := rediskey.Add(c[0], c[1]); sum != c[2] || rediskey.Subtract(sum, c[1]) != rediskey.Add(c[0], "0") {
			t.Errorf("%s + %s = %s", c[0], c[1], sum)
		}
	}
	for _, text := range []string{"", " 1", "inf", "NaN", "0x10", "1e99999", "1_0"} {
		if rediskey.IsNumber(text) {
			t.Errorf("%q counts as a number", text)
		}
	}
}
