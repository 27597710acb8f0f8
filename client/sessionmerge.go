package client

import (
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"
)

// For read-your-writes across locations, a session keeps the tokens that replies carry, and sends them with later requests. Concurrent
// calls leave it with one token each, but a server accepts only so many per request, so the client merges them. A token has a version
// vector for each fabric, and the merge keeps the latest time of each origin (writing location). Package api/session defines the format.
const (
	mergeAbove         = 4  // a session merges its tokens when it has more than this many
	maxTokens          = 12 // older locations accept at most 16
	plainTokenVersion  = 1
	packedTokenVersion = 2
	maxTokenSections   = 9
	maxSectionRows     = 256
	timeCountBits      = 16 // a time is milliseconds followed by a logical counter
)

// tokenRow is one entry of a fabric's version vector. A token lists the rows of a fabric in one or more sections.
type tokenRow struct{ fabric, origin, time uint64 }

// mergeTokens returns fewer tokens with the same meaning. Those that it cannot read stay as they are.
func mergeTokens(tokens []string) (merged []string) {
	var fabrics []uint64
	times := map[uint64]map[uint64]uint64{}
	for _, token := range tokens {
		rows, ok := decodeToken(token)
		if !ok {
			merged = append(merged, token)
			continue
		}
		for _, r := range rows {
			if times[r.fabric] == nil {
				fabrics, times[r.fabric] = append(fabrics, r.fabric), map[uint64]uint64{}
			}
			times[r.fabric][r.origin] = max(times[r.fabric][r.origin], r.time)
		}
	}
	var sections [][]byte
	for _, fabric := range fabrics {
		for origins := range slices.Chunk(slices.Sorted(maps.Keys(times[fabric])), maxSectionRows) {
			section := binary.AppendUvarint(binary.BigEndian.AppendUint64(nil, fabric), uint64(len(origins)))
			for _, origin := range origins {
				section = binary.AppendUvarint(binary.AppendUvarint(section, origin), times[fabric][origin])
			}
			sections = append(sections, section)
		}
	}
	return appendTokens(merged, sections)
}

// appendTokens packs encoded sections into tokens.
func appendTokens(tokens []string, sections [][]byte) []string {
	const fullBytes = 4096 // one more section keeps a token below the 16 KiB that a location reads
	for len(sections) > 0 {
		raw := []byte{plainTokenVersion, 0} // raw[1] counts the sections
		for ; len(sections) > 0 && raw[1] < maxTokenSections && len(raw) < fullBytes; raw[1]++ {
			raw, sections = append(raw, sections[0]...), sections[1:]
		}
		tokens = append(tokens, base64.RawURLEncoding.EncodeToString(raw))
	}
	return tokens
}

func decodeToken(token string) (rows []tokenRow, ok bool) {
	raw, err := base64.RawURLEncoding.DecodeString(token)
	r := tokenReader{rest: raw}
	version := r.uvarint()
	if err != nil || version != plainTokenVersion && version != packedTokenVersion {
		return nil, false
	}
	for sections := r.uvarint(); sections > 0 && !r.failed; sections-- {
		row, count := tokenRow{fabric: r.fixed()}, r.uvarint()
		var newestMs uint64
		if version == packedTokenVersion && count > 0 {
			newestMs = r.fixed() >> timeCountBits
		}
		for ; count > 0 && !r.failed; count-- {
			if version == plainTokenVersion {
				row.origin, row.time = r.uvarint(), r.uvarint()
			} else {
				row.origin += r.uvarint()
				age := r.uvarint() // milliseconds before newestMs, shifted left; the lowest bit says that a counter follows
				if row.time = (newestMs - age>>1) << timeCountBits; age&1 != 0 {
					row.time |= r.uvarint()
				}
			}
			rows = append(rows, row)
		}
	}
	return rows, !r.failed && len(r.rest) == 0
}

type tokenReader struct {
	rest   []byte
	failed bool
}

func (r *tokenReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	r.rest, r.failed = r.rest[max(n, 0):], r.failed || n <= 0
	return v
}

func (r *tokenReader) fixed() uint64 {
	var b [8]byte
	n := copy(b[:], r.rest)
	r.rest, r.failed = r.rest[n:], r.failed || n < len(b)
	return binary.BigEndian.Uint64(b[:])
}
