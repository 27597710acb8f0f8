package node

import "sync"

// workGroup is a sync.WaitGroup that allows Go during Wait. Replication starts work until its fabric is closed, which happens after the wait.
type workGroup struct {
	mu      sync.Mutex
	running int
	idle    chan struct{} // nil unless Wait is waiting
}

// Go runs work on a goroutine.
func (g *workGroup) Go(work func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running++
	go func() {
		defer g.done()
		work()
	}()
}

func (g *workGroup) done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running--; g.running == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Wait returns when no work is running. It has one caller at a time.
func (g *workGroup) Wait() {
	idle := make(chan struct{})
	g.mu.Lock()
	if g.running == 0 {
		close(idle)
	} else {
		g.idle = idle
	}
	g.mu.Unlock()
	<-idle
}
