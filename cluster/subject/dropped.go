package subject

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// Moves are the links of a name, which the members of a dropped region keep. If the subject's last name was dropped, no record lists its others.
type Moves struct {
	Before  []Link `json:"before,omitempty"`  // the earlier names, the oldest first, and the targets of refused moves
	Arrived bool   `json:"arrived,omitempty"` // a move has generated the name
	Next    Link   `json:"next,omitzero"`
}

// EachMoved visits the names of a region that have links.
func EachMoved(f *fabric.Fabric, wallMs int64, visit func(hash string, m Moves)) (err error) {
	s := openView(f.Core(), f.Scope.Region, wallMs)
	defer s.Close()
	if _, ok := s.view.Collection(reserved.Subjects); !ok {
		return nil
	}
	scanErr := s.view.Each(reserved.Subjects, "", false, func(d fabric.Document) bool {
		var r record
		if err = json.Unmarshal(d.Text, &r); r.hasMoved() || len(r.Links) > 0 && !r.isArriving() {
			visit(d.Key, Moves{slices.Concat(r.Earlier, r.Links), r.Arrived, r.Next})
		}
		return err == nil
	})
	return errors.Join(err, scanErr)
}

// DroppedErasure asks the locations of a fabric to purge what dropped regions have left of a subject.
type DroppedErasure struct {
	Names []Link `json:"names"`
	Now   bool   `json:"now,omitempty"`
	Last  Link   `json:"last,omitzero"` // the name whose Moves are wanted
}

// Unconfirmed lists the disks and names that such a purge has not reached.
type Unconfirmed struct {
	Locations []string `json:"locations,omitempty"` // see Part.Evicted
	Machines  []string `json:"machines,omitempty"`  // see Part.RemovedMachines
	Moves     []Moves  `json:"moves,omitempty"`     // of DroppedErasure.Last, from each former member
}

// checkDroppedCopies keeps a receipt incomplete while a location may still store data of a dropped region in which the subject had a name.
// It returns the moves of the name last.
func (c *chainErasure) checkDroppedCopies(ctx context.Context, receipt *Receipt, last Link) []Moves {
	dropped, e := c.Dropped(), DroppedErasure{Now: c.now, Last: last}
	var affected []*Part
	for i := range receipt.Regions {
		p := &receipt.Regions[i]
		lastIsLost := i == 0 && p.Next != (Link{})    // the subject's last name has no part
		isDue := p.State == Purged || p.AwaitsHistory // the histories of parent and region pass together
		if p.State == Dropped || isDue && (lastIsLost || slices.Contains(dropped, p.Region)) {
			if affected, e.Names = append(affected, p), append(e.Names, p.Link); lastIsLost {
				e.Names = append(e.Names, p.Next)
			}
		}
	}
	if len(affected) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	former, err := c.CheckDropped(ctx, e)
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
	for _, p := range affected {
		p.Evicted, p.RemovedMachines = union(p.Evicted, former.Locations), union(p.RemovedMachines, former.Machines)
		if err != nil && p.State != Purging {
			receipt.Complete, p.State, p.Problem = false, Purging, errcode.From(err).Message
		}
	}
	return former.Moves
}

// coverDroppedRegions completes a receipt for the regions that were dropped, and adds the names that only their former members know.
func (c *chainErasure) coverDroppedRegions(ctx context.Context, receipt *Receipt) {
	if c.CheckDropped == nil {
		return
	}
	last := receipt.Regions[0].Next
	// With documents or links, a name in a region that was created again may belong to another person.
	if p := receipt.Regions[0]; last == (Link{}) && p.Documents == 0 && len(p.Links) == 0 {
		last = p.Link
	}
	for queue := []Link{last}; len(queue) > 0; queue = queue[1:] {
		known := len(receipt.Regions)
		for _, m := range c.checkDroppedCopies(ctx, receipt, queue[0]) {
			if m.Arrived && len(m.Before) > 0 && c.mayBeReused(ctx, m.Before[0]) {
				first := m.Before[0]
				m.Before = slices.DeleteFunc(m.Before, func(l Link) bool { return l == first })
			}
			for _, name := range m.Before {
				c.addLostName(ctx, receipt, name)
			}
			if m.Arrived || queue[0] == last { // another person may have left under an earlier first name
				c.addLostName(ctx, receipt, m.Next)
			}
		}
		for _, p := range receipt.Regions[known:] {
			queue = append(queue, p.Link)
		}
	}
}

// mayBeReused reports whether a subject's first name is in a region that was created again, and not erased there. Only the caller can
// know whether another person has it now.
func (c *chainErasure) mayBeReused(ctx context.Context, first Link) bool {
	if !slices.Contains(c.Dropped(), first.Region) {
		return false
	}
	p, err := callRegion[Part](ctx, c.Member, first.Region, partMethod, first)
	if isRegionDropped(err) || err == nil && p.State != Pending {
		return false
	}
	c.doubt = &Part{Link: first, State: Pending,
		Problem: "the data subject came from region " + first.Region + ", which was created again: erase its name there, unless another person has it now"}
	return true
}

func (c *chainErasure) addLostName(ctx context.Context, receipt *Receipt, name Link) {
	if name == (Link{}) || name == receipt.Regions[0].Next || slices.ContainsFunc(receipt.Regions, func(p Part) bool { return p.Link == name }) {
		return
	}
	c.beyondGap[name] = true
	p := c.partOrProblem(ctx, name, false)
	receipt.Complete, receipt.Regions = receipt.Complete && (p.State == Purged || p.State == Dropped), append(receipt.Regions, p)
	for _, alias := range p.Copies {
		c.addLostName(ctx, receipt, alias)
	}
	if len(p.Earlier) > 0 && !p.FromFirst { // an older version has moved it, so only its neighbours know the other names
		for _, other := range append(p.Links, p.Next) {
			c.addLostName(ctx, receipt, other)
		}
	}
}
