package sim

import (
	"errors"
	"fmt"
	"strings"

	sessions "github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// regionClient is a simulated client that checks read-your-writes and monotonic reads while data moves between regions. A region is
// a geo-partition: a fabric that only some locations, its members, store. If the client writes to a person's documents in the EU,
// and the person then moves to the US, a read there must show that write.
//
// A person's documents share a key prefix, called the person's name. A move blocks requests for the old name (the fence), copies the
// documents to a new name in another region, and leaves a redirect.
//
// The client sends each request to a random member's replica, a *site. It carries only its session token between them, which has a
// section for each fabric that it has used: the version vector of what it has seen there.
type regionClient struct {
	planet     *planet // the simulation run
	token      string
	seenWrites map[*personWrite]bool
}

// checkSubject returns an error if the person (data subject) with this name is moving, has moved or was erased.
func (m *regionMember) checkSubject(name string) error {
	s := m.site
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	return fabric.Scope{Region: s.w.scope.region}.CheckSubject(v, name)
}

// resolve follows the redirects of a moved person, asking a random member of each region. It returns the last replica and name, with
// the result of checkSubject there. The replica is nil if a member on the way takes no requests, has commits that are not durable
// yet, or is rejected by canServe.
func (p *planet) resolve(name string, canServe func(*site) bool) (s *site, last string, refusal error) {
	for range maxHops {
		if s = p.pickIdle(p.regionOf(name)); s == nil || !canServe(s) {
			break
		}
		var moved *fabric.Error
		if refusal = p.members[s].checkSubject(name); !errors.As(refusal, &moved) || moved.Code != fabric.SubjectMoved {
			return s, name, refusal
		}
		name = moved.MovedTo
	}
	return nil, "", nil
}

// request reads a person, checks that the session still sees the writes that it saw before, and may add a write.
func (c *regionClient) request() {
	p, who := c.planet, c.planet.people.pick()
	// Pick any name, even that of an unfinished move: a query over several regions can reveal it to a client.
	requestedName := pick(&p.rng, who.names)
	s, name, refusal := p.resolve(requestedName, c.canServe)
	moving := codeOf(refusal) == fabric.SubjectMoving
	if moving && p.cfg.Mutant == "writes-ignore-fence" { // a mutant is a deliberately injected bug
		c.write(s, who, name, true)
	}
	readDespiteFence := moving && p.cfg.Mutant == "reads-ignore-fence"
	if s == nil || refusal != nil && !readDespiteFence {
		return
	}
	fields := p.fieldsOf(s, name)
	if len(fields) == 0 && name == requestedName && name != who.names[0] {
		return // the moved documents have not reached this member yet
	}
	p.count.SessionReads++
	// Each write has set a field of its own. One that the session has seen may be missing only if it was never acknowledged, if it
	// was lost in its writer's eviction, or if this replica is itself evicted.
	for _, w := range who.writes {
		if fields[w.field] {
			c.seenWrites[w] = true
		} else if c.seenWrites[w] && w.hasSurvived() && !s.w.evicted(s.self) {
			p.fail(check.Session, s, "a session has seen the write %s of %s, and does not see it now", w.field, name)
		}
	}
	c.updateToken(s, s.core.VisibleVector())
	if p.rng.chance(60) {
		c.write(s, who, name, false)
	}
}

// write sets a new field in one of the person's documents. With ignoreFence, it writes even if the person is moving, moved or erased.
func (c *regionClient) write(s *site, who *person, name string, ignoreFence bool) {
	p := c.planet
	w := &personWrite{field: fmt.Sprint("w", len(who.writes)), scope: s.w}
	who.writes = append(who.writes, w)
	// All writes also set "note", so that concurrent ones conflict. The canary is a string that marks data as this person's.
	doc := value.Object().With(w.field, value.Bool(true)).With("note", value.String(who.canary+w.field))
	t := &fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.UpsertPatch, personsName, pick(&p.rng, personKeys(name)), doc)}, IgnoreSubjects: ignoreFence}
	p.commit(s, t, func(stamp clock.Stamp, _ error) {
		if w.stamp = stamp; !stamp.IsZero() {
			// Remember the write, so that the replica can commit it again if an eviction discards it.
			p.members[s].salvage.recordCommit(stamp, t.Writes, true)
			c.seenWrites[w] = true
			c.updateToken(s, s.w.ledger.SeenBy(stamp)) // the commit and its causal dependencies
		}
	})
}

// parseToken splits a session token into the vector of the site's region and the sections of other fabrics.
func (c *regionClient) parseToken(s *site, token string) (own clock.Vector, others sessions.Others) {
	if token = strings.TrimPrefix(token, ","); token == "" {
		return nil, others
	}
	own, others, err := sessions.Parse(token, fabricName, s.w.scope.region)
	c.planet.ok(s, err)
	return own, others
}

// canServe reports whether a member has applied everything that the session token requires, so that it can answer without waiting.
func (c *regionClient) canServe(s *site) bool {
	own, others := c.parseToken(s, c.token)
	// A full token replaces the vectors that do not fit by one time, Floor. The member must have applied all logs up to that time.
	if others.Floor() > s.core.Watermark() {
		return false
	}
	applied := s.w.ledger.Holds(s.book()) // by the simulator's own record of this replica
	required := s.core.Recall(own).Seen   // the token's vector, without the commits that can no longer arrive
	return applied.Dominates(required)
}

// updateToken merges the version vector seen into the session token. At random it also fills the token, as if the session had
// used many other fabrics.
func (c *regionClient) updateToken(s *site, seen clock.Vector) {
	const sections = 8 // the number of fabrics that a token can hold
	own, others := c.parseToken(s, c.token)
	if c.planet.rng.chance(20) {
		full := c.token
		if c.planet.cfg.Mutant == "token-drops-sections" {
			full = ""
		}
		for i := range sections {
			full += "," + sessions.Token(fabricName, fmt.Sprint("other", i), clock.VectorOf(clock.Row{Origin: 1, Time: 1}))
		}
		_, others = c.parseToken(s, full)
	}
	// Lost makes the reply carry a token even if it is empty.
	reply := sessions.Reply{Tenant: fabricName, Name: s.w.scope.region, Seen: s.core.Recall(own).Seen.Max(seen), Others: others, Lost: true}
	c.token = string(sessions.AppendAt(nil, reply, s.core, s.core.Members))
}
