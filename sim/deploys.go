package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// deployRun is a run in which five locations deploy an application, set its roles by hand and call it. Each location has the
// application's fabric, which is the parent of the planet, and the system fabric.
type deployRun struct {
	p      *planet
	system *world
	count  Deploys
	model  check.Deploys

	definitions []check.Definition       // all that were deployed or tried
	lastID      int64                    // of deploys and edits
	holders     map[int64]*deployAttempt // all that have had the lock, by id
	lastHolder  *deployAttempt
	unsent      []unsentChange // commits that an eviction could still take
}

func runDeploys(cfg Config) (Result, error) {
	p := &planet{schedule: &schedule{}, cfg: cfg, rng: random{cfg.Seed}}
	if err := cmp.Or(p.addFabric(scope{planet: p, name: "app"}, 0, 1, 2, 3, 4), p.addFabric(scope{planet: p, name: "system"}, 0, 1, 2, 3, 4)); err != nil {
		return Result{}, fmt.Errorf("sim: seed %d: setting up: %w", cfg.Seed, err)
	}
	d := &deployRun{p: p, system: p.scopes[1], model: check.Deploys{Report: p.parent.report}, holders: map[int64]*deployAttempt{}}
	p.parent.ledger.Strong(reserved.Application)
	p.planFaults()
	d.planFaults()
	p.repeatUntilHealed(600_000, func() { d.deployAt(pick(&p.rng, p.parent.sites)) })
	p.repeatUntilHealed(1_500_000, func() { d.editRoleAt(pick(&p.rng, p.parent.sites)) })
	p.repeatUntilHealed(40_000, func() { d.callAt(pick(&p.rng, p.parent.sites)) })
	p.repeat(regionalTick, d.salvage)
	p.until(cfg.Duration.Microseconds(), p.parent.stop)
	if p.heal(func() string { return "" }) {
		p.checkReplicas()
		for _, s := range p.parent.live() {
			d.checkLocation(s)
		}
	}
	return p.result(Counters{Deploys: d.count}), nil
}

func deploySchema(w *world, anchor clock.Origin) (changes []fabric.SchemaChange) {
	names := []string{reserved.Roles}
	if w == w.scope.planet.parent {
		lock := fabric.PartitionsSpec(anchor) // borrows the spec of another strong collection
		lock.Name = reserved.Application
		changes = append(changes, fabric.CreateCollection(lock, nil))
		names = slices.Concat([]string{reserved.AppliedData, reserved.Functions, reserved.EndUsers}, deployedCollections())
	}
	for _, name := range names {
		changes = append(changes, fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, System: name[0] == '_'}, nil))
	}
	return changes
}

// The parts of the application.

func deployedFunctions() []string   { return []string{"order", "refund"} }
func deployedCollections() []string { return []string{"orders", "refunds"} }
func deployedSettings() []string    { return []string{"issuers", "limits"} }
func deployedRoles() []string       { return []string{"clerk", "guest"} }

// nextDefinition returns an earlier definition, for a rollback, or the last one with some parts changed.
func (d *deployRun) nextDefinition(id int64) (next check.Definition, isRollback bool) {
	rng := &d.p.rng
	next = check.Definition{Parts: map[string]string{}, Roles: map[string]string{}}
	if n := len(d.definitions); n > 1 && rng.chance(25) {
		return pick(rng, d.definitions[:n-1]), true
	} else if n > 0 {
		maps.Copy(next.Parts, d.definitions[n-1].Parts)
		maps.Copy(next.Roles, d.definitions[n-1].Roles)
	}
	change := func(texts map[string]string, names []string) {
		for _, name := range names {
			if texts[name] == "" || rng.chance(40) {
				texts[name] = fmt.Sprint("v", id)
			}
		}
	}
	change(next.Parts, slices.Concat(deployedFunctions(), deployedCollections(), deployedSettings()))
	change(next.Roles, deployedRoles())
	d.definitions = append(d.definitions, next)
	return next, false
}

// systemAt returns the system fabric of a location, or nil unless both fabrics take requests there.
func (d *deployRun) systemAt(app *site) *site {
	if system := d.system.siteNamed(app.name); app.serves() && system.serves() {
		return system
	}
	return nil
}

// heldVector returns the commits that a site shows.
func heldVector(s *site) clock.Vector { return s.w.ledger.Holding(s.core.VisibleVector()) }

// read returns a document, or null, and its revision.
func (d *deployRun) read(s *site, collection, key string) (content value.Value, rev string) {
	v := s.core.NewView(s.wall())
	defer func() { _ = v.Close() }()
	doc, found, err := v.Get(collection, key)
	if !d.p.ok(s, err) || !found {
		return value.Null(), ""
	}
	return parse(string(doc.Text)), doc.Rev()
}

func (d *deployRun) readText(s *site, collection, key string) string {
	doc, _ := d.read(s, collection, key)
	text, _ := doc.Get("text")
	return text.Str()
}

func textWrite(collection, key, text string) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, collection, key, value.Object().With("text", value.String(text)))
}

// decode leaves target as it is if text is empty.
func (d *deployRun) decode(s *site, text string, target any) {
	if text != "" {
		d.p.ok(s, json.Unmarshal([]byte(text), target))
	}
}

func (d *deployRun) encode(s *site, content any) string {
	text, err := json.Marshal(content)
	d.p.ok(s, err)
	return string(text)
}
