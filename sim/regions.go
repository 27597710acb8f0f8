package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/sim/check"
)

// planet is a simulation run that tests geo-partitioning. Five locations hold a parent fabric. Rows that must stay in one area are
// stored in a region ("eu", "us" or "ap"), a child fabric that only some of the five hold. While faults are injected, one workload
// changes schemas, and another moves persons' rows between regions or erases them. Then the faults stop, and the replicas must converge.
//
// The simulator's type world models one fabric, and a site is one replica in it. So a planet has a world for each scope; they share
// the virtual clock, the trace and the report of violations. A location consists of the sites that have its name.
type planet struct {
	*schedule
	cfg              Config
	rng              random
	parent           *world
	scopes           []*world // the parent, then the regions
	healed           bool     // faults and clients have stopped
	pendingEvictions int      // evictions that are planned or under way
	count            Regional
	definitions      *schemaDriver           // the workload that changes the schemas of collections
	creations        creationDriver          // the workload that creates one collection at several locations
	people           *population             // the workload that moves and erases the data of persons (subjects)
	uniques          *uniqueDriver           // the workload of unique keys across scopes; nil if the run has none
	references       *referenceDriver        // likewise for references
	effects          *effectDriver           // likewise for writes that happen once in another scope
	members          map[*site]*regionMember // each region replica's background work for those moves and erasures
}

// scope makes a world part of a planet. It is zero in a run of one fabric.
type scope struct {
	planet *planet
	name   string // for traces and violations
	region string // empty unless the world is a region
}

const (
	regionalLocations = 5
	regionalTick      = 100_000 // microseconds between two rounds of a member's background work
)

// runRegions sets up a planet, runs its workloads under faults for cfg.Duration, and checks the outcome.
func runRegions(cfg Config) (Result, error) {
	p := &planet{schedule: &schedule{}, cfg: cfg, rng: random{cfg.Seed}, members: map[*site]*regionMember{}}
	p.definitions, p.people = newSchemaDriver(p), newPopulation(p)
	p.creations.p = p
	if cfg.only == "" || cfg.only == uniqueWorkload {
		p.uniques = newUniqueDriver(p)
	}
	if cfg.only == referenceWorkload || cfg.only == "" && !p.hasFault("evict") {
		p.references = &referenceDriver{p: p}
	}
	if cfg.only == "" || cfg.only == effectWorkload {
		p.effects = &effectDriver{p: p}
	}
	// The regions overlap, and every location is outside one of them.
	err := cmp.Or(p.addScope("", 0, 1, 2, 3, 4), p.addScope("eu", 0, 1, 2), p.addScope("us", 3, 4, 2), p.addScope("ap", 0, 4))
	if err == nil && (p.uniques != nil || p.references != nil) {
		err = cmp.Or(p.addScope("s1of2", 1, 0, 3), p.addScope("s2of2", 4, 3))
	}
	if err != nil {
		return Result{}, fmt.Errorf("sim: seed %d: setting up: %w", cfg.Seed, err)
	}
	if p.uniques != nil {
		p.uniques.plan()
	}
	if p.references != nil {
		p.references.plan()
	}
	if p.effects != nil {
		p.effects.plan()
	}
	p.planFaults()
	if cfg.only == "" || cfg.only == definitionWorkload {
		p.definitions.plan()
		p.creations.plan()
	}
	if cfg.only == "" || cfg.only == subjectWorkload || cfg.only == uniqueWorkload {
		p.people.plan()
	}
	p.until(cfg.Duration.Microseconds(), p.parent.stop)
	if p.finish(); p.references != nil && p.parent.report.Count == 0 {
		p.references.checkParents()
	}
	return p.result(Counters{Regional: p.count}), nil
}

// result adds the counters of all scopes to those of the workloads.
func (p *planet) result(count Counters) Result {
	report := p.parent.report
	r := Result{Seed: p.cfg.Seed, Hash: p.parent.hash.Sum64(), Lasted: time.Duration(p.now) * time.Microsecond, Violations: report.Violations, Count: report.Count}
	r.Counters = count
	for _, w := range p.scopes {
		w.total()
		r.Counters.add(w.count)
	}
	if r.Count == 0 {
		r.Missing = r.Counters.missing(&p.cfg) // the expected kinds of events that the run never exercised
	}
	return r
}

// addScope creates the parent or a region at some locations.
func (p *planet) addScope(region string, locations ...int) error {
	return p.addFabric(scope{p, cmp.Or(region, "parent"), region}, locations...)
}

func (p *planet) addFabric(in scope, locations ...int) error {
	cfg := p.cfg
	cfg.Seed, cfg.Locations = p.rng.next(), len(locations)
	if cfg.Trace != nil {
		cfg.Trace = func(line string) { p.cfg.Trace(fmt.Sprintf("%-6s %s", in.name, line)) }
	}
	w := newWorld(cfg)
	// The first world that is added is the parent.
	p.parent, p.scopes = cmp.Or(p.parent, w), append(p.scopes, w)
	w.scope, w.schedule, w.hash, w.report = in, p.schedule, p.parent.hash, p.parent.report
	// The ledger records all commits of this fabric. The checks compare each replica with it.
	w.ledger = check.NewLedger(w.report)
	w.ledger.Strong(reserved.Subjects) // these documents must have one writer at a time
	w.member = membership{places: w.places(regionalLocations), founders: 1, rng: w.rng.split()}
	for i, location := range locations {
		s := w.addSite(fmt.Sprintf("l%02d", location), i, newDisk())
		// The replicas of one location share its coordinates and clock skew, but each fabric assigns its own replica ids.
		replicaID, clockSkew := clock.Origin(i+1), p.parent.siteNamed(s.name).timing.offset
		s.place, s.self, s.timing = w.member.places[location], replicaID, timing{offset: clockSkew}
		if in.region != "" {
			p.members[s] = newRegionMember(p, s)
		}
	}
	err := w.foundAt(0) // the first location creates the fabric
	for _, s := range w.sites {
		if err == nil {
			err = s.start()
		}
	}
	return err
}

// initialSchema returns the collections with which a fabric is created. The parent declares the geo-partitioned ones, which the
// regions copy later. A region starts with two system collections: Subjects records the persons who are moving, have moved or were
// erased, and Confirmations which replicas have purged an erased person.
func (p *planet) initialSchema(w *world, defaultWriter clock.Origin) (changes []fabric.SchemaChange) {
	specs := []fabric.CollectionSpec{placedSpec(personsName, placementByKey), placedSpec(accountsName, placementByKey), placedSpec(paymentsName, placementByKey)}
	if p.uniques != nil {
		specs = append(specs, placedSpec(shardedLogins, loginShards().String()), placedSpec(placedLogins, placementByKey))
	}
	if p.references != nil {
		specs = append(specs, placedSpec(globalParents, ""), placedSpec(shardedParents, loginShards().String()), placedSpec(shardedChildren, loginShards().String()))
	}
	if w != p.parent {
		records := fabric.PartitionsSpec(defaultWriter) // borrows the spec of another system collection with single-writer documents
		records.Name = reserved.Subjects
		specs = []fabric.CollectionSpec{records, {Name: reserved.Confirmations, Type: fabric.DocumentCollection, System: true}}
	}
	if p.effects != nil {
		specs = append(specs, fabric.CollectionSpec{Name: effectRecords, Type: fabric.DocumentCollection, System: true})
	}
	for _, spec := range specs {
		changes = append(changes, fabric.CreateCollection(spec, nil))
	}
	return changes
}

func (p *planet) regions() []*world { return p.scopes[1:] }

func (p *planet) region(name string) *world {
	return p.scopes[slices.IndexFunc(p.scopes, func(w *world) bool { return w.scope.region == name })]
}

// isIdle reports whether a site takes requests and all its visible commits are durable.
// A real server waits until what it has read is durable before it acts on it; the simulation acts on idle sites instead.
func (p *planet) isIdle(s *site) bool {
	return s.serves() && len(s.flight)+len(s.open) == 0 && !s.sealing // no group commit is open or awaits its sync
}

// pickIdle picks a random site of a scope. It returns nil if the site is not idle.
func (p *planet) pickIdle(w *world) *site {
	if s := pick(&p.rng, w.sites); p.isIdle(s) {
		return s
	}
	return nil
}

// repeat repeats an action at random intervals for the rest of the run.
func (p *planet) repeat(mean int64, run func()) {
	p.after(p.rng.between(mean/2, mean*3/2), func() {
		run()
		p.repeat(mean, run)
	})
}

// repeatUntilHealed repeats an action for as long as faults are injected. mean is the mean interval in microseconds.
func (p *planet) repeatUntilHealed(mean int64, run func()) {
	p.parent.repeatedly(&p.rng, mean, p.cfg.Duration.Microseconds(), func(*random) { run() })
}

// commit submits t, and does nothing if t is nil. The optional callback gets a zero commit timestamp if the transaction changed nothing.
func (p *planet) commit(s *site, t *fabric.Transaction, then func(clock.Stamp, error)) {
	if t == nil {
		return
	}
	c := &commit{prepare: func() (*fabric.Prepared, error) { return s.core.Prepare(*t, s.wall()) }}
	c.done = func(_ bool, stamp clock.Stamp) {
		s.w.trace("%s commits %s: %v, refusal %v", s, stamp, writeList(t.Writes), c.refusal)
		if then != nil {
			then(stamp, c.refusal)
		}
	}
	s.submit(c)
}

// writeList prints writes in a trace.
type writeList []fabric.Write

func (l writeList) String() (text string) {
	for _, w := range l {
		text += fmt.Sprintf("[%v %s/%s %s]", w.Op, w.Collection, w.Key, w.Document)
	}
	return text
}

func (p *planet) fail(property check.Property, s *site, format string, args ...any) {
	s.w.fail(property, s, "%s: %s", s.w.scope.name, fmt.Sprintf(format, args...))
}

// ok reports whether err is nil, and fails the run otherwise.
func (p *planet) ok(s *site, err error) bool {
	if err != nil {
		p.fail(check.Delivery, s, "%v", err)
	}
	return err == nil
}

// heal ends the faults, waits until all work has ended, and reports whether the run has no violation so far. Evicted locations still
// rejoin during the wait.
func (p *planet) heal(pendingWork func() string) bool {
	p.healed = true
	for _, w := range p.scopes {
		w.net.quiet() // end the network faults
	}
	report := p.parent.report
	for step := 0; report.Count == 0; step++ {
		p.until(p.now+healStep, p.parent.stop)
		why := p.pendingReplication()
		if why == "" {
			why = pendingWork()
		}
		if why == "" {
			break
		}
		if step == healSteps {
			p.fail(check.Convergence, p.parent.anchor(), "%d s after everything has healed: %s", healSteps*healStep/1_000_000, why)
		}
	}
	return report.Count == 0
}

// finish heals the planet and checks the result.
func (p *planet) finish() {
	if !p.heal(p.pendingWork) {
		return
	}
	p.people.checkFinal()
	p.definitions.checkFinal()
	p.creations.checkFinal()
	if p.effects != nil {
		p.effects.checkFinal()
	}
	p.checkReplicas()
}

func (p *planet) checkReplicas() {
	for _, w := range p.scopes {
		w.checkLeft() // checks the commits of locations that left or were evicted
		for _, s := range w.live() {
			w.ledger.Reached(s.book(), w.ledger.Beyond) // checks that s has the acknowledged commits
			w.digest(s, w.newest)                       // checks that its data equals that of the other replicas
		}
	}
}

// pendingReplication describes why the replicas of some scope do not agree yet, or returns "".
func (p *planet) pendingReplication() string {
	if p.pendingEvictions > 0 {
		return "an eviction is under way"
	}
	for _, w := range p.scopes {
		if why := w.unsettled(); why != "" {
			return w.scope.name + " " + why
		}
	}
	return ""
}

// pendingWork describes some unfinished work, or returns "".
func (p *planet) pendingWork() string {
	for _, w := range p.regions() {
		for _, s := range w.live() {
			if why := cmp.Or(p.definitions.pendingWork(s), p.members[s].pendingWork()); why != "" {
				return fmt.Sprintf("%s at %s: %s", w.scope.region, s.name, why)
			}
		}
	}
	if p.effects != nil {
		if why := p.effects.pendingWork(); why != "" {
			return why
		}
	}
	if why := p.people.pendingWork(); why != "" || p.uniques == nil {
		return why
	}
	return p.uniques.pendingWork()
}
