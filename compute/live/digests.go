package live

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
)

// The format of digests, which docs/internals/live-resumption.md describes.
const (
	digestsVersion = 1
	headerBytes    = 21
	maxRuns        = 256
	wordBytes      = 7
	prime          = 1<<61 - 1
)

// Digests describes the result that a client has kept, by a polynomial hash of each run of consecutive rows.
type Digests struct {
	rows             int
	runRows          int    // the length of each run; the last may be shorter
	rowBase, runBase uint64 // chosen by the client at random
	hashes           []uint64
}

// ParseDigests decodes what a client has sent. It returns nil for a later version, whose client then gets the whole result.
func ParseDigests(text string) (*Digests, error) {
	if limit := base64.RawURLEncoding.EncodedLen(headerBytes + 8*maxRuns); len(text) > limit {
		return nil, fmt.Errorf("it has %d characters, the limit is %d", len(text), limit)
	}
	data, err := base64.RawURLEncoding.DecodeString(text)
	switch {
	case err != nil:
		return nil, errors.New("it is not base64url without padding")
	case len(data) < headerBytes || data[0] < digestsVersion:
		return nil, errors.New("it has no header")
	case data[0] > digestsVersion:
		return nil, nil
	}
	order := binary.BigEndian
	d := &Digests{rows: int(order.Uint16(data[1:])), runRows: int(order.Uint16(data[3:])), rowBase: order.Uint64(data[5:]), runBase: order.Uint64(data[13:])}
	data = data[headerBytes:]
	if d.runRows == 0 || d.runRows > d.rows || len(data) != 8*((d.rows+d.runRows-1)/d.runRows) {
		return nil, fmt.Errorf("%d bytes of hashes do not fit %d rows in runs of %d", len(data), d.rows, d.runRows)
	}
	if min(d.rowBase, d.runBase) < 2 || max(d.rowBase, d.runBase) >= prime {
		return nil, errors.New("a base is not between 2 and 2^61-2")
	}
	for ; len(data) > 0; data = data[8:] {
		d.hashes = append(d.hashes, order.Uint64(data))
	}
	return d, nil
}

// run identifies the content of consecutive rows.
type run struct {
	rows int
	hash uint64
}

// Diff returns the splices that turn the client's rows into current, or false if none of its runs can stay.
func (d *Digests) Diff(current []string) (out []Splice, ok bool) {
	cached := make([]run, len(d.hashes))
	for i, hash := range d.hashes {
		cached[i] = run{min(d.runRows, d.rows-i*d.runRows), hash}
	}
	found, starts := d.find(cached, current)
	kept := commonSubsequence(cached, found)
	from, to := 0, 0 // the first rows of the client and of current that no splice or run covers
	splice := func(oldEnd, currentEnd, keptRows int) {
		if oldEnd > from || currentEnd > to {
			out = append(out, Splice{At: to, Remove: oldEnd - from, Insert: current[to:currentEnd]})
		}
		from, to = oldEnd+keptRows, currentEnd+keptRows
	}
	for _, k := range kept {
		splice(k.old*d.runRows, starts[k.current], cached[k.old].rows)
	}
	splice(d.rows, len(current), 0)
	return out, len(kept) > 0
}

// find returns disjoint occurrences of runs in current, and their first rows. It tries every offset, because insertions shift the runs.
func (d *Digests) find(runs []run, current []string) (found []run, starts []int) {
	wanted := make(map[run]bool, len(runs))
	for _, r := range runs {
		wanted[r] = true
	}
	// prefixes[n] is the hash of the first n rows, and powers[n] is runBase^n. They give the hash of any run in constant time.
	prefixes, powers := make([]uint64, len(current)+1), make([]uint64, len(current)+1)
	powers[0] = 1
	var text []byte
	for i, row := range current {
		text = appendStringified(text[:0], row)
		prefixes[i+1] = mulAdd(prefixes[i], d.runBase, hashText(text, d.rowBase))
		powers[i+1] = mulAdd(powers[i], d.runBase, 0)
	}
	for at := 0; at < len(current); {
		step := 1
		for _, n := range [...]int{d.runRows, runs[len(runs)-1].rows} {
			if at+n > len(current) {
				continue
			}
			if r := (run{n, mulAdd(prime-prefixes[at], powers[n], prefixes[at+n])}); wanted[r] {
				found, starts, step = append(found, r), append(starts, at), n
				break
			}
		}
		at += step
	}
	return found, starts
}

// hashText pads the last word with zeros. JSON has no zero byte, so different texts give different polynomials.
func hashText(text []byte, base uint64) (hash uint64) {
	for len(text) > 0 {
		var word [8]byte
		text = text[copy(word[8-wordBytes:], text):]
		hash = mulAdd(hash, base, binary.BigEndian.Uint64(word[:]))
	}
	return hash
}

// mulAdd returns (a*b + c) mod prime, for operands up to prime.
func mulAdd(a, b, c uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return (high<<3 + low>>61 + low&prime + c) % prime // 2^61 is 1 modulo prime
}
