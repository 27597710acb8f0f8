package rawsocket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"
)

// pair returns both ends of a connection whose send buffers fill quickly.
func pair(t *testing.T) (a, b net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	wrap := func(c net.Conn, err error) net.Conn {
		if err == nil {
			t.Cleanup(func() { c.Close() })
			err = c.(*net.TCPConn).SetWriteBuffer(64 << 10)
		}
		if err != nil {
			t.Fatal(err)
		}
		return Wrap(c)
	}
	return wrap(net.Dial("tcp", l.Addr().String())), wrap(l.Accept())
}

func TestContractOfConn(t *testing.T) {
	t.Parallel()
	nettest.TestConn(t, func() (a, b net.Conn, stop func(), err error) {
		a, b = pair(t)
		return a, b, func() { a.Close(); b.Close() }, nil
	})
}

func TestConcurrentWritesStayWhole(t *testing.T) {
	t.Parallel()
	const unit, writers, rounds = 5003, 5, 100 // the larger writes exceed the limit of a raw call
	a, b := pair(t)
	var group sync.WaitGroup
	defer group.Wait()
	defer b.Close()
	message := func(writer byte) []byte { return bytes.Repeat([]byte{writer}, int(writer+1)*unit) }
	for writer := range byte(writers) {
		group.Go(func() {
			for range rounds {
				if n, err := a.Write(message(writer)); err != nil || n != len(message(writer)) {
					t.Errorf("wrote %d bytes: %v", n, err)
					return
				}
			}
		})
	}
	for i := range writers * rounds {
		var first [1]byte
		if _, err := b.Read(first[:]); err != nil {
			t.Fatal(err)
		}
		want := message(first[0])[1:]
		if got, err := io.ReadAll(io.LimitReader(b, int64(len(want)))); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("message %d is torn: %v", i, err)
		}
	}
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	expect := func(op string, call func([]byte) (int, error), want error) {
		t.Helper()
		n, err := call(make([]byte, 1))
		if failed, ok := err.(*net.OpError); n != 0 || !ok || failed.Op != op || !errors.Is(err, want) {
			t.Errorf("%s: %d, %v; want %v", op, n, err, want)
		}
	}
	if err := errors.Join(b.(interface{ SetLinger(int) error }).SetLinger(0), b.Close()); err != nil {
		t.Fatal(err)
	}
	expect("read", a.Read, syscall.ECONNRESET)
	expect("write", a.Write, syscall.EPIPE)
	expect("read", b.Read, net.ErrClosed)
	if err := a.SetDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	expect("write", a.Write, os.ErrDeadlineExceeded)
}
