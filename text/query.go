package text

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/value"
)

// Op says how a term joins with what is before it.
type Op uint8

// The ways: both must match, either is enough, the term must not match.
const (
	And Op = iota + 1
	Or
	Not
)

// Term is one term of a query: words and runs that must all be there. With Prefix the last word is the beginning of one.
type Term struct {
	Op     Op
	Words  []string
	Prefix bool
	Runs   []string // parts of runs: in scripts without spaces any part may be a word
	// compound is set when a prefix ends in short words written together: "r-d" for R&D. It begins either an indexed
	// compound, or consecutive words of which only the last is indexed, as "t-s" begins T-shirt.
	compound string
}

// Query is a fulltext query. The terms take effect from left to right, on nothing found. Words that are too short for the
// index are left out, and with them terms that have no other, unless these are written without spaces.
type Query struct {
	Terms     []Term
	minLength int
}

// QueryError says where a fulltext query is wrong. Offset is in bytes.
type QueryError struct {
	Offset int
	Near   string
	Reason string
}

// Error gives the reason and the place.
func (e *QueryError) Error() string {
	if e.Near == "" {
		return fmt.Sprintf("fulltext query: %s, at the end", e.Reason)
	}
	return fmt.Sprintf("fulltext query: %s, near %s at byte %d", e.Reason, quoted(e.Near), e.Offset)
}

// The limits of a query.
const (
	maxQueryBytes = 64 << 10
	maxTerms      = 1000
)

// Parse reads a fulltext query to an index that keeps words of minLength and more characters.
func Parse(query string, minLength int) (*Query, error) {
	if len(query) > maxQueryBytes {
		return nil, &QueryError{maxQueryBytes, query[maxQueryBytes:min(len(query), maxQueryBytes+20)], fmt.Sprintf("it is longer than %d bytes", maxQueryBytes)}
	}
	q := &Query{minLength: minLength}
	offset, count := 0, 0
	for part := range strings.SplitSeq(query, ",") {
		term, err := parseTerm(part, offset, count == 0, minLength)
		if err != nil {
			return nil, err
		}
		if count++; count > maxTerms {
			return nil, &QueryError{offset, part, fmt.Sprintf("it has more than %d terms", maxTerms)}
		}
		offset += len(part) + 1
		if len(term.Words)+len(term.Runs) == 0 {
			continue
		}
		if len(q.Terms) == 0 && term.Op == And {
			term.Op = Or // so that it begins what is found
		}
		q.Terms = append(q.Terms, term)
	}
	return q, nil
}

func parseTerm(part string, offset int, first bool, minLength int) (Term, error) {
	fail := func(format string, args ...any) (Term, error) {
		return Term{}, &QueryError{offset, strings.TrimSpace(part), fmt.Sprintf(format, args...)}
	}
	term := Term{Op: And}
	rest := strings.TrimSpace(part)
	if rest == "" {
		return fail("a term is empty: want a word, complete:WORD or prefix:WORD")
	}
	if err := CheckSearchable(rest); err != nil {
		return fail("%v", err)
	}
	switch rest[0] {
	case '|':
		term.Op, rest = Or, rest[1:]
	case '-':
		term.Op, rest = Not, rest[1:]
	case '+':
		rest = rest[1:]
	}
	if first && term.Op == Not {
		return fail("the first term cannot be one to leave out: put a word to find before it")
	}
	rest = strings.TrimSpace(rest)
	if head, tail, ok := strings.Cut(rest, ":"); ok {
		switch mode := strings.ToLower(strings.TrimSpace(head)); {
		case mode == "complete":
			rest = tail
		case mode == "prefix":
			rest, term.Prefix = tail, true
		case resemblesMode(mode):
			return fail("%s is no way to match: want complete: or prefix:", quoted(head))
		}
	}
	wordLast := false
	eachPart(rest, func(word string) {
		term.Words, wordLast = append(term.Words, indexed(word)), true
	}, func(run string) { term.Runs, wordLast = append(term.Runs, run), false })
	if len(term.Words)+len(term.Runs) == 0 {
		return fail("a term has no word: want letters or digits")
	}
	term.Prefix = term.Prefix && wordLast
	if term.Words = term.long(minLength); len(term.Words)+len(term.Runs) == 0 {
		term.Words = compounds(rest, minLength)
	}
	if term.Prefix {
		chunks := strings.Fields(rest)
		if last := compounds(chunks[len(chunks)-1], minLength); len(last) > 0 {
			term.compound = last[0]
		}
	}
	return term, nil
}

// resemblesMode reports whether the text before a colon is a misspelt or misplaced match mode, unlike the 10 of 10:30.
func resemblesMode(head string) bool {
	return strings.TrimFunc(head, unicode.IsLetter) == "" || strings.HasSuffix(head, "prefix") || strings.HasSuffix(head, "complete")
}

// spellings returns a word with both apostrophes, because the index stores them as written.
func spellings(word string) []string {
	if !strings.ContainsAny(word, "'’") {
		return []string{word}
	}
	return distinct([]string{word, strings.ReplaceAll(word, "’", "'"), strings.ReplaceAll(word, "'", "’")})
}

// alternatives returns the index words, or their prefixes, of which a document needs one to match a word of the term.
func (t *Term) alternatives(word int) []string {
	out := spellings(t.Words[word])
	if t.begins(word) && t.compound != "" {
		out = append(out, t.compound)
	}
	return out
}

// long gives the words that an index keeps. The beginning of a word may be shorter than the word.
func (t *Term) long(minLength int) []string {
	var out []string
	for i, w := range t.Words {
		if utf8.RuneCountInString(w) >= minLength || t.begins(i) {
			out = append(out, w)
		}
	}
	return out
}

// begins tells whether a word of the term is the beginning of one.
func (t *Term) begins(word int) bool { return t.Prefix && word == len(t.Words)-1 }

// Match says whether a text is found.
func (q *Query) Match(v value.Value) bool {
	c := ContentOf(v, q.minLength)
	found := false
	for i := range q.Terms {
		switch t := &q.Terms[i]; t.Op {
		case Or:
			found = found || t.match(c)
		case Not:
			found = found && !t.match(c)
		default:
			found = found && t.match(c)
		}
	}
	return found
}

func (t *Term) match(c Content) bool {
	for i := range t.Words {
		if !slices.ContainsFunc(t.alternatives(i), func(w string) bool { return c.hasWord(w, t.begins(i)) }) {
			return false
		}
	}
	for _, part := range t.Runs {
		if !slices.ContainsFunc(c.runs, func(run string) bool { return strings.Contains(run, part) }) {
			return false
		}
	}
	return t.compound == "" || c.hasSequence(t.compound)
}

// Index is what a query reads.
type Index struct {
	// Keys gives the keys of the entries between two bounds, [lower, upper), in any order and repeated where they are.
	Keys func(lower, upper []byte) ([]string, error)
	// Text gives what the indexed field of a document holds.
	Text func(key string) (value.Value, error)
}

// Select finds the documents of a query. The result is sorted and has each key once.
func (q *Query) Select(x Index) ([]string, error) {
	var found []string
	for i := range q.Terms {
		t := &q.Terms[i]
		if len(found) == 0 && t.Op != Or {
			continue
		}
		keys, sure, err := t.keys(x)
		if err != nil {
			return nil, err
		}
		if t.Op != Or {
			keys = kept(keys, found, true)
		}
		if !sure {
			if keys, err = q.read(x, t, keys); err != nil {
				return nil, err
			}
		}
		switch t.Op {
		case Or:
			found = distinct(append(found, keys...))
		case Not:
			found = kept(found, keys, false)
		default:
			found = keys
		}
	}
	return found, nil
}

// read leaves the documents whose text matches a term.
func (q *Query) read(x Index, t *Term, keys []string) ([]string, error) {
	out := keys[:0]
	for _, key := range keys {
		v, err := x.Text(key)
		if err != nil {
			return nil, err
		}
		if t.match(ContentOf(v, q.minLength)) {
			out = append(out, key)
		}
	}
	return out, nil
}

// keys gives the documents that have the entries of a term. When that is not sure to be all that the term wants, their
// texts must be read.
func (t *Term) keys(x Index) (found []string, sure bool, err error) {
	first := true
	add := func(keys []string, err error) error {
		if keys = distinct(slices.Clone(keys)); !first {
			keys = kept(found, keys, true)
		}
		found, first = keys, false
		return err
	}
	for i := range t.Words {
		if err := add(t.wordKeys(x, i)); err != nil || len(found) == 0 {
			return nil, true, err
		}
	}
	sure = t.compound == ""
	for _, run := range t.Runs {
		for _, part := range covering(run) {
			keys, whole, err := fragmentKeys(x, part)
			sure = sure && whole && part == run
			if err = add(keys, err); err != nil || len(found) == 0 {
				return nil, true, err
			}
		}
	}
	return found, sure, nil
}

// wordKeys returns the documents with an entry for any alternative of a word.
func (t *Term) wordKeys(x Index, word int) (found []string, err error) {
	for _, w := range t.alternatives(word) {
		keys, err := x.Keys(Bounds(w, t.begins(word)))
		if err != nil {
			return nil, err
		}
		found = append(slices.Clip(keys), found...)
	}
	return found, nil
}

// covering gives fragments that together have all characters of a run.
func covering(run string) (out []string) {
	runes := []rune(run)
	for at := 0; at < len(runes); at += fragmentLength {
		at = max(0, min(at, len(runes)-fragmentLength))
		out = append(out, string(runes[at:min(at+fragmentLength, len(runes))]))
	}
	return out
}

// fragmentKeys gives the documents that may have a fragment; whole is false when some have but its first character.
func fragmentKeys(x Index, part string) (keys []string, whole bool, err error) {
	length := utf8.RuneCountInString(part)
	keys, err = x.Keys(Bounds(part, length < fragmentLength))
	if err != nil || length == 1 {
		return keys, true, err
	}
	long, err := x.Keys(Bounds(firstRunes(part, 1)+scanMark, false))
	return append(slices.Clip(keys), long...), len(long) == 0, err
}

func distinct(keys []string) []string {
	slices.Sort(keys)
	return slices.Compact(keys)
}

// kept leaves of a sorted list what another sorted list has, or has not.
func kept(list, other []string, has bool) []string {
	out := list[:0]
	for _, k := range list {
		for len(other) > 0 && other[0] < k {
			other = other[1:]
		}
		if (len(other) > 0 && other[0] == k) == has {
			out = append(out, k)
		}
	}
	return out
}

// Bounds are the entries of a word, or of all words that begin with it: [lower, upper).
func Bounds(word string, prefix bool) (lower, upper []byte) {
	lower = value.AppendKeyString(nil, word)
	if prefix {
		lower = lower[:len(lower)-endMark]
	}
	upper = slices.Clone(lower)
	for i := len(upper) - 1; i >= 0; i-- {
		if upper[i]++; upper[i] != 0 {
			return lower, upper[:i+1]
		}
	}
	return lower, nil
}

// endMark is how many bytes end a word in an entry.
const endMark = 2
