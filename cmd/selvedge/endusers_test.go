package main

import "testing"

func TestIssuerSetRefusesTrailingText(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	f.command(t, "issuer", "set", "i", write(t, "i.json", `{"audience":"a"}},"subjectPrefix":"p"}`)).want(t, exitUsage, "text after")
	// A surplus brace alone loses nothing, so the request is sent. The fake has no such route.
	f.command(t, "issuer", "set", "i", write(t, "i.json", "{}}\n")).want(t, exitFailed, "issuer i:")
}
