package http

import (
	"bytes"
	"net"
	"testing"
)

// callsBelow is a connection that keeps each call of Write.
type callsBelow struct {
	net.Conn
	calls [][]byte
}

func (s *callsBelow) Write(b []byte) (int, error) {
	s.calls = append(s.calls, bytes.Clone(b))
	return len(b), nil
}

func TestHeldMessagesLeaveTogether(t *testing.T) {
	t.Parallel()
	below := &callsBelow{}
	conn := &batchConn{Conn: below}
	want := ""
	write := func(text string, calls int) {
		t.Helper()
		want += text
		if n, err := conn.Write([]byte(text)); n != len(text) || err != nil {
			t.Fatal(n, err)
		}
		if len(below.calls) != calls {
			t.Fatalf("after %.9q: %d calls, want %d", text, len(below.calls), calls)
		}
	}
	write("a", 1)
	conn.hold()
	write("b", 1)
	write("c", 1)
	conn.release()
	write("d", 3)
	conn.hold()
	write(string(bytes.Repeat([]byte("e"), maxBatchedBytes)), 4) // too much to wait
	conn.release()
	conn.release()
	if got := string(bytes.Join(below.calls, nil)); got != want || len(below.calls) != 4 {
		t.Errorf("%d calls with %d bytes, want %d", len(below.calls), len(got), len(want))
	}
}
