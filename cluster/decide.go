package cluster

import (
	"encoding/json"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// The voters keep one record for each fabric, which they only compare and set. It orders the decisions of an anchor against a takeover:
// a deputy that takes over learns of every eviction that the anchor may have committed, and the anchor then decides nothing more.

// Record is what the voters keep of a fabric. Its content counts only within its term (member.Table.Term).
type Record struct {
	Term    Stamp          `json:"term"`
	Leaving []clock.Origin `json:"leaving,omitempty"` // see member.Ballot
	// EndedBy is the only member that may commit the entry which begins the next term, or zero.
	EndedBy clock.Origin `json:"endedBy,omitempty"`
	Nonce   uint64       `json:"nonce"` // of the run that wrote it
}

// Swap asks the voters to store a record, provided that the present one has a version. Its Outcome has the SwapReply.
type Swap struct {
	Voters  member.Voters `json:"voters"`
	Fabric  string        `json:"fabric"`
	Version uint64        `json:"version"` // 0 if there is no record
	Record  Record        `json:"record"`
}

func (Swap) effect() {}

// SwapReply has a later version than the Swap named.
type SwapReply struct {
	Version uint64 `json:"version"`
	Record  Record `json:"record"`
}

// DecisionTimeout bounds a run of Decide and its wait for earlier ones, in milliseconds. It outlasts an election among the voters, and
// keeps a verdict from being committed long after it was due.
const DecisionTimeout = 8000

// maxSwaps bounds the attempts of one run. The first usually only learns the version.
const maxSwaps = 5

// Decide commits a membership change, after the voters have recorded it if it needs that.
//
// A run that fails may leave its change in the record, where it would hold up the decisions of others. A run with Withdraw
// takes it out. A member must make one after a failure and after a restart, and must not have two runs at once.
type Decide struct {
	Fabric   Fabric
	Change   member.Change
	Withdraw bool // in place of a Change
	// Nonce is random. A deposed leader of the voters may show an old record that equals the proposal, but not with this nonce.
	Nonce uint64
	// Proposed is set once the voters may have recorded the change.
	Proposed bool

	voters   member.Voters
	stored   SwapReply // the latest record that those voters have shown
	proposal Record
	swaps    int
	done     bool
}

// Next takes the outcome of the previous effect and returns the next effect.
func (d *Decide) Next(_ int64, last Outcome) Effect {
	if last.Err != nil || d.done {
		return Done{Err: last.Err}
	}
	if d.swaps == 0 {
		return d.propose()
	}
	var reply SwapReply
	if err := json.Unmarshal(last.Body, &reply); err != nil {
		return Done{Err: err}
	}
	if reply.Version != d.stored.Version+1 || reply.Record.Nonce != d.Nonce {
		d.stored = reply
		return d.propose()
	}
	if d.done = true; d.Withdraw {
		return Done{}
	}
	return Append{Change: d.withBallot(d.proposal)}
}

func (d *Decide) withBallot(r Record) member.Change {
	c := d.Change
	c.Ballot = &member.Ballot{Term: clock.Stamp(r.Term), Leaving: r.Leaving}
	return c
}

func (d *Decide) propose() Effect {
	self, members := d.Fabric.Members()
	switch {
	case d.Withdraw && !HasVoice(self, members):
		return Done{}
	case !d.Withdraw && !members.NeedsBallot(d.Change, self):
		d.done = true
		return Append{Change: d.Change}
	case d.swaps == maxSwaps:
		return refuse(CodeNotYet, "the voters' record of fabric %s keeps changing: try again", d.Fabric.Title())
	}
	if voters := members.Failover().Voters; voters != d.voters {
		d.voters, d.stored = voters, SwapReply{} // a version of one group could match an unread record of another
	}
	var isOpen bool
	if d.proposal, isOpen = d.nextRecord(self, members); !d.Withdraw {
		if !isOpen {
			author := "a location"
			if m, known := members.ByOrigin(d.proposal.EndedBy); known {
				author = m.Name
			}
			return refuse(CodeNotYet, "%s has begun to change the anchor or the failover of fabric %s, and that has not arrived here: "+
				"try again, or if it is lost for good, run `selvedge location replace`", author, d.Fabric.Title())
		}
		if err := members.Check(d.withBallot(d.proposal), self); err != nil {
			return Done{Err: err}
		}
	}
	d.swaps, d.Proposed, d.proposal.Nonce = d.swaps+1, true, d.Nonce
	return Swap{Voters: d.voters, Fabric: d.Fabric.ID(), Version: d.stored.Version, Record: d.proposal}
}

// HasVoice reports whether a member may have left something in the record of the present term.
func HasVoice(self clock.Origin, members member.Table) bool {
	f := members.Failover()
	return members.MayTakeOver(self) || f.Armed && !f.Voters.IsZero() && self == members.Anchor()
}

// nextRecord returns the record with this member's change in place of its earlier ones. If another member has ended the term, it returns
// the stored one and false. A withdrawal writes even that, so that a delayed proposal finds another version.
func (d *Decide) nextRecord(self clock.Origin, members member.Table) (_ Record, isOpen bool) {
	r, term := d.stored.Record, members.Term()
	if clock.Stamp(r.Term).Less(term) {
		r = Record{Term: Stamp(term)}
	}
	// The entry of a closed member would have arrived, if its log had it.
	if r.Term != Stamp(term) || r.EndedBy != 0 && r.EndedBy != self && members.StateOf(r.EndedBy) != member.Closed {
		return r, false
	}
	r.EndedBy = 0
	if self == members.Anchor() {
		r.Leaving = nil // every remaining member has heard of those that are closed
		for _, m := range members.Leaving() {
			r.Leaving = append(r.Leaving, m.Origin)
		}
	}
	switch d.Change.Kind {
	case member.Verdict, member.Evict:
		r.Leaving = append(r.Leaving, d.Change.Origin)
	case member.Anchor, member.Setting:
		r.EndedBy = self
	}
	return r, true
}
