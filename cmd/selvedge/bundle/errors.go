package bundle

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

// maxErrors is how many errors of a build are shown.
const maxErrors = 5

// buildError joins the messages of esbuild into one error, with a line for each.
func buildError(messages []api.Message) error {
	var lines []string
	for _, m := range messages[:min(len(messages), maxErrors)] {
		text := messageText(&m)
		if at := m.Location; at != nil {
			text = fmt.Sprintf("%s:%d:%d: %s", at.File, at.Line, len([]rune(at.LineText[:min(at.Column, len(at.LineText))]))+1, text)
		}
		lines = append(lines, text)
	}
	if more := len(messages) - maxErrors; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return errors.New(strings.Join(lines, "\n"))
}

// messageText returns the text of m. It rewrites that of an unresolved import, because esbuild suggests options that users cannot set.
func messageText(m *api.Message) string {
	path, err := strconv.Unquote(strings.TrimPrefix(m.Text, "Could not resolve "))
	if err != nil {
		return m.Text
	}
	hasNote := func(text string) bool {
		return slices.ContainsFunc(m.Notes, func(n api.Note) bool { return strings.Contains(n.Text, text) })
	}
	switch {
	case strings.HasPrefix(path, "node:") || hasNote("built into node"):
		return fmt.Sprintf("%q is built into Node.js, and this code does not run there: use the web's globals, such as crypto, URL and TextEncoder, or a package that runs in browsers", path)
	case strings.HasPrefix(path, ".") || strings.HasPrefix(path, "/"):
		return fmt.Sprintf("there is no file %q", path)
	case hasNote("exported by package"):
		return fmt.Sprintf("the package %s does not export %q for browsers or workers", packageOf(path), path)
	}
	return fmt.Sprintf("cannot find %q in node_modules: run npm install %s, or begin the path of a file with ./", path, packageOf(path))
}

// packageOf returns the name of the package in the path of an import.
func packageOf(path string) string {
	parts := strings.Split(path, "/")
	if strings.HasPrefix(path, "@") && len(parts) > 1 {
		return parts[0] + "/" + parts[1]
	}
	return parts[0]
}
