package listen

import (
	"io"
	"net"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

// shortConn accepts a limited number of bytes.
type shortConn struct {
	net.Conn
	room    int
	written []byte
}

func (c *shortConn) Write(b []byte) (int, error) {
	n := min(len(b), c.room-len(c.written))
	if c.written = append(c.written, b[:n]...); n < len(b) {
		return n, io.ErrShortWrite
	}
	return n, nil
}

func TestHeaderLinesFollowTheNextStatusLine(t *testing.T) {
	t.Parallel()
	const status, lines, rest = "HTTP/1.1 200 OK\r\n", "A: 1\r\nB: 2\r\n", "C: 3\r\n\r\nbody\n"
	port := New(Config{Connections: 1, Clock: env.RealClock()})
	for room, want := range map[int]int{5: 5, len(status) + 3: len(status), len(status+lines) + 3: len(status) + 3, 1000: len(status + rest)} {
		raw := &shortConn{room: room}
		c := newConn(raw, port)
		AddHeaderLines(c, []byte(lines))
		if n, err := c.Write([]byte(status + rest)); n != want || (err == nil) != (n == len(status+rest)) {
			t.Errorf("with room for %d bytes: wrote %d, want %d: %v", room, n, want, err)
		}
		_, _ = c.Write([]byte(status))
		if all := status + lines + rest + status; string(raw.written) != all[:min(room, len(all))] {
			t.Errorf("with room for %d bytes: sent %q", room, raw.written)
		}
	}
}
