//go:build !race

package rawsocket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxRawBytes keeps a raw call short, because the garbage collector cannot stop the world during it. It exceeds the buffers of TLS and gRPC.
const maxRawBytes = 64 << 10

// Wrap returns a TCP connection with raw reads and writes, and any other connection as it is.
func Wrap(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	w := &conn{TCPConn: tcp}
	w.read.init("read", syscall.SYS_READ, raw.Read)
	w.write.init("write", syscall.SYS_WRITE, raw.Write)
	return w
}

type conn struct {
	*net.TCPConn
	read, write direction
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 || len(b) > maxRawBytes {
		return c.TCPConn.Read(b)
	}
	c.read.mu.Lock()
	defer c.read.mu.Unlock()
	n, err := c.transfer(&c.read, b)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (n int, err error) {
	c.write.mu.Lock()
	defer c.write.mu.Unlock()
	if len(b) > 0 && len(b) <= maxRawBytes {
		if n, err = c.transfer(&c.write, b); err != nil || n == len(b) {
			return n, err
		}
	}
	rest, err := c.TCPConn.Write(b[n:])
	return n + rest, err
}

// transfer waits until the socket is ready, and moves as much of b as one system call does. The caller holds d.mu.
func (c *conn) transfer(d *direction, b []byte) (int, error) {
	d.buffer = b
	err := d.poll(d.attempt)
	d.buffer = nil
	if err == nil && d.errno == 0 {
		return int(d.transferred), nil
	}
	if err == nil {
		return 0, &net.OpError{Op: d.name, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(d.name, d.errno)}
	}
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		failed.Op = d.name // net/http recognises a lost client by this name
	}
	return 0, err
}

// direction holds the arguments and results of a connection's current read or write, so that a call allocates no closure.
type direction struct {
	name    string
	poll    func(attempt func(fd uintptr) bool) error // repeats attempt whenever the socket is ready, until it returns true
	attempt func(fd uintptr) bool

	mu          sync.Mutex
	buffer      []byte
	transferred uintptr
	errno       syscall.Errno
}

func (d *direction) init(name string, call uintptr, poll func(func(uintptr) bool) error) {
	d.name, d.poll = name, poll
	d.attempt = func(fd uintptr) bool {
		for {
			d.transferred, _, d.errno = syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(&d.buffer[0])), uintptr(len(d.buffer)))
			if d.errno != syscall.EINTR {
				return d.errno != syscall.EAGAIN
			}
		}
	}
}
