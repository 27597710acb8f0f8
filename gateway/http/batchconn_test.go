package http

import (
	"bytes"
	"net"
	"testing"
)

// recordingConn records each call of Write.
type recordingConn struct {
	net.Conn
	calls [][]byte
}

func (s *recordingConn) Write(b []byte) (int, error) {
	s.calls = append(s.calls, bytes.Clone(b))
	return len(b), nil
}

// Writes between hold and release are coalesced into one write to the connection.
func TestBatchConnCoalescesWrites(t *testing.T) {
	t.Parallel()
	underlying := &recordingConn{}
	conn := &batchConn{Conn: underlying}
	want := ""
	write := func(text string, calls int) {
		t.Helper()
		want += text
		if n, err := conn.Write([]byte(text)); n != len(text) || err != nil {
			t.Fatal(n, err)
		}
		if len(underlying.calls) != calls {
			t.Fatalf("after %.9q: %d calls, want %d", text, len(underlying.calls), calls)
		}
	}
	write("a", 1)
	conn.hold()
	write("b", 1)
	write("c", 1)
	conn.release()
	write("d", 3)
	conn.hold()
	write(string(bytes.Repeat([]byte("e"), maxBatchedBytes)), 4) // a full buffer is flushed at once
	conn.release()
	conn.release()
	if got := string(bytes.Join(underlying.calls, nil)); got != want || len(underlying.calls) != 4 {
		t.Errorf("%d calls with %d bytes, want %d", len(underlying.calls), len(got), len(want))
	}
}
