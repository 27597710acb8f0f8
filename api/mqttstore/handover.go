package mqttstore

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Handover is the progress of a Part as the connection of its client knows it. With it, the part continues at another machine or member
// of its region, which may not have its records.
type Handover struct {
	Replica  clock.Origin `json:"replica"`            // the copy of the region that has numbered the batches
	Progress []byte       `json:"progress"`           // in the form of the stored record
	Done     []byte       `json:"done,omitempty"`     // the packet ids of its flights that the client has completed since
	Received []byte       `json:"received,omitempty"` // likewise, of those for which it has sent PUBREC
}

// Handover returns the progress of a part for its connection.
func (s *Store) Handover(p *Progress) *Handover {
	self, _ := s.fabric.Membership()
	return &Handover{Replica: self, Progress: encodeProgress(p, nil, nil)}
}

// WithoutKeys returns a handover that a session may store outside the region. It has no key, filter or payload, so it omits the
// retained and delayed messages that are still to be delivered.
func (h Handover) WithoutKeys() *Handover {
	p, _, err := decodeProgress(h.Progress)
	if err != nil {
		return nil
	}
	p.Scans = nil
	for i := range p.Cursors {
		p.Cursors[i].Starts = nil
	}
	for i := range p.Flights {
		if f := &p.Flights[i]; f.retained || f.copy != "" {
			f.Ref = Ref{retained: true} // it loads as a deleted message, so the flight still releases its packet id
		}
	}
	h.Progress = encodeProgress(&p, nil, nil)
	return &h
}

// Adopt continues a part from a handover. The part's own record is newer, unless another member has run the part since. outdated says
// that the handover was stored before a crash, so that any record is newer.
func (n *Session) Adopt(ctx context.Context, h *Handover, outdated bool) error {
	handed, _, err := decodeProgress(h.Progress)
	if err != nil {
		return err
	}
	self, _ := n.store.fabric.Membership()
	hasRecord := len(n.head.Parts) > 0
	switch {
	case hasRecord && outdated:
		return nil
	case h.Replica != self:
		if err := n.store.voidNumbers(ctx, &handed); err != nil {
			return err
		}
		n.Progress = handed
	case !hasRecord:
		n.Progress = handed
	}
	var flights []Flight
	for _, f := range n.Progress.Flights {
		isSame := slices.ContainsFunc(handed.Flights, func(other Flight) bool { return other.PacketID == f.PacketID && other.Ref == f.Ref })
		if f.Released = f.Released || isSame && slices.Contains(h.Received, byte(f.PacketID)); !isSame || !slices.Contains(h.Done, byte(f.PacketID)) {
			flights = append(flights, f)
		}
	}
	n.Progress.Flights = flights
	n.store.noteEvictions(&n.Progress) // a handover can be older than an eviction, like a record
	return n.store.redirectToCopies(&n.Progress)
}

// voidNumbers voids the batch numbers of another member, as a snapshot does, so that Stream.Renumber continues by stamps. It waits for
// the batches that were read there, because only those that are here now would be skipped.
func (s *Store) voidNumbers(ctx context.Context, p *Progress) error {
	otherNumbering := func(streamID string) uint32 {
		stream, _ := s.StreamByID(streamID) // a dropped stream has no numbers
		return ^stream.numbering
	}
	p.Cursors = slices.DeleteFunc(p.Cursors, func(c Cursor) bool {
		stream, exists := s.StreamByID(c.Stream)
		return !exists || stream.local
	})
	for i := range p.Cursors {
		c := &p.Cursors[i]
		read := c.seen.Clone()
		for stamp := range c.partial {
			read.Raise(stamp.Origin, stamp.Time)
		}
		if err := s.fabric.Await(ctx, read); err != nil {
			return translate(err)
		}
		c.seen, c.numbering = s.fabric.WithClosed(c.seen), otherNumbering(c.Stream)
	}
	for i := range p.Flights {
		p.Flights[i].numbering = otherNumbering(p.Flights[i].Stream)
	}
	for i := range p.Deferred {
		p.Deferred[i].numbering = otherNumbering(p.Deferred[i].Stream)
	}
	return nil
}
