package main

import (
	"regexp"
	"testing"
)

func TestHelpShowsProjectsAndCompute(t *testing.T) {
	t.Parallel()
	out := runWith(t, "", nil, "--help").out
	for _, want := range []string{`selvedge init .*\n  selvedge apply `, `Compute:\n  fn .*\n  pipeline .*\n  worker `, `help environment +Environment variables`} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
}
