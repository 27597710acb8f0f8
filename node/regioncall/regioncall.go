// Package regioncall is the wire format of RPCs to a region. A region holds the rows of a fabric (its parent) that only certain
// locations (its members) may store, such as those of EU customers. Other locations must call a member to use these rows. The same
// messages travel between the machines of one location.
//
// A message is one line of JSON, followed by the body as it is. Readers ignore unknown JSON fields. An errcode.Error
// arrives with all its details, but without its cause.
//
// A request has a binary head instead, unless it is from 0.4.0: the byte 1, and the fields of Request in their order.
// The reply to such a request may then report success with the byte 1 and a version vector.
//
// If a request has a locationroute.MessageGuard, and its code has published, the byte 2 precedes the reply.
package regioncall

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/value"
)

// Request is a call of a method in a region. System and Parent are the caller's version vectors of the system fabric, which lists
// users and fabrics, and of the region's parent. They tell the receiving location what it must catch up with.
type Request struct {
	Tenant, Fabric, Region string
	Method                 string
	From                   string        // the calling location
	At                     string        `json:",omitempty"` // the location that must answer; empty for any member
	Key                    string        `json:",omitempty"` // the idempotency key, which a follower tells its leader; from there on, the message guard
	System, Parent         clock.Vector  `json:",omitempty"`
	Seen                   clock.Vector  `json:",omitempty"` // of the region; the receiver must have it first
	Timeout                time.Duration `json:",omitempty"`
	Body                   []byte        `json:"-"`

	binary bool // it arrived with a binary head
}

// Declined is the error of a call that has certainly not run, so another member may be asked.
type Declined = locationroute.Declined

type reply struct {
	Seen     clock.Vector `json:",omitempty"`
	Declined Declined     `json:",omitempty"`
	Failure  *failure     `json:",omitempty"`
}

// failure is the wire form of an errcode.Error. It shadows the details Present and Function, whose type encoding/json cannot handle,
// and adds the help text.
type failure struct {
	errcode.Error
	Present, Function json.RawMessage
	Help              string `json:"errorHelp"`
}

const (
	binaryHead  = 1
	successHead = "{}\n" // of a reply
)

// HeadBytes is room for the usual binary head.
const HeadBytes = 256

// Encode returns the message of a request, with a binary head.
func (r Request) Encode() []byte {
	var room [HeadBytes]byte
	return slices.Concat(r.AppendHead(room[:0]), r.Body)
}

// AppendHead appends the binary head, which the body must follow.
func (r *Request) AppendHead(head []byte) []byte {
	head = append(head, binaryHead)
	for _, name := range [...]string{r.Tenant, r.Fabric, r.Region, r.Method, r.From, r.At, r.Key} {
		head = codec.AppendBytes(head, name)
	}
	head = codec.AppendVector(head, r.System)
	head = codec.AppendVector(head, r.Parent)
	head = codec.AppendVector(head, r.Seen)
	return codec.AppendVarint(head, int64(r.Timeout))
}

// Decode reads a request, whose body then shares the memory of the message.
func Decode(message []byte) (r Request, err error) {
	if len(message) == 0 || message[0] != binaryHead {
		return decodeJSON(message)
	}
	in := codec.NewReader("call to a region", message[1:])
	for _, name := range [...]*string{&r.Tenant, &r.Fabric, &r.Region, &r.Method, &r.From, &r.At, &r.Key} {
		*name = in.String()
	}
	r.System = in.Vector()
	r.Parent = in.Vector()
	r.Seen = in.Vector()
	r.Timeout = time.Duration(in.Varint())
	r.Body = in.Rest()
	r.binary = true
	return r, in.Err()
}

func decodeJSON(message []byte) (r Request, err error) {
	body, err := decode(message, &r)
	r.Body = body
	return r, err
}

// RequestCodec is Request.Encode and Decode.
func RequestCodec() rpc.Codec[Request] {
	return rpc.Codec[Request]{Encode: func(r Request) ([]byte, error) { return r.Encode(), nil }, Decode: Decode}
}

// Result is the reply of a call whose errors keep their codes.
type Result[T any] struct {
	Value T
	Err   error
}

// ResultCodec is EncodeReply and DecodeReply around the codec of a value.
func ResultCodec[T any](inner rpc.Codec[T]) rpc.Codec[Result[T]] {
	return rpc.Codec[Result[T]]{
		Encode: func(r Result[T]) ([]byte, error) {
			if r.Err != nil {
				return EncodeReply(nil, r.Err), nil
			}
			return EncodeReply(inner.Marshal(r.Value)), nil
		},
		Decode: func(message []byte) (r Result[T], err error) {
			if message, r.Err = DecodeReply(message); r.Err == nil {
				r.Value, err = inner.Unmarshal(message)
			}
			return r, err
		},
	}
}

// EncodeReply returns the message for the result of a call.
func EncodeReply(body []byte, err error) []byte { return Request{}.EncodeReplySeen(body, nil, err) }

// EncodeReplySeen is EncodeReply with the region's version vector after the call.
func (r Request) EncodeReplySeen(body []byte, seen clock.Vector, err error) []byte {
	switch {
	case err == nil && len(seen) == 0:
		return slices.Concat([]byte(successHead), body)
	case err == nil && r.binary:
		var room [128]byte
		return slices.Concat(codec.AppendVector(append(room[:0], binaryHead), seen), body)
	}
	return encodeJSONReply(body, seen, err)
}

func encodeJSONReply(body []byte, seen clock.Vector, err error) []byte {
	r := reply{Seen: seen}
	if err == nil || errors.As(err, &r.Declined) {
		return encode(r, body)
	}
	e := errcode.From(err)
	var envelope struct{ ErrorHelp string }
	_ = json.Unmarshal(e.AppendJSON(nil), &envelope) // the error is still useful without its help text
	r.Failure = &failure{*e, json.RawMessage(e.Present.String()), json.RawMessage(e.Function.String()), envelope.ErrorHelp}
	return encode(r, nil)
}

const publishedMark = 2

// WithGuardReport adds to a reply what the guard of its request, which may be nil, has recorded.
func WithGuardReport(reply []byte, guard *locationroute.MessageGuard) []byte {
	if !guard.Published() {
		return reply
	}
	return slices.Concat([]byte{publishedMark}, reply)
}

// CutGuardReport passes such a report to the guard of ctx, and returns the rest of the reply.
func CutGuardReport(ctx context.Context, reply []byte) []byte {
	if len(reply) == 0 || reply[0] != publishedMark {
		return reply
	}
	locationroute.GuardOf(ctx).MarkPublished()
	return reply[1:]
}

// DecodeReply returns the result of a call.
func DecodeReply(message []byte) ([]byte, error) {
	body, _, err := DecodeReplySeen(message)
	return body, err
}

// DecodeReplySeen also returns the version vector of EncodeReplySeen. Older versions send none.
func DecodeReplySeen(message []byte) (body []byte, seen clock.Vector, err error) {
	if body, ok := bytes.CutPrefix(message, []byte(successHead)); ok {
		return body, nil, nil
	}
	if len(message) > 0 && message[0] == binaryHead {
		in := codec.NewReader("reply of a region", message[1:])
		seen = in.Vector()
		body = in.Rest()
		return body, seen, in.Err()
	}
	var r reply
	body, err = decode(message, &r)
	switch {
	case err != nil:
		return nil, nil, err
	case r.Declined != "":
		return nil, r.Seen, r.Declined
	case r.Failure == nil:
		return body, r.Seen, nil
	}
	e := r.Failure.WithHelp(r.Failure.Help)
	e.Present, _ = value.Parse(r.Failure.Present, value.DefaultLimits) // a detail that cannot be read stays null
	e.Function, _ = value.Parse(r.Failure.Function, value.DefaultLimits)
	return nil, r.Seen, e
}

func encode(head any, body []byte) []byte {
	line, _ := json.Marshal(head) // the receiver reports an empty line
	return slices.Concat(line, []byte{'\n'}, body)
}

func decode(message []byte, head any) ([]byte, error) {
	line, body, _ := bytes.Cut(message, []byte{'\n'})
	return body, json.Unmarshal(line, head)
}
