package validation

import (
	"errors"
	"regexp"
	"regexp/syntax"
)

const (
	maxRegexpBytes        = 16 << 10
	maxRegexpInstructions = 20000 // about 1 MB
)

// Regexp compiles an untrusted RE2 expression, and refuses one that would need much memory.
func Regexp(text string) (*regexp.Regexp, error) {
	if len(text) > maxRegexpBytes {
		return nil, errors.New("the regular expression is too long")
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	if regexpSize(tree) > maxRegexpInstructions {
		return nil, errors.New("the regular expression is too large once its repetitions are written out")
	}
	return regexp.Compile(text)
}

// regexpSize bounds the instructions of a compiled expression: repetitions multiply.
func regexpSize(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)
	for _, sub := range re.Sub {
		if size += regexpSize(sub); size > maxRegexpInstructions {
			return size
		}
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return size
}
