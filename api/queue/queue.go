// Package queue runs the writes and calls that a device has queued while it was offline: in order, and each once.
//
// The location that gets a request coordinates it (coordinator.go). It authorises each entry, and sends it to the executor of its scope,
// the one member that the entry's pin names there (pin.go). The executor commits the entry together with its outcome (executor.go,
// records.go). docs/internals/offline.md has the reasons.
package queue

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"regexp"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// The limits of a request.
const (
	MaxEntries = 1000
	MaxSeq     = 1<<53 - 1
)

// Request is the start of a device's queue.
type Request struct {
	Device, Pin  string
	Acknowledged int64 // the device has stored the outcomes up to this sequence number
	Entries      []Entry
}

// Entry is an atomic batch, or the call of a function.
type Entry struct {
	Seq    int64
	Writes []Write
	Call   string
	Event  []byte
	Region string // in place of the header Selvedge-Region
	Cancel bool   // refuses the entry with this number, unless it has an outcome
	Upload bool   // attaches a file whose content the device can upload again

	Text      []byte `json:"-"` // the entry as the device has sent it
	Malformed error  `json:"-"` // why the gateway could not decode it
}

// Write is an operation of a batch.
type Write struct {
	api.Operation
	Base         value.Value // what the device saw of the document; null if it has not seen it
	Unconfirmed  value.Value // has the members of Base that pending writes have set, which may have been refused
	GeneratedKey bool        // the device, and not the application, has chosen the key
}

// Reply has the outcomes of a prefix of the entries.
type Reply struct {
	Pin      string   // for entries that the device has not sent yet
	Caller   string   // identifies the owner of the queue
	Fabric   string   // identifies the fabric across installations
	URLs     []string // of the locations; only in the reply to a request without a pin
	Subject  string   // its name; empty for an API key, and for a ticket that names no user
	ReadOnly bool     // this location takes no writes now, so the device should get its pin from another
	Outcomes []Outcome
}

// Outcome is the final answer to an entry.
type Outcome struct {
	Seq  int64
	Code api.Code // of a refusal
	Text []byte   // the result or the error in JSON; nil if the result was not kept
}

// AppendJSON appends the outcome as a device gets it.
func (o *Outcome) AppendJSON(dst []byte) []byte {
	dst = strconv.AppendInt(append(dst, `{"seq":`...), o.Seq, 10)
	switch {
	case o.Code != "":
		dst = append(dst, `,"error":`...)
	case o.Text == nil:
		dst = append(dst, `,"result":null,"resultDropped":true`...)
	default:
		dst = append(dst, `,"result":`...)
	}
	return append(append(dst, o.Text...), '}')
}

func refusal(seq int64, err error) Outcome {
	e := api.AsError(err)
	return Outcome{Seq: seq, Code: e.Code, Text: e.AppendJSON(nil)}
}

// isFinal reports whether an error refuses the entry, and not only this attempt.
func isFinal(err error) bool {
	e := api.AsError(err)
	switch e.Code {
	case errcode.FunctionError, api.NotAvailable: // a function may choose any status
		return true
	case api.Unauthorized, api.WriteConflict, api.UpgradeNeeded, api.QueryKilled:
		return false
	}
	return !e.Undecided() && !e.InDoubt && e.Status != http.StatusTooManyRequests && e.Status < http.StatusInternalServerError
}

// Run runs the entries that have no outcome yet. If the first cannot be decided, it fails, and the device must repeat the request.
func Run(ctx context.Context, r *api.Request, in *Request) (Reply, error) {
	s, c := r.Service(), r.Call
	if err := in.check(c); err != nil {
		return Reply{}, err
	}
	readOnly := c.Fabric.WritesRefused() != nil // a device needs the reply before it reads, too
	if err := reserved.Ensure(ctx, c.Fabric, reserved.Devices); err != nil && (!readOnly || len(in.Entries) > 0) {
		return Reply{}, err
	}
	c.Idempotency, r.Envelope.Idempotency = "", "" // the sequence numbers take its place
	current, err := newPin(s, c)
	reply := Reply{Pin: current.String(), Caller: current.Caller, Fabric: current.Fabric, ReadOnly: readOnly}
	if in.Pin == "" && r.AuthorizePart(operation.Find("listDatacenters"), "") == nil {
		for _, l := range s.Locations() {
			reply.URLs = append(reply.URLs, l.URL)
		}
	}
	if id := c.Identity; id.Name() != id.User || id.KeyID == "" && id.Scope == "" {
		reply.Subject = id.Name()
	}
	if err != nil || len(in.Entries) == 0 && in.Acknowledged == 0 {
		return reply, err
	}
	pinned, err := parsePin(in.Pin)
	if err != nil {
		return reply, err
	}
	if pinned.Fabric != current.Fabric {
		return reply, api.Fail(api.Forbidden, "the pin belongs to another database, or to one of this name in another installation").
			WithHelp("Send the queue to the database that gave the pin. If that was dropped, clear the queue.")
	}
	if pinned.Caller != current.Caller {
		return reply, api.Fail(api.Forbidden, "the pin belongs to another user").
			WithHelp("Send the queue with a credential of the user who has filled it. A ticket without the attribute `user` needs the same issuer, roles and attributes as then.")
	}
	co := newCoordinator(r, in, pinned)
	if err = co.run(ctx, current); err != nil && len(co.outcomes) == 0 { // a limit or a full disk must not hide an outcome
		co.recall(ctx, current)
	}
	if reply.Outcomes = co.outcomes; len(reply.Outcomes) > 0 {
		return reply, nil
	}
	return reply, err
}

var deviceName = regexp.MustCompile(`^[A-Za-z0-9_-]{8,64}$`)

func (in *Request) check(c *api.Call) error {
	switch {
	case !deviceName.MatchString(in.Device):
		return api.Fail(api.BadParameter, "device %s: want 8 to 64 letters, digits, - or _", errcode.Quote(in.Device))
	case c.Fabric.Scope.Region != "":
		return api.Fail(api.WrongScope, "a queue covers all regions").WithHelp("Send it without `Selvedge-Region`, and set `region` in the entries that need one.")
	case c.Strong():
		return api.Fail(api.BadParameter, "Selvedge-Consistency: strong; a queue holds writes from the past: send it without the header")
	}
	previous := in.Acknowledged
	for i := range in.Entries {
		if in.Entries[i].Seq <= previous {
			return api.Fail(api.BadParameter, "entry %d has seq %d: want ascending numbers above acknowledged", i, in.Entries[i].Seq)
		}
		previous = in.Entries[i].Seq
	}
	return nil
}

func hash(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}
