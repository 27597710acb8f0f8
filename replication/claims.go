package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// In a fabric with planned links members do not tell all others their vectors.
// Once a second each makes a claim, which goes down the tree of its log. Claims
// are passed on as they are, never merged: a location that speaks for others
// would have to prove that the receiver holds all of their logs, not only its own.

// Spans of claims, in milliseconds.
const (
	claimEvery = 1000
	claimRest  = 5000 // the same in a fabric at rest
	claimSoon  = 50   // the same while somebody waits for answers
	askEvery   = 500  // until the members are asked again; twice as long each time, up to claimRest
	lagSpan    = 1000 // that a log is behind the others before it is told apart
)

const (
	mostLags    = 8  // logs that a claim tells apart
	mostAnswers = 8  // that a claim gives
	mostMoments = 16 // of questions that are remembered
	mostSteps   = 64 // points of a log that can become stable
)

// claims is what this location says of itself, and what others ask it.
type claims struct {
	own      Claim
	at       int64 // when the last one was made
	askAt    int64 // when the members are to be asked, while there are wants
	askedFor int   // how often they were asked since the last want began
	asked    []int64
	answers  []Answer    // the newest last; claims repeat them, as a relay may pass on a later claim alone
	owed     bool        // one of them is in no claim yet
	answerAt int64       // when the last question came
	rows     []clock.Row // of the last summary, for the next one
	due      []*Claim    // of the last beat, likewise
	heard    bool        // others make claims
}

// had is up to where a log is applied here, or its author has vouched that it
// stamps nothing: at first nothing up to when it joined.
func had(m *Machine, o *origin) clock.Time {
	t := max(o.said.vouched, o.joined)
	if sparse(m) {
		t = max(t, m.progress.Vector.At(o.id))
	}
	return t
}

// summary gives a time up to which all logs are applied here, but for a few that
// are far behind.
func summary(m *Machine) (floor clock.Time, lags []clock.Row) {
	rows := m.claims.rows[:0]
	for _, o := range m.origins {
		if o.id == m.cfg.Self {
			rows = append(rows, clock.Row{Origin: o.id, Time: m.progress.Vouched})
		} else if counted(o) {
			rows = append(rows, clock.Row{Origin: o.id, Time: had(m, o)})
		}
	}
	m.claims.rows = rows
	if len(rows) == 0 {
		return 0, nil
	}
	slices.SortFunc(rows, func(a, b clock.Row) int { return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Origin, b.Origin)) })
	most := min(mostLags, len(rows)-1)
	for len(lags) < most && rows[len(lags)].Time.Plus(lagSpan) < rows[most].Time {
		lags = append(lags, rows[len(lags)])
	}
	return whole(rows[len(lags)].Time), lags
}

// whole cuts a time to milliseconds.
func whole(t clock.Time) clock.Time { return clock.TimeOf(t.Millis()) }

// claimDue is when the next own claim is to be made.
func claimDue(m *Machine) int64 {
	c := &m.claims
	due := c.at + paced(m, claimEvery)
	if rested(m) {
		due = c.at + claimRest
	}
	if c.owed {
		due = min(due, c.at+claimSoon)
	}
	if len(m.wants.list) > 0 {
		due = min(due, max(c.at+claimSoon, c.askAt))
	}
	return due
}

// makeClaim makes an own claim when it is due; true when it did, and so has read
// what is durable.
func makeClaim(m *Machine) bool {
	c := &m.claims
	if !sparse(m) || m.joining() || m.sink.active || m.now.Mono < claimDue(m) {
		return false
	}
	if m.observe(m.store.Progress()); m.rejected.Reason != 0 {
		return true
	}
	if m.now.Mono-c.answerAt >= claimRest {
		c.answers = nil
	}
	own := Claim{
		Author: m.cfg.Self, End: m.progress.OwnEnd, Vouched: whole(m.progress.Vouched), Moment: m.now.Mono,
		Feature: m.cfg.Feature, Answers: c.answers,
	}
	if m.progress.Founders == nil { // else nothing is said of logs that are not known here
		own.Floor, own.Lags = summary(m)
		own.Newest = whole(m.progress.Vector.Newest()).Plus(1)
	}
	if own.Ask = len(m.wants.list) > 0 && m.now.Mono >= c.askAt; own.Ask {
		c.askAt, c.askedFor = m.now.Mono+min(int64(askEvery)<<min(c.askedFor, 4), claimRest), c.askedFor+1
		c.asked = append(c.asked[max(0, len(c.asked)-mostMoments+1):], m.now.Mono)
	}
	passClaim(m, m.origin(m.cfg.Self), own.Ask, own.newAnswers(&c.own))
	c.own, c.at, c.owed = own, m.now.Mono, false
	forgetDeps(m)
	return true
}

// passClaim passes a new claim on with the next beat. A question goes at once, and so does an answer on its way to the member that asked: else
// each question would cost a message for every pair of members.
func passClaim(m *Machine, author *origin, asks bool, answers []Answer) {
	eachFollower(author, func(p *peer, f *feed) {
		f.claim = true
		if asks || slices.ContainsFunc(answers, func(a Answer) bool { return leadsTo(m, author.id, p, a.To) }) {
			p.beats.hurry, m.sleep, m.beatsAt = true, 0, 0
		}
	})
}

// leadsTo tells whether a log reaches a member by way of a peer, as far as the plan says.
func leadsTo(m *Machine, log clock.Origin, p *peer, to clock.Origin) bool {
	plan := m.routes.plan
	return p.origin == to || plan == nil || !plan.Has(to) || !plan.Has(log) || plan.Through(log, to, p.origin)
}

// claimsFor lists the claims that a peer has not been told, of the authors whose
// logs it follows here.
func claimsFor(m *Machine, p *peer) []Claim {
	due := m.claims.due[:0]
	for i := range p.out.feeds {
		f := &p.out.feeds[i]
		if !f.claim {
			continue
		}
		f.claim = false
		c := &m.claims.own
		if o := m.known(f.log); o != nil && f.log != m.cfg.Self {
			c = &o.said.passing
		}
		if c.Author == f.log {
			due = append(due, c)
		}
	}
	if m.claims.due = due; len(due) == 0 {
		return nil
	}
	out := make([]Claim, len(due))
	for i, c := range due {
		out[i] = *c
	}
	return out
}

// onClaim takes a claim, whichever way it came. Order does not matter: an old
// one is weak, never wrong.
func onClaim(m *Machine, c *Claim) {
	o := m.known(c.Author)
	if o == nil || o.id == m.cfg.Self || !c.after(&o.said.passing) {
		return
	}
	m.claims.heard, o.said.at = true, m.now.Mono
	answers := c.newAnswers(&o.said.passing)
	o.said.passing = *c
	passClaim(m, o, c.Ask, answers)
	if !counted(o) {
		return
	}
	m.hear(o, claim{floor: c.Floor, lags: c.Lags, newest: c.Newest, vouched: c.Vouched, end: c.End})
	for _, a := range answers {
		if a.To == m.cfg.Self && slices.Contains(m.claims.asked, a.Moment) {
			o.fresh.heard(answered{a.Moment, c.End})
			o.fresh.applied(m.progress.Vector.At(o.id))
		}
	}
	if c.Ask {
		answer(m, Answer{c.Author, c.Moment})
	}
}

// answer has the next claims say that a question came.
func answer(m *Machine, a Answer) {
	c := &m.claims
	others := slices.DeleteFunc(slices.Clone(c.answers), func(b Answer) bool { return b.To == a.To }) // earlier claims share the list
	c.answers = append(others[max(0, len(others)-mostAnswers+1):], a)
	c.owed, c.answerAt, m.sleep, m.beatsAt = true, m.now.Mono, 0, 0
}

// newAnswers are those that an earlier claim of the same author did not give.
func (c *Claim) newAnswers(before *Claim) (answers []Answer) {
	for _, a := range c.Answers {
		if !slices.Contains(before.Answers, a) {
			answers = append(answers, a)
		}
	}
	return answers
}

// after tells whether a claim was made after another one of the same author. The
// clock of the log may stand still; at each start of a process it goes on above
// where it was.
func (c *Claim) after(d *Claim) bool {
	return c.Vouched > d.Vouched || c.Vouched == d.Vouched && c.Moment > d.Moment
}

// answers tells whether a neighbour has said to have w.
func answers(m *Machine, o *origin, w clock.Vector) bool {
	if !sparse(m) {
		return false
	}
	p := m.session(o.id)
	return p != nil && m.covered(&claim{vector: p.heard.vector}, w)
}

// claimed is up to where the author of a claim had a log.
func claimed(m *Machine, c *claim, log clock.Origin) clock.Time {
	if c.floor == 0 {
		return c.vector.At(log)
	}
	for _, lag := range c.lags {
		if lag.Origin == log {
			return lag.Time
		}
	}
	if o := m.known(log); o == nil || o.joined > c.least() {
		return 0
	}
	return c.floor
}

// least is the time up to which the author of a claim had all logs. A member that
// joined later may be one that it had not heard of, since a log that it lacked
// may have said so: then the claim says nothing of the member's log.
func (c *claim) least() clock.Time {
	t := c.floor
	for _, lag := range c.lags {
		t = min(t, lag.Time)
	}
	return t
}

// lowerToFloors lowers what may be stable to what the members claim by times.
func lowerToFloors(m *Machine, v clock.Vector) clock.Vector {
	floor, least := clock.MaxTime, clock.MaxTime
	for _, o := range m.origins {
		c := &o.said.counted
		if !counted(o) || o.id == m.cfg.Self || c.floor == 0 {
			continue
		}
		floor, least = min(floor, c.floor), min(least, c.least())
		for _, lag := range c.lags {
			i, ok := slices.BinarySearchFunc(v, lag.Origin, func(r clock.Row, id clock.Origin) int { return cmp.Compare(r.Origin, id) })
			if ok {
				v[i].Time = min(v[i].Time, lag.Time)
			}
		}
	}
	if floor == clock.MaxTime {
		return v
	}
	n, i := 0, 0
	for _, row := range v {
		for m.ids[i] < row.Origin {
			i++
		}
		o := m.origins[i]
		if t := o.steps.upTo(min(row.Time, floor)); t != 0 && o.joined <= least {
			v[n] = clock.Row{Origin: row.Origin, Time: t}
			n++
		}
	}
	return v[:n]
}

// steps are times of entries in a log, up to its end here. What all members have
// is told by times at which there may be no entry, but the stable point is one.
type steps []clock.Time

// note adds the end of the log. When there are many, every second one goes: what
// is stable then grows in larger steps.
func (s *steps) note(t clock.Time) {
	old := *s
	if len(old) > 0 && t <= old[len(old)-1] {
		return
	}
	if len(old) == mostSteps {
		for i := range mostSteps / 2 {
			old[i] = old[2*i+1]
		}
		old = old[:mostSteps/2]
	}
	*s = append(old, t)
}

// upTo is the last of them that is not above a time, zero without one.
func (s steps) upTo(t clock.Time) clock.Time {
	i, ok := slices.BinarySearch(s, t)
	if ok {
		return t
	}
	if i == 0 {
		return 0
	}
	return s[i-1]
}
