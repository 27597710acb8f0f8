package purgewatch

import (
	"math"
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
}

type note struct {
	core    weak.Pointer[fabric.Core] // the copy whose purges are all noted
	pass    string
	at      time.Duration // monotonic
	assumed time.Duration // the latest time at which a purge can have preceded that copy
}

// Add ends the results that have read a scope so far. A purge repeats its pass while it waits, so a call with the previous pass name does
// nothing, unless that is empty.
func (n *Notes) Add(ref regional.Ref, f *fabric.Fabric, pass string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if pass == "" || n.byRef[ref].pass != pass {
		n.put(ref, note{weak.Make(f.Core()), pass, env.RealClock().Monotonic(), never})
	}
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
	clock, core := env.RealClock(), weak.Make(f.Core())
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
