package text

import "unicode/utf8"

// splitGrams emits the n-grams of a text. Those that begin at the same character share a position.
func (t *Tokenizer) splitGrams(s string) {
	g := &t.analyzer.grams
	for start := 0; start < len(s) && t.visit != nil; start = g.next(s, start) {
		emitted := start // the end of the longest n-gram
		for n, end := 1, start; n <= g.max && end < len(s); n++ {
			if end = g.next(s, end); n >= g.min {
				t.emitGram(s, start, end)
				emitted = end
			}
		}
		if start == 0 && g.preserveOriginal && emitted < len(s) {
			t.emitGram(s, 0, len(s))
		} else if emitted == start {
			return
		}
		t.position++
	}
}

func (g *grams) next(s string, at int) int {
	if g.binary {
		return at + 1
	}
	_, size := utf8.DecodeRuneInString(s[at:])
	return at + size
}

// emitGram emits an n-gram once for each marker that applies to it, or else unmarked.
func (t *Tokenizer) emitGram(s string, start, end int) {
	g := &t.analyzer.grams
	t.start, t.end = start, end
	emit := func(head, tail string) {
		t.term = append(append(t.term[:0], head...), tail...)
		t.emit(t.term)
	}
	first, last := start == 0 && g.startMarker != "", end == len(s) && g.endMarker != ""
	if first {
		emit(g.startMarker, s[start:end])
	}
	if last {
		emit(s[start:end], g.endMarker)
	}
	if !first && !last {
		emit(s[start:end], "")
	}
}

// emitEdgeGrams emits the prefixes of t.term. A word that is shorter than the shortest n-gram stays whole.
func (t *Tokenizer) emitEdgeGrams() {
	g := &t.analyzer.grams
	end := 0
	for n := 1; n <= g.max && end < len(t.term); n++ {
		_, size := utf8.DecodeRune(t.term[end:])
		if end += size; n >= g.min || end == len(t.term) {
			t.emit(t.term[:end])
		}
	}
	if g.preserveOriginal && end < len(t.term) {
		t.emit(t.term)
	}
}
