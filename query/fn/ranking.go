package fn

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

var rankingFunctions = []Function{{
	Name: "RRF", Family: "search", Deterministic: true, Cost: 50, Returns: List | Null, Params: []Param{many("lists", List)},
	Doc: "Merges ranked lists by reciprocal rank fusion: an element scores 1 / (60 + rank) in each list that has it. " +
		"Objects with the same _id are one element, which is taken from the first such list. Ties go to the better rank, and then to the earlier list.",
	Examples: []Example{{`RETURN RRF(["a", "b", "c"], ["c", "d"])`, `[["c", "a", "b", "d"]]`}},
	Eval:     evalRRF,
}}

const rankConstant = 60

// fused is an element of the lists of RRF.
type fused struct {
	item  value.Value
	ranks []int  // in the lists that have it
	last  int    // the last of these lists
	best  [2]int // its best rank, and the first list with that
	score float64
}

func evalRRF(c *Context, lists []value.Value) value.Value {
	var all []*fused
	var key []byte
	byKey := map[string]*fused{}
	for i, list := range lists {
		if list.Kind() != value.KindArray {
			return c.badArray("RRF")
		}
		for rank, item := range list.Items() {
			identity := item
			if id, _ := item.Get("_id"); id.Kind() == value.KindString {
				identity = id
			}
			if !c.grow(4*valueBytes+identity.Memory()) || rank&255 == 255 && !c.check() {
				return value.Null()
			}
			key = value.AppendKey(key[:0], identity)
			if f := byKey[string(key)]; f == nil {
				f = &fused{item: item, ranks: []int{rank}, last: i, best: [2]int{rank, i}}
				all, byKey[string(key)] = append(all, f), f
			} else if f.last != i {
				if f.ranks, f.last = append(f.ranks, rank), i; rank < f.best[0] {
					f.best = [2]int{rank, i}
				}
			}
		}
	}
	for _, f := range all {
		slices.Sort(f.ranks) // equal ranks give equal sums only in one order
		for _, rank := range f.ranks {
			f.score += 1 / float64(rankConstant+1+rank)
		}
	}
	slices.SortFunc(all, func(a, b *fused) int {
		return cmp.Or(cmp.Compare(b.score, a.score), slices.Compare(a.best[:], b.best[:]))
	})
	items := make([]value.Value, len(all))
	for i, f := range all {
		items[i] = f.item
	}
	return value.OwnItems(items)
}
