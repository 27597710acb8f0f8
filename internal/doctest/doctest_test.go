package doctest

import (
	"strings"
	"testing"
)

func TestWithOutput(t *testing.T) {
	t.Parallel()
	page := "a\n```sh\nls\n```\n\n```output\nb c\nd\n```\n\n```sh\npwd\n```\n\n```output\n/\n```\n\n```\nrest\n```\n"
	want := "a\n```sh\nls\n\n\n\n#> b c\n#> d\n\n\n\npwd\n\n\n\n#> /\n```\n\n```\nrest\n```\n"
	if got := WithOutput(page); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	withComment := "```sh\nls\npwd\n```\n<!-- prints\n1: b c\n2: /\n2: x\n-->\nrest\n"
	if got, want := WithOutput(withComment), "```sh\nls\n#> b c\npwd\n#> /\n#> x\n```\nrest\n"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := WithOutput(page); strings.Count(got, "\n") != strings.Count(page, "\n") {
		t.Errorf("%d lines have become %d", strings.Count(page, "\n"), strings.Count(got, "\n"))
	}
}
