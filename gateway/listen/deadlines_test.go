package listen

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestLazyDeadlineEndsOperationOnTime(t *testing.T) {
	t.Parallel()
	const none, abort, closedAt = 0, -1, 60
	// All values are seconds. The socket still has the deadline "stale". The operation starts with the deadline "first", which
	// changes to "second" after one second.
	for _, test := range []struct{ stale, first, second, want time.Duration }{
		{none, 5, 5, 5}, {2, 5, 5, 5}, {9, 5, 5, 5}, {2, 5, 8, 8}, {9, 5, 3, 3}, {none, none, 3, 3},
		{2, 5, none, closedAt}, {2, none, abort, 1}, {2, abort, 5, 0}, {abort, 5, 5, 5}, {abort, none, none, closedAt},
	} {
		for name, operation := range map[string]func(net.Conn, []byte) (int, error){"read": net.Conn.Read, "write": net.Conn.Write} {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				at := func(seconds time.Duration) time.Time {
					switch seconds {
					case none:
						return time.Time{}
					case abort:
						return time.Unix(1, 0)
					}
					return start.Add(seconds * time.Second)
				}
				near, far := net.Pipe()
				c := newLazyConn(near)
				c.read.applied, c.write.applied = at(test.stale), at(test.stale)
				_, _ = near.SetDeadline(at(test.stale)), c.SetDeadline(at(test.first))
				time.AfterFunc(time.Second, func() { _ = c.SetDeadline(at(test.second)) })
				time.AfterFunc(closedAt*time.Second, func() { _ = far.Close() })
				_, err := operation(c, []byte{0})
				if took := time.Since(start); took != test.want*time.Second || errors.Is(err, os.ErrDeadlineExceeded) == (test.want == closedAt) {
					t.Errorf("%s %d: ended after %v with %v", name, test, took, err)
				}
			})
		}
	}
}

func TestRepeatedWriteSendsEachByteOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := newLazyConn(near)
		_ = c.SetDeadline(time.Now().Add(time.Second))
		go func() {
			if n, err := c.Write([]byte("abcd")); n != 4 || err != nil {
				t.Errorf("wrote %d bytes: %v", n, err)
			}
			_ = c.Close()
		}()
		_, _ = far.Read(make([]byte, 2))
		_ = c.SetDeadline(time.Time{})
		time.Sleep(time.Minute)
		if rest, _ := io.ReadAll(far); string(rest) != "cd" {
			t.Errorf("the rest is %q", rest)
		}
	})
}
