package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// Append appends the encoded message, which lists the logs that a neighbour should forward. For each log, After is where to start, and
// Since is the version of the list in which that start was set.
func (m Follow) Append(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, messageVersion, kindFollow), uint64(m.Version))
	dst = codec.AppendUvarint(dst, uint64(len(m.Logs)))
	for _, l := range m.Logs {
		dst = codec.AppendTime(codec.AppendUvarint(dst, uint64(l.Log)), l.After)
		dst = codec.AppendUvarint(dst, uint64(l.Since))
	}
	return dst
}

func decodeFollow(r *codec.Reader) Message {
	m := Follow{Version: r.Uvarint32()}
	n := r.Count(2 + codec.TimeSize)
	m.Logs = slices.Grow(m.Logs, n)
	for range n {
		m.Logs = append(m.Logs, Followed{Log: readOrigin(r), After: r.Time(), Since: r.Uvarint32()})
	}
	return m
}

// Append appends the encoded heartbeat. Whole says that it includes the full version vector. Echo and Held let the receiver compute the
// round trip; sendBeat explains them and the other fields.
func (m Beat) Append(dst []byte) []byte {
	dst = append(dst, messageVersion, kindBeat, flag(m.Joining, 1)|flag(m.Ask, 2)|flag(m.Whole, 4))
	dst = codec.AppendVarint(codec.AppendVarint(dst, m.Wall), m.Mono)
	dst = codec.AppendVarint(codec.AppendVarint(dst, m.Echo), m.Held)
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, uint64(m.Credit.Generation)), m.Credit.Consumed)
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, uint64(m.Within)), uint64(m.Follows))
	dst = codec.AppendTime(dst, m.End)
	if m.Whole {
		dst = codec.AppendVector(dst, m.Vector)
	}
	dst = codec.AppendUvarint(dst, uint64(len(m.Claims)))
	for i := range m.Claims {
		dst = m.Claims[i].append(dst, m.Wall)
	}
	return dst
}

func decodeBeat(r *codec.Reader) Message {
	bits := flags(r, 7)
	m := Beat{
		Joining: bits&1 != 0, Ask: bits&2 != 0, Whole: bits&4 != 0, Wall: r.Varint(), Mono: r.Varint(), Echo: r.Varint(), Held: r.Varint(),
		Credit: Credit{Generation: r.Uvarint32(), Consumed: r.Uvarint()}, Within: r.Uvarint32(), Follows: r.Uvarint32(), End: r.Time(),
	}
	if m.Whole {
		m.Vector = r.Vector()
	}
	n := r.Count(minClaimBytes)
	m.Claims = slices.Grow(m.Claims, n)
	for range n {
		m.Claims = append(m.Claims, decodeClaim(r, m.Wall))
	}
	return m
}

// minClaimBytes is the size of the smallest encoded claim.
const minClaimBytes = 7

// append encodes a claim, a member's summary of its progress. The member's log ends at End, and its future entries will be
// stamped after Vouched. It has all logs up to Floor, except those in Lags, and no entry after Newest. With Ask it requests
// replies from all members, whose Answers echo its monotonic time, Moment. Times are stored as millisecond deltas, because only
// the end of the log must be exact.
func (c *Claim) append(dst []byte, wall int64) []byte {
	dst = append(dst, flag(c.Ask, 1)|flag(c.Floor != 0, 2)|flag(len(c.Lags) > 0, 4)|flag(len(c.Answers) > 0, 8))
	dst = codec.AppendVarint(codec.AppendUvarint(dst, uint64(c.Author)), c.Moment)
	dst = codec.AppendVarint(dst, c.Vouched.Millis()-wall)
	dst = codec.AppendVarint(dst, int64(c.Vouched-c.End))
	dst = codec.AppendUvarint(dst, uint64(c.Feature))
	dst = codec.AppendVarint(dst, c.Newest.Millis()-wall)
	if c.Floor != 0 {
		dst = codec.AppendVarint(dst, c.Vouched.Millis()-c.Floor.Millis())
	}
	if len(c.Lags) > 0 {
		dst = codec.AppendUvarint(dst, uint64(len(c.Lags)))
		for _, l := range c.Lags {
			dst = codec.AppendTime(codec.AppendUvarint(dst, uint64(l.Origin)), l.Time)
		}
	}
	if len(c.Answers) > 0 {
		dst = codec.AppendUvarint(dst, uint64(len(c.Answers)))
		for _, a := range c.Answers {
			dst = codec.AppendVarint(codec.AppendUvarint(dst, uint64(a.To)), a.Moment)
		}
	}
	return dst
}

func decodeClaim(r *codec.Reader, wall int64) Claim {
	bits := flags(r, 15)
	c := Claim{Ask: bits&1 != 0, Author: readOrigin(r), Moment: r.Varint()}
	c.Vouched = clock.TimeOf(wall + r.Varint())
	c.End = c.Vouched - clock.Time(r.Varint())
	c.Feature = r.Uvarint32()
	c.Newest = clock.TimeOf(wall + r.Varint())
	if bits&2 != 0 {
		c.Floor = clock.TimeOf(c.Vouched.Millis() - r.Varint())
	}
	if bits&4 != 0 {
		for range r.Count(1 + codec.TimeSize) {
			c.Lags = append(c.Lags, clock.Row{Origin: readOrigin(r), Time: r.Time()})
		}
	}
	if bits&8 != 0 {
		for range r.Count(2) {
			c.Answers = append(c.Answers, Answer{To: readOrigin(r), Moment: r.Varint()})
		}
	}
	return c
}
