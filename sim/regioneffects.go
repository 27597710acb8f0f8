package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// In this workload each message of the parent adds one row to a region, through effect.Machine. Half of the messages choose their region
// by chance in each attempt. The location that publishes a message handles it, also while it is cut off, and another takes over when
// its log has ended. All records are in one collection:
//
//	parent: ID (the message), ID-at (its target), ID-ack
//	region: ID (the id of the effect), ID-row-N

const (
	effectRecords = reserved.FunctionReplies
	effectTick    = 40_000    // microseconds between two looks at a message
	effectTimeout = 1_000_000 // after which a step has failed
)

type effectDriver struct {
	p        *planet
	messages []*effectMessage
	writes   []effectWrite // that an eviction could still discard
	rows     int
}

type effectMessage struct {
	id            string
	followsFromID bool
	due           int64          // so that a cut can come between its publication and its effect
	owners        []clock.Origin // each takes over when the log of the one before has ended
	attempts      []*effectAttempt
	settled       bool // all locations have its acknowledgement
}

type effectAttempt struct {
	*effect.Machine
	site     *site
	life     int
	former   string
	deadline int64
	begun    bool // the current step
}

type effectWrite struct {
	site  *site
	stamp clock.Stamp
	t     *fabric.Transaction
}

func (d *effectDriver) plan() {
	p := d.p
	p.repeatUntilHealed(100_000, func() {
		if s := p.pickIdle(p.parent); s != nil {
			m := &effectMessage{id: fmt.Sprint("m", len(d.messages)), followsFromID: p.rng.chance(50), due: p.now + p.rng.between(-500_000, 2_000_000),
				owners: []clock.Origin{s.self}, attempts: make([]*effectAttempt, 1)}
			d.messages = append(d.messages, m)
			p.commit(s, putRecord(m.id, value.Object()), nil)
		}
	})
	p.repeat(effectTick, func() {
		d.writes = slices.DeleteFunc(d.writes, d.salvage)
		for _, m := range d.messages {
			if !m.settled && p.now >= m.due {
				d.handle(m)
			}
		}
	})
}

func putRecord(key string, doc value.Value) *fabric.Transaction {
	return &fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, effectRecords, key, doc)}}
}

func (d *effectDriver) record(s *site, key string) (fabric.Document, bool) {
	doc, found, _, err := s.core.Get(effectRecords, key, s.wall())
	return doc, d.p.ok(s, err) && found
}

// handle lets each owner that is still running take a step.
func (d *effectDriver) handle(m *effectMessage) {
	p, acknowledged := d.p, 0
	for _, s := range p.parent.sites {
		if !p.isIdle(s) {
			continue
		}
		if _, found := d.record(s, m.id+"-ack"); found {
			acknowledged++
			continue
		}
		if _, found := d.record(s, m.id); !found {
			continue
		}
		if last := m.owners[len(m.owners)-1]; last != s.self && s.core.Members().StateOf(last) == member.Closed {
			m.owners, m.attempts = append(m.owners, s.self), append(m.attempts, nil)
			p.count.EffectsTakenOver++
		}
		if i := slices.Index(m.owners, s.self); i >= 0 {
			if a := m.attempts[i]; a == nil || a.Step() == effect.Done || a.life != s.life || p.now > a.deadline {
				m.attempts[i] = d.begin(m, s)
			}
			d.step(m, m.attempts[i])
		}
	}
	m.settled = acknowledged == len(p.parent.sites)
}

func (d *effectDriver) begin(m *effectMessage, s *site) *effectAttempt {
	p, e := d.p, effect.Effect{Location: s.name, Shared: true, FromParent: true}
	if doc, found := d.record(s, m.id+"-at"); found {
		stored, _ := parse(string(doc.Text)).Get("at")
		e.Target.Scope, e.Target.Member, _ = strings.Cut(stored.Str(), " ")
	} else if e.FollowsFromID = m.followsFromID; m.followsFromID {
		e.Target.Scope = p.scopes[effect.Shard(m.id, len(p.regions()))].scope.region
	} else {
		e.Target.Scope = pick(&p.rng, p.regions()).scope.region
	}
	w := p.region(e.Target.Scope)
	for _, listed := range w.sites { // a location that is cut off still lists itself
		if listed.name == s.name || !w.evicted(listed.self) {
			e.Members = append(e.Members, listed.name)
		}
	}
	return &effectAttempt{Machine: effect.Begin(e), site: s, life: s.life, former: e.Target.Member, deadline: p.now + effectTimeout}
}

// step begins the current step of an attempt, or checks whether its wait has ended.
func (d *effectDriver) step(m *effectMessage, a *effectAttempt) {
	p, s, step := d.p, a.site, a.Step()
	advance := func(r effect.Reply) {
		if a.Step() == step && a.life == s.life && slices.Contains(m.attempts, a) {
			a.Advance(r)
			a.begun, a.deadline = false, p.now+effectTimeout
		}
	}
	committed := func(stamp clock.Stamp, _ error) {
		if !stamp.IsZero() {
			advance(effect.Reply{})
		}
	}
	begun := a.begun
	switch a.begun = true; {
	case step == effect.AwaitCause:
		if doc, _ := d.record(s, m.id); d.isCopied(s, doc.Stamp) {
			advance(effect.Reply{})
		}
	case step == effect.AwaitStored:
		if doc, _ := d.record(s, m.id+"-at"); d.isCopied(s, doc.Stamp) || p.cfg.Mutant == "effect-unstored-target" {
			advance(effect.Reply{})
		}
	case begun:
	case step == effect.Choose:
		name, ofParent := s.name, s.core.Members()
		if !slices.Contains(a.Members, name) {
			name = pick(&p.rng, a.Members)
		}
		d.call(a, name, advance, func(to *site, reply func(effect.Reply)) {
			if effect.Unsettled(to.core.Members(), ofParent, a.former) == "" {
				reply(effect.Reply{Member: name})
			}
		})
	case step == effect.Store:
		p.commit(s, putRecord(m.id+"-at", value.Object().With("at", value.String(a.Target.Scope+" "+a.Target.Member))), committed)
	case step == effect.Commit:
		d.call(a, a.Target.Member, advance, func(to *site, reply func(effect.Reply)) { d.commit(m, to, reply) })
	case step == effect.Release:
		p.commit(s, putRecord(m.id+"-ack", value.Object()), committed)
	}
}

// call runs serve at a member of an attempt's target scope. A request does not outlive the incarnation that it was sent to.
func (d *effectDriver) call(a *effectAttempt, name string, answered func(effect.Reply), serve func(*site, func(effect.Reply))) {
	p, from := d.p, a.site
	to := p.region(a.Target.Scope).siteNamed(name)
	if name == from.name {
		// A location rejoins its regions only after the parent.
		if p.isIdle(to) && (!p.parent.evicted(from.self) || to.w.evicted(to.self)) {
			serve(to, answered)
		}
		return
	}
	incarnation := to.self
	p.send(from, to, func() {
		if to.self == incarnation {
			serve(to, func(r effect.Reply) { p.send(to, from, func() { answered(r) }) })
		}
	})
}

// commit is the side of the target.
func (d *effectDriver) commit(m *effectMessage, s *site, reply func(effect.Reply)) {
	p := d.p
	answer := func(stamp clock.Stamp) {
		fate := effect.Uncopied
		if d.isCopied(s, stamp) || p.cfg.Mutant == "effect-early-release" {
			fate = effect.Copied
		}
		reply(effect.Reply{Fate: fate})
	}
	if doc, found := d.record(s, m.id); found {
		answer(doc.Stamp)
		return
	}
	d.rows++
	t := putRecord(fmt.Sprint(m.id, "-row-", d.rows), value.Object())
	if p.cfg.Mutant != "effect-without-id" {
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Insert, effectRecords, m.id, value.Object()))
	}
	incarnation := s.self
	p.commit(s, t, func(stamp clock.Stamp, _ error) {
		if stamp.IsZero() {
			return
		}
		d.writes = append(d.writes, effectWrite{s, stamp, t})
		p.after(p.rng.between(0, effectTimeout/2), func() {
			if p.isIdle(s) && s.self == incarnation {
				answer(stamp)
			}
		})
	})
}

// isCopied reports whether a commit that s has is durable at two members, or at all if there are fewer.
func (d *effectDriver) isCopied(s *site, stamp clock.Stamp) bool {
	members, copies := s.core.Members(), 0
	for _, other := range s.w.sites {
		if d.p.isIdle(other) && members.StateOf(other.self) == member.Joined && s.w.ledger.Holds(other.book()).At(stamp.Origin) >= stamp.Time {
			copies++
		}
	}
	return copies >= min(2, len(members.Remaining())) || members.StateOf(stamp.Origin) == member.Closed
}

// salvage does with a write what a location does that returns after an eviction. It reports whether the write needs no further look.
func (d *effectDriver) salvage(w effectWrite) bool {
	end, closed := w.site.w.ledger.End(w.stamp.Origin)
	if !closed || w.stamp.Time <= end {
		return closed
	}
	if !d.p.isIdle(w.site) || w.site.self == w.stamp.Origin || w.site.core.Members().StateOf(w.stamp.Origin) != member.Closed {
		return false
	}
	if d.p.count.DiscardedEffects++; !effect.IsRepeated(w.site.core.Members(), w.stamp.Origin) {
		d.p.commit(w.site, w.t, nil)
	}
	return true
}

// pendingWork runs when all locations of the parent agree.
func (d *effectDriver) pendingWork() string {
	for _, m := range d.messages {
		if _, found := d.record(d.p.parent.anchor(), m.id); found && !m.settled {
			return "the message " + m.id + " is not acknowledged"
		}
	}
	return ""
}

// checkFinal runs when all scopes have converged. A message that an eviction has discarded comes back with another id, and must have no row.
func (d *effectDriver) checkFinal() {
	p, rows := d.p, map[string]int{}
	for _, w := range p.regions() {
		s := w.live()[0]
		v := s.core.NewView(s.wall())
		p.ok(s, v.Each(effectRecords, "", false, func(doc fabric.Document) bool {
			if id, _, isRow := strings.Cut(doc.Key, "-row-"); isRow {
				rows[strings.Clone(id)]++
			}
			return true
		}))
		_ = v.Close()
	}
	for _, m := range d.messages {
		want := 0
		if _, found := d.record(p.parent.anchor(), m.id); found {
			want = 1
		}
		if p.count.Effects += uint64(want); rows[m.id] != want {
			p.fail(check.Delivery, p.parent.anchor(), "the message %s has %d rows, want %d", m.id, rows[m.id], want)
		}
	}
}
