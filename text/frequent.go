package text

import (
	"encoding/binary"
	"math/bits"
	"strings"
)

// A tokenizer spends memory on frequentWords only after it has split some texts.
const (
	smallTableAfter, smallTableWords = 64, 1 << 12
	largeTableAfter, largeTableWords = 4096, 1 << 16
)

// frequentWords has the terms of recent runs of ASCII characters between spaces. Most of a text is a few thousand such runs, and a hit
// replaces splitting, folding and stemming with a comparison of two integers.
type frequentWords []frequentWord

type frequentWord struct {
	run    packedRun
	term   [15]byte
	length uint8
}

// packedRun is a run with one space behind it, and then zeros. Unlike an array, it is passed in registers.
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

// withoutPunctuation drops a last character that ends a word, so that "end." shares the entry of "end".
func (r packedRun) withoutPunctuation(last byte, length int) packedRun {
	const punctuation uint64 = 1<<',' | 1<<'.' | 1<<';' | 1<<':' | 1<<'!' | 1<<'?' | 1<<')'
	change, shift := (uint64(last^' ')|' '<<8)*(punctuation>>last&1), uint(8*(length-2))
	return packedRun{r.low ^ change<<shift, r.high ^ (change>>(64-shift) | change<<(shift-64))}
}

// runLookup is a run of a text with its place in frequentWords.
type runLookup struct {
	run     packedRun // zero if it is too long
	end     int
	slot    uint32
	fetched uint8
}

// splitFrequent is splitStandard for ASCII and an analyzer that makes at most one term of a word.
func (t *Tokenizer) splitFrequent(s string) {
	var lookups [24]runLookup
	for at := 0; at < len(s) && t.visit != nil; {
		for _, l := range t.frequent.locate(s, at, lookups[:0]) {
			if known := &t.frequent[l.slot]; known.run == l.run && known.length > 0 {
				t.emit(known.term[:known.length])
				t.position++
			} else {
				before := t.position
				t.splitStandard(s[at:l.end], 0)
				if t.position == before+1 && l.run != (packedRun{}) && len(t.term) <= len(known.term) {
					known.run, known.length = l.run, uint8(copy(known.term[:], t.term))
				}
			}
			at = l.end + 1
		}
	}
}

// locate fills a buffer with the runs from an offset on. It reads their entries in one short loop, so that the cache misses overlap.
func (f frequentWords) locate(s string, at int, lookups []runLookup) []runLookup {
	for at < len(s) && len(lookups) < cap(lookups) {
		run, length := firstRun(s[at:])
		if length == 0 {
			long, _, _ := strings.Cut(s[at:], " ")
			run, length = packedRun{}, len(long)+1
		} else if length > 1 {
			run = run.withoutPunctuation(s[at+length-2], length)
		}
		at += length
		slot := (run.low ^ run.high*31) * 0x9e3779b97f4a7c15 >> 32 * uint64(len(f)) >> 32
		lookups = append(lookups, runLookup{run: run, end: at - 1, slot: uint32(slot)})
	}
	for i := range lookups {
		lookups[i].fetched = f[lookups[i].slot].length
	}
	return lookups
}

// usesFrequent reports whether splitFrequent can take a text.
func (t *Tokenizer) usesFrequent(s string) bool {
	if t.texts++; t.texts == smallTableAfter && t.analyzer.grams.max == 0 {
		t.frequent = make(frequentWords, smallTableWords)
	} else if t.texts == largeTableAfter && t.frequent != nil {
		t.frequent = make(frequentWords, largeTableWords)
	}
	return t.frequent != nil && ascii(s)
}
