package listen

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// scripted is a connection with the buffers of a kernel: it takes what the script says at each write, then time is up.
type scripted struct {
	net.Conn
	takes  []int
	writes int
	until  []time.Time
}

func (s *scripted) SetWriteDeadline(t time.Time) error {
	s.until = append(s.until, t)
	return nil
}

func (s *scripted) Write(b []byte) (int, error) {
	if s.writes == len(s.takes) {
		return 0, errors.New("written to once more")
	}
	n := min(s.takes[s.writes], len(b))
	s.writes++
	if n == len(b) {
		return n, nil
	}
	return n, os.ErrDeadlineExceeded
}

// A kernel wakes a writer only when much of its buffer is free: what was taken before shows at the next write.
func TestWriteContinuesWhileClientMakesProgress(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		takes []int
		wrote int
		err   error
	}{
		{[]int{10}, 10, nil}, {[]int{1, 1, 1, 7}, 10, nil}, {[]int{3, 0, 0, 0, 0, 0, 0, 2, 0, 0, 5}, 10, nil},
		{[]int{0, 0, 0, 0, 0, 0, 0}, 0, os.ErrDeadlineExceeded}, {[]int{9, 0, 0, 0, 0, 0, 0, 0}, 9, os.ErrDeadlineExceeded},
	} {
		under := &scripted{takes: test.takes}
		c := &stallConn{Conn: under, clock: env.RealClock()}
		n, err := c.Write(make([]byte, 10))
		if n != test.wrote || !errors.Is(err, test.err) || under.writes != len(test.takes) {
			t.Errorf("%v: wrote %d with %v in %d writes", test.takes, n, err, under.writes)
		}
	}
	under, past := &scripted{takes: []int{1, 1}}, time.Unix(1, 0)
	c := &stallConn{Conn: under, clock: env.RealClock()}
	if err := c.SetWriteDeadline(past); err != nil {
		t.Fatal(err)
	}
	if n, err := c.Write(make([]byte, 10)); n > 1 || !errors.Is(err, os.ErrDeadlineExceeded) || !under.until[len(under.until)-1].Equal(past) {
		t.Errorf("broken off: wrote %d with %v until %v", n, err, under.until)
	}
}
