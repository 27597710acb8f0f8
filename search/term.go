package search

import (
	"crypto/sha256"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// These stand for the analyzer in fields that no analyzer makes. The name of an analyzer cannot begin with #.
const (
	// typedValues holds null, booleans and numbers as value.AppendKey writes them, and the markers below.
	typedValues = "#values"
	// headWords holds the last word of short titles, which mostly says what a thing is: a pizza cutter is a cutter. The title is
	// the first field of an inverted index, if it has the general analyzer.
	headWords = "#head"
	// namedWords holds the word before the capitalized words that end a short title. Those may only name a variety: Pizza Margherita.
	namedWords = "#named"
	// joinedCodes holds the codes that a text writes with separators, without them: pv1042 for PV-1042.
	joinedCodes = "#code"
	// wordStems holds the stem of each word, at its position. An index with a language has it instead of headWords and namedWords.
	wordStems = "#stem"
	// signedWords holds the words that end in wordSigns, with those: c++. Only an index with a language has it.
	signedWords = "#signed"
)

// Markers let EXISTS find values that have no term. They sort after all numbers.
const (
	stringMarker    = "s"
	containerMarker = "t"
)

// A term beyond maxTermBytes is stored as its first keptBytes, hashMark and a hash. UTF-8 never contains hashMark.
const (
	maxTermBytes = 255
	hashBytes    = 16
	hashMark     = 0xFF
	keptBytes    = maxTermBytes - hashBytes - 1
)

// maxPathBytes limits Field.Path. Attributes with longer paths are not indexed.
const maxPathBytes = 512

func appendShortened(dst, term []byte) []byte {
	hash := sha256.Sum256(term)
	return append(append(append(dst, term[:keptBytes]...), hashMark), hash[:hashBytes]...)
}

func isShortened(term string) bool { return len(term) == maxTermBytes && term[keptBytes] == hashMark }

// storedTerm returns a term as the dictionary has it.
func storedTerm(term string) string {
	if len(term) <= maxTermBytes {
		return term
	}
	return string(appendShortened(nil, []byte(term)))
}

// appendName adds a dot and a percent-encoded name to a path. Field.Path omits the first dot.
func appendName(path []byte, name string) []byte {
	const hex = "0123456789ABCDEF"
	path = append(path, '.')
	for i := range min(len(name), maxPathBytes+1) { // the path is too long by then
		if c := name[i]; c == 0 || c == '.' || c == '[' || c == '%' {
			path = append(path, '%', hex[c>>4], hex[c&15])
		} else {
			path = append(path, c)
		}
	}
	return path
}

func appendListPosition(path []byte, position int64) []byte {
	return append(strconv.AppendInt(append(path, '['), position, 10), ']')
}

func fieldPath(names value.Path) string {
	var path []byte
	for _, name := range names {
		path = appendName(path, name)
	}
	return string(path[1:])
}

// DocumentPath returns the names of the attributes that lead to the field's values, without positions in arrays.
func (f Field) DocumentPath() value.Path {
	path := strings.Split(f.Path, ".")
	for i, step := range path {
		if path[i], _, _ = strings.Cut(step, "["); strings.Contains(step, "%") {
			path[i] = strings.NewReplacer("%00", "\x00", "%2E", ".", "%5B", "[", "%25", "%").Replace(path[i])
		}
	}
	return path
}
