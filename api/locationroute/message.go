package locationroute

import (
	"bytes"
	"encoding/gob"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/errcode"
)

// Method is the name of the RPC between locations that carries a forwarded request. Earlier versions refuse it as unknown.
const Method = "forward"

// Limits of bodies in bytes. Both ends keep a body in memory whole.
const (
	MaxRequest = 16 << 20
	MaxReply   = 32 << 20 // large enough for one batch of a query cursor
)

// Request is an HTTP request as the client sent it. A location that lacks the data, for example because it is still copying the
// fabric, forwards the request to a holder: a location with a complete copy.
type Request struct {
	Method, Target string
	Host, Remote   string // the Host header, and the client's address
	Header         map[string][]string
	Body           []byte
	ReadOnly       bool // it changes nothing, so a second holder may run it again

	// Command is an encoded command in place of the HTTP request. The Body of the Reply is then its encoded result.
	Command []byte

	// Region is the geo-partition in which the request must run, such as the rows that only EU locations store. If empty, the receiver chooses.
	Region string
	// Redirect is Region if the client has not named it, so that the request may read other regions.
	Redirect string
	// MigratedAt is the time of the last switch with a migration that the sender has.
	MigratedAt int64
	// The receiver sets these from the authenticated identity of its peer.
	From     string // the sending location
	Outsider bool   // that location does not store the region
}

// Reply is the answer of the holder that ran the request.
type Reply struct {
	Status int // for a command, 0 unless it has failed
	Header map[string][]string
	Body   []byte
	Seen   clock.Vector // the version vector of what the request has read and written
	Lease  string       // the id of the cursor or transaction that the request has opened

	declined Declined // travels in place of the reply
}

const (
	// StatusInDoubt stands for every reply after which the request may still commit, so that the reply's vector may lack its writes.
	StatusInDoubt  = 504
	minErrorStatus = 400
)

// effectiveStatus returns Status or StatusInDoubt. It searches the body, because a bulk write reports the errors of its items in a success.
// A document that resembles an error only keeps its key pending for longer.
func (r *Reply) effectiveStatus() int {
	for _, sign := range [...]string{`"inDoubt":true`, `"` + string(errcode.DeadlineExceeded) + `"`} {
		if bytes.Contains(r.Body, []byte(sign)) {
			return StatusInDoubt
		}
	}
	if bytes.Contains(r.Body, []byte(`"undecided":`)) && bytes.Contains(r.Body, []byte(`"created":`)) { // the counts of an import
		return StatusInDoubt
	}
	return r.Status
}

// ReplyStatus is MemberCall.StatusOf for the replies to Regions.Send. It returns 0 for other methods.
func ReplyStatus(method string, message []byte) int {
	if method != requestCall.Method {
		return 0
	}
	var reply Reply
	if decode(message, &reply) != nil {
		return StatusInDoubt
	}
	return reply.effectiveStatus()
}

// Decline says that the request has not run, so that the sender asks another location. An empty reason means that it has run.
func (r *Reply) Decline(reason Declined) { r.declined = reason }

// Err returns the reason of Decline, or nil. A nil reply stands for ErrMoving.
func (r *Reply) Err() error {
	switch {
	case r == nil:
		return ErrMoving
	case r.declined != "":
		return r.declined
	}
	return nil
}

// HolderCall is what a holder receives.
type HolderCall struct {
	Fabric  string       // the fabric's id
	Request *Request     // nil for a probe of whether the holder would serve
	Seen    clock.Vector // the holder must have applied the fabric up to this vector
	System  clock.Vector // likewise for the system fabric, so that the holder knows of changes to users and rights
}

// Messages are in gob, which keeps text that is not UTF-8 and skips fields that a later version adds.

func encode(message any) ([]byte, error) {
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(message)
	return b.Bytes(), err
}

func decode(data []byte, message any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(message)
}
