package pipeline

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// A mistake is a construct of a streaming SQL program that compiles but does not behave as written, such as a cast to a misspelled
// type, which gives a double. A new or changed program with a mistake is refused. A stored one keeps running, and its status warns.

// CheckDeploy returns an error for a program that must not be newly deployed. A program that is already deployed keeps running
// despite its mistakes, but not if it fails CheckNew, which rejects certain clauses that have no effect.
func (p *Program) CheckDeploy() error { return cmp.Or(p.CheckNew(), p.deployErr) }

// reportMistake records a warning, and makes CheckDeploy refuse the program.
func (p *Program) reportMistake(at int, message, hint string) {
	p.warn(message + ": " + hint)
	if text := message + ": " + hint; !slices.Contains(p.Mistakes, text) {
		p.Mistakes = append(p.Mistakes, text)
	}
	if p.deployErr == nil {
		p.deployErr = errorAt(p.src, at, message, hint)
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
	partitioned := s.partitionBlock != nil && slices.ContainsFunc(s.partitionBlock.keys, func(k partitionKey) bool { return k.stream.text == s.from.text && isKey(k.key) })
	if !partitioned && !slices.ContainsFunc(s.groups, isKey) {
		p.reportMistake(s.at, "in language 1 the key of the session window "+s.from.text+" applies only to its first query",
			"add the key to GROUP BY in the query for "+s.into.text+", or write @App:language('2')")
	}
}

// checkComments reports a comment that begins with /*/. Stored programs were read as if it ended there, which leaves its content active.
func (c *checker) checkComments() {
	if !strings.Contains(c.src, "/*/") {
		return
	}
	const message, hint = "a comment cannot begin with /*/", "write a space after /*"
	tokens, _ := scan(c.src) // after an error, it returns the tokens up to there
	end := 0
	for _, t := range tokens {
		for _, comment := range commentRegexp.FindAllStringIndex(c.src[end:max(end, t.at)], -1) {
			at := end + comment[0]
			if !strings.HasPrefix(c.src[at:], "/*/") {
				continue
			}
			c.reportMistake(at, message, hint)
			if c.err != nil { // the content of the comment is the likely cause
				c.err = errorAt(c.src, at, message, hint)
			}
			return
		}
		end = max(end, t.end)
	}
}

// commentRegexp matches what skipSpace takes for a comment.
var commentRegexp = regexp.MustCompile(`--.*|/\*/|(?s:/\*.*?\*/)`)
