package purgewatch

import (
	"math"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// never is a time before all others.
const never = time.Duration(math.MinInt64)

// Notes has the time of the last purge of each scope that this machine runs. The zero value is empty, and it is safe for concurrent use.
type Notes struct {
	mu    sync.Mutex
	byRef map[regional.Ref]note

	once   sync.Once
	shared env.Clock
}

// clock is that of the notes and their Watch. Each real clock counts from its own creation, so they must use the same.
func (n *Notes) clock() env.Clock {
	n.once.Do(func() { n.shared = env.RealClock() })
	return n.shared
}

// maxNames limits the names that a note remembers. Beyond it, a repeated pass may end results once more.
const maxNames = 10_000

type note struct {
	core    weak.Pointer[fabric.Core] // the copy whose purges are all noted
	names   map[string]bool           // of the passes that may be repeated; needs Notes.mu
	at      time.Duration             // monotonic
	assumed time.Duration             // the latest time at which a purge can have preceded that copy
}

// Add ends the results that have read a scope so far. Purges that wait repeat their passes in turn, so a call does nothing if it has only
// names of earlier calls. A call without names always counts, and forgets them.
func (n *Notes) Add(ref regional.Ref, f *fabric.Fabric, names []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	known := n.byRef[ref].names
	if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !known[name] }) {
		return
	}
	if known == nil || len(names) == 0 || len(known) > maxNames {
		known = map[string]bool{}
	}
	for _, name := range names {
		known[name] = true
	}
	n.put(ref, note{weak.Make(f.Core()), known, n.clock().Monotonic(), never})
}

func (n *Notes) put(ref regional.Ref, v note) {
	if n.byRef == nil {
		n.byRef = map[regional.Ref]note{}
	}
	n.byRef[ref] = v
}

func (n *Notes) get(ref regional.Ref) note {
	n.mu.Lock()
	defer n.mu.Unlock()
	if v, found := n.byRef[ref]; found {
		return v
	}
	return note{at: never, assumed: never}
}

// Answer tells a reader elsewhere of the last purge of a region. A restart or a move loses the notes, so earlier is called once for
// each copy. It returns how long ago a purge can have run at the latest, or a negative time if none has.
func (n *Notes) Answer(ref regional.Ref, f *fabric.Fabric, member string, earlier func() (time.Duration, error)) (Answer, error) {
	clock, core := n.clock(), weak.Make(f.Core())
	v := n.get(ref)
	if v.core != core {
		ago, err := earlier()
		if err != nil {
			return Answer{}, err
		}
		n.mu.Lock()
		if current, found := n.byRef[ref]; found {
			v = current
		}
		if v.core != core && ago >= 0 {
			v.assumed = clock.Monotonic() - ago
		}
		v.core = core
		n.put(ref, v)
		n.mu.Unlock()
	}
	if at := max(v.at, v.assumed); at != never {
		return Answer{Member: member, At: at, Ago: max(clock.Monotonic()-at, 1)}, nil
	}
	return Answer{Member: member}, nil
}

// Answer describes the last purge of a region at one member. A member that runs 0.4.0 gives the zero value.
type Answer struct {
	Member string
	At     time.Duration // by the member's monotonic clock; it only tells purges apart
	Ago    time.Duration // zero if there was none
}
