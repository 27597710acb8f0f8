// Package typescript compiles TypeScript functions to JavaScript, and maps positions back.
//
// # Guarantees
//
//   - Types are removed, and TypeScript-only constructs are translated to JavaScript. Types are not checked: editors and tsc do that.
//   - Errors name the line and column in the TypeScript.
//
// # Limits
//
// The compiler has no time or memory limit, and deeply nested code can crash the process.
// Package sandbox therefore runs it in a child process.
package typescript

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

// Compiled is a module in JavaScript.
type Compiled struct {
	Code string `json:"code"`
	Map  Map    `json:"map"`
}

// Error is a compile error.
type Error struct {
	Line, Column int // 1-based
	Text         string
}

// Error returns the message and the position.
func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Text
	}
	return fmt.Sprintf("%s (line %d, column %d)", e.Text, e.Line, e.Column)
}

// maxExcerptBytes is the longest source line that an error quotes.
const maxExcerptBytes = 80

// Compile translates a module to JavaScript. name appears in errors.
func Compile(name, source string) (Compiled, error) {
	result := api.Transform(source, api.TransformOptions{
		Sourcefile: name, Loader: api.LoaderTS, Format: api.FormatESModule, Platform: api.PlatformNeutral, Target: api.ES2023, Charset: api.CharsetUTF8,
		Sourcemap: api.SourceMapExternal, SourcesContent: api.SourcesContentExclude, TsconfigRaw: `{}`,
	})
	if len(result.Errors) > 0 {
		return Compiled{}, compileError(&result.Errors[0])
	}
	mappings, err := mappingsOf(result.Map)
	return Compiled{string(result.Code), mappings}, err
}

// compileError converts a message of esbuild, and quotes its source line.
func compileError(m *api.Message) error {
	e := &Error{Text: "SyntaxError: " + m.Text}
	if at := m.Location; at != nil {
		e.Line, e.Column = at.Line, len([]rune(at.LineText[:min(at.Column, len(at.LineText))]))+1
		if line := strings.TrimSpace(at.LineText); line != "" && len(line) <= maxExcerptBytes {
			e.Text += " in `" + line + "`"
		}
		if at.Suggestion != "" && !strings.Contains(m.Text, at.Suggestion) {
			e.Text += ": write " + at.Suggestion
		}
	}
	for _, note := range m.Notes {
		e.Text += "; " + note.Text
	}
	return e
}

// RewritePositions rewrites a module's positions in a text, such as a stack trace, to TypeScript positions.
func (m Map) RewritePositions(name, text string) string {
	if !strings.Contains(text, name+":") {
		return text
	}
	position := regexp.MustCompile(regexp.QuoteMeta(name) + `:(\d+):(\d+)`)
	return position.ReplaceAllStringFunc(text, func(found string) string {
		parts := position.FindStringSubmatch(found)
		line, _ := strconv.Atoi(parts[1])
		column, _ := strconv.Atoi(parts[2])
		line, column = m.Position(line, column)
		return fmt.Sprintf("%s:%d:%d", name, line, column)
	})
}
