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
	run    [2]uint64 // with the space behind it, and then zeros
	term   [15]byte
	length uint8
}

// firstRun returns up to 16 bytes through the first space, and their number. That is 0 if there is no such space.
func firstRun(s string) (run [2]uint64, length int) {
	const ones = 0x0101010101010101
	if len(s) < 16 {
		var padded [16]byte
		padded[copy(padded[:], s)] = ' '
		run = [2]uint64{binary.LittleEndian.Uint64(padded[:]), binary.LittleEndian.Uint64(padded[8:])}
	} else {
		run = [2]uint64{binary.LittleEndian.Uint64([]byte(s[:8])), binary.LittleEndian.Uint64([]byte(s[8:16]))}
	}
	// Of ASCII bytes, the first whose top bit the subtraction sets is a space.
	if spaces := ((run[0] ^ ' '*ones) - ones) & (0x80 * ones); spaces != 0 {
		return [2]uint64{run[0] & (spaces ^ (spaces - 1))}, bits.TrailingZeros64(spaces)/8 + 1
	}
	if spaces := ((run[1] ^ ' '*ones) - ones) & (0x80 * ones); spaces != 0 {
		return [2]uint64{run[0], run[1] & (spaces ^ (spaces - 1))}, bits.TrailingZeros64(spaces)/8 + 9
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
		if known := &t.frequent[(run[0]^run[1]*31)*0x9e3779b97f4a7c15>>(64-frequentBits)]; known.run[0] == run[0] && known.run[1] == run[1] {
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
