package fabric

import "math"

// Chunks are stored by series, so a pass that deletes the expired ones has to visit every series of a collection. This file decides
// when a pass is worth that.

const (
	purgeEveryMs = 10_000 // how often upkeep checks whether a pass is due
	// pausePerSeriesMs delays the next pass for each series that had nothing to delete. It bounds the cost of many idle series beside
	// a few that keep expiring.
	pausePerSeriesMs = 3
)

// retentionPass is the state of a collection's current or last pass. With the zero value, a pass is due.
type retentionPass struct {
	from       []byte // where the pass continues; nil between passes
	checkedAt  int64  // wall ms
	notBefore  int64  // wall ms
	nextExpiry int64  // no chunk expires earlier; 0 if chunks were written since the pass began
	turn       uint64 // the upkeepState.pointsTurn for which nextExpiry holds
}

func (p retentionPass) isDue(w *pointsWork, wallMs int64) bool {
	return wallMs >= p.notBefore && (p.turn != w.turn || w.purgeMs >= p.nextExpiry)
}

// after returns the state after a round of upkeep.
func (p retentionPass) after(w *pointsWork) retentionPass {
	if !w.purge {
		if !w.round.Empty() {
			p.nextExpiry = 0
		}
		return p
	}
	if w.from == nil {
		p.notBefore, p.nextExpiry, p.turn = p.checkedAt, math.MaxInt64, w.turn
	}
	p.from, p.nextExpiry = w.next, min(p.nextExpiry, w.round.NextExpiry)
	p.notBefore += pausePerSeriesMs * int64(w.round.Unexpired)
	return p
}
