package text

import (
	"encoding/binary"
	"math/bits"
	"strings"
)

const (
	frequentBits = 13
	// frequentAfter is how many texts a tokenizer splits before it spends memory on frequentWords.
	frequentAfter = 64
)

// frequentWords has the terms of recent runs of ASCII characters between spaces. Most of a text is a few thousand such runs, and a hit
// replaces splitting, folding and stemming with a comparison of two integers.
type frequentWords [1 << frequentBits]struct {
	run    packedRun
	term   [15]byte
	length uint8
}

// packedRun is a run with the space behind it, and then zeros. Unlike an array, it is passed in registers.
type packedRun struct{ low, high uint64 }

// firstRun returns up to 16 bytes through the first space, and their number. That is 0 if there is no such space.
func firstRun(s string) (run packedRun, length int) {
	const ones = 0x0101010101010101
	if len(s) < 16 {
		var padded [16]byte
		padded[copy(padded[:], s)] = ' '
		run = packedRun{binary.LittleEndian.Uint64(padded[:]), binary.LittleEndian.Uint64(padded[8:])}
	} else {
		run = packedRun{binary.LittleEndian.Uint64([]byte(s[:8])), binary.LittleEndian.Uint64([]byte(s[8:16]))}
	}
	// Of ASCII bytes, the first whose top bit the subtraction sets is a space.
	if spaces := ((run.low ^ ' '*ones) - ones) & (0x80 * ones); spaces != 0 {
		return packedRun{run.low & (spaces ^ (spaces - 1)), 0}, bits.TrailingZeros64(spaces)/8 + 1
	}
	if spaces := ((run.high ^ ' '*ones) - ones) & (0x80 * ones); spaces != 0 {
		return packedRun{run.low, run.high & (spaces ^ (spaces - 1))}, bits.TrailingZeros64(spaces)/8 + 9
	}
	return run, 0
}

// splitFrequent is splitStandard for ASCII and an analyzer that makes at most one term of a word.
func (t *Tokenizer) splitFrequent(s string) {
	for s != "" && t.visit != nil {
		run, length := firstRun(s)
		if length == 0 {
			var long string
			long, s, _ = strings.Cut(s, " ")
			t.splitStandard(long, 0)
			continue
		}
		if known := &t.frequent[(run.low^run.high*31)*0x9e3779b97f4a7c15>>(64-frequentBits)]; known.run == run {
			t.emit(known.term[:known.length])
			t.position++
		} else {
			before := t.position
			if t.splitStandard(s[:length-1], 0); t.position == before+1 && len(t.term) > 0 && len(t.term) <= len(known.term) {
				known.run, known.length = run, uint8(copy(known.term[:], t.term))
			}
		}
		s = s[min(length, len(s)):]
	}
}

// usesFrequent reports whether splitFrequent can take a text.
func (t *Tokenizer) usesFrequent(s string) bool {
	if t.texts++; t.texts == frequentAfter && t.analyzer.grams.max == 0 {
		t.frequent = new(frequentWords)
	}
	return t.frequent != nil && ascii(s)
}
