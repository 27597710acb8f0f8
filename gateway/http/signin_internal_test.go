package http

import (
	"testing"
)

// The redirect after a sign-in can lead only to a page of the console.
func TestSignInRedirectsOnlyToTheConsole(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"": "/console/planet", "/console/": "/console/", "/console/data/c/a%2Fb?x=1": "/console/data/c/a%2Fb?x=1"} {
		if got, err := consolePath(text); got != want || err != nil {
			t.Errorf("%q: %q %v, want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"https://evil.example/console/", "//evil.example/console/", "/console/../_api", "/console/%2e%2e/_api", "/docs/", "/consoles/", "console/",
		"/console/#token=x", "/\\evil.example", "/console/\\..\\x", "/console/\r\nx", "javascript:alert(1)"} {
		if got, err := consolePath(text); err == nil {
			t.Errorf("%q was accepted as %q", text, got)
		}
	}
}
