package fabric

import (
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/fabric/changelog"
)

// Observer gets the changes of each group once the store shows them, before any commit of the group returns and before replication
// counts it as applied. It gets nil when anything may have changed, as after Reset. It runs between groups, so it must be quick, must
// not call the fabric, and must not keep the record.
type Observer func(*changelog.Record)

// observers belong to a fabric, and go from one of its cores to the next.
type observers struct {
	mu   sync.Mutex
	list []*Observer
}

// Observe calls an observer until stop is called. It is for caches that must never be behind the fabric; other readers use a feed.
func Observe(f *Fabric, observer Observer) (stop func()) {
	o := f.Core().observers
	o.mu.Lock()
	defer o.mu.Unlock()
	o.list = append(o.list, &observer)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.list = slices.DeleteFunc(o.list, func(other *Observer) bool { return other == &observer })
	}
}

func (o *observers) notify(r *changelog.Record) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, observer := range o.list {
		(*observer)(r)
	}
}
