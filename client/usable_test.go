package client

import "testing"

// TestUsableAddresses checks that a client never follows a remote location's URL to its own machine, or from HTTPS to HTTP, with its credentials.
func TestUsableAddresses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		reached, other string
		want           bool
	}{
		{"https://fra.example.com", "https://syd.example.com", true},
		{"https://fra.example.com", "http://syd.example.com", false},
		{"http://10.0.0.1:8400", "http://10.0.0.2:8400", true},
		{"http://10.0.0.1:8400", "http://127.0.0.1:8400", false},
		{"http://10.0.0.1:8400", "http://[::]:8400", false},
		{"http://10.0.0.1:8400", "http://localhost:8400", false},
		{"http://localhost:8400", "http://127.0.0.1:8401", true},
		{"http://localhost:8400", "", false},
	} {
		if got := isUsableFrom(c.reached, c.other); got != c.want {
			t.Errorf("from %s to %q: %v", c.reached, c.other, got)
		}
	}
}
