package node

import (
	"testing"
	"time"
)

func TestAgreedClockFollowsOnlyAMajority(t *testing.T) {
	t.Parallel()
	const hour = int64(3_600_000)
	for name, c := range map[string]struct {
		peers []int64 // how far each is ahead
		want  int64
	}{
		"alone":             {nil, 0},
		"one against one":   {[]int64{hour}, 0},
		"one wrong peer":    {[]int64{0, -hour}, 0},
		"within the limit":  {[]int64{1500, 1500}, 0},
		"all differ":        {[]int64{hour, 2 * hour}, 0},
		"two against two":   {[]int64{0, hour, hour}, 0},
		"behind two others": {[]int64{hour, hour}, hour},
		"ahead of three":    {[]int64{-hour, -hour, -hour}, -hour},
	} {
		wall := &halves{us: 1_000_000}
		g := newGuard(wall, 2*time.Second, func() []*hosted { return nil })
		for i, offset := range c.peers {
			g.heard(string(rune('a'+i)), offset, 0)
		}
		if got := g.agreed.WallMs() - wall.WallMs(); got != c.want {
			t.Errorf("%s: the agreed clock is %d ms ahead, want %d", name, got, c.want)
		}
	}
}
