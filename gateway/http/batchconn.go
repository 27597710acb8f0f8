package http

import (
	"bufio"
	"net"
	"net/http"

	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// batchConn batches the writes of a WebSocket. A system call for each short message would cost more than all other work for it.
type batchConn struct {
	net.Conn
	mu        waitlock.Mutex
	buffering bool
	batch     []byte
}

// maxBatchedBytes is the size at which a batch is written early.
const maxBatchedBytes = 32 << 10

// wrap returns a ResponseWriter whose hijacked connection is this one.
func (t *batchConn) wrap(w http.ResponseWriter) http.ResponseWriter { return batchHijacker{w, t} }

// hold buffers all writes until release.
func (t *batchConn) hold() {
	t.mu.Lock()
	t.buffering = true
	t.mu.Unlock()
}

// release writes the batch. A failed connection reports its error to the next write and to readers.
func (t *batchConn) release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buffering = false
	_ = t.flush()
}

func (t *batchConn) flush() error {
	if len(t.batch) == 0 {
		return nil
	}
	_, err := t.Conn.Write(t.batch)
	t.batch = t.batch[:0]
	return err
}

// Write implements net.Conn.
func (t *batchConn) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.buffering {
		return t.Conn.Write(b)
	}
	t.batch = append(t.batch, b...)
	if len(t.batch) < maxBatchedBytes {
		return len(b), nil
	}
	return len(b), t.flush()
}

type batchHijacker struct {
	http.ResponseWriter
	conn *batchConn
}

// Hijack implements http.Hijacker.
func (o batchHijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, b, err := http.NewResponseController(o.ResponseWriter).Hijack()
	if err != nil {
		return c, b, err
	}
	o.conn.Conn = c
	b.Writer.Reset(o.conn)
	return o.conn, b, nil
}
