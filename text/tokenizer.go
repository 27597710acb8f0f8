package text

import (
	"strings"

	"github.com/blevesearch/snowballstem"

	"github.com/selvedge-db/selvedge/internal/intern"
)

const (
	maxCachedWords = 170_000 // just what a table of 4 MiB holds
	maxCachedBytes = 32      // of one word
	// maxStemmedBytes exempts overlong words from stemming, which can take quadratic time.
	maxStemmedBytes = 4096
)

// Token is one occurrence of a term. Positions count from 0 without gaps, and several tokens may share one.
type Token struct {
	Term       string
	Position   int
	Start, End int // bytes of the text
}

// Analyze returns the tokens of a text in order.
func (a *Analyzer) Analyze(s string) []Token {
	var tokens []Token
	a.EachToken(s, func(token Token) { tokens = append(tokens, token) })
	return tokens
}

// Longest returns the longest token of each position, which is what a phrase looks for. Of an n-gram analyzer it returns the
// first, because a preserved original would match only the whole text.
func (a *Analyzer) Longest(s string) []Token {
	var tokens []Token
	a.EachToken(s, func(token Token) {
		if last := len(tokens) - 1; last < 0 || tokens[last].Position != token.Position {
			tokens = append(tokens, token)
		} else if a.split != splitGrams && len(token.Term) > len(tokens[last].Term) {
			tokens[last] = token
		}
	})
	return tokens
}

// EachToken visits the tokens of a text, which must be valid UTF-8, in order.
func (a *Analyzer) EachToken(s string, visit func(Token)) {
	t := Tokenizer{analyzer: a, stemLimit: maxStemmedBytes, offsets: true}
	t.Each(s, func(term []byte, position int) bool {
		visit(Token{Term: string(term), Position: position, Start: t.start, End: t.end})
		return true
	})
}

// Tokenizer applies an analyzer to many texts, and allocates nothing for words that it has seen. It belongs to one goroutine.
type Tokenizer struct {
	analyzer  *Analyzer
	stemLimit int           // the bytes of the longest word that is stemmed
	offsets   bool          // start and end are wanted
	cache     *termCache    // may be nil
	frequent  frequentWords // nil until it pays
	texts     int           // that were split into words
	env       snowballstem.Env

	visit      func(term []byte, position int) bool // nil once it has asked to stop
	term       []byte
	position   int
	start, end int
}

// termCache has the terms of words as they are written.
type termCache struct {
	words intern.Table
	terms intern.List
}

// NewTokenizer returns a tokenizer of the analyzer.
func (a *Analyzer) NewTokenizer() *Tokenizer {
	return &Tokenizer{analyzer: a, stemLimit: maxStemmedBytes, cache: &termCache{}}
}

// Each visits the terms of a text until visit returns false, and returns the number of positions. visit must not keep or change a term.
func (t *Tokenizer) Each(s string, visit func(term []byte, position int) bool) int {
	t.visit, t.position, t.start, t.end = visit, 0, 0, len(s)
	switch t.analyzer.split {
	case splitNone:
		t.convert(s)
		t.emit(t.term)
		t.position++
	case splitDelimiter:
		t.splitDelimited(s)
	case splitGrams:
		t.splitGrams(s)
	case splitStandard:
		if t.usesFrequent(s) {
			t.splitFrequent(s)
		} else {
			t.splitStandard(s, 0)
		}
	case splitSegmented:
		t.splitSegmented(s)
	case splitGeneral:
		t.splitGeneral(s)
	}
	if cap(t.term) > maxStemmedBytes {
		t.term = nil // one long text must not pin its size
	}
	return t.position
}

// Start returns the offset of the word that Each is visiting. It is exact only for the general analyzer.
func (t *Tokenizer) Start() int { return t.start }

func (t *Tokenizer) emit(term []byte) {
	if t.visit != nil && !t.visit(term, t.position) {
		t.visit = nil
	}
}

// emitWord emits the terms of the word that begins at the offset start.
func (t *Tokenizer) emitWord(word string, start int) {
	if t.convert(word); len(t.term) == 0 {
		return
	}
	t.start, t.end = start, start+len(word)
	if t.analyzer.grams.max > 0 {
		t.emitEdgeGrams()
	} else {
		t.emit(t.term)
	}
	t.position++
}

// convert sets t.term to the term of a word. That of a stop word is empty.
func (t *Tokenizer) convert(word string) {
	a := t.analyzer
	if a.stem == nil && len(a.stopwords) == 0 {
		t.term = append(t.term[:0], word...)
		if a.normalize == nil || a.lowersASCII && lowerInPlace(t.term) {
			return
		}
	} else if a.stemsEnglish && len(word) <= maxEnglishBytes {
		if t.term = append(t.term[:0], word...); lowerInPlace(t.term) {
			t.term = stemEnglish(t.term)
			return
		}
	}
	c := t.cache
	if c == nil || len(word) > maxCachedBytes {
		t.term = append(t.term[:0], t.termOf(word)...)
		return
	}
	if c.words.Len() == maxCachedWords {
		*c = termCache{}
	}
	number, isNew := c.words.Number([]byte(word))
	if isNew {
		c.terms.Append([]byte(t.termOf(word)))
	}
	t.term = append(t.term[:0], c.terms.Text(number)...)
}

func (t *Tokenizer) termOf(word string) string {
	a := t.analyzer
	if a.normalize != nil {
		word = a.normalize(word)
	}
	if a.stopwords[word] {
		return ""
	}
	if a.stem == nil || len(word) > t.stemLimit {
		return word
	}
	t.env.SetCurrent(word)
	a.stem(&t.env)
	word = t.env.Current()
	t.env.SetCurrent("")
	return word
}

// lowerInPlace converts ASCII to lower case. It gives up at a character that may need more than that.
func lowerInPlace(word []byte) bool {
	for i, c := range word {
		if c-'A' < 26 {
			word[i] = c | 0x20
		} else if c >= 0x80 || c == '\'' {
			return false
		}
	}
	return true
}

// splitDelimited splits like one record of RFC 4180. An empty delimiter splits into characters.
func (t *Tokenizer) splitDelimited(s string) {
	delimiter := t.analyzer.delimiter
	quoting := delimiter != "" && !strings.Contains(delimiter, `"`)
	for at := 0; t.visit != nil; at = t.end + len(delimiter) {
		rest := s[at:]
		field, length := "", 0
		if quoting {
			field, length = quotedField(rest)
		}
		if length == 0 || length < len(rest) && !strings.HasPrefix(rest[length:], delimiter) {
			if field, _, _ = strings.Cut(rest, delimiter); delimiter == "" {
				field = firstRunes(rest, 1)
			}
			length = len(field)
		}
		t.start, t.end, t.term = at, at+length, append(t.term[:0], field...)
		t.emit(t.term)
		t.position++
		if t.end == len(s) {
			return
		}
	}
}

// quotedField reads a field in double quotes at the start of s. The length is 0 if there is none.
func quotedField(s string) (field string, length int) {
	for i := 1; i < len(s) && s[0] == '"'; i++ {
		if s[i] != '"' {
			continue
		}
		if i++; i == len(s) || s[i] != '"' {
			return strings.ReplaceAll(s[1:i-1], `""`, `"`), i
		}
	}
	return "", 0
}
