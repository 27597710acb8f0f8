// Package multiplex carries many small HTTP requests, called parts, over one connection. The server passes each part to an ordinary
// http.Handler, and sends the replies as they finish. docs/reference/multiplexing.md specifies the frames.
package multiplex

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"net/http"
	"strings"
)

const (
	// Protocol is the value of the Upgrade header that turns a connection into a stream of frames.
	Protocol = "selvedge-multiplex.1"
	// MediaType marks a request or reply whose body consists of frames, for clients that cannot upgrade a connection.
	MediaType = "application/vnd.selvedge.multiplex.1"

	maxParts        = 256 // the parts that may run at once on a connection
	maxRequestBytes = 32 << 10
	chunkBytes      = 32 << 10 // a long reply is split into chunks of this size, so that other replies can interleave
	maxReplyBytes   = chunkBytes + math.MaxUint16
	maxPostBytes    = 256 << 10
	prefixBytes     = 9 // length, id and kind
)

type kind byte

const (
	kindRequest kind = iota + 1
	kindCancel
	kindReply   // ends a part, with the fields and the rest of the body
	kindChunk   // a piece of the body, before the reply
	kindRefused // the part has not run
	kindReset   // the part may have run, and its reply broke off
	kindGoAway  // the server will refuse further parts
	kindPing    // the server echoes it
)

// Field numbers an element of the request line, the status or a header. Other headers, such as Authorization, Host and
// Origin, have no number, so a part cannot forge them.
type Field byte

// The numbers are part of the protocol.
const (
	Method Field = iota + 1
	Target       // the path below /_api, with the query string
	Status
	Session
	IdempotencyKey
	Deadline
	Durability
	Consistency
	Transaction
	Region
	IfMatch
	SessionLost
	Etag
	Location
	RetryAfter
	fieldCount
)

var headerNames = [fieldCount]string{
	Session: "Selvedge-Session", IdempotencyKey: "Idempotency-Key", Deadline: "Selvedge-Deadline", Durability: "Selvedge-Durability",
	Consistency: "Selvedge-Consistency", Transaction: "X-Gdn-Trxid", Region: "Selvedge-Region", IfMatch: "If-Match",
	SessionLost: "Selvedge-Session-Lost", Etag: "Etag", Location: "Location", RetryAfter: "Retry-After",
}

var replyHeaders = [...]Field{Session, SessionLost, Etag, Location, RetryAfter}

// Fields is the head of a request or reply. An empty field is absent.
type Fields [fieldCount]string

// Header returns the fields that are headers, or nil if there are none.
func (f *Fields) Header() (header http.Header) {
	for field := Session; field < fieldCount; field++ {
		if f[field] == "" {
			continue
		}
		if header == nil {
			header = http.Header{}
		}
		header[headerNames[field]] = []string{f[field]}
	}
	return header
}

// size is the length of the encoded fields with their terminator.
func (f *Fields) size() int {
	n := 1
	for i := range f {
		if f[i] != "" {
			n += 3 + len(f[i]) // number u8, length u16, text
		}
	}
	return n
}

var errMalformed = errors.New("malformed frame on a multiplexed connection")

type frame struct {
	id      uint32
	kind    kind
	payload []byte
}

// appendFrame encodes a frame, with fields before its payload unless they are nil. The caller checks the size.
func appendFrame(dst []byte, f frame, fields *Fields) []byte {
	start := len(dst)
	dst = append(binary.BigEndian.AppendUint32(append(dst, 0, 0, 0, 0), f.id), byte(f.kind))
	if fields != nil {
		for i := range fields {
			if text := fields[i]; text != "" {
				dst = append(binary.BigEndian.AppendUint16(append(dst, byte(i)), uint16(len(text))), text...)
			}
		}
		dst = append(dst, 0)
	}
	dst = append(dst, f.payload...)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-prefixBytes))
	return dst
}

// readFrame returns a frame whose payload belongs to the caller. The error is io.EOF only between frames.
func readFrame(r *bufio.Reader, limit uint32) (frame, error) {
	prefix, err := r.Peek(prefixBytes)
	if len(prefix) > 0 && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return frame{}, err
	}
	length := binary.BigEndian.Uint32(prefix)
	if length > limit {
		return frame{}, errMalformed
	}
	f := frame{id: binary.BigEndian.Uint32(prefix[4:]), kind: kind(prefix[8]), payload: make([]byte, length)}
	_, _ = r.Discard(prefixBytes) // they are buffered
	if _, err = io.ReadFull(r, f.payload); errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return f, err
}

// parse reads the fields at the start of a payload, which must be in ascending order, and returns the body after them.
func (f *Fields) parse(payload []byte) (body []byte, ok bool) {
	end := 0
	for last := byte(0); end+3 <= len(payload) && payload[end] > last && Field(payload[end]) < fieldCount; {
		last = payload[end]
		end += 3 + int(binary.BigEndian.Uint16(payload[end+1:]))
	}
	if end >= len(payload) || payload[end] != 0 {
		return nil, false
	}
	for head := string(payload[:end]); head != ""; {
		next := 3 + int(head[1])<<8 + int(head[2])
		text := head[3:next]
		if !validValue(text) {
			return nil, false
		}
		f[head[0]], head = text, head[next:]
	}
	return payload[end+1:], true
}

// validValue reports whether HTTP would carry a value unchanged, because a part may be forwarded or repeated that way.
func validValue(text string) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] == 0x7f {
			return false
		}
	}
	return text != "" && text[0] != ' ' && text[len(text)-1] != ' '
}

// Eligible reports whether a request for an escaped path below /_api can be a part. Administration, feeds and long polls cannot.
func Eligible(method, path string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete:
	default:
		return false
	}
	path, rooted := strings.CutPrefix(path, "/")
	service, path, _ := strings.Cut(path, "/")
	name, rest, _ := strings.Cut(path, "/")
	if !rooted || name == "" {
		return rooted && service == "cursor" && path == ""
	}
	switch service {
	case "document", "cursor":
		return !strings.Contains(rest, "/")
	case "kv":
		return rest == "value" || rest == "values" || strings.HasPrefix(rest, "value/")
	case "restql":
		return (name == "execute" || name == "fetch") && rest != "" && !strings.Contains(rest, "/")
	case "functions":
		return rest == "call"
	case "streams":
		return rest == "messages" && method == http.MethodPost
	}
	return service == "batch" && path == "atomic"
}
