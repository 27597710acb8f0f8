package fabric

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// This file is the writer's side of references that cross scopes. Package spanning describes the protocol.

// ReferencesCollection has these documents. NAME is a hash of the parents' collection, and the 1 is the version of the format.
//
//	1sNAME          {"ID SCOPE": FLAGS}  beside the parents: the scopes that are registered, for each foreign key
//	1mTOKEN:ORIGIN  {"v": VERSION}       beside a parent: the mark of a location that is removing it
//	1fNAME          {ORIGIN: COUNT}      beside the children: the fence of all parents
//	1fNAME:PREFIX   {ORIGIN: COUNT}      that of the parents whose tokens have a prefix of three digits
const ReferencesCollection = "_system.references"

// The flags of a registration.
const (
	registrationStable = 1 << iota // all members have it
	registrationLinked             // this scope has the foreign key too, and so learns of its withdrawal
)

const marksStart = "1m"

func registryKey(parents *Collection) string { return "1s" + spanning.RowToken(parents.Key(), "") }
func markPrefix(collection, key string) string {
	return marksStart + spanning.RowToken(collection, key) + ":"
}
func markKey(collection, key string, by clock.Origin) string {
	return markPrefix(collection, key) + strconv.FormatUint(uint64(by), 10)
}
func collectionFenceKey(collection string) string { return "1f" + spanning.RowToken(collection, "") }
func rowFenceKey(collection, key string) string {
	return collectionFenceKey(collection) + ":" + spanning.RowToken(collection, key)[:3]
}

// referenceRecords opens ReferencesCollection. Its creation changes the schema, so a transaction may rely on its absence.
func referenceRecords(c *Core, p *Prepared) (r reservationRecords, exists bool) {
	coll, exists := p.schema.Collection(ReferencesCollection)
	return reservationRecords{c, p, coll}, exists
}

// referringScopes lists the other scopes that may refer to this one's rows of a collection.
func referringScopes(c *Core, p *Prepared, parents *Collection) (scopes []string, _ error) {
	if parents.Placement == nil && len(parents.ReferencedBy) == 0 {
		return nil, nil
	}
	records, exists := referenceRecords(c, p)
	if !exists {
		return nil, nil
	}
	text, err := records.text(registryKey(parents))
	if text == nil {
		return nil, err
	}
	for _, m := range value.Lazy(text).Members() {
		id, scope, _ := strings.Cut(m.Name, " ")
		if flags, _ := m.Value.Int64(); flags&registrationLinked == 0 || isReferencedBy(parents, id) {
			scopes = append(scopes, scope)
		}
	}
	slices.Sort(scopes)
	return slices.Compact(scopes), nil
}

func isReferencedBy(parents *Collection, id string) bool {
	return slices.ContainsFunc(parents.ReferencedBy, func(f *schema.ForeignKey) bool { return f.ID == id })
}

// crossingNeeds lists what other scopes must allow before a transaction commits.
type crossingNeeds struct {
	references []spanning.Reference
	children   []referringField // for each reference
	removals   []spanning.Removal
	parents    []*writing // for each removal
	allowed    bool
}

type referringField struct {
	doc *writing
	key *schema.ForeignKey
}

// lacks accepts nil, which most transactions have.
func (n *crossingNeeds) lacks() bool { return n != nil && !n.allowed }

func (p *Prepared) needCrossings(more *crossingNeeds) {
	if more == nil || len(more.references)+len(more.removals) == 0 {
		return
	}
	if p.crossings == nil {
		p.crossings = new(crossingNeeds)
	}
	n := p.crossings
	n.references, n.children = append(n.references, more.references...), append(n.children, more.children...)
	n.removals, n.parents = append(n.removals, more.removals...), append(n.parents, more.parents...)
}

// leavesWithSubject reports whether a move or an erasure removes a row of its own subject. Those ask the other scopes in separate steps.
func leavesWithSubject(c *Core, p *Prepared, d *writing) bool {
	if !p.subjects.ignored {
		return false
	}
	isRestoring := c.promises.fabric != nil && c.promises.fabric.cfg.Peers == nil // a restore closes the subject in this same commit
	return isRestoring || placementCheck{c, &Prepared{schema: p.schema, inOrder: p.inOrder}, d.collection}.checkSubject(d.key) != nil
}

// add lists the needs of one written document, without their fences and marks.
func (n *crossingNeeds) add(c *Core, p *Prepared, d *writing) error {
	if !d.exists {
		scopes, err := referringScopes(c, p, d.collection)
		if len(scopes) > 0 && !leavesWithSubject(c, p, d) {
			n.removals, n.parents = append(n.removals, spanning.Removal{Collection: d.collection, Key: d.key, Scopes: scopes}), append(n.parents, d)
		}
		return err
	}
	for _, fk := range d.collection.Crossing {
		if !d.setsReference(fk) && !slices.ContainsFunc(d.written, fk.IsAssignedBy) { // assigning the same value can undo a concurrent change
			continue
		}
		key, remote := fk.RemoteTarget(d.value, c.region)
		switch {
		case !remote && fk.Remote && d.setsReference(fk):
			return malformedReferenceError(fk, d)
		case !remote:
		default:
			n.references = append(n.references, spanning.Reference{Declaration: fk.ID, Collection: fk.To.Name, Key: key})
			n.children = append(n.children, referringField{d, fk})
		}
	}
	return nil
}

// noteCrossings records what the transaction needs from other scopes. It reads the fences, and removes the marks.
func (p *Prepared) noteCrossings(c *Core) error {
	var n crossingNeeds
	for _, d := range p.docs {
		if d.changed {
			if err := n.add(c, p, d); err != nil {
				return d.failed(err)
			}
		}
	}
	if p.needCrossings(&n); p.crossings == nil {
		return nil
	}
	records, exists := referenceRecords(c, p)
	if !exists {
		return nil
	}
	for i := range p.crossings.references {
		r := &p.crossings.references[i]
		for _, key := range [...]string{collectionFenceKey(r.Collection), rowFenceKey(r.Collection, r.Key)} {
			fence, err := records.text(key)
			if err != nil {
				return err
			}
			r.Fence += string(fence)
		}
	}
	for i := range p.crossings.removals {
		r := &p.crossings.removals[i]
		if err := records.update(markKey(r.Collection.Name, r.Key, p.seen.self), func(mark *writing) value.Value {
			r.Mark = stringField(mark.value, "v")
			return value.Null()
		}); err != nil {
			return err
		}
	}
	return nil
}

// judge sets allowed, and returns the first refusal.
func (n *crossingNeeds) judge(check *spanning.ReferenceCheck) error {
	if n == nil {
		return nil
	}
	allowed := true
	for i, r := range n.references {
		v, d := check.OfReference(r), n.children[i].doc
		if allowed = allowed && v.Allowed; v.Refusal != "" {
			return d.failed(referenceError(n.children[i].key, r.Key, v.Refusal).in(d.collection.Name, d.key))
		}
	}
	for i, d := range n.parents {
		v := check.OfRemoval(&n.removals[i])
		if allowed = allowed && v.Allowed; v.Refusal != "" {
			return d.failed(failure(StillReferenced, "%s refers to it: remove or change what refers to it first", v.Refusal).in(d.collection.Name, d.key))
		}
	}
	n.allowed = allowed
	return nil
}

// SecureReferences reports whether the transaction may be sequenced. If not, the caller runs the machine, and asks again.
func (p *Prepared) SecureReferences(check *spanning.ReferenceCheck, d spanning.Directory, scope string) (machine spanning.Step, allowed bool, err error) {
	n := p.crossings
	if err := n.judge(check); err != nil || !n.lacks() {
		return machine, err == nil, err
	}
	return check.Secure(d, scope, n.references, n.removals), false, nil
}

// secureReferences runs one round, and reports whether t may be sequenced. Otherwise it must be prepared again.
func (p *commitPipeline) secureReferences(ctx context.Context, t *Prepared, c *commitOptions) (allowed bool, err error) {
	if !t.crossings.lacks() {
		return true, nil
	}
	if p.cfg.Peers == nil {
		return false, failure(HomeUnreachable, "%v", errNoPeers)
	}
	if c.references == nil {
		c.references = new(spanning.ReferenceCheck)
	}
	machine, allowed, err := t.SecureReferences(c.references, p.cfg.Peers, p.cfg.Scope.Region)
	if allowed || err != nil {
		return allowed, err
	}
	now := p.cfg.Env.Clock.Monotonic()
	if c.reservationDeadline == 0 {
		c.reservationDeadline = now + ownershipTimeout
	}
	err = waitWithoutTurn(ctx, c.turn, func(ctx context.Context) error { return p.drive(ctx, machine) })
	if err == nil {
		if err = t.crossings.judge(c.references); err != nil && c.divisible {
			return false, nil // the next attempt leaves out the refused writes
		} else if err != nil || !t.crossings.lacks() {
			return err == nil, err
		}
		err = spanning.Busy("other writers compete for the documents")
	}
	if spanning.IsBusy(err) && now < c.reservationDeadline && ctx.Err() == nil {
		return false, nil
	}
	return false, failure(HomeUnreachable, "nothing was written, because the references between shards or regions could not be checked: %v", err)
}

// withVerdicts lets a transaction that is prepared again under the sequencer's lock use what the other scopes have said.
func withVerdicts(prepare prepareFunc, check *spanning.ReferenceCheck) prepareFunc {
	if check == nil {
		return prepare
	}
	return func(core *Core, wallMs int64, inOrder bool) (*Prepared, error) {
		p, err := prepare(core, wallMs, inOrder)
		if err == nil {
			err = p.crossings.judge(check)
		}
		return p, err
	}
}

// probeCrossings refuses a write at once if another scope would refuse it. If one does not answer, it leaves the decision to the commit.
func probeCrossings(t *Tx, d *writing) error {
	var n crossingNeeds
	if err := n.add(t.core, &Prepared{schema: t.state.schema, subjects: t.state.subjects}, d); err != nil || len(n.references)+len(n.removals) == 0 {
		return err
	}
	if t.fabric == nil || t.fabric.cfg.Peers == nil || t.checks.probeFailed {
		return nil
	}
	check := &t.checks.references
	t.checks.probeFailed = t.fabric.pipeline.drive(context.Background(), check.Probe(t.fabric.cfg.Peers, t.core.region, n.references, n.removals)) != nil
	return n.judge(check)
}
