package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// Each location writes its own log, and needs the logs of all others. Where locations are not linked in a full mesh, neighbours relay:
// with links A-B and B-C, C gets A's log from B. This file has the wire format for that:
//   - Follow: C tells B which logs to send.
//   - Beat: the heartbeat between two neighbours.
//   - Claim: A's report of its replication progress. B relays it in a Beat, because C gets no heartbeats from A.

// Append appends the encoded list of logs. Every change resends the whole list with a higher Version. So each log has, with its start
// position (After), the version that set it (Since), and a later version does not restart that log.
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

// The flag bits of an encoded Beat.
const (
	beatJoining           = 1 << iota // the sender is still joining, or is receiving a snapshot
	beatWantsReply                    // the receiver should answer at once
	beatHasVector                     // the sender's full version vector is included
	beatWantsConfirmation             // see Heartbeat.Confirm
)

// Append appends the encoded heartbeat. After the flags come:
//
//	Wall, Mono  the sender's wall and monotonic clocks
//	Echo, Held  the last Mono that it received, and the time since then, from which the receiver computes the round trip
//	Credit      the bytes that it has consumed, for flow control
//	Within      the milliseconds until its next heartbeat
//	Follows     the Version of the receiver's Follow that it acknowledges
//	End         the timestamp at which its own log ends
//	Vector      its version vector, only with beatHasVector
//	Claims      the progress reports that it passes on
func (m Beat) Append(dst []byte) []byte {
	dst = append(dst, messageVersion, kindBeat, flag(m.Joining, beatJoining)|flag(m.Ask, beatWantsReply)|flag(m.Whole, beatHasVector)|
		flag(m.Confirm, beatWantsConfirmation))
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
	bits := flags(r, beatJoining|beatWantsReply|beatHasVector|beatWantsConfirmation)
	m := Beat{
		Joining: bits&beatJoining != 0, Ask: bits&beatWantsReply != 0, Whole: bits&beatHasVector != 0, Confirm: bits&beatWantsConfirmation != 0,
		Wall: r.Varint(), Mono: r.Varint(), Echo: r.Varint(), Held: r.Varint(),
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

// The flag bits of an encoded Claim.
const (
	claimWantsReplies = 1 << iota
	claimHasFloor
	claimHasLags
	claimHasAnswers
)

// minClaimBytes is the size of the smallest encoded claim.
const minClaimBytes = 7

// append encodes the progress report of the location c.Author:
//
//	Moment       its monotonic clock, which the others echo in their Answers if it sets Ask
//	Vouched      a closed timestamp: all entries of its log after End will have later ones
//	End          the timestamp at which its log ends
//	Feature      the feature level of its software
//	Newest       an upper bound on the timestamps of all entries that it has
//	Floor, Lags  a compressed version vector: it has all logs up to Floor, except those in Lags
//
// Vouched, Newest and Floor are whole milliseconds, and are stored as deltas. wall is the enclosing Beat's Wall.
func (c *Claim) append(dst []byte, wall int64) []byte {
	dst = append(dst, flag(c.Ask, claimWantsReplies)|flag(c.Floor != 0, claimHasFloor)|
		flag(len(c.Lags) > 0, claimHasLags)|flag(len(c.Answers) > 0, claimHasAnswers))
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
	bits := flags(r, claimWantsReplies|claimHasFloor|claimHasLags|claimHasAnswers)
	c := Claim{Ask: bits&claimWantsReplies != 0, Author: readOrigin(r), Moment: r.Varint()}
	c.Vouched = clock.TimeOf(wall + r.Varint())
	c.End = c.Vouched - clock.Time(r.Varint())
	c.Feature = r.Uvarint32()
	c.Newest = clock.TimeOf(wall + r.Varint())
	if bits&claimHasFloor != 0 {
		c.Floor = clock.TimeOf(c.Vouched.Millis() - r.Varint())
	}
	if bits&claimHasLags != 0 {
		for range r.Count(1 + codec.TimeSize) {
			c.Lags = append(c.Lags, clock.Row{Origin: readOrigin(r), Time: r.Time()})
		}
	}
	if bits&claimHasAnswers != 0 {
		for range r.Count(2) {
			c.Answers = append(c.Answers, Answer{To: readOrigin(r), Moment: r.Varint()})
		}
	}
	return c
}
