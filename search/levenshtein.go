package search

import (
	"slices"
	"unicode/utf8"
)

// levenshtein compares terms with one word. It keeps a row of the distance matrix for each character of the latest term, so the next
// term of a dictionary costs only the characters in which it differs. Terms that are not UTF-8 never match.
//
// A prefix is viable if some term that begins with it is within the limit.
type levenshtein struct {
	word           []rune
	limit          int
	transpositions bool
	prefix         []rune  // viable
	rows           [][]int // rows[i][j] is the distance between prefix[:i] and word[:j], or above limit if that is
	least          []int   // the minimum of each row
}

func newLevenshtein(word string, limit int, transpositions bool) *levenshtein {
	l := &levenshtein{word: []rune(word), limit: max(limit, 0), transpositions: transpositions, least: []int{0}}
	first := make([]int, len(l.word)+1)
	for j := range first {
		first[j] = j
	}
	l.rows = [][]int{first}
	return l
}

// extend cuts the prefix to depth characters, and appends r if the result is viable.
func (l *levenshtein) extend(depth int, r rune) bool {
	l.prefix = l.prefix[:depth]
	i := depth + 1
	if i == len(l.rows) {
		l.rows, l.least = append(l.rows, slices.Repeat([]int{l.limit + 1}, len(l.word)+1)), append(l.least, 0)
		l.rows[i][0] = i
	}
	above, row, least := l.rows[depth], l.rows[i], i
	for j := max(1, i-l.limit); j <= min(len(l.word), i+l.limit); j++ { // cells further from the diagonal exceed the limit
		distance := above[j-1]
		if l.word[j-1] != r {
			distance = 1 + min(distance, above[j], row[j-1])
			if l.transpositions && depth > 0 && j > 1 && l.word[j-2] == r && l.word[j-1] == l.prefix[depth-1] {
				distance = min(distance, l.rows[depth-1][j-2]+1)
			}
		}
		row[j], least = distance, min(least, distance)
	}
	if least > l.limit {
		return false
	}
	l.prefix, l.least[i] = append(l.prefix, r), least
	return true
}

// follow finds the longest viable prefix of a term, in characters and in bytes.
func (l *levenshtein) follow(term string) (depth, length int) {
	for length < len(term) {
		r, size := utf8.DecodeRuneInString(term[length:])
		known := depth < len(l.prefix) && l.prefix[depth] == r
		if r == utf8.RuneError && size == 1 || !known && !l.extend(depth, r) {
			break
		}
		depth, length = depth+1, length+size
	}
	return depth, length
}

func (l *levenshtein) match(term string) (distance int, ok bool) {
	depth, length := l.follow(term)
	if distance = l.rows[depth][len(l.word)]; length < len(term) || distance > l.limit {
		return 0, false
	}
	return distance, true
}

// seek appends a lower bound of the matches that are not below from.
func (l *levenshtein) seek(dst []byte, from string) ([]byte, bool) {
	depth, length := l.follow(from)
	if length == len(from) {
		return l.complete(append(dst, from...), depth), true
	}
	r, size := utf8.DecodeRuneInString(from[length:])
	if r == utf8.RuneError && size == 1 {
		return append(dst, from...), true
	}
	for !l.extendAbove(depth, r) {
		if depth--; depth < 0 {
			return dst, false
		}
		r = l.prefix[depth]
		length -= utf8.RuneLen(r)
	}
	return l.complete(utf8.AppendRune(append(dst, from[:length]...), l.prefix[depth]), depth+1), true
}

// complete appends the least characters that make a match of the prefix, if it has no edit to spare.
func (l *levenshtein) complete(dst []byte, depth int) []byte {
	for ; l.least[depth] == l.limit && l.rows[depth][len(l.word)] > l.limit && l.extendAbove(depth, -1); depth++ {
		dst = utf8.AppendRune(dst, l.prefix[depth])
	}
	return dst
}

// extendAbove is extend with the least viable character above r.
func (l *levenshtein) extendAbove(depth int, r rune) bool {
	if l.least[depth] < l.limit { // an edit is left, so any character will do
		const firstSurrogate, afterSurrogates = 0xD800, 0xE000
		if r++; r == firstSurrogate {
			r = afterSurrogates
		}
		return r <= utf8.MaxRune && l.extend(depth, r)
	}
	near := l.word[max(depth-l.limit-1, 0):min(depth+l.limit+1, len(l.word))]
	for {
		next := rune(utf8.MaxRune + 1)
		for _, c := range near {
			if c > r {
				next = min(next, c)
			}
		}
		if r = next; r > utf8.MaxRune {
			return false
		}
		if l.extend(depth, r) {
			return true
		}
	}
}
