package audit

import "sync"

// Backlog keeps the entries that a machine could not deliver as a follower, until it follows again or becomes the owner.
// The zero value is ready, and it is safe for concurrent use.
type Backlog struct {
	mu    sync.Mutex
	batch Batch
}

// add keeps as many entries as fit, and counts the others as lost.
func (k *Backlog) add(b Batch) {
	k.mu.Lock()
	defer k.mu.Unlock()
	kept := min(len(b.Entries), maxQueued-len(k.batch.Entries))
	k.batch.Entries = append(k.batch.Entries, b.Entries[:kept]...)
	k.batch.Lost += b.Lost + uint64(len(b.Entries)-kept)
}

func (k *Backlog) take() Batch {
	k.mu.Lock()
	defer k.mu.Unlock()
	b := k.batch
	k.batch = Batch{}
	return b
}

// Adopt queues the backlog of the machine that has become the owner.
func (l *Log) Adopt(k *Backlog) {
	b := k.take()
	b.Now = l.cfg.Clock.Monotonic()
	if !l.Merge(b) {
		k.add(b)
	}
}
