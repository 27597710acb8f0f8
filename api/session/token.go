// Package session encodes session tokens, which give a client read-your-writes and monotonic reads across locations. Suppose that
// a client writes in Paris and then reads in Tokyo. Paris replies with a token that holds a version vector of what the client has
// seen. The client sends it with the read, and Tokyo waits until it has those writes.
//
// The text of a token is opaque to applications. The Go and JavaScript clients read it to merge tokens:
//
//	base64url of
//	+---------+----------+-- per fabric --------------------------------+
//	| version | fabrics  | hash of the fabric | rows | origin time ...   |
//	| 1 byte  | uvarint  | 8 bytes            | uvarint each             |
//	+---------+----------+----------------------------------------------+
//
// A row is one entry of a version vector: a replica id (origin) and a timestamp. To stay short, a token omits stable rows, whose
// writes every location of the fabric already has. A location that was evicted from the fabric may lack even those writes, and not
// know of its eviction. So a token also has rows that such a location can never catch up with (EvictionRows).
//
// Up to eight fabrics have a section each; less recently used ones share one overflow section.
package session

import (
	"encoding/base64"
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
)

const (
	plainVersion  = 1 // the format in the package comment
	packedVersion = 2 // a denser format, in which a row takes about 3 bytes in place of 11
	maxFabrics    = 8
	maxPlainRows  = 256  // per section of a plain token
	maxPackedRows = 1024 // per section of a packed token
	maxTokenBytes = 16 << 10
	// maxShortRows is the most rows of a short token, about 400 characters. A longer token drops the rows that other rows imply.
	// If it is still long, it is packed.
	maxShortRows = 24
)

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

// Others holds a session's version vectors for the fabrics that the current request does not use. They are copied into the
// reply's token. The zero value is empty.
type Others struct{ sections []section }

// Empty reports whether the session has used no other fabric.
func (o Others) Empty() bool { return len(o.sections) == 0 }

// Parse reads the comma-separated tokens of a request to one fabric. own is what the session has seen of that fabric.
func Parse(text, tenant, name string) (own clock.Vector, others Others, err error) {
	all, err := parse(text)
	if err != nil {
		return nil, others, err
	}
	own, others.sections = split(all, fabricHash(tenant, name))
	return own, others, nil
}

// With returns o merged with a token that a location has issued, leaving out the named fabric.
func (o Others) With(token, tenant, name string) Others {
	if token == "" {
		return o
	}
	added, _ := parse(token) // a location issued it, so it is valid
	all := append([]section(nil), o.sections...)
	for _, item := range added {
		all = mergeSection(all, item)
	}
	_, o.sections = split(all, fabricHash(tenant, name))
	return o
}

// Floor returns the newest time among the rows that were dropped for lack of room, or 0. The token no longer says which writes up
// to that time the session has seen, so a location needs all of them, whichever fabric the request uses.
func (o Others) Floor() clock.Time {
	if last := len(o.sections) - 1; last >= 0 && o.sections[last].fabric == overflowFabric {
		return o.sections[last].rows.At(floorOrigin)
	}
	return 0
}

// Reply is the state of a session at the end of a request.
type Reply struct {
	Tenant, Name string // identify the fabric
	Fabric       *fabric.Fabric
	Seen         clock.Vector // what the session has seen of that fabric
	Others       Others
	Lost         bool // writes that the session had seen are gone, so even an empty token has to replace the client's
}

// Append appends the token of a reply, or nothing if the client can keep the one that it has.
func Append(dst []byte, r Reply) []byte {
	return AppendAt(dst, r, r.Fabric.Core(), func() member.Table {
		_, members := r.Fabric.Membership()
		return members
	})
}

// AppendAt is like Append, but reads the fabric's state from core and membership instead of Reply.Fabric. The simulator uses it.
func AppendAt(dst []byte, r Reply, core *fabric.Core, membership func() member.Table) []byte {
	var sectionsBuf [maxFabrics + 1]section
	rows := appendUnstable(nil, core.Stable(), r.Seen)
	if len(rows) > maxShortRows {
		frontier := core.Frontier(r.Seen) // the heads of the causal history, which imply all other rows
		rows = appendUnstable(rows[:0], core.Stable(), frontier)
	}
	// An eviction can make rows stable, because the evicted location no longer counts. Read the membership after core.Stable, so
	// that it includes every such eviction.
	members := membership()
	hasFormerMembers := len(members.Closed()) > 0
	if hasFormerMembers && len(r.Seen) > 0 {
		rows = rows.Max(EvictionRows(members))
	}
	all := append(sectionsBuf[:0], r.Others.sections...)
	if len(rows) > 0 {
		all = append(all, section{fabricHash(r.Tenant, r.Name), rows})
	}
	if len(all) == 0 && !r.Lost {
		return dst
	}
	if isLong(all) {
		return appendToken(dst, packedVersion, all)
	}
	return appendToken(dst, plainVersion, all)
}

// Token encodes a version vector of one fabric.
func Token(tenant, name string, rows clock.Vector) string {
	all := []section{{fabricHash(tenant, name), rows}}
	if isLong(all) {
		return string(appendToken(nil, packedVersion, all))
	}
	return string(appendToken(nil, plainVersion, all))
}

// appendUnstable appends the rows of seen that are ahead of stable, and that some location may therefore lack.
func appendUnstable(dst, stable, seen clock.Vector) clock.Vector {
	for i, r := range seen {
		if r.Time > stable.At(r.Origin) {
			dst = append(slices.Grow(dst, len(seen)-i), r)
		}
	}
	return dst
}

func isLong(all []section) bool {
	rows := 0
	for i := range all {
		rows += len(all[i].rows)
	}
	return rows > maxShortRows
}

// appendToken appends the text of a token: its version, the number of sections, and each section's fabric and rows.
func appendToken(dst []byte, version byte, all []section) []byte {
	var buf [320]byte
	if version == packedVersion {
		all = limitRows(all, maxPackedRows)
	} else {
		all = limitRows(all, maxPlainRows)
	}
	raw := binary.AppendUvarint(append(buf[:0], version), uint64(len(all)))
	for _, t := range all {
		raw = binary.BigEndian.AppendUint64(raw, t.fabric)
		if version == packedVersion {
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

// parse reads comma-separated tokens and merges them. Tokens are untrusted input, so their number and size are limited.
func parse(text string) ([]section, error) {
	if n := strings.Count(text, ",") + 1; n > maxTokens {
		return nil, errcode.Fail(errcode.BadParameter, "Selvedge-Session: %d tokens, at most %d are allowed", n, maxTokens)
	}
	var out []section
	for token := range strings.SplitSeq(text, ",") {
		sections, err := parseToken(strings.TrimSpace(token))
		if err != nil {
			return nil, err
		}
		if out == nil {
			out = sections[:0] // merging never writes ahead of what it reads
		}
		for _, item := range sections {
			out = mergeSection(out, item)
		}
	}
	return out, nil
}

// mergeSection merges item into the section of the same fabric, or appends it if there is none.
func mergeSection(all []section, item section) []section {
	for i := range all {
		if all[i].fabric == item.fabric {
			all[i].rows = all[i].rows.Max(item.rows)
			return all
		}
	}
	return append(all, item)
}

// maxTokens limits the tokens in one request. A client that made concurrent calls holds several, none of which covers the others.
const maxTokens = 256

func parseToken(text string) ([]section, error) {
	bad := func(reason string) ([]section, error) {
		return nil, errcode.Fail(errcode.BadParameter, "Selvedge-Session: %s; send the token exactly as it was received", reason)
	}
	if len(text) > maxTokenBytes {
		return bad("too long")
	}
	var buf [128]byte
	raw, err := base64.RawURLEncoding.AppendDecode(buf[:0], []byte(text))
	if err != nil {
		return bad("not base64url")
	}
	if len(raw) < 2 || raw[0] != plainVersion && raw[0] != packedVersion {
		return bad("unknown version")
	}
	r := codec.NewReader("session token", raw[1:])
	count := r.Uvarint()
	if count > maxFabrics+1 {
		return bad("too many fabrics")
	}
	out := make([]section, count)
	for i := range out {
		out[i].fabric = bits.ReverseBytes64(r.Uint64()) // written high byte first
		if raw[0] == packedVersion {
			out[i].rows = r.Vector()
		} else {
			out[i].rows = readPlainRows(&r)
		}
		if len(out[i].rows) > maxPackedRows {
			return bad("too many rows")
		}
	}
	if r.Done() != nil {
		return bad("malformed or cut short")
	}
	return out, nil
}

// readPlainRows reads the rows of a section of version 1.
func readPlainRows(r *codec.Reader) (rows clock.Vector) {
	const minRowBytes = 2
	n := r.Count(minRowBytes)
	if n > maxPlainRows {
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
