// Package live has the pure parts of live queries: which changes can affect a result (Conditions, Matcher), and how a result
// has changed (Diff), also since one that only the client has kept (Digests).
//
// A result is a list of rows as JSON text. Changes are splices, as in JavaScript: applied in order to the old result, they give
// the new one. A row that moved is removed and inserted again, and as few rows as possible move.
//
// The package is pure.
package live

import (
	"slices"
	"sort"
)

// Splice removes and inserts rows. At is an index into the list after the earlier splices.
type Splice struct {
	At, Remove int
	Insert     []string
}

// Diff returns the splices that turn old into current. They share memory with current.
func Diff(old, current []string) (out []Splice) {
	prefix := 0 // rows at the beginning that are the same
	for prefix < min(len(old), len(current)) && old[prefix] == current[prefix] {
		prefix++
	}
	suffix := 0
	for suffix < min(len(old), len(current))-prefix && old[len(old)-1-suffix] == current[len(current)-1-suffix] {
		suffix++
	}
	kept := commonSubsequence(old[prefix:len(old)-suffix], current[prefix:len(current)-suffix])
	from, to := prefix, prefix // the first rows of old and current that have not been compared
	splice := func(oldEnd, currentEnd int) {
		if oldEnd > from || currentEnd > to {
			out = append(out, Splice{At: to, Remove: oldEnd - from, Insert: current[to:currentEnd]})
		}
		from, to = oldEnd+1, currentEnd+1
	}
	for _, k := range kept {
		splice(prefix+k.old, prefix+k.current)
	}
	splice(len(old)-suffix, len(current)-suffix)
	return out
}

// Apply applies splices to rows in place, and returns the result.
func Apply(rows []string, changes []Splice) []string {
	for _, c := range changes {
		rows = slices.Replace(rows, c.At, c.At+c.Remove, c.Insert...)
	}
	return rows
}

// pair holds the indexes of a row that is in both results.
type pair struct{ old, current int }

// commonSubsequence returns a longest common subsequence of two results, in which equal rows are paired in order.
func commonSubsequence[T comparable](old, current []T) []pair {
	indexes := make(map[T][]int, len(current))
	for i, row := range current {
		indexes[row] = append(indexes[row], i)
	}
	// ends[n] is the last pair of the best common subsequence of length n+1: the one that ends earliest in the new result.
	var ends []int
	var pairs []pair
	var predecessor []int // for each pair, its predecessor in its subsequence
	for i, row := range old {
		if len(indexes[row]) == 0 {
			continue
		}
		newIndex := indexes[row][0]
		indexes[row] = indexes[row][1:]
		n := sort.Search(len(ends), func(n int) bool { return pairs[ends[n]].current >= newIndex })
		pairs, predecessor = append(pairs, pair{i, newIndex}), append(predecessor, -1)
		if n > 0 {
			predecessor[len(predecessor)-1] = ends[n-1]
		}
		if n == len(ends) {
			ends = append(ends, 0)
		}
		ends[n] = len(pairs) - 1
	}
	if len(ends) == 0 {
		return nil
	}
	out := make([]pair, len(ends))
	for n, p := len(ends)-1, ends[len(ends)-1]; n >= 0; n, p = n-1, predecessor[p] {
		out[n] = pairs[p]
	}
	return out
}
