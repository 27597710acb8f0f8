package mesh

import (
	"errors"
	"net"
	"testing"
)

// Siblings are machines of the same location. Their handshake refuses the identity of any other location.
func TestSiblingHandshakeRefusesOtherLocations(t *testing.T) {
	t.Parallel()
	authority, err := NewKeyAuthority(NewKey())
	if err != nil {
		t.Fatal(err)
	}
	for caller, want := range map[string]error{"fra": nil, "syd": ErrRefused} {
		results := make(chan error)
		secure := func(name string, conn net.Conn, dialled bool) {
			id, err := authority.Identity(name)
			if err == nil {
				_, err = id.SecureSibling(t.Context(), conn, dialled)
			}
			results <- err
		}
		near, far := net.Pipe()
		go secure(caller, near, true)
		go secure("fra", far, false)
		for range 2 {
			if err := <-results; !errors.Is(err, want) {
				t.Errorf("%s calls fra: %v", caller, err)
			}
		}
	}
}
