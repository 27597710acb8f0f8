package subject

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// This file moves the documents of a person (a data subject) between regions: geo-partitions of a fabric, each stored only by its
// member locations. The keys of those documents begin with the subject's name, REGION:ID, so a move from "eu" to "us" also renames the
// subject. No transaction spans two regions, so the move takes these steps:
//
//  1. Move: the source marks the old name as moving.
//  2. buildOffer: the source builds an Offer with a page of the rows, which is sent to the target, repeatedly if needed.
//  3. Import: the target inserts the page or refuses, and answers when all its members have that. The last page decides.
//  4. ApplyAnswer: the source goes on with step 2, closes the old name to writes for good, or reopens it after a refusal.
//
// A region stores its progress in one record per name. A task document under activePrefix tells the background Runner that the name
// has steps left. The methods here only read a snapshot (State), and the caller commits the transactions that they return.

// Offer carries a page of a subject's rows to the target region, already rewritten for the new name, To. From has only a hash of the old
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
	// After and Last are the positions at which the previous page and this one end. The first page has no After, and the final one no Last.
	After string `json:"after,omitempty"`
	Last  string `json:"last,omitempty"`

	name string // the old name, which stays in the source
}

// needsPages ends the refusals of a move without record.Paged.
const needsPages = "and an earlier version has begun the move without pages: repeat it"

// The kinds of rows besides placed documents.
const (
	kindPoints   = "points"  // Key is the JSON array that names the series, and Text a block of its points
	kindMessage  = "message" // Text is an encoded codec.Message
	kindTimer    = "timer"
	kindRetained = "retained"
	kindFile     = "file" // see Document.Chunk
)

// Document is one row of an offer.
type Document struct {
	Kind       string   `json:"kind,omitempty"`
	Collection string   `json:"collection"`
	Generation uint32   `json:"generation"` // tells the collection from a dropped one of the same name
	Key        string   `json:"key"`
	Text       []byte   `json:"text"`
	Sealed     []string `json:"sealed,omitempty"` // the increase-only fields that are frozen at their final value

	Chunk *FileChunk `json:"chunk,omitempty"`
}

// Answer is the target region's decision on an Offer.
type Answer struct {
	Imported bool   `json:"imported"`
	Refusal  string `json:"refusal,omitempty"`
	// More says that nothing is decided yet, and asks for the page that follows the position After.
	More   bool   `json:"more,omitempty"`
	After  string `json:"after,omitempty"`
	Copied Copied `json:"copied,omitzero"`
}

// Copied describes the pages that the target has imported.
type Copied struct {
	Rows          int  `json:"rows,omitempty"`
	HasPoints     bool `json:"points,omitempty"`
	NeedsHandover bool `json:"handover,omitempty"` // see planHandover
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
	if e.Code == fabric.ReferenceMissing {
		return fmt.Sprintf("a document of %s refers to one that is missing, or that its region's policy keeps from the target (%s)", e.Collection, e.Code)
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
	r.State, r.To, r.Paged = region.Moving, newName, true
	offer, err := s.offerPage(r, export{from: name, onlyDocuments: true}) // the rest may outlast the request
	switch {
	case err != nil:
		return nil, err
	case offer.Refusal != "":
		return nil, notMovedError(offer.Refusal)
	case len(offer.Documents) == 0:
		return nil, errcode.Fail(errcode.DocumentNotFound, "region %s has no document of this data subject", s.region)
	}
	return r.transaction(put(activePrefix+r.hash, task{Name: name})), nil
}

// Cancel returns the transaction that has the target refuse a move, unless it has imported the subject by then.
func (s *State) Cancel(hash string) (*fabric.Transaction, error) {
	r, err := s.record(hash)
	if err != nil || r.State != region.Moving || r.Partial || r.Cancelled {
		return nil, err
	}
	r.Cancelled = true
	return r.transaction(), nil
}

// buildOffer returns the next page of a move. It may read all streams and time series of the region.
func (s *State) buildOffer(r *record, t task) (*Offer, error) {
	from := LinkTo(t.Name)
	if r.Cancelled {
		return &Offer{From: from, To: r.To, Refusal: "the move was cancelled"}, nil
	}
	if !r.Paged {
		if found, err := (fabric.Erasure{Subjects: []string{from.Record}}).HasMessagesOrPoints(s.view); err != nil {
			return nil, err
		} else if found {
			return &Offer{From: from, To: r.To, Refusal: "it has messages, points or timers, " + needsPages}, nil
		}
	}
	return s.offerPage(r, export{from: t.Name, after: t.After, onlyDocuments: !r.Paged})
}

// offerPage returns the offer with the rows of an export, or with the reason why they cannot move.
func (s *State) offerPage(r *record, e export) (*Offer, error) {
	if e.view, e.to = s.view, r.To; r.Paged {
		e.pageRows = cmp.Or(s.PageRows, defaultPageRows)
	}
	o, err := &Offer{From: LinkTo(e.from), To: e.to, After: e.after, name: e.from}, e.run()
	var reason obstacle
	switch {
	case errors.As(err, &reason):
		o.Refusal = string(reason)
	case err != nil:
		return nil, err
	case e.more:
		o.Documents, o.Last = e.documents, e.last
	default:
		o.Documents = e.documents
	}
	return o, nil
}

// ApplyAnswer returns the transaction that notes the target's progress, closes the old name after an import, or reopens it after a refusal. It
// ignores the answer to an earlier offer.
func (s *State) ApplyAnswer(o *Offer, a *Answer) (*fabric.Transaction, error) {
	r, err := s.record(o.From.Record)
	if err != nil || r.State != region.Moving || r.To != o.To {
		return nil, err
	}
	if r.Sent = a.Copied.Rows; a.More {
		t, err := s.task(r.hash)
		t.After = a.After
		return r.transaction(put(activePrefix+r.hash, t)), err
	}
	if r.Cancelled = false; a.Imported {
		r.NeedsSweep, r.NeedsHandover = a.Copied.HasPoints, a.Copied.NeedsHandover
		r.State, r.Next, r.ClosedMs, r.Refusal = region.Closed, LinkTo(o.To), s.wallMs, ""
		return r.transaction(s.noteMove(o)), nil
	}
	r.Paged, r.Sent = false, 0
	// Links remembers the refusing region, so that a later request to erase the person reaches it too.
	r.State, r.To, r.Refusal, r.Links = "", "", a.Refusal, append(r.Links, LinkTo(o.To))
	return r.transaction(put(activePrefix+r.hash, task{})), nil
}

// noteMove records that a subject has entered or left the region. A query over several regions compares these documents with
// those that it knew, to see whether a move fell between its snapshots. Each member has its own, so that they never conflict.
func (s *State) noteMove(o *Offer) fabric.Write {
	move := region.RecordKey(o.To)
	if o.Last != "" { // counts must learn of the first page, and queries of the last
		move += "+"
	}
	return put(fmt.Sprintf("%s%d", lastMovePrefix, s.self), map[string]any{"version": 1, "move": move})
}
