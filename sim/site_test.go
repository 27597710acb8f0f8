package sim

import (
	"testing"
	"time"
)

func TestGuardNoticesAJumpJustAfterARestart(t *testing.T) {
	t.Parallel()
	w := newQuietWorld(t, Config{Locations: 3, Duration: 10 * time.Second})
	w.pass(time.Second)
	s := w.sites[1]
	s.wall()
	s.stopped()
	if err := s.start(); err != nil {
		t.Fatal(err)
	}
	s.timing.offset += time.Hour.Milliseconds()
	if s.wall(); !s.timing.bad {
		t.Error("the location trusts a clock that has jumped by an hour")
	}
}
