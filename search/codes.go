package search

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/text"
)

// A code is an article number or a model name, such as PV-1042. People write it with any separators, or with none.
const (
	maxCodeInputWords = 8 // of the whole input
	maxCodeWords      = 6
	maxCodeBytes      = 40
	minCodeDigits     = 5 // of a code without letters, so that "3 4" is not 34
	maxCodeCuts       = 3 // up to this many changes between letters and digits, each is tried with and without a space
)

const (
	codeSeparators  = "-_./‐‑–"
	splitCodeWeight = 0.5 // each part scores
)

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

// joinCode returns the words without separators, or "" if they are no code. A single point within a word is a decimal point, and stays.
func joinCode(words []text.Token) (code string) {
	for _, word := range words {
		if len(code)+len(word.Term) > maxCodeBytes || text.Unspaced(word.Term) {
			return ""
		}
		if strings.Count(word.Term, ".") > 1 {
			word.Term = strings.ReplaceAll(word.Term, ".", "")
		}
		code += word.Term
	}
	if !strings.ContainsFunc(code, isDigit) || len(code) < minCodeDigits && !strings.ContainsFunc(code, unicode15.IsLetter) {
		return ""
	}
	return code
}

// eachCode visits the codes that a text writes with separators other than spaces. The general analyzer has no term for those.
func eachCode(s string, visit func(text.Token)) {
	inCode := func(r rune) bool {
		return strings.ContainsRune(codeSeparators, r) || unicode15.In(r, unicode.L, unicode.N, unicode.M) && !text.Unspaced(string(r))
	}
	for end := 0; ; {
		digit := strings.IndexFunc(s[end:], isDigit)
		if digit < 0 {
			return
		}
		start := len(strings.TrimRightFunc(s[:end+digit], inCode))
		end = len(s) - len(strings.TrimLeftFunc(s[end+digit:], inCode))
		if run := s[start:end]; len(run) <= utf8.UTFMax*maxCodeBytes && strings.ContainsAny(run, codeSeparators) {
			general, _ := text.Builtin(text.General)
			words := general.Longest(run)
			if code := joinCode(words); code != "" && code != words[0].Term {
				visit(text.Token{Term: code, Start: start + words[0].Start, End: start + words[len(words)-1].End})
			}
		}
	}
}

// codeSpellings returns the ways in which the field can have a code that includes token i. Each word of the code accepts them.
func (f typedField) codeSpellings(i int) (ways []*Query) {
	for from := max(i+1-maxCodeWords, 0); from <= i; from++ {
		for to := i + 1; to <= min(from+maxCodeWords, len(f.tokens)); to++ {
			code, last := joinCode(f.tokens[from:to]), to == len(f.tokens)
			if code == "" {
				continue
			}
			fields := []Field{{f.field.Path, joinedCodes}, f.field}
			if code == f.tokens[i].Term {
				fields = fields[:1]
			}
			for _, field := range fields {
				ways = append(ways, f.matchTerm(field, code, 1, last, nil)...) // a word with digits has no typos
			}
			if to-from == 1 || len(f.tokens) <= maxRespelledWords || to-from == len(f.tokens) {
				for _, parts := range splitCode(code) {
					ways = append(ways, f.phrase(parts, last, splitCodeWeight))
				}
			}
		}
	}
	return ways
}

// splitCode returns the ways to write a code with spaces between its letters and digits.
func splitCode(code string) (ways [][]text.Token) {
	var cuts []int
	previous, _ := utf8.DecodeRuneInString(code)
	for at, r := range code {
		if unicode15.IsLetter(r) != unicode15.IsLetter(previous) {
			cuts = append(cuts, at)
		}
		previous = r
	}
	all := 1<<len(cuts) - 1
	for chosen := all; chosen > 0 && (chosen == all || len(cuts) <= maxCodeCuts); chosen-- {
		var parts []text.Token
		start := 0
		for n, at := range cuts {
			if chosen>>n&1 == 1 {
				parts, start = append(parts, text.Token{Term: code[start:at]}), at
			}
		}
		ways = append(ways, append(parts, text.Token{Term: code[start:]}))
	}
	return ways
}
