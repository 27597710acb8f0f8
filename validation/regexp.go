package validation

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

const (
	maxRegexpBytes        = 16 << 10
	maxRegexpInstructions = 20000 // about 1 MB
	runesPerInstruction   = 9     // this many runes take about the memory of one instruction
)

var errRegexpSize = errors.New("the regular expression is too large once its repetitions are written out")

// pattern is a compiled expression that prints as its author wrote it.
type pattern struct {
	*regexp.Regexp
	text string
}

// String implements jsonschema.Regexp.
func (p pattern) String() string { return p.text }

// Regexp compiles an untrusted RE2 expression, and refuses one that would need much memory.
func Regexp(text string) (*regexp.Regexp, error) { return compileRegexp(text, true) }

// compileRegexp implements Regexp. largeClasses allows many repetitions of a large character class, as in \pL{1,255}. Without
// it, compileRegexp accepts only what the first releases accepted.
func compileRegexp(text string, largeClasses bool) (*regexp.Regexp, error) {
	if len(text) > maxRegexpBytes {
		return nil, errors.New("the regular expression is too long")
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if regexpSize(tree, true) <= maxRegexpInstructions {
		return regexp.Compile(text)
	}
	if !largeClasses || regexpSize(tree, false)+countRunes(tree)/runesPerInstruction > maxRegexpInstructions {
		return nil, errRegexpSize
	}
	// Repetitions share the ranges of a class, except in the one-pass matcher. Go builds that only if the first instruction is ^.
	return regexp.Compile("(?:)" + text)
}

// countRunes counts the characters and range bounds of an expression, without repetitions.
func countRunes(re *syntax.Regexp) int {
	n := len(re.Rune)
	for _, sub := range re.Sub {
		n += countRunes(sub)
	}
	return n
}

// regexpSize bounds the instructions of a compiled expression: repetitions multiply. withRanges includes the ranges of classes.
func regexpSize(re *syntax.Regexp, withRanges bool) int {
	size := 1
	if withRanges || re.Op != syntax.OpCharClass {
		size += len(re.Rune)
	}
	for _, sub := range re.Sub {
		if size += regexpSize(sub, withRanges); size > maxRegexpInstructions {
			return size
		}
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return size
}
