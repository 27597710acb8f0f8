package sim

import (
	"fmt"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This file stores the records of a role that package deploy describes, and lets that package decide between them.

// The prefixes of their keys.
const (
	historyPrefix   = "role:"
	recordPrefix    = "record:" // as in package access, each write adds a member and removes those that it has seen
	editsPrefix     = "edits:"  // one member for each origin
	copyPrefix      = "copy:"
	announcedPrefix = "announced:"
)

func (d *deployRun) readHistory(app *site, role string) (h deploy.History) {
	d.decode(app, d.readText(app, reserved.AppliedData, historyPrefix+role), &h)
	return h
}

func (d *deployRun) readEdits(system *site, role string) deploy.Edits {
	doc, _ := d.read(system, reserved.Roles, editsPrefix+role)
	edits := deploy.Edits{}
	for _, m := range doc.Members() {
		if origin, err := strconv.ParseUint(m.Name, 10, 32); err == nil {
			var e deploy.Edit
			d.decode(system, m.Value.Str(), &e)
			edits[clock.Origin(origin)] = e
		}
	}
	return edits
}

// roleVersions returns the writes for the roles that the deploy changes.
func (a *deployAttempt) roleVersions(system *site) (writes []fabric.Write) {
	d, pointer := a.run, pointerAt(a.app)
	for _, role := range deployedRoles() {
		h, edits := d.readHistory(a.app, role), d.readEdits(system, role)
		if current, _ := h.At(pointer); deploy.Choose(current, edits) == deploy.Deployed && current.Rules == a.want.Roles[role] {
			continue
		}
		next, expired := h.Next(pointer, a.want.Roles[role], edits)
		d.tamperVersion(&next, edits)
		writes = append(writes, textWrite(reserved.AppliedData, historyPrefix+role, d.encode(a.app, append(h[len(expired):], next))))
	}
	return writes
}

// editRoleAt sets a role by hand.
func (d *deployRun) editRoleAt(app *site) {
	system, role := d.systemAt(app), pick(&d.p.rng, deployedRoles())
	if system == nil {
		return
	}
	d.lastID++
	edit := check.RoleEdit{Role: role, Rules: fmt.Sprint("hand", d.lastID), DeploysSeen: heldVector(app)}
	current, _ := d.readHistory(app, role).At(pointerAt(app))
	system.submit(&commit{
		prepare: func() (*fabric.Prepared, error) {
			_, rev := d.read(system, reserved.Roles, editsPrefix+role)
			next := d.encode(system, d.readEdits(system, role).Next(system.self, current))
			count := unlessChanged(fabric.Update, reserved.Roles, editsPrefix+role, rev, value.Object().With(fmt.Sprint(uint32(system.self)), value.String(next)))
			record := fabric.NewWrite(fabric.Upsert, reserved.Roles, recordPrefix+role, value.Object().With(edit.Rules, value.Bool(true)))
			return system.core.Prepare(fabric.Transaction{Writes: []fabric.Write{count, record}}, system.wall())
		},
		judge: func(e *check.Entry) {
			system.w.trace("%s sets %s to %s", system, role, edit.Rules)
			edit.Entry = e
			d.model.Edits = append(d.model.Edits, edit)
			d.count.RoleEdits++
		},
		done: ignoreOutcome,
	})
}

// unlessChanged returns a write that fails unless the document still has a revision, or is still absent.
func unlessChanged(op fabric.WriteOp, collection, key, rev string, doc value.Value) fabric.Write {
	if rev == "" {
		return fabric.NewWrite(fabric.Insert, collection, key, doc)
	}
	w := fabric.NewWrite(op, collection, key, doc)
	w.IfRev = rev
	return w
}

// rights returns all rules that restrict a role at a pointer. The empty text stands for a missing role.
func (d *deployRun) rights(app, system *site, role string, pointer int64) (rules []string, known bool) {
	version, known := d.readHistory(app, role).At(pointer)
	source := deploy.Choose(version, d.readEdits(system, role))
	if source != deploy.ByHand {
		rules = append(rules, version.Rules)
	}
	if source == deploy.Both {
		d.count.Contested++
	}
	if record, _ := d.read(system, reserved.Roles, recordPrefix+role); source != deploy.Deployed {
		for _, m := range record.Members() {
			if m.Value.Bool() {
				rules = append(rules, m.Name)
			}
		}
	}
	if len(rules) == 0 {
		rules = []string{""}
	}
	return d.tamperRights(system, role, source, rules), known
}
