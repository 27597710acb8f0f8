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

func TestProbeEndsWithItsHandlerOrItsClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := &conn{Conn: near, port: New(Config{}), deadlineSet: make(chan struct{}, 1)}
		c.detectOnce.Do(func() {})
		probe := func(event func(), want error, after time.Duration) {
			t.Helper()
			start := time.Now()
			_ = c.SetReadDeadline(time.Time{})
			time.AfterFunc(time.Millisecond, event)
			if _, err := c.Read([]byte{0}); !errors.Is(err, want) || time.Since(start) != after {
				t.Errorf("ended after %v with %v", time.Since(start), err)
			}
		}
		probe(func() { _, _ = far.Write([]byte{1}) }, nil, maxProbeDelay)
		probe(func() { _ = c.SetReadDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded, time.Millisecond)
		probe(func() { _ = far.Close() }, io.EOF, maxProbeDelay-time.Millisecond)
	})
}
