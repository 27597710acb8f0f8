package balance

import (
	"slices"
	"time"
)

// Set is the state of a replica set.
type Set struct {
	Name                 string
	FreeBytes, DiskBytes int64 // DiskBytes is zero if the set does not answer
	Draining             bool
	Utilization, Cores   float64  // of its processors
	Scopes               []Scope  // those that it serves
	Passive              []string // the ids of its other copies
}

// Scope is a fabric, region or shard.
type Scope struct {
	ID, Parent string // Parent is empty for a fabric
	Bytes      int64
	Weight     float64 // as in Fabric
	Movable    bool
}

// Reason says what a move between sets improves.
type Reason int

// The reasons, by priority. A move never worsens what an earlier reason measures, so no sequence of moves returns to its start.
const (
	Drain     Reason = iota
	Disk             // the share of each disk that the served scopes take
	Processor        // the utilization of each set
	Shards           // the number of one fabric's regions and shards in each set
	Count            // the number of scopes in each set
	reasons
)

func (r Reason) String() string {
	return [...]string{"drain", "disk", "processor", "shards", "count"}[r]
}

// SetMove takes a scope to another set.
type SetMove struct {
	Scope
	From, To string
	Reason   Reason
}

const (
	// minDifference is the share by which the load of the target must be below that of the source.
	minDifference = 0.2
	// minDiskDeviation is the share of a disk by which a set may always differ from the mean.
	minDiskDeviation = 0.01
)

// resource is the use of disks or processors. A set has a cost if its load is outside a band around the mean.
type resource struct {
	used, capacity []float64 // by set
	amounts        []float64 // by scope
	low, high      float64
}

// measure fills in used, and returns the mean load. It ignores tiny amounts, whose moves would gain nothing.
func (r *resource) measure(l *layout) float64 {
	var total, counted, capacity float64
	for _, amount := range r.amounts {
		total += amount
	}
	r.used = make([]float64, len(l.sets))
	for i := range r.amounts {
		if r.amounts[i] < total/float64(10*len(r.amounts)) {
			r.amounts[i] = 0
		}
		r.used[l.scopes[i].set] += r.amounts[i]
		counted += r.amounts[i]
	}
	for i, s := range l.sets {
		if !s.Draining {
			capacity += r.capacity[i]
		}
	}
	return counted / max(capacity, 1)
}

func (r *resource) load(set int, added float64) float64 {
	return (r.used[set] + added) / r.capacity[set]
}

// gain returns how much the cost of a set falls if an amount is added to it.
func (r *resource) gain(set int, added float64) float64 {
	cost := func(load float64) float64 { outside := max(0, load-r.high, r.low-load); return outside * outside }
	return r.capacity[set] * (cost(r.load(set, 0)) - cost(r.load(set, added)))
}

// differs reports whether two sets are far apart, and the scope would not just swap their roles.
func (r *resource) differs(scope, from, to int) bool {
	return r.load(to, 0) <= (1-minDifference)*r.load(from, 0) && r.load(to, r.amounts[scope]) <= (1-minDifference/2)*r.load(from, 0)
}

// copies has what the regions and shards of a fabric share.
type copies struct {
	bytes    int64
	stored   []bool // by set: whether it has a copy
	children []int  // by set
}

type placedScope struct {
	Scope
	set         int
	own, parent *copies
}

// layout is the placement on which moves are tried.
type layout struct {
	sets            []Set
	scopes          []placedScope
	counts          []int
	disk, processor resource
	incomplete      bool // a set does not answer, so the means are unknown
}

func newLayout(sets []Set) *layout {
	l, byID := &layout{sets: slices.Clone(sets)}, map[string]*copies{}
	copiesOf := func(id string) *copies {
		if byID[id] == nil {
			byID[id] = &copies{stored: make([]bool, len(sets)), children: make([]int, len(sets))}
		}
		return byID[id]
	}
	for i, set := range sets {
		var weights float64
		for _, s := range set.Scopes {
			weights += s.Weight
		}
		for _, s := range set.Scopes {
			p, cores := placedScope{s, i, copiesOf(s.ID), copiesOf(s.Parent)}, 0.0
			p.own.bytes, p.own.stored[i] = s.Bytes, true
			p.parent.children[i]++
			if weights > 0 {
				cores = set.Utilization * max(set.Cores, 1) * s.Weight / weights
			}
			l.scopes, l.disk.amounts, l.processor.amounts = append(l.scopes, p), append(l.disk.amounts, float64(s.Bytes)), append(l.processor.amounts, cores)
		}
		for _, id := range set.Passive {
			copiesOf(id).stored[i] = true
		}
		l.disk.capacity, l.processor.capacity = append(l.disk.capacity, float64(max(set.DiskBytes, 1))), append(l.processor.capacity, max(set.Cores, 1))
		l.counts, l.incomplete = append(l.counts, len(set.Scopes)), l.incomplete || set.DiskBytes == 0
	}
	mean := l.disk.measure(l)
	deviation := max(mean*minDifference/2, minDiskDeviation)
	l.disk.low, l.disk.high = mean-deviation, mean+deviation
	l.processor.high = max(l.processor.measure(l)*(1+minDifference/2), minBusy)
	return l
}

// neededBytes includes the passive copy of the parent.
func (s *placedScope) neededBytes(to int) (bytes int64) {
	for _, c := range [...]*copies{s.own, s.parent} {
		if !c.stored[to] {
			bytes += c.bytes
		}
	}
	return bytes
}

// option is a possible move.
type option struct {
	scope, to int
	reason    Reason
	gains     [reasons + 1]float64 // by Reason; the last prefers the smaller copy
}

// evaluate returns false for a move that is not allowed, or not worthwhile.
func (l *layout) evaluate(scope, to int) (o option, ok bool) {
	s, target := &l.scopes[scope], &l.sets[to]
	from, needed := s.set, s.neededBytes(to)
	if from == to || target.Draining || target.DiskBytes == 0 || float64(target.FreeBytes-needed) < (1-maxDiskShare)*float64(target.DiskBytes) {
		return o, false
	}
	o.scope, o.to, o.gains[reasons] = scope, to, -float64(needed)
	var differs [reasons]bool
	byAmount := func(reason Reason, r *resource) {
		o.gains[reason], differs[reason] = r.gain(from, -r.amounts[scope])+r.gain(to, r.amounts[scope]), r.differs(scope, from, to)
	}
	byNumber := func(reason Reason, counts []int) {
		o.gains[reason], differs[reason] = float64(counts[from]-counts[to]-1), float64(counts[to]) <= (1-minDifference)*float64(counts[from])
	}
	byAmount(Disk, &l.disk)
	byAmount(Processor, &l.processor)
	if byNumber(Count, l.counts); s.Parent != "" {
		byNumber(Shards, s.parent.children)
	}
	if l.sets[from].Draining {
		return o, true
	}
	for o.reason = Disk; o.reason < reasons && o.gains[o.reason] >= 0 && !l.incomplete; o.reason++ {
		if o.gains[o.reason] > 0 && differs[o.reason] {
			return o, true
		}
	}
	return o, false
}

// options returns the best move for each reason that has one, by priority.
func (l *layout) options() (list []option) {
	var best [reasons]option
	var found [reasons]bool
	for scope := range l.scopes {
		for to := 0; to < len(l.sets) && l.scopes[scope].Movable; to++ {
			if o, ok := l.evaluate(scope, to); ok && (!found[o.reason] || slices.Compare(o.gains[:], best[o.reason].gains[:]) > 0) {
				best[o.reason], found[o.reason] = o, true
			}
		}
	}
	for reason := range best {
		if found[reason] {
			list = append(list, best[reason])
		}
	}
	return list
}

func (l *layout) describe(o option) SetMove {
	s := &l.scopes[o.scope]
	return SetMove{s.Scope, l.sets[s.set].Name, l.sets[o.to].Name, o.reason}
}

// apply gives the source no room back, because it deletes its copy later.
func (l *layout) apply(o option) {
	s := &l.scopes[o.scope]
	l.sets[o.to].FreeBytes -= s.neededBytes(o.to)
	for _, r := range [...]*resource{&l.disk, &l.processor} {
		r.used[s.set] -= r.amounts[o.scope]
		r.used[o.to] += r.amounts[o.scope]
	}
	for _, counts := range [...][]int{l.counts, s.parent.children} {
		counts[s.set]--
		counts[o.to]++
	}
	s.own.stored[o.to], s.parent.stored[o.to], s.set, s.Movable = true, true, o.to, false
}

// PlanSets returns the moves that balance the sets, in order. It moves no scope twice.
func PlanSets(sets []Set) (moves []SetMove) {
	l := newLayout(sets)
	for options := l.options(); len(options) > 0; options = l.options() {
		moves = append(moves, l.describe(options[0]))
		l.apply(options[0])
	}
	return moves
}

// Imbalance says since when each reason has called for a move without a break.
type Imbalance map[Reason]time.Duration

// NextMove returns the best move that drains a set, or whose reason has held for delay, or else nil. The next call takes the Imbalance.
func NextMove(sets []Set, before Imbalance, now, delay time.Duration) (next *SetMove, after Imbalance) {
	l, after := newLayout(sets), Imbalance{}
	for _, o := range l.options() {
		since, held := before[o.reason]
		if !held {
			since = now
		}
		if after[o.reason] = since; next == nil && (o.reason == Drain || now-since >= delay) {
			move := l.describe(o)
			next = &move
		}
	}
	return next, after
}
