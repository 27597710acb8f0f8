package sim

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// setRun is a run in which a fabric moves between the replica sets of one location. That location is one site of a world of two, and
// its core opens on the store of the set that serves.
type setRun struct {
	w        *world
	site     *site
	rng      random
	faults   []string
	sets     []*replicaSet // the first one serves the directory
	isParent bool          // other sets may read the fabric between its moves
	clients  []*setClient

	// The model for the checks.
	servers  map[uint64]string // by epoch
	digests  map[physical.Position]uint64
	ranSlots map[int64]bool // of the schedule
}

// replicaSet is what outlasts a crash of a set.
type replicaSet struct {
	name       string
	disk       *memory.DB      // stands for the raft log, so a batch is committed once it is applied
	owner      *setOwner       // the latest, which may have crashed
	listed     physical.Listed // in its copy of the directory
	lastNumber uint32
	reads      bool // it has a region of the fabric

	// When its faults end.
	cutUntil             map[string]int64
	lagsUntil, fullUntil int64
}

func runSets(cfg Config) (Result, error) {
	cfg.Locations = 2
	w := newWorld(cfg)
	r := &setRun{w: w, rng: w.rng.split(), faults: cfg.faults(), digests: map[physical.Position]uint64{}, ranSlots: map[int64]bool{}}
	if err := r.found(); err != nil {
		return Result{}, fmt.Errorf("sim: seed %d: setting up: %w", cfg.Seed, err)
	}
	r.planClients()
	r.planFaults()
	w.until(cfg.Duration.Microseconds(), w.stop)
	r.finish()
	return w.result(), nil
}

func (r *setRun) found() error {
	w := r.w
	w.member.founders = 1
	for i, place := range w.places(w.cfg.Locations) {
		s := w.addSite(fmt.Sprintf("l%02d", i), i, newDisk())
		s.place, s.self = place, clock.Origin(i+1)
	}
	if err := w.foundAt(0); err != nil {
		return err
	}
	r.site, r.isParent = w.sites[0], r.rng.chance(60)
	names := []string{"a", "b", "c", "d"}[:3+r.rng.below(2)]
	// A fabric that the location has joined is listed with an epoch that its copy does not have.
	listed := physical.Listed{Set: pick(&r.rng, names), Epoch: uint64(r.rng.below(2))}
	r.servers = map[uint64]string{listed.Epoch: listed.Set}
	for _, name := range names {
		r.sets = append(r.sets, &replicaSet{name: name, disk: memory.New(memory.Options{}), listed: listed, lastNumber: fabricNumber, cutUntil: map[string]int64{}})
	}
	disk := r.set(listed.Set).disk
	b := disk.NewBatch()
	r.scan(r.site.disk, b.Set)
	setRegistration{Number: fabricNumber}.addTo(b)
	_, err := disk.Apply(b)
	for _, s := range r.sets {
		r.start(s)
	}
	return cmp.Or(err, w.sites[1].start())
}

func (r *setRun) set(name string) *replicaSet { return r.sets[name[0]-'a'] }

func (r *setRun) fail(p check.Property, format string, args ...any) {
	r.w.fail(p, r.site, format, args...)
}

// ok reports whether err is nil, and fails the run otherwise.
func (r *setRun) ok(err error) bool {
	if err != nil {
		r.fail(check.Delivery, "%v", err)
	}
	return err == nil
}

// scan visits the keys of all fabrics in a store.
func (r *setRun) scan(db kv.Reader, visit func(key, value []byte)) {
	it, err := db.Scan(nil, nil)
	if !r.ok(err) {
		return
	}
	for it.Next() {
		if _, inFabric := layout.FabricOf(it.Key()); inFabric {
			visit(it.Key(), it.Value())
		}
	}
	r.ok(it.Close())
}

// checkCopy follows each change of a copy. No other copy may serve beside it, and all must be equal at its position.
func (r *setRun) checkCopy(o *setOwner) {
	status := o.status()
	if o.crashed || status.Partial {
		return
	}
	for _, other := range r.sets {
		if p := other.owner; status.Serving && p != nil && p != o && !p.crashed && p.status().Serving {
			r.fail(check.Handover, "the copies of sets %s and %s both take writes", o.name, p.name)
		}
	}
	if status.Epoch > 0 {
		if earlier := r.servers[status.Epoch]; earlier != "" && earlier != status.Set {
			r.fail(check.Handover, "epoch %d names sets %s and %s", status.Epoch, earlier, status.Set)
		}
		r.servers[status.Epoch] = status.Set
	}
	if !status.Logs() {
		return
	}
	var digest uint64
	r.scan(o.disk, func(key, value []byte) {
		if key = key[layout.PrefixLen:]; key[0] != layout.Redo {
			digest = (digest*31+xxhash.Sum64(key))*31 + xxhash.Sum64(value)
		}
	})
	if first, found := r.digests[status.Position]; !found {
		r.digests[status.Position] = digest
	} else if r.w.count.Compared++; first != digest {
		r.fail(check.Handover, "the copy of set %s differs from its source at offset %d", o.name, status.Position.Offset)
	}
}

// checkRoute requires that a set routes by the latest handover that it knows of.
func (r *setRun) checkRoute(o *setOwner) {
	epoch := max(o.listed.Epoch, o.status().Epoch)
	if want := r.servers[epoch]; want != "" && o.route() != want {
		r.fail(check.Handover, "set %s routes to %s, but knows of epoch %d at %s", o.name, o.route(), epoch, want)
	}
	if o.copy == nil && o.listed.Set == o.name {
		r.fail(check.Handover, "set %s is listed and has no copy, so it would join the fabric again", o.name)
	}
}

func (r *setRun) finish() {
	w := r.w
	w.healed = true
	w.net.quiet()
	for step := 0; w.report.Count == 0; step++ {
		w.until(w.now+healStep, w.stop)
		why := cmp.Or(r.pendingWork(), w.unsettled())
		if why == "" {
			r.checkCounts()
			for _, s := range w.sites {
				w.ledger.Reached(s.book(), w.ledger.Beyond)
				w.digest(s, w.newest)
			}
			return
		}
		if step == healSteps {
			r.fail(check.Convergence, "%d s after everything has healed: %s", healSteps*healStep/1_000_000, why)
		}
	}
}

// pendingWork describes something that has yet to end, or returns "".
func (r *setRun) pendingWork() string {
	server := r.site.owner
	if !r.site.up {
		return "no set serves"
	}
	source := server.status()
	if source.Target != "" {
		return "the move to set " + source.Target + " has not ended"
	}
	for _, s := range r.sets {
		var keys, records int
		r.scan(s.disk, func(key, _ []byte) {
			if keys++; key[layout.PrefixLen] == layout.Redo {
				records++
			}
		})
		switch o := s.owner; {
		case o.crashed, o.route() != server.name, s.listed.Set != server.name:
			return "set " + s.name + " does not route to " + server.name
		case records > 0 && (o != server || source.Position.Offset-source.LogStart > setPageBytes || len(source.Readers) == 0):
			return "set " + s.name + " has a surplus log"
		case o == server:
		case s.reads && (o.copy == nil || o.status().Partial || o.status().Position != source.Position):
			return "set " + s.name + " has not caught up"
		case !s.reads && (o.copy != nil || keys > 0):
			return "set " + s.name + " has a surplus copy"
		case !s.reads && slices.Contains(source.Readers, s.name):
			return "the log is kept for set " + s.name + ", which has no copy"
		}
	}
	if slices.ContainsFunc(r.clients, func(c *setClient) bool { return c.acked < c.sent }) {
		return "a client has no answer"
	}
	return ""
}
