package sim

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This workload tests data residency and the right to erasure. A person's documents live in one region: a geo-partition that only some
// locations store. While clients write them, the workload moves persons between regions and erases them, and checks two rules:
//   - A move leaves exactly one copy, with every acknowledged write, except those lost when their location was evicted.
//   - An erasure leaves no trace at any remaining replica, even in regions that the person has left. All data of a person contains
//     a unique string, the canary, for which the raw stores are searched.
//
// The run (planet) simulates each region as a world, with one site per replica. The code under test is package subject.

const (
	personsName  = "persons"
	canaryPrefix = "canary" // marks regional data, so that a search of a store finds it
	livePersons  = 3        // few, so that requests, moves and erasures race
	maxHops      = 64       // limits the redirects and links that are followed; only an injected bug makes a cycle
)

// person is what the checks know about one person. A name, such as eu:canary-3-0, is the key prefix of the person's documents. It begins
// with the region, and changes with each move.
type person struct {
	canary       string   // occurs in each of its names and values
	names        []string // the original name, then the target name of every attempted move
	offeredNames []string // the names under which a region has received its documents
	writes       []*personWrite
	erasing      bool // an erasure was requested
	immediate    bool // the erasure does not wait for the log's retention to pass
	erased       bool // all regions have confirmed the erasure in a subject.Receipt
}

// personWrite sets a field that no other write sets.
type personWrite struct {
	field string
	scope *world      // the simulated region that took the write
	stamp clock.Stamp // zero unless it was acknowledged
}

// hasSurvived reports whether the write was acknowledged and not lost in an eviction.
func (w *personWrite) hasSurvived() bool {
	logKeptUntil, writerHasLeft := w.scope.ledger.End(w.stamp.Origin)
	return !w.stamp.IsZero() && (!writerHasLeft || w.stamp.Time <= logKeptUntil)
}

// population is the state of the workload.
type population struct {
	p   *planet // the simulation run
	all []*person
}

func newPopulation(p *planet) *population { return &population{p: p} }

// plan schedules clients, moves and erasures until fault injection ends. Unfinished erasures are retried after that too.
func (pop *population) plan() {
	for range 2 {
		c := &regionClient{planet: pop.p, seenWrites: map[*personWrite]bool{}}
		pop.p.repeatUntilHealed(50_000, c.request)
	}
	pop.p.repeatUntilHealed(400_000, pop.moveOrErase)
	pop.p.repeat(3*regionalTick, func() {
		for _, who := range pop.all {
			if who.erasing && !who.erased {
				pop.erase(who)
			}
		}
	})
}

// pick returns a person whose erasure is not complete, and adds one if few are left.
func (pop *population) pick() *person {
	current := slices.DeleteFunc(slices.Clone(pop.all), func(who *person) bool { return who.erased })
	if len(slices.DeleteFunc(slices.Clone(current), func(who *person) bool { return who.erasing })) >= livePersons {
		return pick(&pop.p.rng, current)
	}
	who := &person{canary: fmt.Sprintf("%s-%d-", canaryPrefix, len(pop.all))}
	who.names = []string{pick(&pop.p.rng, pop.p.regions()).scope.region + ":" + who.canary + "0"}
	pop.all = append(pop.all, who)
	return who
}

func (pop *population) findByName(name string) *person {
	return pop.all[slices.IndexFunc(pop.all, func(who *person) bool { return strings.Contains(name, who.canary) })]
}

func (p *planet) regionOf(name string) *world { return p.region(subject.LinkTo(name).Region) }

func (pop *population) moveOrErase() {
	p, who := pop.p, pop.pick()
	if !who.erasing && len(who.writes) > 0 && p.rng.chance(float64(10*len(who.names))) {
		who.erasing, who.immediate = true, p.rng.chance(90)
		return
	}
	s, name, _ := p.resolve(who.names[0], func(*site) bool { return true }) // follows the person's moves to the current region and name
	target := pick(&p.rng, p.regions())
	if s == nil || target == s.w {
		return
	}
	newName := fmt.Sprintf("%s:%s%d", target.scope.region, who.canary, len(who.names))
	if p.cfg.Mutant == "keep-name" { // an injected bug
		newName = target.scope.region + ":" + who.canary + "0"
	}
	state := p.members[s].openState()
	defer state.Close()
	if t, _ := state.Move(name, newName); t != nil { // a person who is moving, moved, erased or empty is refused
		if !slices.Contains(who.names, newName) {
			who.names = append(who.names, newName)
		}
		p.commit(s, t, nil)
	}
}

// erase makes one request to erase a person, following its moves from region to region. The caller repeats it until the
// receipt, which lists the confirmations of all regions involved, is complete.
func (pop *population) erase(who *person) {
	p, hops := pop.p, 0
	// queryRegion asks a random replica how far the erasure of one name has come; link has the region and the name's hash. If erasure is
	// set, it also requests it.
	queryRegion := func(link subject.Link, erasure *subject.Erasure) subject.Part {
		s := p.pickIdle(p.region(link.Region))
		if hops++; s == nil || hops > maxHops {
			return subject.Part{Link: link, State: subject.Pending}
		}
		state := p.members[s].openState()
		defer state.Close()
		if erasure != nil {
			t, _ := state.Erase(*erasure) // refused while the person is moving
			p.members[s].commit(link.Record, t)
		}
		part, err := state.Part(link.Record)
		p.ok(s, err)
		return part
	}
	last := subject.Erasure{Link: subject.LinkTo(who.names[0]), Name: who.names[0], Now: who.immediate}
	part := queryRegion(last.Link, &last)
	for ; part.Next != (subject.Link{}); part = queryRegion(last.Link, &last) {
		last.Link, last.Name = part.Next, part.NextName
	}
	if part.State == subject.Pending {
		return // the request has failed, or its commit is under way
	}
	// Collect each region's part of the receipt. An injected bug may drop links from a part.
	receipt := subject.Collect(last.Link, func(link subject.Link) subject.Part { return p.tamperReceiptPart(who, queryRegion(link, nil)) })
	if who.erased = receipt.Complete; !who.erased {
		return
	}
	p.count.Receipts++
	pop.checkErased(who)
	for _, name := range who.offeredNames {
		if !slices.ContainsFunc(receipt.Regions, func(part subject.Part) bool { return part.Link == subject.LinkTo(name) }) {
			p.fail(check.Erasure, p.regionOf(name).anchor(), "a receipt is complete without this region, which was offered %s", name)
		}
	}
}

// checkErased fails the run if a replica still has the person's canary, in its store or among the unreplicated writes that it
// saved after an eviction.
func (pop *population) checkErased(who *person) {
	for _, w := range pop.p.regions() {
		for _, s := range w.live() {
			if w.evicted(s.self) {
				continue // a receipt lists evicted replicas, and guarantees nothing about their data
			}
			if key, found := pop.p.searchStore(s, who.canary); found {
				pop.p.fail(check.Erasure, s, "after a complete receipt, %q holds data of %s", key, who.canary)
			}
			if pop.p.members[s].salvage.fileContains(who.canary) {
				pop.p.fail(check.Erasure, s, "after a complete receipt, the salvage file holds data of %s", who.canary)
			}
		}
	}
}

// searchStore finds a text in the keys and values of a store.
func (p *planet) searchStore(s *site, text string) (record string, found bool) {
	space, wanted := layout.Prefix(fabricNumber), []byte(text)
	it, err := s.disk.Scan(space, layout.End(space))
	if !p.ok(s, err) {
		return "", false
	}
	defer func() { _ = it.Close() }()
	for it.Next() {
		if bytes.Contains(it.Key(), wanted) || bytes.Contains(it.Value(), wanted) {
			return fmt.Sprintf("%s = %.200s", it.Key(), it.Value()), true
		}
	}
	return "", false
}

func personKeys(name string) []string { return []string{name, name + ":a", name + ":b"} }

// fieldsOf returns the fields of all documents under a name, even if its person is moving, moved or erased.
func (p *planet) fieldsOf(s *site, name string) map[string]bool {
	fields := map[string]bool{}
	for _, key := range personKeys(name) {
		if d, found, _, err := s.core.Get(personsName, key, s.wall()); found {
			for _, m := range value.Lazy(d.Text).Members() {
				fields[m.Name] = true
			}
		} else if codeOf(err) != fabric.CollectionNotFound {
			p.ok(s, err)
		}
	}
	return fields
}

func (pop *population) pendingWork() string {
	if i := slices.IndexFunc(pop.all, func(who *person) bool { return who.erasing && !who.erased }); i >= 0 {
		return "the receipt of " + pop.all[i].canary + " is not complete"
	}
	return ""
}

// checkFinal verifies that each person is erased, or exists once with all its writes.
func (pop *population) checkFinal() {
	p := pop.p
	for _, who := range pop.all {
		if who.erased {
			pop.checkErased(who)
			continue
		}
		var fields map[string]bool
		for _, name := range who.names {
			s := p.regionOf(name).live()[0]
			if shown := p.fieldsOf(s, name); len(shown) > 0 {
				if fields != nil || p.members[s].checkSubject(name) != nil { // checkSubject fails for a name that is moving, moved or erased
					p.fail(check.Relocation, s, "%s is a second copy of its person", name)
				}
				fields = shown
			}
		}
		if i := slices.IndexFunc(who.writes, func(w *personWrite) bool { return w.hasSurvived() && !fields[w.field] }); i >= 0 {
			p.fail(check.Relocation, who.writes[i].scope.anchor(), "%s has lost the write %s at %s", who.canary, who.writes[i].field, who.writes[i].stamp)
		}
	}
}
