package sim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// membership is what is under way.
type membership struct {
	places   []mesh.Place
	before   *memory.DB    // the anchor's disk before the last change, for a mutant
	founders int           // locations that created the fabric
	left     []clock.Stamp // last commits of locations that left in order
	salvaged []clock.Stamp // after which closed incarnations kept their own log
	pending  int           // changes that were asked for and are not decided yet
	leaves   *site         // the last one that began to leave
	rng      random
}

// table is the member table that knows of the last anchor.
func (w *world) table() member.Table {
	var newest member.Table
	for _, s := range w.sites {
		if s.core != nil && (newest.IsZero() || s.core.Members().Epoch() > newest.Epoch()) {
			newest = s.core.Members()
		}
	}
	return newest
}

// anchor is the location that decides on members.
func (w *world) anchor() *site {
	if t := w.table(); t.Epoch() > 0 {
		if i := slices.IndexFunc(w.sites, func(s *site) bool { return s.self == t.Anchor() }); i >= 0 {
			return w.sites[i]
		}
	}
	return w.sites[0]
}

// insist lets an operator run a protocol at one location after another, until one has done it or says that it is about no
// member. last tells whether that is all that was wanted.
func (w *world) insist(protocol func(at *site) (run stepFunc, last bool), then func(done bool)) {
	w.member.pending++
	over := false
	var again func()
	again = func() {
		if over {
			return
		}
		w.after(1_000_000, again)
		list := w.serving()
		if len(list) == 0 {
			return
		}
		at := pick(&w.member.rng, list)
		run, last := protocol(at)
		at.run(run, func(_ []byte, err error) {
			var call *mesh.CallError
			if !over && last && (err == nil || errors.As(err, &call) && call.Code == cluster.CodeNoMember) {
				over = true
				w.member.pending--
				then(err == nil)
			}
		})
	}
	again()
}

// joinOne lets a new location join.
func (w *world) joinOne() {
	s := w.addSite("new", len(w.sites), newDisk())
	s.place = w.member.places[len(w.member.places)-1]
	w.linkByPlan()
	s.enter()
}

// enter lets a location with an empty disk join, in the place of the incarnation that it was before, if there was one.
func (s *site) enter() {
	j := s.asks()
	s.run(j.Next, func(_ []byte, err error) { s.joined(j, err) })
}

// asks begins to ask for an identity.
func (s *site) asks() *cluster.Join {
	w := s.w
	w.member.pending++
	s.asked = w.table().Epoch()
	j := &cluster.Join{Targets: s.others, Waits: func(through string, err error) { w.trace("%s has not joined through %s: %v", s.name, through, err) }}
	j.Request = cluster.JoinRequest{Fabric: fabricName, Name: s.name, Nonce: fmt.Sprint(s.rng.next()), Replaces: s.self,
		Latitude: s.place.Latitude, Longitude: s.place.Longitude}
	if w.member.founders > 1 || w.cfg.Seed%2 == 0 {
		// As in all fabrics but the system's, where the anchor gives the identity.
		j.Request.Origin = listing.Identity(clock.Origin(s.index+1), s.self)
	}
	s.w.after(10_000_000, func() { s.unanchor(j, s.self) })
	return j
}

// unanchor is an operator who sees a location ask in vain, because an incarnation of it was made the anchor: an earlier one while
// its disk was being set back, or this one before it heard that it was let in. Another location takes over.
func (s *site) unanchor(j *cluster.Join, was clock.Origin) {
	w := s.w
	if j.Reply.Origin != 0 || s.self != was {
		return
	}
	table := w.table()
	if anchor, _ := table.ByOrigin(table.Anchor()); anchor.Name == s.name && table.Failover().Voters.IsZero() {
		w.insist(func(at *site) (stepFunc, bool) { return follow(at, at, true), true }, func(bool) {})
	}
	w.after(10_000_000, func() { s.unanchor(j, was) })
}

// others lists the locations that this one may ask.
func (s *site) others() []string {
	var out []string
	for _, other := range s.w.sites {
		if other != s {
			out = append(out, other.name)
		}
	}
	return out
}

// joined begins a location's life as a member whose data is yet to come.
func (s *site) joined(j *cluster.Join, err error) {
	w := s.w
	w.member.pending--
	if err != nil {
		// An anchor remembers whom it has let in, and its successor does not.
		if w.table().Epoch() == s.asked {
			w.fail(check.Delivery, s, "%v", err)
			return
		}
		w.count.Ghosts++
		w.evict(s, 0, s.enter)
		return
	}
	s.self, s.join = j.Reply.Origin, clock.Stamp(j.Reply.Join)
	s.state, s.holdoff, s.admitted = standing{}, 0, map[string]cluster.Admission{}
	w.count.Joins++
	w.event("join", s.index, uint64(s.self), uint64(s.join.Time))
	w.tamperJoined(s)
	if err := s.start(); err != nil {
		s.broke("starting", err)
		return
	}
	if w.scope.planet != nil {
		return
	}
	w.makeLocal(s)
	if w.clientAt(s) == nil {
		w.addClient(s)
	}
	w.planShared(s)
}

func (w *world) clientAt(s *site) *client {
	for _, c := range w.clients {
		if c.site == s {
			return c
		}
	}
	return nil
}

// evictOne takes out a location that lives, is down or is cut off; one that lives comes back as a new incarnation.
func (w *world) evictOne(rng *random) {
	victim := w.victim(rng)
	if victim == nil {
		w.after(500_000, func() { w.evictOne(rng) })
		return
	}
	switch rng.below(3) {
	case 0:
		victim.stopped()
		w.count.Crashes++
		if rng.chance(50) || w.healed { // those that are down when all heals are started then
			w.restart(victim, rng.between(2_000_000, 8_000_000))
		}
	case 1:
		w.isolate(victim, rng.between(2_000_000, 8_000_000))
	}
	w.after(rng.between(10_000, 1_500_000), func() { w.evict(victim, victim.self, func() {}) })
}

// victim picks a location that others can do without: nobody takes out the last one that serves, or waits for the word of
// those that are gone for good.
func (w *world) victim(rng *random) *site {
	var list []*site
	serving := w.serving()
	if len(serving) < 2 {
		return nil
	}
	for _, s := range serving {
		if s != w.anchor() && !s.state.notice && s.name != "new" {
			list = append(list, s)
		}
	}
	if len(list) == 0 {
		return nil
	}
	return pick(rng, list)
}

// evict takes out an incarnation of a location; zero is the one that is a member.
func (w *world) evict(s *site, self clock.Origin, then func()) {
	request := cluster.EvictRequest{Fabric: fabricName, Location: s.name, Origin: self}
	w.insist(func(at *site) (stepFunc, bool) {
		if w.anchor() == s && s.self == self { // it was made the anchor since
			return follow(at, at, s.state.dead), false
		}
		return (&cluster.Evict{Fabric: fabricView{at}, Request: request}).Next, true
	}, func(bool) {
		w.count.Evicts++
		then()
	})
}

// follow asks at one location that another one becomes the anchor; gone says that the present one is gone for good.
func follow(at, to *site, gone bool) stepFunc {
	a := cluster.MoveAnchor{Fabric: fabricView{at}, Request: cluster.AnchorRequest{Fabric: fabricName, Location: to.name}, Force: gone}
	return a.Next
}

// moveAnchor makes another location the anchor.
func (w *world) moveAnchor(rng *random) {
	s := w.victim(rng)
	if s == nil {
		w.after(500_000, func() { w.moveAnchor(rng) })
		return
	}
	w.insist(func(at *site) (stepFunc, bool) { return follow(at, s, false), true }, func(done bool) {
		if done {
			w.count.AnchorMoves++
		} else {
			w.moveAnchor(rng)
		}
	})
}

// evicted tells whether some location knows that an incarnation is out.
func (w *world) evicted(o clock.Origin) bool {
	return slices.ContainsFunc(w.sites, func(s *site) bool { return s.core != nil && s.core.Members().StateOf(o) > member.Joined })
}

// rejected deals with a location that was told that its incarnation must not go on.
func (w *world) rejected(s *site) {
	if s.state.notice {
		w.count.Noticed++
	} else if w.ledger.Joined(s.self) && !w.evicted(s.self) {
		w.fail(check.Delivery, s, "is rejected (%s) and nothing is wrong with it", s.state.rejected)
	}
	w.gone = append(w.gone, s.book())
	s.later(w.rng.between(100_000, 1_000_000), func() { w.replace(s, s.state.notice) })
}

// replace goes on with a location that was told that its incarnation must not go on. Once all has healed it stays away.
func (w *world) replace(s *site, notice bool) {
	var join *cluster.Join
	r := &cluster.Replace{Fabric: fabricView{s}, Reason: s.state.rejected, Listed: func() bool { return !w.healed || w.cfg.Failover && !w.hasLeft(s.self) }, Join: func() *cluster.Join {
		join = s.asks()
		return join
	}}
	s.run(r.Next, func(_ []byte, err error) {
		switch {
		case join != nil:
			s.joined(join, err)
		case err != nil: // an old copy of the anchor: others must take over and evict it first
			s.emptied()
			w.evict(s, s.self, s.enter)
		case notice:
			w.evict(s, s.self, func() {})
		}
	})
}

// emptied takes a location down for good, with its disk: if it comes back, it does so as a new incarnation.
func (s *site) emptied() {
	s.stopped()
	s.disk = newDisk()
	s.state.dead = true
}

// salvage notes from where on a location keeps its own log apart from the fabric.
func (s *site) salvage() {
	after := s.core.Stable().At(s.self)
	if s.w.mutant == "no-salvage" {
		after = fabricView{s}.End()
	}
	s.w.member.salvaged = append(s.w.member.salvaged, clock.Stamp{Time: after, Origin: s.self})
}

// copyDisk takes copies of the disks, and later puts one of them back, as a restored backup would be.
func (w *world) copyDisk(rng *random, end int64) {
	for _, s := range w.serving() {
		if s != w.anchor() {
			s.old = &backup{s.disk.Clone(), s.self, w.ledger.Holds(s.book()).At(s.self)}
		}
	}
	var again func()
	again = func() {
		var list []*site
		for _, s := range w.serving() {
			if s != w.anchor() && s.old != nil && s.old.self == s.self && w.knownElsewhere(s, s.old.end) {
				list = append(list, s)
			}
		}
		// An anchor that leaves makes another location the anchor. With an old disk that one could never let itself in again.
		if len(list) == 0 || w.anchor() == w.member.leaves {
			if w.now <= end*9/10 {
				w.after(500_000, again)
			}
			return
		}
		w.putBack(pick(rng, list))
	}
	w.after(end/6, again)
}

// putBack starts a location on an old copy of its disk.
func (w *world) putBack(s *site) {
	w.count.Restores++
	w.event("restore", s.index, 0, 0)
	s.stopped()
	w.strong.Forget(s.self.String()) // what it had acknowledged since then is lost where no other location has it
	s.disk = s.old.disk
	for _, other := range w.sites {
		other.old = nil
	}
	s.state.notice = true
	s.holdoff = w.now + 3_600_000_000 // it must be noticed before it may write
	w.restart(s, 300_000)
}

// knownElsewhere tells whether some location that is up has more of a log than this.
func (w *world) knownElsewhere(s *site, after clock.Time) bool {
	for _, other := range w.serving() {
		if other != s && (store{other}).Progress().Vector.At(s.self) > after {
			return true
		}
	}
	return false
}
