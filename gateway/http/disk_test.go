package http_test

import (
	"sync/atomic"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv"
)

// disk holds up the writes and syncs of a fabric.
type disk struct {
	stalled atomic.Pointer[chan struct{}]
	blocked atomic.Pointer[chan struct{}]
}

// wrap puts the disk below a fabric.
func (d *disk) wrap(c *fabric.Config) { c.DB = heldStore{c.DB, c.DB.(kv.Sizer), d} }

type heldStore struct {
	kv.DB
	kv.Sizer
	*disk
}

// stall holds syncs up until resume is called.
func (d *disk) stall() (resume func()) {
	gate := make(chan struct{})
	d.stalled.Store(&gate)
	return func() { d.stalled.Store(nil); close(gate) }
}

// block makes Apply wait until the test calls resume, so readers do not see the write; stall delays only the sync. The blocked committer holds a
// mutex, so a synctest test must not sleep before resume.
func (d *disk) block() (resume func()) {
	synctest.Wait() // a commit of the audit log that is still under way would wait for that mutex, and the bubble would never be idle
	gate := make(chan struct{})
	d.blocked.Store(&gate)
	return func() { d.blocked.Store(nil); close(gate) }
}

func (d heldStore) Apply(b kv.Batch) (kv.Pending, error) {
	if gate := d.blocked.Load(); gate != nil {
		<-*gate
	}
	p, err := d.DB.Apply(b)
	if gate := d.stalled.Load(); gate != nil && err == nil {
		return stalledSync{p, *gate}, nil
	}
	return p, err
}

type stalledSync struct {
	kv.Pending
	gate chan struct{}
}

func (h stalledSync) Wait() error {
	<-h.gate
	return h.Pending.Wait()
}
