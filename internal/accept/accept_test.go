package accept

import "testing"

func TestGzip(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]bool{
		"": false, "br": false, "gzip": true, "br, GZIP; Q=0.5": true, "gzip;q=0": false, "gzip;q=x": false,
		"*": true, "*;q=0": false, "*, gzip;q=0": false, "*;q=0, gzip": true,
	} {
		if got := Gzip(header); got != want {
			t.Errorf("%q: %t", header, got)
		}
	}
}
