package cover

// candidate is a set that the greedy search for maximum coverage may choose, with an upper bound of its gain: the weight that it would newly cover.
type candidate struct {
	set  int
	gain float64
}

// queue is a max-heap of candidates by gain. The lower index wins a tie.
type queue []candidate

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	if q[i].gain != q[j].gain {
		return q[i].gain > q[j].gain
	}
	return q[i].set < q[j].set
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }

// Push implements heap.Interface.
func (q *queue) Push(x any) { *q = append(*q, x.(candidate)) }

// Pop implements heap.Interface.
func (q *queue) Pop() any {
	old := *q
	last := old[len(old)-1]
	*q = old[:len(old)-1]
	return last
}
