package fabric

import (
	"encoding/hex"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// SpanningCall answers one request of package spanning. It is a step machine, driven by the commit pipeline and by the simulator:
//
//	Prepare ──> commit, until durable ──> Committed ──> wait until Stable ──> Done? ──> send Reply
//	 ^──────────────────────────────────────────────────────────────────────────┘ no
type SpanningCall struct {
	Core    *Core
	Request *spanning.Request
	Regions func() ([]string, error) // lists the regions of the parent fabric
	Reply   spanning.Reply

	stage   int          // counts the commits
	settles bool         // all members must have what this stage has read and written
	again   bool         // another stage follows
	awaited clock.Vector // what they must have
	before  []spanning.Item
	repeats bool // the commit only prepares for this stage, which runs again
	search  *childSearch
}

// Prepare prepares the commit of the current stage, which may be empty.
func (u *SpanningCall) Prepare(wallMs int64) (*Prepared, error) {
	return u.prepare(u.Core, wallMs, false)
}

// Committed ends a stage.
func (u *SpanningCall) Committed() {
	if !u.repeats {
		u.stage++
	}
	u.awaited, u.before = u.Core.state.Load().vector, u.Reply.Items
}

// Stable reports whether no eviction can undo the stage, as far as the reply depends on that. This location then also has all that
// the other members had written before they learned of it.
func (u *SpanningCall) Stable() bool {
	state := u.Core.state.Load()
	isPeer := func(m member.Member) bool { return m.Origin != state.self && m.State != member.Closed }
	return !u.settles || state.stable.Dominates(u.awaited) || !slices.ContainsFunc(state.members.Members(), isPeer)
}

// Done reports whether Reply is final.
func (u *SpanningCall) Done() bool { return !u.again }

// Close ends the call, whether or not it is done.
func (u *SpanningCall) Close() {
	if u.search != nil {
		u.Core.promises.watches.remove(u.search)
	}
}

// uniqueStage is one attempt at a stage of a SpanningCall.
type uniqueStage struct {
	*SpanningCall
	reservationRecords
	rows *Collection
	key  *schema.SpanningKey
}

func (u *SpanningCall) prepare(core *Core, wallMs int64, inOrder bool) (p *Prepared, err error) {
	if core != u.Core {
		return nil, replacedCore()
	}
	p = core.begin(wallMs, inOrder)
	u.Reply, u.settles, u.again, u.repeats = spanning.Reply{}, false, false, false
	if u.Request.Op >= spanning.FindParents {
		return u.prepareCrossing(p)
	}
	if slices.ContainsFunc(u.Request.Items, func(item spanning.Item) bool { return len(item.Token) != 2*schema.TokenBytes }) {
		return nil, failure(BadArgument, "a token has the wrong length")
	}
	s := uniqueStage{SpanningCall: u}
	if rows, ok := p.schema.Described(schema.Replicated, u.Request.Collection); ok {
		if i := slices.IndexFunc(rows.Spanning, func(k *schema.SpanningKey) bool { return k.ID == u.Request.ID }); i >= 0 {
			s.rows, s.key = rows, rows.Spanning[i]
		}
	}
	if s.key == nil {
		u.Reply.Busy = "the declaration has not reached all locations"
		return p, nil
	}
	if s.reservationRecords, err = openReservations(core, p); err != nil {
		return nil, err
	}
	switch u.Request.Op {
	case spanning.Adopt:
		err = s.adopt()
	case spanning.Look, spanning.Release, spanning.List:
		err = s.readTokens()
	default:
		err = (&registrar{uniqueStage: s}).answer()
	}
	if err != nil {
		return nil, err
	}
	return p, p.hashBody()
}

// adopt takes two stages. After the first, this member has all rows that were written under earlier terms, or without a
// reservation. After the second, every member has them.
func (s uniqueStage) adopt() error {
	s.settles, s.again = true, s.stage == 0
	return s.update(adoptionKey(s.key.ID, s.Request.Scope), func(d *writing) value.Value {
		if s.Reply.Term.Number = highestField(d.value); s.Reply.Term.Number >= s.Request.Term {
			return d.value
		}
		return s.withOwnField(d.value, s.Request.Term)
	})
}

// readTokens answers from the index of tokens. A Release fences the tokens without a row, and looks again in a second stage.
func (s uniqueStage) readTokens() error {
	x, _ := s.rows.IndexNamed(s.key.IndexName())
	if !x.Ready {
		s.Reply.Busy = "the index of the unique key is still being built"
		return nil
	}
	space := slices.Clip(s.core.keys.IndexSpace(nil, x.Number))
	if s.Request.Op == spanning.List {
		return s.list(space)
	}
	s.Reply.Pending = !s.rows.Active(s.key.Name)
	s.Reply.Items = make([]spanning.Item, len(s.Request.Items))
	copy(s.Reply.Items, s.before) // a token that had a row was not fenced, so it stays held
	for i, item := range s.Request.Items {
		answer := &s.Reply.Items[i]
		if err := s.look(space, item.Token, answer); err != nil {
			return err
		}
		if answer.Held || s.Request.Op == spanning.Look {
			continue
		}
		if s.settles, s.again = true, s.stage == 0; s.again {
			if err := s.fence(s.key.ID, item.Token); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s uniqueStage) look(space []byte, token string, answer *spanning.Item) error {
	lower, err := hex.AppendDecode(space, []byte(token))
	if err != nil {
		return err
	}
	entries, err := s.core.take(lower, layout.End(lower), 1)
	if err != nil || len(entries) == 0 {
		return err
	}
	key := string(entries[0][len(lower):])
	answer.Held, answer.Leaving = true, placementCheck{s.core, s.p, s.rows}.checkSubject(key) != nil
	if s.key.Shards != nil {
		answer.Key = key
	}
	return nil
}

func (s uniqueStage) list(space []byte) error {
	s.settles = true // an eviction could undo a removal
	lower, err := hex.AppendDecode(space, []byte(s.Request.From))
	upper := layout.End(space)
	if err == nil && s.Request.To != "" {
		upper, err = hex.AppendDecode(space, []byte(s.Request.To))
	}
	if err != nil {
		return err
	}
	entries, err := s.core.take(lower, upper, spanning.PageSize)
	last := ""
	for _, entry := range entries {
		if token := hex.EncodeToString(entry[len(space):][:schema.TokenBytes]); token != last {
			s.Reply.Items, last = append(s.Reply.Items, spanning.Item{Token: token}), token
		}
	}
	if len(entries) == spanning.PageSize {
		s.Reply.Next = last + "ff" // no document key begins with this byte
	}
	return err
}
