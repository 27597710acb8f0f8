package subject

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// The names of a subject form a chain, whose records link to their neighbours. A dropped region leaves a gap in it. The records on both
// sides still name the lost one, so an erasure searches all regions for them. To bridge longer gaps, a record lists all earlier names.
// Older versions do not store that list.

// untracedHelp ends the problem of a receipt whose gap no record can bridge.
const untracedHelp = ". A release before 0.4.0 has recorded too little to tell it from others who moved that way, so the receipt may stay open until they are erased too"

// earlierNames returns the known names that the subject had before this one, the oldest first.
func (r *record) earlierNames() []Link {
	if len(r.Earlier) == 0 && r.Arrived && len(r.Links) > 0 {
		return r.Links[:1:1]
	}
	return r.Earlier
}

// knowsAllNames reports whether earlierNames begins with the subject's first name.
func (r *record) knowsAllNames() bool { return !r.Arrived || r.FromFirst }

// gapSearch asks for the neighbours of a name whose record is lost.
type gapSearch struct {
	Lost    Link     `json:"lost"`
	Dropped []string `json:"dropped"` // see Member.Dropped
}

// neighbours is the answer to a gapSearch.
type neighbours struct {
	Before []Link `json:"before,omitempty"`
	After  []Link `json:"after,omitempty"`
	// Untraced names a dropped region from which a subject has come whose unknown earlier names may include the lost one.
	Untraced string `json:"untraced,omitempty"`
	// Departed is the answering region, if a subject that is not erased has left it for a dropped region, and so may have got the lost name.
	Departed string `json:"departed,omitempty"`
	// Copies has the alias of the lost name in the answering region, if a pipeline there has ever gathered.
	Copies []Link `json:"copies,omitempty"`
}

func (s *State) neighbours(q gapSearch) (n neighbours, err error) {
	if _, ok := s.view.Collection(reserved.Gatherers); ok && s.region != q.Lost.Region {
		_, gathers, err := s.view.Get(reserved.Gatherers, s.region) // a gatherer reads its own region too
		if err != nil {
			return n, err
		}
		if gathers {
			n.Copies = []Link{LinkTo(region.Alias(s.region, q.Lost.Record))}
		}
	}
	if _, ok := s.view.Collection(reserved.Subjects); !ok {
		return n, nil
	}
	// Two names in a row are lost only with two regions.
	longGaps := slices.ContainsFunc(q.Dropped, func(name string) bool { return name != q.Lost.Region })
	scanErr := s.view.Each(reserved.Subjects, "", false, func(d fabric.Document) bool {
		var r record
		if err = json.Unmarshal(d.Text, &r); err != nil {
			return false
		}
		if longGaps && !r.isErased() && slices.Contains(q.Dropped, r.Next.Region) {
			n.Departed = s.region
		}
		switch earlier := r.earlierNames(); {
		case r.Next == q.Lost:
			n.Before = append(n.Before, Link{s.region, d.Key})
		case slices.Contains(earlier, q.Lost):
			n.After = append(n.After, Link{s.region, d.Key})
		case len(earlier) == 0 || r.knowsAllNames() || r.isErased():
		case longGaps && slices.Contains(q.Dropped, earlier[0].Region):
			n.Untraced = earlier[0].Region
		}
		return true
	})
	return n, errors.Join(err, scanErr)
}

func (m *Member) handleSearch(ctx context.Context, q gapSearch) (neighbours, error) {
	return inspect(ctx, m, func(s *State) (neighbours, error) { return s.neighbours(q) })
}

// searchRegions asks all regions for the neighbours of a lost name. After an error it returns what the others have answered.
func (m *Member) searchRegions(ctx context.Context, lost Link) (all neighbours, err error) {
	regions, err := m.Regions()
	for _, name := range regions {
		n, failure := callRegion[neighbours](ctx, m, name, searchMethod, gapSearch{lost, m.Dropped()})
		if failure != nil && !isRegionDropped(failure) {
			err = failure
		}
		all.Before, all.After = append(all.Before, n.Before...), append(all.After, n.After...)
		all.Copies = append(all.Copies, n.Copies...)
		all.Untraced, all.Departed = max(all.Untraced, n.Untraced), max(all.Departed, n.Departed)
	}
	return all, err
}

// RegionsToErase returns the regions in which the erasure of a subject would close a name, or nil if it has begun. It changes nothing,
// and needs only Member.Call. It does not search beyond a region that fails.
func (m *Member) RegionsToErase(ctx context.Context, name string) (regions []string, _ error) {
	for l := LinkTo(name); l != (Link{}); {
		p, err := callRegion[Part](ctx, m, l.Region, partMethod, l)
		switch {
		case err != nil && len(regions) == 0:
			return nil, err
		case err == nil && p.State != Pending && p.Next == (Link{}):
			return nil, nil
		}
		for _, other := range slices.Concat([]Link{l}, p.Links, p.Earlier) {
			regions = append(regions, other.Region)
		}
		l = p.Next
	}
	return slices.Compact(slices.Sorted(slices.Values(regions))), nil
}

// chainErasure is one request to erase a subject under all its names.
type chainErasure struct {
	*Member
	now       bool
	before    map[Link]Link     // for each name that the subject has left, the one before it, if that is known
	beyondGap map[Link]bool     // the names to which no region passes the erasure on
	aliases   map[Link]bool     // the Part.Copies so far
	seen      map[string]string // see Receipt.Seen
	first     Link              // the subject's first name, if that is known
	doubt     *Part             // set if the subject may have a name that was not found
}

func (m *Member) newChainErasure(now bool) *chainErasure {
	return &chainErasure{Member: m, now: now, before: map[Link]Link{}, beyondGap: map[Link]bool{}, aliases: map[Link]bool{}, seen: map[string]string{}}
}

// closeLatest follows the subject's moves, closes the last name that it finds, and returns that.
func (c *chainErasure) closeLatest(ctx context.Context, name string) (Link, error) {
	e := Erasure{Link: LinkTo(name), Name: name, Now: c.now}
	p, err := c.handleClose(ctx, e)
	c.seen[e.Region] = p.Seen
	if unknown := p.Documents == 0 && p.Next == (Link{}) && len(p.Links) == 0; err == nil && unknown && slices.Contains(c.Dropped(), e.Region) {
		p.Next, _ = c.laterName(ctx, e.Link) // the subject may have left the dropped region of this name
	}
	for err == nil && p.Next != (Link{}) {
		next := Erasure{Link: p.Next, Name: p.NextName, Now: c.now}
		p, err = callRegion[Part](ctx, c.Member, next.Region, closeMethod, next)
		// An imported name links back, unless its region was created again or restored.
		if lost := isRegionDropped(err) || err == nil && len(p.Links) == 0; lost {
			later, found := c.laterName(ctx, next.Link)
			if !found {
				e.Earlier = true // erases a name although its subject has moved on
				_, err = callRegion[Part](ctx, c.Member, e.Region, closeMethod, e)
				break
			}
			next = Erasure{Link: later, Now: c.now}
			p, err = callRegion[Part](ctx, c.Member, next.Region, closeMethod, next)
		}
		if e = next; p.Seen != "" { // older versions send none
			c.seen[e.Region] = p.Seen
		}
	}
	return e.Link, err
}

// laterName returns a name that the subject got after a lost one.
func (c *chainErasure) laterName(ctx context.Context, lost Link) (later Link, found bool) {
	switch n, err := c.searchRegions(ctx, lost); {
	case len(n.After) > 0:
		return n.After[0], true
	case err != nil:
		c.doubt = &Part{Link: lost, State: Pending, Problem: redactError(err)}
	case n.Untraced != "":
		if next := c.keptNext(ctx, lost); next != (Link{}) {
			if later, found = c.laterName(ctx, next); found {
				c.before[next], c.before[lost] = lost, Link{} // the receipt walks back through both
				return later, true
			}
		}
		c.doubt = &Part{Link: lost, State: Pending,
			Problem: "the data subject may have moved on through the dropped region " + n.Untraced + ": erase it under its latest name" + untracedHelp}
	}
	return Link{}, false
}

// keptNext returns the name that followed a lost one, if a former member of the dropped region has kept it. Only a name that a move
// has generated counts, because another person may have had any other.
func (c *chainErasure) keptNext(ctx context.Context, lost Link) Link {
	if c.CheckDropped == nil {
		return Link{}
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	former, _ := c.CheckDropped(ctx, DroppedErasure{Now: c.now, Last: lost}) // after a failure, the receipt stays open
	for _, m := range former.Moves {
		if m.Arrived && m.Next != (Link{}) {
			return m.Next
		}
	}
	return Link{}
}

// receipt walks back from the latest name, and asks the region of each name for its progress.
func (c *chainErasure) receipt(ctx context.Context, latest Link) Receipt {
	receipt := Collect(latest, func(l Link) Part { return c.partOrProblem(ctx, l, l == latest) })
	c.coverDroppedRegions(ctx, &receipt)
	if c.doubt != nil {
		receipt.Complete, receipt.Regions = false, append(receipt.Regions, *c.doubt)
	}
	for i := range receipt.Regions {
		p := &receipt.Regions[i]
		p.Links, p.Earlier, p.Next, p.NextName, p.Absent = nil, nil, Link{}, "", false // these are for regions, not for clients
		p.Copies, p.Repeat, p.AwaitsHistory, p.FromFirst, p.Seen = nil, false, false, false, ""
	}
	receipt.Seen = c.seen
	return receipt
}

func (c *chainErasure) partOrProblem(ctx context.Context, l Link, isLatest bool) Part {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	p, err := c.part(ctx, l, isLatest)
	if err != nil {
		return Part{Link: l, State: Pending, Problem: redactError(err), Links: p.Links}
	}
	return p
}

// part returns the progress of one name. If its record is lost, Links has the name before it.
func (c *chainErasure) part(ctx context.Context, l Link, isLatest bool) (Part, error) {
	p, err := callRegion[Part](ctx, c.Member, l.Region, partMethod, l)
	again := c.beyondGap[l] || p.Repeat || p.AwaitsHistory && c.now && !isLatest
	// A region without a record of the name was created again or restored, possibly after it heard of the erasure.
	if p.Absent && !isLatest || err == nil && again {
		p, err = callRegion[Part](ctx, c.Member, l.Region, closeMethod, Erasure{Link: l, Now: c.now, Earlier: again, IsAlias: c.aliases[l]})
	}
	if isRegionDropped(err) {
		p, err = Part{Link: l, State: Dropped}, nil
	}
	if err != nil {
		return p, err
	}
	if c.aliases[l] {
		p.Copies = nil // a restored record lacks IsAlias
	} else {
		c.addLostCopies(ctx, &p, isLatest)
	}
	for _, alias := range p.Copies {
		c.aliases[alias] = true
	}
	if p.FromFirst && len(p.Earlier) > 0 {
		c.first = p.Earlier[0]
	}
	var before Link
	for _, name := range p.Earlier {
		if c.before[name] == (Link{}) {
			c.before[name] = before
		}
		before = name
	}
	before, wasLeft := c.before[l]
	if lost := wasLeft && p.Next == (Link{}) && len(p.Links) == 0; !lost {
		return p, nil
	}
	p.Links = []Link{before}
	if before == (Link{}) {
		var n neighbours
		n, err = c.searchRegions(ctx, l)
		p.Links = n.Before
		if len(n.Before) == 0 && n.Departed != "" && l != c.first {
			c.doubt = &Part{Link: l, State: Pending,
				Problem: "the data subject may have come from region " + n.Departed + " through dropped regions: erase it under its name there" + untracedHelp}
		}
	}
	for _, name := range p.Links {
		c.beyondGap[name] = true
	}
	return p, err
}

// addLostCopies completes p.Copies where a region's list of gatherers was dropped with it. Any gatherer may then have read the subject.
func (c *chainErasure) addLostCopies(ctx context.Context, p *Part, isLatest bool) {
	var lost []Link
	if p.State == Dropped || slices.Contains(c.Dropped(), p.Region) {
		lost = append(lost, p.Link)
	}
	if isLatest && p.Next != (Link{}) { // the subject's last region is gone
		lost = append(lost, p.Next)
	}
	for _, name := range lost {
		n, err := c.searchRegions(ctx, name)
		joined, joinsErr := c.joinedCopies(name)
		if err = cmp.Or(err, joinsErr); err != nil {
			c.doubt = &Part{Link: name, State: Pending, Problem: redactError(err)}
		}
		for _, alias := range append(n.Copies, joined...) {
			if !slices.Contains(p.Copies, alias) {
				p.Copies = append(p.Copies, alias)
			}
		}
	}
}

// joinedCopies returns the aliases of a name in the Member.Joiners of its region.
func (m *Member) joinedCopies(name Link) (aliases []Link, _ error) {
	if m.Joiners == nil {
		return nil, nil
	}
	shards, err := m.Joiners(name.Region)
	for _, shard := range shards {
		if shard != name.Region {
			aliases = append(aliases, LinkTo(region.Alias(shard, name.Record)))
		}
	}
	return aliases, err
}
