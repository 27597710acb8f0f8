package sim

import (
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// found makes the fabric, with its collections and members. With the fault "found" several locations make it at once,
// each with members of its own, and hear of each other only later.
func (w *world) found() error {
	places := w.places(w.cfg.Locations + 1)
	for i := range w.cfg.Locations {
		w.addSite(fmt.Sprintf("l%02d", i), i, newDisk())
		w.sites[i].place = places[i]
		w.sites[i].self = clock.Origin(i + 1)
	}
	w.member.places = places
	w.member.founders = 1
	if slices.Contains(w.cfg.faults(), "found") {
		w.member.founders = 2 + w.rng.below(2)
		w.count.Foundings += uint64(w.member.founders)
	}
	w.linkByPlan()
	for i := range w.member.founders {
		if err := w.foundAt(i); err != nil {
			return err
		}
	}
	for _, s := range w.sites {
		if err := s.start(); err != nil {
			return err
		}
		w.makeLocal(s)
	}
	w.partFounders()
	return nil
}

// side is which founder has let a location in, of those that were there from the beginning.
func (w *world) side(s *site) int { return s.index % w.member.founders }

// foundAt makes the fabric at one location, which lets in all of its side. The first founder is the last to do so, and
// the anchor of all in the end.
func (w *world) foundAt(side int) error {
	first := w.sites[side]
	f := founding{w: w, s: first, wall: wallBase - 10*int64(side)}
	core, err := fabric.OpenCore(first.disk, first.options())
	if err != nil {
		return err
	}
	f.core = core
	f.group(func() error { core.Renew(); return nil })
	f.group(func() error {
		return f.member(member.Change{Kind: member.Create, Origin: first.self, Fabric: fabricName, Name: first.name,
			Latitude: first.place.Latitude, Longitude: first.place.Longitude})
	})
	for _, change := range f.initialSchema() {
		f.schema(change)
	}
	var others []*site
	for _, s := range w.sites {
		if s == first || w.side(s) != side {
			continue
		}
		others = append(others, s)
		f.group(func() error {
			return f.member(member.Change{Kind: member.Join, Origin: s.self, Name: s.name, Latitude: s.place.Latitude, Longitude: s.place.Longitude})
		})
	}
	if f.err != nil {
		return f.err
	}
	return w.spread(first, core, others)
}

// partFounders keeps what the founders have made apart for a while.
func (w *world) partFounders() {
	rng := w.rng.split()
	long := rng.between(0, w.cfg.Duration.Microseconds()*3/5)
	each := func(do func(a, b *site)) {
		for i, a := range w.sites {
			for _, b := range w.sites[i+1:] {
				if a.index < w.cfg.Locations && b.index < w.cfg.Locations && w.side(a) != w.side(b) {
					do(a, b)
				}
			}
		}
	}
	each(func(a, b *site) { w.net.cut(a, b, false) })
	w.after(long, func() { each(w.net.heal) })
}

// founders lists those who made the fabric, as long as a location has yet to hear of one.
func (s *site) founders(known member.Table) []clock.Origin {
	var all []clock.Origin
	missing := false
	for i := range s.w.member.founders {
		o := clock.Origin(i + 1)
		all = append(all, o)
		missing = missing || known.StateOf(o) == 0
	}
	if !missing {
		return nil
	}
	return all
}

func collections() []fabric.CollectionSpec {
	out := []fabric.CollectionSpec{}
	for _, name := range []string{"docs", "plain", "ttl", "late", "pairs", "sessions", dutyName} {
		out = append(out, fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection})
	}
	out = append(out, ownedCollections()...)
	out = append(out, fabric.CollectionSpec{Name: shopName, Type: fabric.DocumentCollection})
	return append(out, seriesSpec(), streamSpec(), latestSpec(), fabric.CollectionSpec{Name: "kv", Type: fabric.DocumentCollection, Model: "KV", Expires: true},
		fabric.CollectionSpec{Name: "edges", Type: fabric.EdgeCollection})
}

func declared(name string) map[string]value.Value {
	switch name {
	case "docs":
		return declarations()
	case shopName:
		return shopDeclarations()
	}
	return nil
}

// founding is the making of the fabric, before anything can go wrong.
type founding struct {
	w    *world
	s    *site
	wall int64
	core *fabric.Core
	err  error
}

func (f *founding) initialSchema() (changes []fabric.SchemaChange) {
	w := f.w
	if w.cfg.Deploys {
		return deploySchema(w, f.s.self)
	}
	if w.cfg.Regions {
		return w.scope.planet.initialSchema(w, f.s.self)
	}
	if w.cfg.Sets {
		return setSchema()
	}
	for _, c := range slices.Concat(collections(), w.linkedCollections(), w.globalCollections(), w.redisCollections()) {
		c.Events = w.cfg.Events && hasExpiry(c.Name)
		changes = append(changes, fabric.CreateCollection(ownedBy(c, f.s.self), declared(c.Name)))
	}
	var existed fabric.Index
	for _, c := range collections() {
		for _, spec := range indexes()[c.Name] {
			changes = append(changes, fabric.CreateIndex(c.Name, spec, &existed))
		}
	}
	return changes
}

// group does something in a group of its own and makes it durable.
func (f *founding) group(work func() error) {
	if f.err != nil {
		return
	}
	f.core.Begin()
	if f.err = work(); f.err != nil {
		return
	}
	g, err := f.core.Seal(f.wall)
	if f.err = err; err == nil {
		f.err = f.s.disk.Sync()
	}
	if f.err == nil && g != nil {
		f.core.Durable(g)
	}
}

func (f *founding) member(change member.Change) error {
	body := codec.AppendChange(nil, codec.Change{Kind: codec.Member, Data: change.Append(nil)})
	var stamp clock.Stamp
	var err error
	if change.Kind == member.Create {
		if stamp, err = f.core.Create(change, f.wall); err != nil {
			// A clock gives nothing before its ceiling is durable; the location has its origin by now.
			f.core.Renew()
			return err
		}
	} else if stamp, err = f.core.AppendMember(change, f.wall); err != nil {
		return err
	}
	f.w.ledger.Commit(f.s.book(), stamp, body, nil)
	f.w.ledger.Acknowledged(f.s.book(), stamp)
	return nil
}

func (f *founding) schema(change fabric.SchemaChange) {
	f.group(func() error {
		p, err := f.core.PrepareSchema(change, f.wall)
		if err != nil {
			return err
		}
		stamp, err := f.core.Sequence(p, f.wall)
		if err == nil {
			f.w.ledger.Commit(f.s.book(), stamp, p.Body, p.Local)
			f.w.ledger.Acknowledged(f.s.book(), stamp)
		}
		return err
	})
}

// spread gives others a copy of the first one's disk under their own names.
func (w *world) spread(first *site, core *fabric.Core, others []*site) error {
	v := core.NewView(wallBase)
	vector := v.Vector().Clone()
	_ = v.Close()
	for _, s := range others {
		disk := first.disk.Clone()
		if err := identify(disk, s.self); err != nil {
			return err
		}
		s.disk = disk
		s.join = clock.Stamp{Time: vector.At(first.self), Origin: first.self}
		w.ledger.Installed(s.book(), s.self, vector)
	}
	w.ledger.Durable(first.book(), vector)
	return nil
}

// identify writes who a disk belongs to.
func identify(disk *memory.DB, self clock.Origin) error {
	keys := layout.NewKeys(fabricNumber)
	var batch kv.Batch = disk.NewBatch()
	batch.Set(keys.State(layout.StateIdentity), layout.Number(nil, uint32(self)))
	if _, err := disk.Apply(batch); err != nil {
		return err
	}
	return disk.Sync()
}

func (w *world) addSite(name string, index int, disk *memory.DB) *site {
	s := &site{w: w, index: index, name: name, rng: w.rng.split(), disk: disk, wake: -1, admitted: map[string]cluster.Admission{}}
	s.timing.offset = s.rng.between(-200, 200)
	s.timing.good = s.timing.offset
	w.sites, w.named[name] = append(w.sites, s), s
	return s
}

// makeLocal gives a location its local collection.
func (w *world) makeLocal(s *site) {
	s.later(300_000, func() {
		s.submitSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "local", Type: fabric.DocumentCollection, Local: true}, nil))
	})
}
