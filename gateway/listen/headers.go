package listen

import (
	"bytes"
	"net"
)

// net/http copies, sorts and cleans the header map of each reply. For the fields that every reply has, that takes about a twentieth of
// the time of a short request. So a handler may hand those to the connection as text.

// TakesHeaderLines reports whether AddHeaderLines works for a connection, which may be nil.
func TakesHeaderLines(c net.Conn) bool {
	_, ok := c.(*conn)
	return ok
}

// AddHeaderLines inserts lines of the form "Name: value\r\n" after the status line of the connection's next write. Only the handler of
// its current HTTP/1 request may call it, just before it writes the header of the final reply.
func AddHeaderLines(c net.Conn, lines []byte) {
	accepted := c.(*conn)
	buffer, ok := accepted.port.buffers.Get().(*[]byte)
	if !ok {
		buffer = new([]byte)
	}
	*buffer = append((*buffer)[:0], lines...)
	accepted.headerLines.Store(buffer)
}

// writeWithLines sends b and the lines in one write. The buffer has the lines, and goes back to the pool.
func (c *conn) writeWithLines(b []byte, buffer *[]byte) (int, error) {
	defer c.port.buffers.Put(buffer)
	lines, statusEnd := *buffer, bytes.IndexByte(b, '\n')+1
	*buffer = append(append(append(lines, b[:statusEnd]...), lines...), b[statusEnd:]...)
	n, err := c.writeEncrypted((*buffer)[len(lines):])
	return max(min(n, statusEnd), n-len(lines)), err
}
