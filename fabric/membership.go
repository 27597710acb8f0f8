package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// Create makes the fabric: its first entry, by its first member, which is its anchor. It works in the open group.
func (c *Core) Create(change member.Change, wallMs int64) (clock.Stamp, error) {
	if !c.members.IsZero() {
		return clock.Stamp{}, failure(BadArgument, "the fabric exists already")
	}
	stamp, err := c.appendAs(change.Origin, change, wallMs)
	if err != nil {
		c.seq.Become(0)
		return clock.Stamp{}, err
	}
	return stamp, c.breaks(c.identify(change.Origin))
}

// appendAs commits a membership change under a new origin of this location.
func (c *Core) appendAs(self clock.Origin, change member.Change, wallMs int64) (clock.Stamp, error) {
	c.seq.Become(self)
	return c.AppendMember(change, wallMs)
}

// identify stores who this location is.
func (c *Core) identify(self clock.Origin) error {
	return c.quietly(&sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number(),
		Puts: []sequencer.Put{{Key: c.keys.State(layout.StateIdentity), Value: layout.Number(nil, uint32(self))}}})
}

// AppendMember commits a membership change. The caller has asked member.Table.Check. It works in the open group.
func (c *Core) AppendMember(change member.Change, wallMs int64) (clock.Stamp, error) {
	if err := c.usable(); err != nil {
		return clock.Stamp{}, err
	}
	changes, err := c.members.Entry(change) // fails for a change that cannot be applied, which must never be logged
	if err != nil {
		return clock.Stamp{}, err
	}
	p := sequencer.Prepared{Snapshot: c.seq.Number(), Body: MemberBody(changes)}
	p.BodyHash = codec.BodyHash(p.Body)
	stamp, err := c.seq.Sequence(&p, wallMs)
	if err != nil {
		return clock.Stamp{}, err
	}
	c.openLog = append(c.openLog, openRecord{stamp, p.Body})
	for _, change := range changes {
		if err := c.applyMember(change.Append(nil), stamp); err != nil {
			return clock.Stamp{}, c.breaks(err)
		}
	}
	c.settle()
	return stamp, nil
}

// MemberBody returns the body of a log entry with membership changes.
func MemberBody(changes []member.Change) (body []byte) {
	for _, change := range changes {
		body = codec.AppendChange(body, codec.Change{Kind: codec.Member, Data: change.Append(nil)})
	}
	return body
}

// storeMembers adds the membership table to the open group, if that has changed it.
func (c *Core) storeMembers() {
	if c.membersChanged {
		c.membersChanged = false
		c.encodedMembers = c.members.Append(c.encodedMembers[:0])
		c.seq.Set(c.keys.State(layout.StateMembers), c.encodedMembers)
	}
}

// Reincarnate gives this location a new origin and ends all others where their logs end here: it joins, becomes the
// anchor of the next epoch, and evicts every other incarnation, its own earlier one included. It is for a location that
// goes on from a backup alone. It works in the open group.
func (c *Core) Reincarnate(join member.Change, wallMs int64) (clock.Stamp, error) {
	old, epoch := c.seq.Self(), c.members.Epoch()+1
	if old == 0 {
		return clock.Stamp{}, failure(BadArgument, "the fabric has no data here that could be gone on from")
	}
	join.Origin = clock.OriginOf(epoch, 1)
	changes := []member.Change{{Kind: member.Anchor, Origin: join.Origin, Epoch: epoch}}
	for _, m := range c.members.Counted() {
		if m.State == member.Joined {
			changes = append(changes, member.Change{Kind: member.Evict, Origin: m.Origin})
		}
		changes = append(changes, member.Change{Kind: member.End, Origin: m.Origin, Epoch: epoch, End: c.seq.Head(m.Origin).End})
	}
	joined, err := c.appendAs(join.Origin, join, wallMs)
	if err != nil {
		c.seq.Become(old)
		return clock.Stamp{}, err
	}
	for _, change := range changes {
		if _, err := c.AppendMember(change, wallMs); err != nil {
			return clock.Stamp{}, c.breaks(err)
		}
	}
	return joined, c.breaks(c.identify(join.Origin))
}
