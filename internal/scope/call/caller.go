package call

import "github.com/selvedge-db/selvedge/access"

// Caller is what a scope needs to know of a request that began elsewhere. Its rights are looked up where it arrives.
type Caller struct {
	Identity                 access.Identity
	Session, Consistency     string
	Idempotency              string
	Via                      string // a further location through which the reply passes
	Unrestricted, InFunction bool
	MQTT                     bool  // the topic patterns of its roles apply
	MigratedAt               int64 // see fabric.Fabric.MigratedAt; the receiver must have that switch

	// Only a Continuation sets these.
	continues bool
	copies    int
}

// Continues reports whether the caller comes from a Continuation, and how many copies its writes need. Such a caller has been admitted
// where it began. It arrives without rights, and may read the parent and the other shards.
func (c *Caller) Continues() (copies int, ok bool) { return c.copies, c.continues }

// Encode returns the caller as gob, for a request in JSON.
func (c Caller) Encode() []byte {
	body, _ := Gob[Caller]().Encode(c) // strings and booleans always encode
	return body
}

// DecodeCaller is the inverse of Caller.Encode.
func DecodeCaller(body []byte) (*Caller, error) {
	c, err := Gob[Caller]().Decode(body)
	return &c, err
}

// Continuation is the form in which functions and queues send their Caller, as JSON.
type Continuation struct {
	Identity             access.Identity
	Session, Consistency string
	Copies               int
	// ReplyVia is the location through which the reply passes. It is empty if the reply has no rows.
	ReplyVia   string
	MigratedAt int64 `json:",omitempty"`
}

// Caller returns the caller. It is nil for nil.
func (k *Continuation) Caller() *Caller {
	if k == nil {
		return nil
	}
	return &Caller{Identity: k.Identity, Session: k.Session, Consistency: k.Consistency, Via: k.ReplyVia, MigratedAt: k.MigratedAt, continues: true, copies: k.Copies}
}
