package pipeline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// A mistake is a construct that compiles but does not do what it says. Its meaning cannot change: stored programs would lose
// their state or their outputs, and locations of older versions would compute other results.

// CheckDeploy returns an error for a program that must not be newly deployed. A stored one still runs, unless CheckNew fails too.
func (p *Program) CheckDeploy() error { return cmp.Or(p.CheckNew(), p.mistake) }

// reportMistake records a warning. If the mistake gives wrong results, CheckDeploy also refuses the program.
func (p *Program) reportMistake(at int, wrongResults bool, message, hint string) {
	p.warn(message + ": " + hint)
	if wrongResults && p.mistake == nil {
		p.mistake = errorAt(p.src, at, message, hint)
	}
}

// checkDroppedOptions reports the options of CREATE STREAM ... AS SELECT without fields, which do not reach the inferred stream.
func (c *checker) checkDroppedOptions() {
	for _, s := range c.fieldless {
		changesOutput := s.Target != s.Name || s.keyName != "" || s.Local
		if inferred := c.stream(s.Name); inferred != nil && (changesOutput || s.timeName != "" || s.onError) {
			c.reportMistake(s.at, changesOutput && inferred.Output, "the options of "+s.Name+" have no effect without its fields",
				"write CREATE STREAM "+s.Name+" WITH (...) (field TYPE, ...) AS SELECT ...")
		}
	}
}

// checkSessionKey reports a query that lacks the key of a named session window. In language 1, only the first query gets it.
func (c *checker) checkSessionKey(s *statement) {
	key := s.window.takenKey
	if key == nil {
		return
	}
	isKey := func(e ast.Expr) bool {
		return Text(e) == Text(key) || Text(e) == cmp.Or(s.alias.text, s.from.text)+"."+Text(key)
	}
	if !slices.ContainsFunc(s.groups, isKey) { // PARTITION WITH may separate the keys already, so it gets only the warning
		c.reportMistake(s.at, s.part == nil, "in language 1 the key of the session window "+s.from.text+" applies only to its first query",
			"add the key to GROUP BY in the query for "+s.into.text+", or write @App:language('2')")
	}
}

// checkConversion reports a constant type that convert and cast do not know, and so treat as 'double'.
func (c *checker) checkConversion(at int, typeName ast.Expr) {
	text, constant := stringLiteral(typeName)
	written := Type(strings.ToUpper(text))
	if !constant || slices.Contains([]Type{String, Long, Double, Bool}, written.widened()) || written == Object && c.Language == 2 {
		return
	}
	hint := "write 'string', 'int', 'long', 'double', 'float' or 'bool'"
	meant := cmp.Or(foreignTypes[string(written)], written)
	if meant != written && meant != Object {
		hint = "write '" + strings.ToLower(string(meant)) + "'"
	}
	c.reportMistake(at, meant == String || meant == Bool || meant == Object, "a conversion treats the unknown type '"+shortened(text)+"' as 'double'", hint)
}
