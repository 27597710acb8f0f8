package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// Each member of a fabric appends its writes to its own log, and applies the logs of all others. To decide which writes are stable,
// that is, present at all members, it must learn how far the others have got. In a full mesh they exchange version vectors. A fabric
// that is too large for that (sparse) relays each log down a tree, and each member sends a compact progress report instead, normally
// once a second. This report is a claim: "I have applied every log up to 12:00:07 (the floor), except Tokyo's, which I have up to
// 12:00:02 (a lag)." It also has the author's closed timestamp, Vouched: its later entries will all have later times.
//
// A claim travels inside heartbeats down the tree that relays its author's log. Relays forward claims unchanged and never merge them,
// because a merged report would have to prove that the receiver holds the logs of all its authors.
//
// Claims also serve callers that wait for other members (Machine.wants), such as a read that must be fresh. The location then sends a
// question: a claim with Ask set. Each member answers in its next claim, which tells where its log ended after the question was sent.
//
// The type Claim is the wire form, and claim is the part that describes progress. An origin is the local state about one member and
// its log. Its field said holds what that member has reported; said.passing is its newest Claim, the one to relay.

// Intervals of claims, in milliseconds.
const (
	claimInterval     = 1000
	claimIdleInterval = 5000 // between claims while nothing changes and no caller waits
	claimFastInterval = 50   // between claims while a caller waits for answers
	askInterval       = 500  // before members are asked again; doubles up to claimIdleInterval
	lagThreshold      = 1000 // lag beyond which a claim lists a log separately
)

const (
	maxLags             = 8  // logs that a claim lists separately
	maxAnswers          = 8  // answers in one claim
	maxQuestions        = 16 // own questions that are remembered
	maxStableCandidates = 64 // candidate stable points per log
)

// claims holds this location's own claim, questions and answers.
type claims struct {
	own            Claim
	lastClaimAt    int64 // when the last claim was made
	nextQuestionAt int64 // when to ask the members next, while callers wait for answers (Machine.wants)
	timesAsked     int   // questions sent since the latest wait began
	questionTimes  []int64
	answers        []Answer    // newest last; repeated in claims because a relay may forward only the latest
	answerPending  bool        // an answer is waiting to be sent
	lastQuestionAt int64       // when the last question came
	rows           []clock.Row // buffer reused by summarizeProgress
	due            []*Claim    // buffer reused by claimsFor
	heard          bool        // a claim of another member has arrived
}

// completeThrough returns the time up to which the local copy of a log lacks no entry. That is the latest of its author's closed
// timestamp, the author's join and, in a sparse fabric, the last entry applied here.
func completeThrough(m *Machine, o *origin) clock.Time {
	t := max(o.said.vouched, o.joined)
	if sparse(m) {
		t = max(t, m.progress.Vector.At(o.id))
	}
	return t
}

// summarizeProgress returns the floor, a time up to which the logs of all members are applied here. Logs that lag far behind are
// exempt, and listed with their own times. A member is counted from its join until its eviction is complete.
func summarizeProgress(m *Machine) (floor clock.Time, lags []clock.Row) {
	rows := m.claims.rows[:0]
	for _, o := range m.origins {
		if o.id == m.cfg.Self {
			rows = append(rows, clock.Row{Origin: o.id, Time: m.progress.Vouched})
		} else if counted(o) {
			rows = append(rows, clock.Row{Origin: o.id, Time: completeThrough(m, o)})
		}
	}
	m.claims.rows = rows
	if len(rows) == 0 {
		return 0, nil
	}
	slices.SortFunc(rows, func(a, b clock.Row) int { return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Origin, b.Origin)) })
	limit := min(maxLags, len(rows)-1)
	for len(lags) < limit && rows[len(lags)].Time.Plus(lagThreshold) < rows[limit].Time {
		lags = append(lags, rows[len(lags)])
	}
	return truncateToMillis(rows[len(lags)].Time), lags
}

// truncateToMillis drops the logical counter of a hybrid logical clock time.
func truncateToMillis(t clock.Time) clock.Time { return clock.TimeOf(t.Millis()) }

// claimDue returns when this location makes its next claim.
func claimDue(m *Machine) int64 {
	c := &m.claims
	due := c.lastClaimAt + paced(m, claimInterval) // paced lengthens an interval if all locations share one process
	if quiescent(m) {
		due = c.lastClaimAt + claimIdleInterval
	}
	if c.answerPending {
		due = min(due, c.lastClaimAt+claimFastInterval)
	}
	if len(m.wants.list) > 0 {
		due = min(due, max(c.lastClaimAt+claimFastInterval, c.nextQuestionAt))
	}
	return due
}

// makeClaim makes this location's claim if one is due. It reports whether it did, in which
// case it has also read the durable progress.
func makeClaim(m *Machine) bool {
	c := &m.claims
	receivingSnapshot := m.sink.active
	if !sparse(m) || m.joining() || receivingSnapshot || m.now.Mono < claimDue(m) {
		return false
	}
	// Refresh m.progress from the store. If this location turns out to be excluded from the fabric, it must send nothing more.
	if m.observe(m.store.Progress()); m.rejected.Reason != 0 {
		return true
	}
	if m.now.Mono-c.lastQuestionAt >= claimIdleInterval {
		c.answers = nil
	}
	own := Claim{
		Author: m.cfg.Self, End: m.progress.OwnEnd, Vouched: truncateToMillis(m.progress.Vouched), Moment: m.now.Mono + m.cfg.momentOffset(),
		Feature: m.cfg.Feature, Answers: c.answers,
	}
	// Several locations (founders) may have created the fabric concurrently. Until all are known, a summary could miss one's log.
	if m.progress.Founders == nil {
		own.Floor, own.Lags = summarizeProgress(m)
		own.Newest = truncateToMillis(m.progress.Vector.Newest()).Plus(1)
	}
	// While callers wait for other members, the claim also asks those to answer, with exponential backoff.
	if own.Ask = len(m.wants.list) > 0 && m.now.Mono >= c.nextQuestionAt; own.Ask {
		c.nextQuestionAt, c.timesAsked = m.now.Mono+min(int64(askInterval)<<min(c.timesAsked, 4), claimIdleInterval), c.timesAsked+1
		c.questionTimes = append(c.questionTimes[max(0, len(c.questionTimes)-maxQuestions+1):], m.now.Mono)
	}
	forwardClaim(m, m.origin(m.cfg.Self), own.Ask, own.newAnswers(&c.own))
	c.own, c.lastClaimAt, c.answerPending = own, m.now.Mono, false
	forgetDeps(m) // prunes the cache of entries' dependencies
	return true
}

// forwardClaim queues a new claim for the next heartbeat to each peer that gets the author's log from here. Only questions, and
// answers on the path to the member that asked, are sent immediately. Otherwise each question would cost a message for every
// pair of members.
func forwardClaim(m *Machine, author *origin, isQuestion bool, answers []Answer) {
	eachFollower(author, func(p *peer, f *feed) {
		f.claim = true
		if isQuestion || slices.ContainsFunc(answers, func(a Answer) bool { return routesThrough(m, author.id, p, a.To) }) {
			// Send the peer's heartbeat now. Zeroing the cached wakeup times makes the machine compute them again.
			p.beats.urgent, m.sleep, m.beatsAt = true, 0, 0
		}
	})
}

// routesThrough reports whether a log's relay tree reaches a member through a peer. It also returns true if the route is unknown.
func routesThrough(m *Machine, log clock.Origin, p *peer, to clock.Origin) bool {
	plan := m.routes.plan
	return p.origin == to || plan == nil || !plan.Has(to) || !plan.Has(log) || plan.RoutesThrough(log, to, p.origin)
}

// claimsFor returns the unsent claims of the authors whose logs this location forwards to a peer.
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

// onClaim handles a claim from any path. Order does not matter, because an old claim is
// weaker than a new one but never wrong.
func onClaim(m *Machine, c *Claim) {
	o := m.known(c.Author)
	if o == nil || o.id == m.cfg.Self || !c.isNewerThan(&o.said.passing) {
		return
	}
	m.claims.heard, o.said.at = true, m.now.Mono
	answers := c.newAnswers(&o.said.passing)
	o.said.passing = *c
	forwardClaim(m, o, c.Ask, answers)
	if !counted(o) {
		return
	}
	// Record the author's progress. An answer to a question of this location also says where the author's log ended after the
	// question was sent. Once the log is applied that far, the local copy is fresh as of the time of the question.
	m.hear(o, claim{floor: c.Floor, lags: c.Lags, newest: c.Newest, vouched: c.Vouched, end: c.End})
	for _, a := range answers {
		// An answer echoes the Moment of its question. The offset differs after a restart, so answers to an earlier process do not match.
		if asked := a.Moment - m.cfg.momentOffset(); a.To == m.cfg.Self && slices.Contains(m.claims.questionTimes, asked) {
			o.fresh.heard(logEnd{asked, c.End})
			o.fresh.applied(m.progress.Vector.At(o.id))
		}
	}
	if c.Ask {
		queueAnswer(m, Answer{c.Author, c.Moment})
	}
}

// queueAnswer adds the answer to a question to the next claims.
func queueAnswer(m *Machine, a Answer) {
	c := &m.claims
	others := slices.DeleteFunc(slices.Clone(c.answers), func(b Answer) bool { return b.To == a.To }) // earlier claims share the list
	c.answers = append(others[max(0, len(others)-maxAnswers+1):], a)
	c.answerPending, c.lastQuestionAt, m.sleep, m.beatsAt = true, m.now.Mono, 0, 0
}

// newAnswers returns the answers that an earlier claim of the same author did not contain.
func (c *Claim) newAnswers(before *Claim) (answers []Answer) {
	for _, a := range c.Answers {
		if !slices.Contains(before.Answers, a) {
			answers = append(answers, a)
		}
	}
	return answers
}

// isNewerThan reports whether c was made after d, a claim of the same author. It compares Vouched, the author's closed
// timestamp, which a restart always advances. That timestamp may stand still, so Moment, the author's monotonic time, breaks
// ties.
func (c *Claim) isNewerThan(d *Claim) bool {
	return c.Vouched > d.Vouched || c.Vouched == d.Vouched && c.Moment > d.Moment
}

// neighbourCovers reports whether o is a directly connected peer in a sparse fabric whose last version vector covers w.
func neighbourCovers(m *Machine, o *origin, w clock.Vector) bool {
	if !sparse(m) {
		return false
	}
	p := m.session(o.id)
	return p != nil && m.claimCovers(&claim{vector: p.heard.vector}, w)
}

// claimed returns the time up to which the author of a claim had applied the given log.
func claimed(m *Machine, c *claim, log clock.Origin) clock.Time {
	if c.floor == 0 { // the report has a full version vector instead of a summary
		return c.vector.At(log)
	}
	for _, lag := range c.lags {
		if lag.Origin == log {
			return lag.Time
		}
	}
	if o := m.known(log); o == nil || o.joined > c.minTime() {
		return 0
	}
	return c.floor
}

// claimedOfOwnLog is claimed for this location's log. The log of a member that is away lags in every claim, but it cannot hide this
// location's join from an author that has as much of it as this location has.
func claimedOfOwnLog(m *Machine, c claim) clock.Time {
	c.lags = slices.DeleteFunc(slices.Clone(c.lags), func(lag clock.Row) bool {
		return lag.Origin != m.cfg.Self && lag.Time >= m.progress.Vector.At(lag.Origin)
	})
	return claimed(m, &c, m.cfg.Self)
}

// minTime returns the time up to which the author of a claim had applied all logs. The author may not know of members that
// joined later, so the claim says nothing about their logs.
func (c *claim) minTime() clock.Time {
	t := c.floor
	for _, lag := range c.lags {
		t = min(t, lag.Time)
	}
	return t
}

// lowerToFloors lowers v, a candidate for the stable vector, to what every member claims to have. It rounds each time down to
// an entry of its log, and omits the logs of members that some author may not know yet.
func lowerToFloors(m *Machine, v clock.Vector) clock.Vector {
	// A claim may be used only once its author's own log is applied here up to the end that it names; said.counted is the newest such
	// claim. Lower the lagging logs to their listed times now. The lowest floor of all members limits every log in the next step.
	floor, knownToAll := clock.MaxTime, clock.MaxTime // every author knows the members that had joined by knownToAll
	for _, o := range m.origins {
		c := &o.said.counted
		if !counted(o) || o.id == m.cfg.Self || c.floor == 0 {
			continue
		}
		floor, knownToAll = min(floor, c.floor), min(knownToAll, c.minTime())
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
	// Round each log's time down to one of its stableCandidates (o.steps). Drop the log if there is none, or if its member joined
	// too recently for all claims to cover it.
	n, i := 0, 0
	for _, row := range v {
		for m.ids[i] < row.Origin {
			i++
		}
		o := m.origins[i]
		if t := o.steps.upTo(min(row.Time, floor)); t != 0 && o.joined <= knownToAll {
			v[n] = clock.Row{Origin: row.Origin, Time: t}
			n++
		}
	}
	return v[:n]
}

// stableCandidates are times of entries in a log, in order. Members claim times at which a
// log may have no entry, but a stable point must be an entry.
type stableCandidates []clock.Time

// add appends the end of the log. A full list drops every second time, so the stable point
// then advances in larger steps.
func (s *stableCandidates) add(t clock.Time) {
	old := *s
	if len(old) > 0 && t <= old[len(old)-1] {
		return
	}
	if len(old) == maxStableCandidates {
		for i := range maxStableCandidates / 2 {
			old[i] = old[2*i+1]
		}
		old = old[:maxStableCandidates/2]
	}
	*s = append(old, t)
}

// upTo returns the latest candidate that is not after t, or zero.
func (s stableCandidates) upTo(t clock.Time) clock.Time {
	i, ok := slices.BinarySearch(s, t)
	if ok {
		return t
	}
	if i == 0 {
		return 0
	}
	return s[i-1]
}
