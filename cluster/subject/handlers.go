package subject

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// A person (a data subject, as in the GDPR) has rows in one region, a geo-partition that only some locations replicate. The rows
// share a key prefix such as "eu:42", the subject's name. This file serves the requests to move or erase them.
//
// A move from "eu" to "asia" blocks writes to the rows and offers them to "asia", which imports them under a new name or refuses. After an
// import, "eu" closes the old name, so that it takes no more writes, and deletes its rows. An erasure must cover every name that the
// person has had. Each name's rows are deleted, and then purged from the files of every replica. The client gets a Receipt with
// one Part, a progress report, per name.
//
// A region stores the progress for each name in a record, keyed by the name's hash; a Link is a region and such a hash. The
// handlers write and poll these records. A Runner takes the remaining steps in the background.

// The RPC methods that regions call on each other.
const (
	importMethod = "subject.page.1"
	closeMethod  = "subject.close"
	partMethod   = "subject.part"
	searchMethod = "subject.search"
)

// Register installs the handlers of the calls to a region. member returns this location's replica of it. Every call can be repeated.
// The API's operations send the first five, and queries the sixth.
func Register(registry call.Registry, member func(call.Inbound) *Member) {
	r := registrar{registry, member}
	handle(r, "subject.move", (*Member).Move)
	handle(r, "subject.cancel", (*Member).Cancel)
	handle(r, "subject.erase", (*Member).Erase)
	handle(r, "subject.list", (*Member).listClosed)
	handle(r, "subject.inherit", (*Member).inherit)
	handle(r, "subject.pause.1", (*Member).handlePause)
	handle(r, importMethod, (*Member).handleImport)
	handle(r, "subject.import", (*Member).handleImport) // 0.4.0 calls it for a move that has one page of documents
	handle(r, closeMethod, (*Member).handleClose)
	handle(r, partMethod, (*Member).handlePart)
	handle(r, searchMethod, (*Member).handleSearch)
}

type registrar struct {
	registry call.Registry
	member   func(call.Inbound) *Member
}

// handle declares a call that every policy admits, because a subject must be movable and erasable from any location. Replies have
// hashes, progress and the names of that subject. The rows in an import are those of the sending region, whose policy the API has checked.
func handle[Request, Reply any](r registrar, method string, serve func(*Member, context.Context, Request) (Reply, error)) {
	declared := call.Call[Request, Reply]{Method: method, From: call.AnyLocation, To: call.Region, Shows: region.HashData}
	declared.Handle(r.registry, func(ctx context.Context, in call.Inbound, request Request) (Reply, error) {
		return serve(r.member(in), ctx, request)
	})
}

// EraseRequest asks to erase a subject of this region.
type EraseRequest struct {
	Subject string `json:"subject"`
	Now     bool   `json:"now"` // purge without waiting for the log's retention period
}

// Erase follows a subject's moves to its latest name, closes that name to writes unless it is closed already, and returns the receipt so far.
func (m *Member) Erase(ctx context.Context, q EraseRequest) (Receipt, error) {
	c := m.newChainErasure(q.Now)
	latest, err := c.closeLatest(ctx, q.Subject)
	if err != nil {
		return Receipt{}, err
	}
	receipt := c.receipt(ctx, latest)
	err = m.coverCopiedCollections(ctx, q, &receipt) // last, because a copy that begins after the purge finds no rows
	return receipt, err
}

// handleClose applies an erasure to one name in this region, and returns that name's part of the receipt.
func (m *Member) handleClose(ctx context.Context, e Erasure) (Part, error) {
	closed := false
	err := m.commit(ctx, func(s *State) (*fabric.Transaction, error) {
		t, err := s.Erase(e)
		closed = t != nil
		return t, err
	})
	switch {
	case err != nil:
	case e.Earlier: // a former name of a subject that has moved
		err = m.awaitStable(ctx, e.Record) // until all locations of the region have the record
	case closed && e.Name != "": // the caller's next query should not find the documents
		_, err = m.await(ctx, func(s *State) (bool, error) {
			left, err := planRemovals(s.view, e.Name, 1)
			return len(left) == 0, err
		})
	}
	if err != nil {
		return Part{}, err
	}
	p, err := m.receiptPart(ctx, e.Link)
	p.Seen = m.Fabric.Seen().String()
	return p, err
}

// partReply also tells a source of 0.4.0 that this region takes pages, or it would move only documents.
type partReply struct {
	Part
	TakesPages bool `json:"takesPages,omitempty"`
}

func (m *Member) handlePart(ctx context.Context, l Link) (partReply, error) {
	p, err := m.receiptPart(ctx, l)
	return partReply{p, true}, err
}

func (m *Member) receiptPart(ctx context.Context, l Link) (Part, error) {
	p, err := inspect(ctx, m, func(s *State) (Part, error) { return s.Part(l.Record) })
	if err == nil && (p.State == Purging || p.State == Purged) && m.AbsentOutsiders != nil {
		var absent []string
		absent, err = m.AbsentOutsiders()
		for _, name := range absent {
			confirmed := slices.ContainsFunc(p.Confirmations, func(c Confirmation) bool { return c.Location == name })
			if !confirmed && !slices.Contains(p.Evicted, name) {
				p.Evicted = append(p.Evicted, name)
			}
		}
	}
	if err == nil && p.State == Purging && p.Problem == "" && m.Holdup != nil {
		p.Problem, err = m.Holdup(l.Record)
	}
	if err == nil && p.State == Purging && p.Problem == "" && m.HoldupAt != nil {
		ctx, cancel := context.WithTimeout(ctx, replyTimeout/4) // the receipt must still arrive if one of them is down
		defer cancel()
		p.Problem = m.HoldupAt(ctx, p.Waiting)
	}
	if err == nil && p.State == Purging && p.Problem == "" {
		isMixed := feature.Lacks(m.Fabric.FeatureLevel(), feature.Repairs)
		p.Problem, err = inspect(ctx, m, func(s *State) (string, error) { return s.clearingProblem(l.Record, isMixed) })
	}
	return p, err
}

const listPageSize = 10_000

// listClosed returns the next page of the records of subjects that are closed to writes. The last page is empty.
func (m *Member) listClosed(ctx context.Context, after string) ([]ClosedRecord, error) {
	return inspect(ctx, m, func(s *State) ([]ClosedRecord, error) { return s.ClosedRecords(after, listPageSize) })
}
