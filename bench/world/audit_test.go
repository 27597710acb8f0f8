package world

import (
	"errors"
	"testing"
	"time"
)

var errTimeout = errors.New("timeout")

func TestLikesAreHeldAgainstAcknowledgements(t *testing.T) {
	t.Parallel()
	var l ledger
	l.add(requests{{action: like}, {action: like}, {action: like, err: errTimeout}, {action: like, product: 1},
		{action: addToCart}, {action: addToCart, err: errTimeout}, {action: browse}})
	city := func(first, second, lines int) contents {
		return contents{likes: [Products]int{first, second}, lines: lines}
	}
	otherStock := city(2, 1, 1)
	otherStock.stock[5] = 1
	for name, c := range map[string]struct {
		a, b contents
		want findings
	}{
		"all there":               {city(2, 1, 1), city(2, 1, 1), findings{converged: true}},
		"a failed write happened": {city(3, 1, 2), city(3, 1, 2), findings{converged: true}},
		"lost everywhere":         {city(1, 0, 0), city(1, 0, 0), findings{lostLikes: 2, lostLines: 1, converged: true}},
		"lost in one city":        {city(2, 1, 1), city(0, 1, 1), findings{lostLikes: 2}},
		"a surplus hides no loss": {city(4, 0, 1), city(4, 0, 1), findings{lostLikes: 1, surplusLikes: 1, converged: true}},
		"only the stock differs":  {city(2, 1, 1), otherStock, findings{}},
	} {
		if got := l.compare([]contents{c.a, c.b}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestUnsoldItemsHideNoOversoldOnes(t *testing.T) {
	t.Parallel()
	var l ledger
	sale := request{action: buy, sold: true}
	l.add(requests{sale, sale, sale, {action: buy}, {action: buy, sold: true, err: errTimeout}, {action: buy, product: 1, sold: true}})
	if oversold, unsold := l.sales([]Product{{Stock: 1}, {Stock: 4}}); oversold != 2 || unsold != 3 {
		t.Errorf("%d oversold and %d unsold, want 2 and 3", oversold, unsold)
	}
}

func TestQuickRefusalCountsAsTimeout(t *testing.T) {
	t.Parallel()
	all := requests{{err: errTimeout}, {err: errTimeout}}
	for i := range 98 {
		all = append(all, request{latency: time.Duration(98-i) * time.Millisecond})
	}
	if p50, p99 := percentile(all.latencies(), 50), percentile(all.latencies(), 99); p50 != 50 || p99 != 3000 {
		t.Errorf("p50 %v and p99 %v, want 50 and 3000", p50, p99)
	}
}
