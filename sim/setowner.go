package sim

import (
	"encoding/json"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Sizes and times (in microseconds) are far below those of package node, so that a short run reaches every limit.
const (
	setPageBytes   = 2048
	setTick        = 40_000
	setCallTimeout = 60_000
	setLease       = 300_000
	setDrain       = 150_000
)

// setOwner is the process that owns a set, from its start to its crash. It stands in for the goroutines of node/set*.go, and takes
// its decisions from package physical as they do.
type setOwner struct {
	*replicaSet
	run     *setRun
	store   *physical.Store
	reg     setRegistration
	copy    *physical.Copy // nil if the set has none
	crashed bool
	crashIn int  // the number of the coming write in which it crashes, or 0
	moving  bool // an attempt is under way

	neededUntil, drainedAt int64
}

// setRegistration is stored apart from the state of its copy, so a crash can fall between the two. It is zero without a copy.
type setRegistration struct {
	Number  uint32
	Passive bool
}

const registrationKey = "registration"

func (reg setRegistration) addTo(b kv.Batch) {
	data, _ := json.Marshal(reg) // it always encodes
	b.Set([]byte(registrationKey), data)
}

func (o *setOwner) register(reg setRegistration) bool {
	b := o.store.NewBatch()
	reg.addTo(b)
	_, err := o.store.Apply(b)
	if err == nil {
		o.reg = reg
	}
	return err == nil
}

func (r *setRun) start(s *replicaSet) {
	o := &setOwner{replicaSet: s, run: r}
	store, err := physical.Open(physical.Config{DB: faultyStore{s.disk, o}, Set: s.name, Env: env.Env{Rand: env.Seeded(r.rng.next())}, PageBytes: setPageBytes})
	if err == nil {
		_, err = store.View([]byte(registrationKey), func(data []byte) error { return json.Unmarshal(data, &o.reg) })
	}
	if !r.ok(err) {
		return
	}
	s.owner, o.store = o, store
	if o.reg.Number != 0 {
		o.resume()
	}
	o.event("owner")
	o.later(setTick, o.tick)
}

func (o *setOwner) resume() {
	o.copy = o.store.Copy(o.reg.Number)
	switch status := o.status(); {
	case status.Serving && !o.reg.Passive:
		o.open()
	case status.IsHalfRemoved():
		if o.remove(); o.copy != nil {
			o.crash()
		}
	default:
		if !status.HandedOver {
			o.neededUntil = o.now() + setLease
		}
		o.becomePassive()
	}
}

func (o *setOwner) becomePassive() {
	o.run.checkCopy(o)
	if !o.register(setRegistration{o.reg.Number, true}) {
		o.crash()
	}
	o.soon(o.step)
}

func (o *setOwner) now() int64 { return o.run.w.now }

func (o *setOwner) status() physical.Status {
	if o.copy == nil {
		return physical.Status{}
	}
	return o.copy.Status()
}

func (o *setOwner) event(kind string) {
	w, status := o.run.w, o.status()
	w.event(kind, o.run.site.index, uint64(o.name[0]-'a')+0xa, status.Position.Hash)
	if w.cfg.Trace != nil {
		w.trace("set %s lists %v, and has %+v", o.name, o.listed, status)
	}
}

// later plans a step that a crash cancels.
func (o *setOwner) later(us int64, step func()) {
	o.run.w.after(us, func() {
		if !o.crashed {
			step()
		}
	})
}

// soon lets other steps come between a decision and its effect.
func (o *setOwner) soon(step func()) { o.later(o.run.rng.between(10, 3_000), step) }

func (o *setOwner) serves() bool { return !o.crashed && o.run.site.up && o.run.site.owner == o }

func (o *setOwner) open() {
	r := o.run
	if r.checkCopy(o); r.site.up {
		r.fail(check.Handover, "set %s opens the fabric while %s serves it", o.name, r.site.owner.name)
		return
	}
	o.event("serve")
	r.site.owner = o
	if err := r.site.start(); !o.crashed {
		r.ok(err)
	}
}

func (o *setOwner) close() {
	if s := o.run.site; s.owner == o {
		s.stopped()
		s.state.dead = true // only a set may start it again
	}
}

// route returns the set to which this one sends requests.
func (o *setOwner) route() string {
	switch mutant := o.run.w.mutant; {
	case o.serves():
		return o.name
	case o.copy == nil, mutant == "route-by-directory":
		return o.listed.Set
	case mutant == "route-by-copy" && !o.status().Partial:
		return o.status().Set
	}
	return o.status().ServingSet(o.listed)
}

// tick does the periodic work of a set.
func (o *setOwner) tick() {
	r := o.run
	o.later(setTick, o.tick)
	if first := r.sets[0]; !first.owner.crashed && !r.isCut(first, o.replicaSet) && !r.lasts(o.lagsUntil) {
		o.listed = first.listed
	}
	r.checkRoute(o)
	o.runSchedule()
	if o.reads && o.copy == nil && o.listed.Set != o.name {
		o.keepPassive(o.listed.Set)
	}
	if o.serves() {
		o.list()
		o.trim()
		o.attemptMove()
	}
}

// list names this set in the directory, unless that has changed since the set has read it.
func (o *setOwner) list() {
	read, status := o.listed, o.status()
	own := physical.Listed{Set: o.name, Epoch: max(status.Epoch, read.Epoch)}
	if own == read || status.IsSuperseded(read) {
		return
	}
	o.send(o.run.sets[0], func(first *setOwner) {
		if first.listed == read {
			first.listed = own
			first.event("list")
		}
	})
}

// trim ignores errors: they are crashes.
func (o *setOwner) trim() {
	r, status := o.run, o.status()
	for _, reader := range status.Readers {
		if reader != status.Target && !r.isParent {
			_ = o.copy.RemoveReader(reader)
		}
	}
	_ = o.copy.ExpireReaders(func(set string) bool { return r.set(set).reads })
	readers, limit := len(o.status().Readers), uint64(1<<30)
	if r.injects("overflow", 10) {
		limit = setPageBytes / 4
	}
	_ = o.copy.Trim(limit)
	r.w.count.Overflows += uint64(readers - len(o.status().Readers))
}

// servingStore is the store under the site's core.
type servingStore struct {
	kv.DB
	owner *setOwner
}

// Apply also gives the site's own disk an empty batch, whose sync decides when the commit is acknowledged.
func (s servingStore) Apply(b kv.Batch) (kv.Pending, error) {
	r := s.owner.run
	if _, err := s.DB.Apply(b); err != nil {
		s.owner.crash()
		return nil, err
	}
	r.checkCopy(s.owner)
	return r.site.disk.Apply(r.site.disk.NewBatch())
}
