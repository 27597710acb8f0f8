package listen

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// scriptedConn imitates a socket with a full send buffer: each Write accepts a scripted number of bytes, and times out if that is not all.
type scriptedConn struct {
	net.Conn
	accepts   []int
	writes    int
	deadlines []time.Time
}

func (s *scriptedConn) SetWriteDeadline(t time.Time) error {
	s.deadlines = append(s.deadlines, t)
	return nil
}

func (s *scriptedConn) Write(b []byte) (int, error) {
	if s.writes == len(s.accepts) {
		return 0, errors.New("written to once more")
	}
	n := min(s.accepts[s.writes], len(b))
	s.writes++
	if n == len(b) {
		return n, nil
	}
	return n, os.ErrDeadlineExceeded
}

// The kernel wakes a writer only when much of the send buffer is free, so smaller progress shows only at the next write.
func TestWriteContinuesWhileClientMakesProgress(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		accepts []int
		wrote   int
		err     error
	}{
		{[]int{10}, 10, nil}, {[]int{1, 1, 1, 7}, 10, nil}, {[]int{3, 0, 0, 0, 0, 0, 0, 2, 0, 0, 5}, 10, nil},
		{[]int{0, 0, 0, 0, 0, 0, 0}, 0, os.ErrDeadlineExceeded}, {[]int{9, 0, 0, 0, 0, 0, 0, 0}, 9, os.ErrDeadlineExceeded},
	} {
		under := &scriptedConn{accepts: test.accepts}
		c := &stallConn{Conn: under, clock: env.RealClock()}
		n, err := c.Write(make([]byte, 10))
		if n != test.wrote || !errors.Is(err, test.err) || under.writes != len(test.accepts) {
			t.Errorf("%v: wrote %d with %v in %d writes", test.accepts, n, err, under.writes)
		}
	}
	under, past := &scriptedConn{accepts: []int{1, 1}}, time.Unix(1, 0)
	c := &stallConn{Conn: under, clock: env.RealClock()}
	if err := c.SetWriteDeadline(past); err != nil {
		t.Fatal(err)
	}
	if n, err := c.Write(make([]byte, 10)); n > 1 || !errors.Is(err, os.ErrDeadlineExceeded) || !under.deadlines[len(under.deadlines)-1].Equal(past) {
		t.Errorf("past the deadline: wrote %d with %v, deadlines %v", n, err, under.deadlines)
	}
}
