// Package regioncall is the wire format of RPCs to a region. A region holds the rows of a fabric (its parent) that only certain
// locations (its members) may store, such as those of EU customers. Other locations must call a member to use these rows. The same
// messages travel between the machines of one location.
//
// A message is one line of JSON, followed by the body as it is. Readers ignore unknown JSON fields. An errcode.Error
// arrives with all its details, but without its cause.
package regioncall

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// Request is a call of a method in a region. System and Parent are the caller's version vectors of the system fabric, which lists
// users and fabrics, and of the region's parent. They tell the receiving location what it must catch up with.
type Request struct {
	Tenant, Fabric, Region string
	Method                 string
	From                   string        // the calling location
	At                     string        `json:",omitempty"` // the location that must answer; empty for any member
	System, Parent         clock.Vector  `json:",omitempty"`
	Timeout                time.Duration `json:",omitempty"`
	Body                   []byte        `json:"-"`
}

// Declined is the error of a call that has certainly not run, so another member may be asked.
type Declined string

func (d Declined) Error() string { return string(d) }

type reply struct {
	Declined Declined `json:",omitempty"`
	Failure  *failure `json:",omitempty"`
}

// failure is the wire form of an errcode.Error. It shadows the details Present and Function, whose type encoding/json cannot handle,
// and adds the help text.
type failure struct {
	errcode.Error
	Present, Function json.RawMessage
	Help              string `json:"errorHelp"`
}

// Encode returns the message of a request.
func (r Request) Encode() []byte { return encode(r, r.Body) }

// Decode reads a request, whose body then shares the memory of the message.
func Decode(message []byte) (r Request, err error) {
	body, err := decode(message, &r)
	r.Body = body
	return r, err
}

// EncodeReply returns the message for the result of a call.
func EncodeReply(body []byte, err error) []byte {
	var r reply
	if err == nil || errors.As(err, &r.Declined) {
		return encode(r, body)
	}
	e := errcode.From(err)
	var envelope struct{ ErrorHelp string }
	_ = json.Unmarshal(e.AppendJSON(nil), &envelope) // the error is still useful without its help text
	r.Failure = &failure{*e, json.RawMessage(e.Present.String()), json.RawMessage(e.Function.String()), envelope.ErrorHelp}
	return encode(r, nil)
}

// DecodeReply returns the result of a call.
func DecodeReply(message []byte) ([]byte, error) {
	var r reply
	body, err := decode(message, &r)
	switch {
	case err != nil:
		return nil, err
	case r.Declined != "":
		return nil, r.Declined
	case r.Failure == nil:
		return body, nil
	}
	e := r.Failure.WithHelp(r.Failure.Help)
	e.Present, _ = value.Parse(r.Failure.Present, value.DefaultLimits) // a detail that cannot be read stays null
	e.Function, _ = value.Parse(r.Failure.Function, value.DefaultLimits)
	return nil, e
}

func encode(head any, body []byte) []byte {
	line, _ := json.Marshal(head) // the receiver reports an empty line
	return slices.Concat(line, []byte{'\n'}, body)
}

func decode(message []byte, head any) ([]byte, error) {
	line, body, _ := bytes.Cut(message, []byte{'\n'})
	return body, json.Unmarshal(line, head)
}
