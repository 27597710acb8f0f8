package subject

import (
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file moves the documents of a person (a data subject) between regions: geo-partitions of a fabric, each stored only by its
// member locations. The keys of those documents begin with the subject's name, REGION:ID, so a move from "eu" to "us" also renames the
// subject. No transaction spans two regions, so the move takes these steps:
//
//  1. Move: the source marks the old name as moving.
//  2. buildOffer: the source builds an Offer with the documents, which is sent to the target, repeatedly if needed.
//  3. Import: the target inserts or refuses the documents. It decides once, and answers when all its members have the decision.
//  4. ApplyAnswer: the source closes the old name to writes for good, or reopens it after a refusal.
//
// A region stores its progress in one record per name. A task document under activePrefix tells the background Runner that the name
// has steps left. The methods here only read a snapshot (State), and the caller commits the transactions that they return.

// Offer carries a subject's documents to the target region, already rewritten for the new name, To. From has only a hash of the old
// name, so the target never sees that name.
type Offer struct {
	From      Link       `json:"from"`
	To        string     `json:"to"`
	Documents []Document `json:"documents,omitempty"`
	// Earlier has the names before From, and FromFirst says that none is missing.
	Earlier   []Link `json:"earlier,omitempty"`
	FromFirst bool   `json:"fromFirst,omitempty"`
	// Refusal asks the target to refuse. The source cannot give up alone, because an earlier offer may have been accepted.
	Refusal string `json:"refusal,omitempty"`
}

// Document is one document of an offer.
type Document struct {
	Collection string   `json:"collection"`
	Generation uint32   `json:"generation"` // tells the collection from a dropped one of the same name
	Key        string   `json:"key"`
	Text       []byte   `json:"text"`
	Sealed     []string `json:"sealed,omitempty"` // the increase-only fields that are frozen at their final value
}

// Answer is the target region's decision on an Offer.
type Answer struct {
	Imported bool   `json:"imported"`
	Refusal  string `json:"refusal,omitempty"`
}

// obstacle is a reason not to move a subject. It is stored in both regions, so it quotes no key or value.
type obstacle string

func (o obstacle) Error() string { return string(o) }

func obstaclef(format string, args ...any) error { return obstacle(fmt.Sprintf(format, args...)) }

// RefusalReason returns the reason to refuse an offer whose import failed, or "" if another attempt may succeed.
func RefusalReason(err error) string {
	var e *fabric.Error
	if !errors.As(err, &e) || reserved.Hidden(e.Collection) {
		return ""
	}
	switch e.Code {
	case fabric.Conflict, fabric.Overloaded, fabric.ReadOnly, fabric.Closed, fabric.Failed, fabric.Timeout, fabric.UpgradeNeeded,
		fabric.HomeUnreachable, fabric.RightsUnreachable, fabric.PromisePending:
		return ""
	}
	if e.Collection == "" {
		return fmt.Sprintf("its documents are refused (%s)", e.Code)
	}
	return fmt.Sprintf("a document of %s is refused (%s)", e.Collection, e.Code)
}

func notMovedError(reason string) error {
	return errcode.Fail(errcode.Refused, "the data subject was not moved: %s", reason).WithHelp("It stays where it was. Remove the cause and repeat the move.")
}

// Move returns the transaction that begins to move a subject to a newly generated name. It returns nil if the subject is already
// moving or has moved to the region of that name.
func (s *State) Move(name, newName string) (*fabric.Transaction, error) {
	r, err := s.record(region.RecordKey(name))
	if err != nil {
		return nil, err
	}
	if r.To != "" && LinkTo(r.To).Region == LinkTo(newName).Region {
		return nil, nil
	}
	if r.State == region.Closed && r.To != "" { // it has already moved
		return nil, notMovedError("it is now " + r.To + ", so move that name")
	}
	// Refuse a subject that was erased, or is moving to another region.
	if err := (fabric.Scope{Region: s.region}).CheckSubject(s.view, name); err != nil {
		return nil, err
	}
	offer, err := s.offerDocuments(name, newName)
	switch {
	case err != nil:
		return nil, err
	case offer.Refusal != "":
		return nil, notMovedError(offer.Refusal)
	case len(offer.Documents) == 0:
		return nil, errcode.Fail(errcode.DocumentNotFound, "region %s has no document of this data subject", s.region)
	}
	r.State, r.To = region.Moving, newName
	return r.transaction(put(activePrefix+r.hash, task{Name: name})), nil
}

// buildOffer is like offerDocuments, but refuses a subject that has stream messages, time series points or timers. It reads all
// streams and time series of the region, which may take longer than a request's deadline.
func (s *State) buildOffer(name, newName string) (*Offer, error) {
	from := LinkTo(name)
	found, err := fabric.Erasure{Subjects: []string{from.Record}}.HasMessagesOrPoints(s.view)
	switch {
	case err != nil:
		return nil, err
	case found:
		return &Offer{From: from, To: newName, Refusal: "it has messages, points or timers"}, nil
	}
	return s.offerDocuments(name, newName)
}

// offerDocuments returns the offer with a subject's documents under the new name, or with the reason why they cannot move.
func (s *State) offerDocuments(name, newName string) (*Offer, error) {
	e := export{view: s.view, from: name, to: newName}
	o, err := &Offer{From: LinkTo(name), To: newName}, e.run()
	var reason obstacle
	switch {
	case errors.As(err, &reason):
		o.Refusal = string(reason)
	case err != nil:
		return nil, err
	default:
		o.Documents = e.documents
	}
	return o, nil
}

// Import returns the transaction that decides on an offer. Later calls return nothing until all members have that decision, and then
// the answer. If the commit fails and RefusalReason gives a reason, the caller sets o.Refusal and calls Import again.
func (s *State) Import(o *Offer) (*fabric.Transaction, *Answer, error) {
	r, err := s.record(region.RecordKey(o.To))
	if err != nil || !s.Stable.Covers(r.stamp) { // wait until all members have the record's latest write
		return nil, nil, err
	}
	if r.rev != "" { // the record exists, so the offer is already decided
		return nil, &Answer{Imported: r.Arrived, Refusal: r.Refusal}, nil
	}
	if r.Refusal = o.Refusal; r.Refusal == "" {
		writes, err := s.importWrites(o.Documents)
		if err == nil {
			r.Arrived, r.Links = true, []Link{o.From}
			r.Earlier, r.FromFirst = append(slices.Clip(o.Earlier), o.From), o.FromFirst
			return r.transaction(append(writes, s.noteMove(o))...), nil, nil
		}
		r.Refusal = err.Error()
	}
	r.State, r.ClosedMs = region.Closed, s.wallMs // a refused name accepts no writes
	return r.transaction(put(activePrefix+r.hash, task{Name: o.To})), nil, nil
}

// importWrites returns the writes of an import, or an obstacle.
func (s *State) importWrites(documents []Document) (writes []fabric.Write, err error) {
	for _, d := range documents {
		c, ok := s.view.Collection(d.Collection)
		if !ok || c.Generation != d.Generation || c.Placement == nil {
			return nil, obstaclef("region %s does not have the collection %s", s.region, d.Collection)
		}
		doc, err := value.Parse(d.Text, value.DefaultLimits)
		if err != nil {
			return nil, obstaclef("a document of %s is too large or too deep", c.Name)
		}
		w := fabric.NewWrite(fabric.Insert, c.Name, d.Key, s.withLocalHome(c, doc))
		if c.GeneratesKeys {
			w.Key, w.Fresh = "", d.Key // use the moved key as the generated one
		}
		writes = append(writes, w)
		for _, field := range d.Sealed {
			writes = append(writes, fabric.NewWrite(fabric.SealField, c.Name, d.Key, value.Object().With("field", value.String(field))))
		}
	}
	return writes, nil
}

// withLocalHome handles collections in which a field of each document names its home, the only location that may write it. If that
// location is no member of the target region, it sets the field to this location.
func (s *State) withLocalHome(c *fabric.Collection, doc value.Value) value.Value {
	homeIsField := !slices.Contains([]string{"", schema.HomeDocument, schema.HomeCollection}, c.Promises.Home)
	if !homeIsField {
		return doc
	}
	path, _, err := schema.FieldPath(c.Promises.Home)
	home, _ := doc.At(path)
	if _, isMember := s.members.ByName(home.Str()); isMember || err != nil {
		return doc
	}
	self, _ := s.members.ByOrigin(s.self)
	return value.MergePatch(doc, patchAt(path, value.String(self.Name)), true, true)
}

// patchAt returns the patch that sets one field.
func patchAt(path value.Path, v value.Value) value.Value {
	for _, name := range slices.Backward(path) {
		v = value.Object(value.Member{Name: name, Value: v})
	}
	return v
}

// ApplyAnswer returns the transaction that closes the old name to writes after an import, or reopens it after a refusal. It
// ignores the answer to an earlier offer.
func (s *State) ApplyAnswer(o *Offer, a *Answer) (*fabric.Transaction, error) {
	r, err := s.record(o.From.Record)
	if err != nil || r.State != region.Moving || r.To != o.To {
		return nil, err
	}
	if a.Imported {
		r.State, r.Next, r.ClosedMs, r.Refusal = region.Closed, LinkTo(o.To), s.wallMs, ""
		return r.transaction(s.noteMove(o)), nil
	}
	// Links remembers the refusing region, so that a later request to erase the person reaches it too.
	r.State, r.To, r.Refusal, r.Links = "", "", a.Refusal, append(r.Links, LinkTo(o.To))
	return r.transaction(put(activePrefix+r.hash, task{})), nil
}

// noteMove records that a subject has entered or left the region. A query over several regions compares these documents with
// those that it knew, to see whether a move fell between its snapshots. Each member has its own, so that they never conflict.
func (s *State) noteMove(o *Offer) fabric.Write {
	return put(fmt.Sprintf("%s%d", lastMovePrefix, s.self), map[string]any{"version": 1, "move": region.RecordKey(o.To)})
}
