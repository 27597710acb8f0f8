package pipeline

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// A mistake is a construct of a streaming SQL program that compiles but does not behave as written, such as a cast to a misspelled
// type, which gives a double. The compiler reports it and keeps the behaviour: a change would make stored programs lose their state or
// outputs, and locations that run older versions would compute different results.

// CheckDeploy returns an error for a program that must not be newly deployed. A program that is already deployed keeps running
// despite its mistakes, but not if it fails CheckNew, which rejects certain clauses that have no effect.
func (p *Program) CheckDeploy() error { return cmp.Or(p.CheckNew(), p.deployErr) }

// reportMistake records a warning. If the mistake gives wrong results for every input, CheckDeploy also refuses the program.
func (p *Program) reportMistake(at int, wrongResults bool, message, hint string) {
	p.warn(message + ": " + hint)
	if text := message + ": " + hint; !slices.Contains(p.Mistakes, text) {
		p.Mistakes = append(p.Mistakes, text)
	}
	if wrongResults && p.deployErr == nil {
		p.deployErr = errorAt(p.src, at, message, hint)
	}
}

// checkDroppedOptions reports options that are ignored because their CREATE STREAM ... AS SELECT declares no fields: the
// inferred stream does not inherit them.
func (p *Program) checkDroppedOptions(fieldless []*Stream) {
	for _, s := range fieldless {
		changesOutput := s.Target != s.Name || s.keyName != "" || s.Local
		i := slices.IndexFunc(p.Streams, func(inferred *Stream) bool { return inferred.Name == s.Name })
		if i >= 0 && (changesOutput || s.timeName != "" || s.onError) {
			p.reportMistake(s.at, s.Target != s.Name && p.Streams[i].Output, "the options of "+s.Name+" have no effect without its fields",
				"write CREATE STREAM "+s.Name+" WITH (...) (field TYPE, ...) AS SELECT ...")
		}
	}
}

// checkWrittenEventTimes reports event.time on a stream that the program writes. Only inputs have watermarks of their own, so a row
// keeps the time that its query gave it. The results are still right if the field holds that time.
func (p *Program) checkWrittenEventTimes() {
	for _, s := range p.Streams {
		if s.written && s.timeName != "" {
			p.reportMistake(s.at, false, "event.time has no effect on "+s.Name+", because this program writes it",
				"leave the option out, or read the stream with it in a second pipeline")
		}
	}
}

// checkSessionKey reports a query that reads a named session window without grouping by its key. Version 1 of the language
// applies that key only to the first such query.
func (p *Program) checkSessionKey(s *statement) {
	key := s.window.sessionKey
	if key == nil {
		return
	}
	isKey := func(e ast.Expr) bool {
		return Text(e) == Text(key) || Text(e) == cmp.Or(s.alias.text, s.from.text)+"."+Text(key)
	}
	if !slices.ContainsFunc(s.groups, isKey) { // a filter or PARTITION WITH may separate the keys already
		p.reportMistake(s.at, false, "in language 1 the key of the session window "+s.from.text+" applies only to its first query",
			"add the key to GROUP BY in the query for "+s.into.text+", or write @App:language('2')")
	}
}

// checkConversion reports a constant type that convert and cast do not know, and so treat as 'double'.
func (p *Program) checkConversion(at int, typeName ast.Expr, adHoc bool) {
	text, constant := stringLiteral(typeName)
	written := Type(strings.ToUpper(text))
	if !constant || slices.Contains([]Type{String, Long, Double, Bool}, written.widened()) || written == Object && p.Language == 2 {
		return
	}
	hint := "write 'string', 'int', 'long', 'double', 'float' or 'bool'"
	meant := cmp.Or(foreignTypes[string(written)], written)
	if meant != written && meant != Object {
		hint = "write '" + strings.ToLower(string(meant)) + "'"
	}
	// The resulting number may still be usable, for example in a concatenation. Only an ad hoc query is rejected, because its reply
	// cannot carry warnings.
	p.reportMistake(at, adHoc && (meant == String || meant == Bool || meant == Object), "a conversion treats the unknown type '"+abbreviate(text)+"' as 'double'", hint)
}
