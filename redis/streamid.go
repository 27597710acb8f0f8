package redis

import (
	"cmp"
	"math"
	"strconv"
	"strings"
)

const errStreamID = "ERR Invalid stream ID specified as stream command argument"

// streamID identifies an entry of a stream. No entry has the zero value.
type streamID struct{ ms, sequence uint64 }

func maxStreamID() streamID { return streamID{math.MaxUint64, math.MaxUint64} }

func (id streamID) isZero() bool { return id == streamID{} }

func (id streamID) before(other streamID) bool {
	return cmp.Or(cmp.Compare(id.ms, other.ms), cmp.Compare(id.sequence, other.sequence)) < 0
}

// next wraps around to zero after the largest id.
func (id streamID) next() streamID {
	if id.sequence++; id.sequence == 0 {
		id.ms++
	}
	return id
}

// previous wraps around to the largest id before zero.
func (id streamID) previous() streamID {
	if id.sequence--; id.sequence == math.MaxUint64 {
		id.ms--
	}
	return id
}

// String returns the form that clients see.
func (id streamID) String() string {
	return strconv.FormatUint(id.ms, 10) + "-" + strconv.FormatUint(id.sequence, 10)
}

func (id streamID) reply() Reply { return Bulk(id.String()) }

const (
	idPartDigits  = 20
	paddedIDBytes = 2*idPartDigits + 1
)

// padded returns a text that sorts as the id does.
func (id streamID) padded() string {
	const zeros = "00000000000000000000"
	ms, sequence := strconv.FormatUint(id.ms, 10), strconv.FormatUint(id.sequence, 10)
	return zeros[len(ms):] + ms + "-" + zeros[len(sequence):] + sequence
}

// storedID reads an id that a stream has stored.
func storedID(text string) streamID {
	id, _ := parseStreamID(text, 0)
	return id
}

// id returns the id at the end of a member's name.
func (e entry) id() streamID { return storedID(e.name[max(0, len(e.name)-paddedIDBytes):]) }

// parseStreamID gives an id without a second part the default sequence.
func parseStreamID(text string, defaultSequence uint64) (id streamID, ok bool) {
	const maxBytes = 127
	ms, sequence, hasSequence := strings.Cut(text, "-")
	if id.ms, ok = parseIDPart(ms); ok && hasSequence {
		id.sequence, ok = parseIDPart(sequence)
	} else {
		id.sequence = defaultSequence
	}
	return id, ok && len(text) <= maxBytes
}

// parseIDPart accepts leading space, zeros and a plus sign, because Redis does.
func parseIDPart(text string) (uint64, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(strings.TrimLeft(text, " \t\n\v\f\r"), "+"), 10, 64)
	return n, err == nil
}

func (v *check) streamID(text string) streamID {
	id, ok := parseStreamID(text, 0)
	v.require(ok, errStreamID)
	return id
}

func (v *check) streamIDs(texts []string) []streamID {
	ids := make([]streamID, len(texts))
	for i, text := range texts {
		ids[i] = v.streamID(text)
	}
	return ids
}

// streamIDOrEnd also reads - and +.
func (v *check) streamIDOrEnd(text string, defaultSequence uint64) streamID {
	switch text {
	case "-":
		return streamID{}
	case "+":
		return maxStreamID()
	}
	id, ok := parseStreamID(text, defaultSequence)
	v.require(ok, errStreamID)
	return id
}

// firstID reads the lower bound of a range, and returns the first id within it.
func (v *check) firstID(text string) streamID {
	rest, exclusive := strings.CutPrefix(text, "(")
	if !exclusive {
		return v.streamIDOrEnd(text, 0)
	}
	id := v.streamID(rest)
	v.require(id != maxStreamID(), "ERR invalid start ID for the interval")
	return id.next()
}

// lastID reads the upper bound of a range, and returns the last id within it.
func (v *check) lastID(text string) streamID {
	rest, exclusive := strings.CutPrefix(text, "(")
	if !exclusive {
		return v.streamIDOrEnd(text, math.MaxUint64)
	}
	id, ok := parseStreamID(rest, math.MaxUint64)
	v.require(ok, errStreamID)
	v.require(!id.isZero(), "ERR invalid end ID for the interval")
	return id.previous()
}
