// Package doctest prepares the fenced blocks of the documentation for tests.
package doctest

import (
	"slices"
	"strconv"
	"strings"
)

// WithOutput moves the expected output of commands behind them, as lines that
// begin with "#>". A page keeps the output separate, so that readers can copy
// the commands. It is either in an "output" block after the commands, or in a
// "<!-- prints" comment whose lines each begin with the line number of their
// command. Line numbers are preserved, except after such comments.
func WithOutput(page string) string {
	lines := strings.SplitAfter(page, "\n")
	out := make([]string, 0, len(lines))
	begin := 0 // index in out of the first command of the current block
	for i := 0; i < len(lines); i++ {
		switch line := lines[i]; {
		case strings.HasPrefix(line, "```sh"):
			begin = len(out) + 1
			out = append(out, line)
		case line == "```output\n" && len(out) > 1:
			i = inlineOutputBlock(&out, lines, i)
		case line == "<!-- prints\n":
			i = inlinePrintsComment(&out, lines, i, begin)
		default:
			out = append(out, line)
		}
	}
	return strings.Join(out, "")
}

// inlineOutputBlock moves the lines of an output block into the command block before it,
// and joins a directly following command block to that one. It returns the
// index of the last line that it has read.
func inlineOutputBlock(out *[]string, lines []string, at int) int {
	end := at + 1 + slices.Index(lines[at+1:], "```\n")
	(*out)[len(*out)-2] = "\n" // the end of the commands
	*out = append(*out, "\n")
	for _, line := range lines[at+1 : end] {
		*out = append(*out, "#> "+line)
	}
	if next := end + 2; next < len(lines) && strings.HasPrefix(lines[next], "```sh") && !strings.Contains(lines[next], " server") {
		*out = append(*out, "\n", "\n", "\n")
		return next
	}
	*out = append(*out, "```\n")
	return end
}

// inlinePrintsComment inserts the lines of a "<!-- prints" comment after the commands that
// they refer to.
func inlinePrintsComment(out *[]string, lines []string, at, begin int) int {
	end := at + 1 + slices.Index(lines[at+1:], "-->\n")
	for _, line := range slices.Backward(lines[at+1 : end]) {
		number, text, _ := strings.Cut(line, ": ")
		if n, err := strconv.Atoi(number); err == nil {
			*out = slices.Insert(*out, begin+n, "#> "+text)
		}
	}
	return end
}
