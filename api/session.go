package api

import (
	"encoding/base64"
	"encoding/binary"
	"math/bits"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
)

const (
	sessionVersion    = 1
	sessionPacked     = 2 // the version in which a row takes about 3 bytes in place of 11
	sessionFabrics    = 8
	sessionRowsMost   = 256  // of a section of version 1
	sessionRowsPacked = 1024 // of a packed one
	sessionTextMost   = 16 << 10
	// sessionRowsPlain is how many rows a token has before it names only what nothing else had seen, and before it is packed: about 400 characters.
	sessionRowsPlain = 24
)

// PackedSessionsLevel is the feature level since which a location reads packed session tokens.
const PackedSessionsLevel = 16

// section is what a session has seen of one fabric.
type section struct {
	fabric uint64
	rows   clock.Vector
}

// fabricHash names a fabric in tokens (FNV-1a of tenant, slash and name).
func fabricHash(tenant, name string) uint64 {
	const offset, prime = 14695981039346656037, 1099511628211
	h := uint64(offset)
	for i := range len(tenant) {
		h = (h ^ uint64(tenant[i])) * prime
	}
	h = (h ^ '/') * prime
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * prime
	}
	return h
}

// LostSeen names the locations that were closed out with writes that the session had seen and no other location has. It
// is for the reply that carries the new token, which leaves those writes out, so that the session is told once.
func (c *Call) LostSeen() []string { return c.lost }

// AppendSession appends the token of a call's reply, nothing when there is
// nothing to remember and nothing of the request's token to be forgotten.
func (s *Service) AppendSession(dst []byte, c *Call) []byte {
	if c.Fabric == nil {
		return dst
	}
	var rowsBuf [sessionRowsPlain + 1]clock.Row
	var sectionsBuf [sessionFabrics + 1]section
	rows := appendUnstable(rowsBuf[:0], c, c.seen)
	if len(rows) > sessionRowsPlain {
		rows = appendUnstable(rows[:0], c, fabric.Frontier(c.Fabric.Core(), c.seen))
	}
	all := append(sectionsBuf[:0], c.tokens...)
	if len(rows) > 0 {
		all = append(all, section{fabricHash(c.Tenant, c.FabricName), rows})
	}
	if len(all) == 0 && len(c.lost) == 0 {
		return dst
	}
	if long(all) && readsPacked(s) {
		return appendToken(dst, sessionPacked, all)
	}
	return appendToken(dst, sessionVersion, all)
}

// SessionToken is the token of a session that has seen some entries of one fabric, on a planet whose locations all run this version.
func SessionToken(tenant, name string, rows clock.Vector) string {
	all := []section{{fabricHash(tenant, name), rows}}
	if long(all) {
		return string(appendToken(nil, sessionPacked, all))
	}
	return string(appendToken(nil, sessionVersion, all))
}

func long(all []section) bool {
	rows := 0
	for i := range all {
		rows += len(all[i].rows)
	}
	return rows > sessionRowsPlain
}

// readsPacked tells whether every location reads packed tokens: a client may take its token to any of them.
func readsPacked(s *Service) bool {
	system, err := s.planet.Fabric(s.access.Home(), SystemFabric)
	return err == nil && fabric.AllKnow(system, PackedSessionsLevel)
}

// appendUnstable appends the rows of what was seen that some location may lack.
func appendUnstable(dst clock.Vector, c *Call, seen clock.Vector) clock.Vector {
	stable := c.Fabric.Core().Stable()
	for _, r := range seen {
		if r.Time > stable.At(r.Origin) {
			dst = append(dst, r)
		}
	}
	return dst
}

// appendToken appends the text of a token: its version, the number of sections, and of each the fabric and the rows.
func appendToken(dst []byte, version byte, all []section) []byte {
	var buf [320]byte
	if version == sessionPacked {
		all = limitRows(all, sessionRowsPacked)
	} else {
		all = limitRows(all, sessionRowsMost)
	}
	raw := binary.AppendUvarint(append(buf[:0], version), uint64(len(all)))
	for _, t := range all {
		raw = binary.BigEndian.AppendUint64(raw, t.fabric)
		if version == sessionPacked {
			raw = codec.AppendVector(raw, t.rows)
			continue
		}
		raw = binary.AppendUvarint(raw, uint64(len(t.rows)))
		for _, r := range t.rows {
			raw = binary.AppendUvarint(binary.AppendUvarint(raw, uint64(r.Origin)), uint64(r.Time))
		}
	}
	return base64.RawURLEncoding.AppendEncode(dst, raw)
}

// parseSession reads a token; what it accepts is bounded, as anybody can make
// one up.
func parseSession(text string) ([]section, error) {
	tokens := strings.Split(text, ",")
	if len(tokens) > sessionTokensMost {
		return nil, Fail(BadParameter, "Selvedge-Session: %d tokens, at most %d are counted", len(tokens), sessionTokensMost)
	}
	var out []section
	for _, token := range tokens {
		sections, err := parseToken(strings.TrimSpace(token))
		if err != nil {
			return nil, err
		}
		for _, one := range sections {
			out = mergeSection(out, one)
		}
	}
	return out, nil
}

// mergeSection adds what was seen of a fabric to the sections of others.
func mergeSection(all []section, one section) []section {
	for i := range all {
		if all[i].fabric == one.fabric {
			all[i].rows = all[i].rows.Max(one.rows)
			return all
		}
	}
	return append(all, one)
}

// sessionTokensMost is how many tokens one request may carry: a client that ran calls at once holds several, none of
// which covers the others.
const sessionTokensMost = 16

func parseToken(text string) ([]section, error) {
	bad := func(why string) ([]section, error) {
		return nil, Fail(BadParameter, "Selvedge-Session: %s; send a token as it was answered", why)
	}
	if len(text) > sessionTextMost {
		return bad("too long")
	}
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return bad("not base64url")
	}
	if len(raw) < 2 || raw[0] != sessionVersion && raw[0] != sessionPacked {
		return bad("unknown version")
	}
	r := codec.NewReader("session token", raw[1:])
	count := r.Uvarint()
	if count > sessionFabrics+1 {
		return bad("too many fabrics")
	}
	out := make([]section, count)
	for i := range out {
		out[i].fabric = bits.ReverseBytes64(r.Uint64()) // written high byte first
		if raw[0] == sessionPacked {
			out[i].rows = r.Vector()
		} else {
			out[i].rows = plainRows(&r)
		}
		if len(out[i].rows) > sessionRowsPacked {
			return bad("too many rows")
		}
	}
	if r.Done() != nil {
		return bad("malformed or cut short")
	}
	return out, nil
}

// plainRows reads the rows of a section of version 1.
func plainRows(r *codec.Reader) (rows clock.Vector) {
	n := r.Count(2)
	if n > sessionRowsMost {
		r.Fail("too many rows")
		return nil
	}
	for range n {
		origin, at := r.Uvarint32(), r.Uvarint()
		if origin == 0 {
			r.Fail("bad origin")
		}
		rows.Raise(clock.Origin(origin), clock.Time(at))
	}
	return rows
}
