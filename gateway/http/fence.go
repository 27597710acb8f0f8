package http

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"sync"

	"github.com/selvedge-db/selvedge/dispatch"
)

// fencedReply is the reply to an opaque request in a location of several machines. It is discarded if it begins after another machine
// has taken over, and can be cut off from another goroutine.
type fencedReply struct {
	http.ResponseWriter
	fence dispatch.Fence
	begun bool
	err   error

	mu             sync.Mutex
	cancel         context.CancelFunc
	aborted, ended bool
}

// abort cuts the request off. The connection belongs to the Front, so its deadlines are set to the past instead of closing it.
func (w *fencedReply) abort() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.ended {
		w.aborted = true
		w.breakOff()
		w.cancel()
	}
}

func (w *fencedReply) breakOff() {
	control := http.NewResponseController(w.ResponseWriter)
	_, _ = control.SetReadDeadline(brokenOff), control.SetWriteDeadline(brokenOff)
}

// alsoCancel makes abort cancel one more context.
func (w *fencedReply) alsoCancel(cancel context.CancelFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first := w.cancel
	w.cancel = func() { first(); cancel() }
}

func (w *fencedReply) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ended = true
	if w.aborted {
		w.breakOff() // the handler may have extended the deadlines, and an empty reply would mean success
	}
}

// WriteHeader implements http.ResponseWriter.
func (w *fencedReply) WriteHeader(status int) {
	if w.begun {
		return
	}
	if w.begun, w.err = true, w.fence.Err(); w.err == nil {
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *fencedReply) Write(data []byte) (int, error) {
	if w.WriteHeader(http.StatusOK); w.err != nil {
		return 0, w.err
	}
	return w.ResponseWriter.Write(data)
}

// FlushError serves http.ResponseController. Flushing a discarded reply would send the status 200.
func (w *fencedReply) FlushError() error {
	if w.WriteHeader(http.StatusOK); w.err != nil {
		return w.err
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Hijack implements http.Hijacker.
func (w *fencedReply) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if w.err != nil {
		return nil, nil, w.err
	}
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

// Unwrap serves http.ResponseController.
func (w *fencedReply) Unwrap() http.ResponseWriter { return w.ResponseWriter }
