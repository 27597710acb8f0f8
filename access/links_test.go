package access

import (
	"testing"
	"time"
)

// sampleLink has format 1. It seals "token" for "file" with the secret "secret", until second 1,000.
const sampleLink = "AQcHBwcHBwcHBwcHBwcHBwcAAAAAAAAD6JFLq5kr4RjFlMk4vRpP4_VGzzluRw"

func TestLinkOpensItsResourceUntilItExpires(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		secret, resource string
		now              int64
		want             string
	}{{"secret", "file", 999, "token"}, {"secret", "file", 1000, ""}, {"secret", "other", 999, ""}, {"other", "file", 999, ""}} {
		if got, ok := openLink([]byte(c.secret), sampleLink, c.resource, time.Unix(c.now, 0)); got != c.want || ok != (got != "") {
			t.Errorf("%+v: %q, %t", c, got, ok)
		}
	}
}

func FuzzOpenLink(f *testing.F) {
	f.Add(sampleLink)
	f.Fuzz(func(t *testing.T, link string) {
		if _, ok := openLink([]byte("secret"), link, "file", time.Unix(1000, 0)); ok {
			t.Error("a changed link has outlived the sample")
		}
	})
}
