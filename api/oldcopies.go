package api

import (
	"sync"

	"github.com/selvedge-db/selvedge/fabric"
)

// OldCopies lists the copies of fabrics that have turned out to be outdated, and may have erased data. New requests do not find them.
// Calls that are already reading one end, because each checks this list before it delivers. The zero value is an empty list.
type OldCopies struct {
	reasons  sync.Map // an error by *fabric.Core, which a new copy of the fabric replaces
	watchers sync.Map // has *func() as keys
}

// Add ends the calls that read the present copy of a fabric, or one of its regions.
func (o *OldCopies) Add(f *fabric.Fabric, reason error) {
	o.reasons.Store(f.Core(), reason)
	for wake := range o.watchers.Range {
		(*wake.(*func()))()
	}
}

// check fails for an old copy, and for a region of one. f may be nil.
func (o *OldCopies) check(f *fabric.Fabric) error {
	if f == nil {
		return nil
	}
	if reason, found := o.reasons.Load(f.Core()); found {
		return reason.(error)
	}
	if f.Scope.Region != "" {
		return o.check(parentOf(f))
	}
	return nil
}

func (o *OldCopies) checker(f *fabric.Fabric) func() error {
	return func() error { return o.check(f) }
}

// watch calls wake after each Add.
func (o *OldCopies) watch(wake func()) (stop func()) {
	o.watchers.Store(&wake, nil)
	return func() { o.watchers.Delete(&wake) }
}
