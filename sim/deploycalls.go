package sim

import (
	"maps"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// appCall is a call of the application. It reads the pointer, its code and its rights at different moments, so that a switch can
// come between them.
type appCall struct {
	run     *deployRun
	app     *site
	role    string
	pointer int64
	version *check.Deploy // by the model
}

func (d *deployRun) newCall(app *site, role string) *appCall {
	return &appCall{d, app, role, pointerAt(app), d.model.Current(heldVector(app))}
}

func (d *deployRun) callAt(app *site) {
	if d.systemAt(app) == nil {
		return
	}
	c := d.newCall(app, pick(&d.p.rng, deployedRoles()))
	c.after(30_000, func(*site) {
		parts := d.readParts(app)
		c.after(30_000, func(system *site) {
			if pointerAt(app) != c.pointer && d.p.cfg.Mutant != "no-restart" {
				d.count.RestartedCalls++
				d.callAt(app)
				return
			}
			d.count.Calls++
			d.model.CheckParts(app.name, c.version, parts)
			if c.checkRights(system); d.p.rng.chance(20) {
				c.act(3)
			} else if d.p.rng.chance(20) {
				c.write(pick(&d.p.rng, deployedCollections()))
			}
		})
	})
}

// after continues the call within so many microseconds, if its location still takes requests.
func (c *appCall) after(most int64, run func(system *site)) {
	c.app.later(c.run.p.rng.between(0, most), func() {
		if system := c.run.systemAt(c.app); system != nil {
			run(system)
		}
	})
}

// act goes on as an action, which cannot begin again, and reads its rights for each of its requests.
func (c *appCall) act(requests int) {
	if requests == 0 {
		return
	}
	c.after(2_000_000, func(system *site) {
		if now := pointerAt(c.app); now != c.pointer {
			if c.run.count.OutlivedSwitches++; c.run.p.cfg.Mutant == "action-takes-new-roles" {
				c.pointer = now
			}
		}
		c.checkRights(system)
		c.act(requests - 1)
	})
}

// write commits a row later. The core must refuse it if the schema of its collection has changed by then.
func (c *appCall) write(collection string) {
	d, s := c.run, c.app
	tx := s.core.BeginTx(s.wall(), fabric.TxOptions{})
	_, err := tx.Write(fabric.NewWrite(fabric.Upsert, collection, s.name, value.Object().With("at", value.Int(d.p.now))))
	d.p.ok(s, err)
	s.later(d.p.rng.between(0, 300_000), func() {
		s.submit(&commit{
			prepare: func() (*fabric.Prepared, error) { return tx.Prepare(s.core, s.wall()) },
			judge: func(e *check.Entry) {
				if now := d.model.Current(e.Seen); now.Parts[collection] != c.version.Parts[collection] {
					d.p.fail(check.OneVersion, s, "a call of deploy %d has written to %s under the schema of deploy %d", c.version.ID, collection, now.ID)
				}
			},
			done: func(bool, clock.Stamp) { _ = tx.Rollback() }, // it only releases memory
		})
	})
}

func (c *appCall) checkRights(system *site) {
	if rules, known := c.run.rights(c.app, system, c.role, c.pointer); known {
		c.run.model.CheckRights(c.app.name, c.version, heldVector(system), c.role, rules)
	}
}

// readParts returns the code, schemas, issuers and limits that a location has now.
func (d *deployRun) readParts(s *site) map[string]string {
	parts := map[string]string{}
	for _, name := range deployedFunctions() {
		if key := d.readText(s, reserved.Functions, name); key != "" {
			parts[name] = d.readText(s, reserved.Functions, key)
		}
	}
	for _, name := range deployedSettings() {
		parts[name] = d.readText(s, reserved.EndUsers, name)
	}
	for _, name := range deployedCollections() {
		if c, _ := schemaOf(s.core).Collection(name); c.Extra[schema.ExtraSchema] != "" {
			title, _ := parse(c.Extra[schema.ExtraSchema]).At(value.Path{"rule", "title"})
			parts[name] = title.Str()
		}
	}
	maps.DeleteFunc(parts, func(_, text string) bool { return text == "" })
	return parts
}

// checkLocation checks all that a location would give to a call.
func (d *deployRun) checkLocation(app *site) {
	d.model.CheckParts(app.name, d.model.Current(heldVector(app)), d.readParts(app))
	for _, role := range deployedRoles() {
		if system := d.systemAt(app); system != nil {
			d.newCall(app, role).checkRights(system)
		}
	}
}
