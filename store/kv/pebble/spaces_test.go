package pebble

import "testing"

func TestSpaceStaysApartWhileAnotherIsBusy(t *testing.T) {
	t.Parallel()
	s := newBusySpaces(16 << 20)
	fill := func(key func(i int) []byte) {
		for i := range s.window {
			s.add(key(i))
		}
	}
	fill(func(int) []byte { return []byte("b") })
	fill(func(int) []byte { return []byte("d") })
	if end := s.boundary([]byte("a"), nil); end[0] != 'b' {
		t.Errorf("a table ends at %q", end)
	}
	fill(func(i int) []byte { return []byte{byte(i)} })
	if end := s.boundary([]byte("a"), nil); end != nil {
		t.Errorf("without a busy space, a table ends at %q", end)
	}
}
