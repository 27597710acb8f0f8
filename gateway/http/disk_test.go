package http

import (
	"sync/atomic"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// disk is a store whose writes and syncs can be held up.
type disk struct {
	*memory.DB
	stalled atomic.Pointer[chan struct{}]
	blocked atomic.Pointer[chan struct{}]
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

func (d *disk) Apply(b kv.Batch) (kv.Pending, error) {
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
