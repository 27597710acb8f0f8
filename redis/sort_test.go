package redis

import (
	"strings"
	"testing"
)

func TestSortAndBitFields(t *testing.T) {
	t.Parallel()
	m := newMemory()
	for _, step := range [][2]string{
		{"rpush l 10 2 1", `3`},
		{"hset h2 f x", `1`},
		{"sort l desc limit 1 5 get # get h*->f", `["2","x","1",null]`},
		{"sort l alpha store l", `3`},
		{"sort_ro l by none", `["1","10","2"]`},
		{"bitfield b overflow sat incrby u4 #1 100 set i4 0 -9 get u8 0", `[15,0,143]`},
		{"bitfield b incrby i4 0 -1 overflow fail incrby u4 4 1", `[7,null]`},
		{"bitfield_ro b get i64 4", `[-1152921504606846976]`},
	} {
		if got := RESTResult(strings.Fields(step[0]), m.do(step[0])).String(); got != step[1] {
			t.Errorf("%s gave %s, want %s", step[0], got, step[1])
		}
	}
	if r := m.do("bitfield b set u8 4294967280 1"); !strings.Contains(r.Text, "maximum allowed size") {
		t.Errorf("a field beyond the limit of a value gave %v", r)
	}
}
