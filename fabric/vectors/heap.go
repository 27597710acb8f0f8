package vectors

import (
	"cmp"
	"math"
)

type ranked struct {
	priority float32
	number   int32
}

func compareRanked(a, b ranked) int { return cmp.Compare(a.priority, b.priority) }

// minHeap has the least priority first. container/heap would cost a search an interface call for each comparison.
type minHeap []ranked

// sink replaces the item at i, whose subtrees are heaps.
func (h minHeap) sink(i int, item ranked) {
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].priority < h[child].priority {
			child++
		}
		if item.priority <= h[child].priority {
			break
		}
		h[i] = h[child]
	}
	h[i] = item
}

func (h *minHeap) push(item ranked) {
	items, i := append(*h, item), len(*h)
	for ; i > 0 && item.priority < items[(i-1)/2].priority; i = (i - 1) / 2 {
		items[i] = items[(i-1)/2]
	}
	items[i], *h = item, items
}

func (h *minHeap) pop() ranked {
	first, last := (*h)[0], (*h)[len(*h)-1]
	if *h = (*h)[:len(*h)-1]; len(*h) > 0 {
		h.sink(0, last)
	}
	return first
}

// topK keeps the k least distances, each with a number.
type topK struct {
	k         int
	items     minHeap // by negated distance
	threshold float32 // the greatest of them; infinite until there are k
}

func newTopK(k int) topK {
	return topK{k: k, items: make(minHeap, 0, minNeighbours), threshold: float32(math.Inf(1))}
}

func (t *topK) full() bool { return len(t.items) == t.k }

func (t *topK) offer(distance float32, number int) {
	item := ranked{-distance, int32(number)}
	if !t.full() {
		if t.items.push(item); !t.full() {
			return
		}
	} else if distance < t.threshold {
		t.items.sink(0, item)
	}
	t.threshold = -t.items[0].priority
}
