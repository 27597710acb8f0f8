package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// There are callers who may do everything in a fabric: for them Call.Rights is nil, and nothing here costs anything. For the
// others a collection to which they have no right does not exist, and one of which they see a part is read and written
// through package guard.

// Need is what an operation of the public interface needs of its caller.
type Need struct {
	Operation string // its id
	Right     string // read, write, run or admin; another word is no right that roles give
	Scope     string // of what: tenant, fabric, collection or worker; for others the verb sees to it
	Name      string // of the fabric, collection or worker
	Partial   bool   // the verb shows callers what they may see of a collection
}

var rightNames = map[string]policy.Right{"read": policy.Read, "write": policy.Write, "run": policy.Run, "admin": policy.Admin}

// Permit refuses callers whose roles do not allow an operation.
func (s *Service) Permit(c *Call, n *Need) error {
	rights := c.Rights
	if c.Fabric == nil || n.Scope == "fabric" && n.Name != c.FabricName {
		fabric := SystemFabric
		if n.Scope == "fabric" {
			fabric = n.Name
		}
		var err error
		if rights, err = s.access.Rights(c.Identity, fabric); err != nil {
			return AsError(err)
		}
	}
	right := rightNames[n.Right]
	switch {
	case rights == nil:
		return nil
	case !rights.Operation(n.Operation):
		return Fail(Forbidden, "a role of the caller denies the operation %s", n.Operation)
	case n.Scope == "tenant" && right != 0:
		return Fail(Forbidden, "this takes a caller whose rights are not limited to some fabrics")
	case n.Scope == "fabric" && !rights.Fabric().Has(right):
		return Fail(Forbidden, "the right to %s the fabric %s is missing", n.Right, quote(n.Name))
	case n.Scope == "worker" && !rights.Worker(n.Name).Has(right):
		return Fail(Forbidden, "the right to %s the query worker %s is missing", n.Right, quote(n.Name))
	case n.Scope != "collection" || n.Name == "":
		return nil
	}
	if err := c.may(n.Name, right); err != nil {
		return err
	}
	if !n.Partial {
		return notPartly(c, n.Name)
	}
	return nil
}

// may refuses callers without a right to a collection.
func (c *Call) may(collection string, right policy.Right) error {
	if c.Rights == nil {
		return nil
	}
	have := c.Rights.Collection(collection).Right()
	switch {
	case have == 0:
		return Fail(CollectionNotFound, "%s", quote(collection))
	case !have.Has(right):
		return AsError(policy.Missing(right, collection))
	}
	return nil
}

// noFabric is what the planet says of a fabric that is not there, for one in which the caller has no right.
func noFabric(name string) error {
	return Fail(FabricNotFound, "fabric %q is not at this location", name)
}

// exists tells whether a collection exists for the caller. What lists several leaves out the others.
func (c *Call) exists(collection string) bool {
	return c.Rights == nil || c.Rights.Collection(collection).Right() != 0
}

// described is what the caller may know of a collection: no references to collections that do not exist for the caller, no
// keys of documents where some are hidden, and nothing that names fields where fields are hidden or nothing can be read.
func (c *Call) described(in *fabric.Collection) CollectionInfo {
	if c.Rights == nil {
		return infoOf(in)
	}
	shown := *in
	shown.Promises.Reference = slices.DeleteFunc(slices.Clone(in.Promises.Reference), func(r schema.Reference) bool { return !c.exists(r.Collection) })
	info := infoOf(&shown)
	if in.Derived && !readsAll(c, info.Materialized) {
		info.Materialized = unseen
	}
	if !c.Rights.Collection(in.Name).SeesAll() {
		for i := range info.Promised.States {
			info.Promised.States[i].Broken = schema.Violations{}
		}
	}
	if c.namesFields(in.Name) {
		return info
	}
	info.Schema, info.TimeSeries, info.CRDT, info.Indexes = value.Null(), value.Null(), value.Object(), nil
	info.Promised = PromisesInfo{Strong: value.Bool(info.Promised.IsStrong), Invariants: value.Object(), IsStrong: info.Promised.IsStrong}
	return info
}

// namesFields tells whether the caller may know the names of all fields of a collection.
func (c *Call) namesFields(collection string) bool {
	if c.Rights == nil {
		return true
	}
	p := c.Rights.Collection(collection)
	return p.Right().Has(policy.Read) && !p.HidesFields()
}

// StillMay fails when the rights of the caller are others than when the call began.
func (s *Service) StillMay(c *Call) error {
	now, err := s.access.Rights(c.Identity, c.FabricName)
	if err != nil {
		return AsError(err)
	}
	if now = sharedRights(c, now); now != c.Rights && now.Fingerprint() != c.Rights.Fingerprint() {
		return Fail(Forbidden, "the rights of the caller have changed: ask again")
	}
	return nil
}

// Again fails when the credential of a call that lasts is not good any more, or is another's, or when the caller's rights have changed.
func Again(ctx context.Context, s *Service, c *Call, e Envelope) error {
	var call Call
	e.Session, e.Consistency, e.Durability = "", "", "" // a feed goes on while another location is away
	e.Address = ""                                      // and while somebody beside its caller guesses the password
	e.Routing.Forwardable = false
	if err := s.Begin(ctx, &call, &e); err != nil {
		return err
	}
	if !call.Identity.Same(c.Identity) {
		return Fail(Unauthorized, "the credential is another's now")
	}
	if call.Rights.Fingerprint() != c.Rights.Fingerprint() {
		return Fail(Forbidden, "the rights of the caller have changed: ask again")
	}
	c.Fabric = call.Fabric
	return nil
}

// countSeen counts the documents of a collection that the caller sees.
func (s *Service) countSeen(ctx context.Context, c *Call, name string) (int64, error) {
	state, err := guard.Store(s.states.of(c).store, c.Rights).Snapshot(ctx)
	if err != nil {
		return 0, AsError(err)
	}
	defer func() { _ = state.Close() }() // it only frees
	in, ok := state.Collection(name)
	if !ok {
		return 0, Fail(CollectionNotFound, "%s", quote(name))
	}
	n, err := state.Count(in)
	if err == nil {
		err = state.Settle(ctx)
	}
	return n, orNil(err)
}

// partly tells whether the caller sees or may change a part of a collection only.
func (c *Call) partly(collection string) bool {
	return c.Rights != nil && !c.Rights.Collection(collection).Whole()
}

// notPartly refuses callers who may see or change a part of a collection only, for verbs that change all of it.
func notPartly(c *Call, collection string) error {
	if c.partly(collection) {
		return Fail(Forbidden, "this is about all of %s, of which the caller may see or change a part", quote(collection))
	}
	return nil
}

// whole refuses callers who see a part of a collection only, for verbs that tell about all of it.
func (c *Call) whole(collection string) error {
	if err := c.may(collection, policy.Read); err != nil {
		return err
	}
	if c.Rights != nil && !c.Rights.Collection(collection).SeesAll() {
		return Fail(Forbidden, "this shows all of %s, of which you may see a part", quote(collection))
	}
	return nil
}

// wholeFabric refuses callers who see a part of the fabric only.
func wholeFabric(c *Call) error {
	if c.Rights == nil {
		return nil
	}
	v := c.Fabric.View()
	defer shut(v)
	for _, in := range v.Collections() {
		if !hidden(in.Name) && !c.Rights.Collection(in.Name).SeesAll() {
			return Fail(Forbidden, "this is about all of the fabric, of which you may see a part")
		}
	}
	return nil
}

// shows makes of a document what the caller sees of it; false when that is nothing.
func (c *Call) shows(doc *Document) bool {
	if c.Rights == nil {
		return true
	}
	p := c.Rights.Collection(doc.Collection)
	if !p.Right().Has(policy.Read) {
		return false
	}
	row, seen := p.ShowStored(&rows.Row{Collection: &rows.Collection{Name: doc.Collection}, Key: []byte(doc.Key), Text: doc.Text, Stamp: doc.Stamp, Hash: doc.Hash})
	doc.Text, doc.Hash = row.Text, row.Hash
	return seen
}

// view is the transaction as the call sees it.
func (j *joined) view() rows.Transaction {
	if j.limited == nil {
		if j.limited = j.state; j.rights != nil {
			j.limited = guard.Transaction(j.state, j.rights)
		}
	}
	return j.limited
}

// carryOut commits writes as the caller may do them.
func (s *Service) carryOut(ctx context.Context, c *Call, t fabric.Transaction) (fabric.Receipt, error) {
	for i := range t.Messages {
		if err := refuseCopies(c, t.Messages[i].Stream); err != nil {
			return fabric.Receipt{}, err
		}
	}
	if c.Rights != nil {
		part := false
		for i := range t.Writes {
			if err := c.may(t.Writes[i].Collection, policy.Write); err != nil {
				return fabric.Receipt{}, err
			}
			part = part || c.partly(t.Writes[i].Collection)
		}
		for i := range t.Points {
			if err := c.may(t.Points[i].Collection, policy.Write); err != nil {
				return fabric.Receipt{}, err
			}
		}
		if part {
			return s.commitPart(ctx, c, &t)
		}
	}
	began := c.work.Now()
	if c.work.Tenant != nil {
		t.Turn = c.work.Tenant
	}
	receipt, err := c.Fabric.Commit(ctx, t)
	c.work.Settled(c.work.Now() - began - time.Duration(len(t.Writes)+len(t.Points)+len(t.Messages))*writeWork)
	if err != nil {
		return receipt, c.told(err)
	}
	c.committed(&receipt)
	return receipt, nil
}

// told is an error of the fabric without what it says of what the caller may not see.
func (c *Call) told(err error) error {
	if c.Rights == nil || err == nil {
		return err
	}
	v := c.Fabric.View()
	defer shut(v)
	for _, in := range v.Collections() {
		if hidesData(c.Rights, in.Name) {
			return guard.Untold(err)
		}
	}
	return err
}

// hidesData tells whether the error of a write could quote something of a collection that the caller does not see. No promise
// involves saved queries or the definitions of graphs.
func hidesData(rights *policy.Rights, collection string) bool {
	return collection != queryworker.Collection && collection != GraphsCollection && !rights.Collection(collection).SeesAll()
}

// told is the same in a transaction.
func (j *joined) told(err error) error {
	if j.rights == nil {
		return err
	}
	for _, in := range j.state.Collections() {
		if hidesData(j.rights, in.Name) {
			return guard.Untold(err)
		}
	}
	return err
}

// writePart does one write to a collection of which the caller may see or change a part only.
func (j *joined) writePart(w *fabric.Write) (WriteReply, error) {
	in, ok := j.view().Collection(w.Collection)
	if !ok {
		return WriteReply{}, Fail(CollectionNotFound, "%s", quote(w.Collection))
	}
	ops := map[fabric.WriteOp]rows.WriteOp{fabric.Insert: rows.Insert, fabric.Update: rows.Update, fabric.Replace: rows.Replace,
		fabric.Remove: rows.Remove, fabric.Upsert: rows.Overwrite, fabric.UpsertPatch: rows.Merge}
	done, err := j.view().Write(rows.Write{Op: ops[w.Op], Collection: in, Key: w.Key, Document: w.Document, IfRev: w.IfRev, KeepNull: w.KeepNull, MergeObjects: w.MergeObjects})
	if err != nil {
		return WriteReply{}, err
	}
	reply := WriteReply{Collection: w.Collection, Key: done.Key, Created: done.Old.IsNull()}
	if !done.Old.IsNull() {
		reply.OldRev = bodyRev(done.Old)
		reply.Rev = reply.OldRev
		if w.ReturnOld {
			reply.Old = value.AppendJSON(nil, done.Old)
		}
	}
	if !done.New.IsNull() {
		reply.Rev = bodyRev(done.New)
		if w.ReturnNew {
			reply.New = value.AppendJSON(nil, done.New)
		}
	}
	return reply, nil
}

// commitPart does writes of which some are to collections that the caller may see or change in part only, all or none.
func (s *Service) commitPart(ctx context.Context, c *Call, t *fabric.Transaction) (fabric.Receipt, error) {
	if t.Idempotency != "" {
		done, before, err := fabric.Repeated(c.Fabric, t.Idempotency)
		if err != nil {
			return done, err
		}
		if before {
			v := c.Fabric.View()
			defer shut(v)
			if err := c.settle(ctx, v); err != nil { // the first commit may still be on its way to disk
				return done, err
			}
			return repeated(ctx, c, t.Writes, done)
		}
	}
	if t.Repeated {
		return fabric.Receipt{}, Fail(DocumentNotFound, "the request was not committed before")
	}
	var out fabric.Receipt
	var in *fabric.Tx
	revise, err := s.atomically(ctx, c, rows.CommitOptions{Idempotency: t.Idempotency, Async: t.Async}, func(j *joined) (err error) {
		in = j.state.Tx()
		for i := range t.Positions {
			in.Position(t.Positions[i])
		}
		for i := range t.Messages {
			if err := in.Publish(t.Messages[i].Stream, t.Messages[i].Batch); err != nil {
				return err
			}
		}
		out, err = j.all(t.Writes)
		return err
	})
	if err != nil {
		return fabric.Receipt{}, err
	}
	out.Stamp = in.Stamp()
	for i := range out.Results {
		r := &out.Results[i]
		r.Rev, r.New = string(revise([]byte(r.Rev))), revise(r.New)
	}
	return out, nil
}

// fromPolicy is the error of a right that is missing.
func fromPolicy(err error) (*Error, bool) {
	var denied *policy.Denied
	if !errors.As(err, &denied) {
		return nil, false
	}
	return Fail(Forbidden, "%s", denied.Text), true
}
