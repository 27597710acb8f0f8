package api

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/membership"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/queryworker"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// This file enforces roles. Suppose that a role shows a user only their own orders. Other collections then appear not to exist, and package guard
// filters each read and write of orders. For a caller who may do everything in a fabric, Call.Rights is nil and the checks cost nothing.

// roleRights maps the right that an operation needs to the right of a role. Rights that no role can give are absent.
var roleRights = map[operation.Right]policy.Right{operation.Read: policy.Read, operation.Write: policy.Write, operation.Run: policy.Run, operation.Admin: policy.Admin}

// authorize refuses a caller who lacks the right that op needs. op.Scope says what resource names, such as a collection or a saved query (worker).
func (r *Request) authorize(op *operation.Spec, resource string) error {
	c := r.Call
	switch {
	case op.Scope == operation.OfOwn: // only the handler knows who owns the resource
	case op.Right == operation.Root && !c.Identity.Root():
		return Fail(Forbidden, "only the user root may do this")
	case op.Right == operation.Planet && !c.Identity.Admin(): // the planet is the whole installation
		return Fail(Forbidden, "only the user root of the planet's own tenant may do this")
	}
	rights := c.Rights
	if c.Fabric == nil || op.Scope == operation.OfFabric && resource != parentName(c.FabricName) { // c.Rights covers only the call's own fabric
		fabric := SystemFabric
		if op.Scope == operation.OfFabric {
			fabric = resource
		}
		var err error
		if rights, err = r.service.access.Rights(c.Identity, fabric); err != nil {
			return AsError(err)
		}
	}
	if rights == nil {
		return nil
	}
	right := roleRights[op.Right]
	switch {
	case !rights.AllowsOperation(op.ID):
		return Fail(Forbidden, "a role of the caller denies the operation %s", op.ID)
	case op.Scope == operation.OfTenant && right != 0:
		return Fail(Forbidden, "the right to the whole tenant is missing: roles or access levels limit the caller to some fabrics")
	case op.Scope == operation.OfFabric && !rights.Fabric().Has(right):
		return Fail(Forbidden, "the right to %s the fabric %s is missing", op.Right, quote(resource))
	case op.Scope == operation.OfWorker && !rights.Worker(resource).Has(right):
		return Fail(Forbidden, "the right to %s the query worker %s is missing", op.Right, quote(resource))
	case op.Scope != operation.OfCollection || resource == "":
		return nil
	}
	if err := c.may(resource, right); err != nil {
		return err
	}
	if op.FineGrainedAccess || op.PublishOnly && CanPublish(c, resource) { // op applies row and field rules itself, or only adds messages
		return nil
	}
	return requireUnrestricted(c, resource)
}

// may returns an error if the caller lacks a right to a collection. Without any right, the error is CollectionNotFound.
func (c *Call) may(collection string, right policy.Right) error {
	if c.Rights == nil {
		return nil
	}
	granted := c.Rights.Collection(collection).Right()
	switch {
	case granted == 0:
		return Fail(CollectionNotFound, "%s", quote(collection))
	case !granted.Has(right):
		return AsError(policy.Missing(right, collection))
	}
	return nil
}

// NoFabric is the error for a missing fabric. A caller without any right in a fabric gets it too, so as not to learn that it exists.
func NoFabric(name string) error {
	return Fail(FabricNotFound, "fabric %q is not at this location", name)
}

// exists reports whether a collection exists for the caller. Listings leave out the others.
func (c *Call) exists(collection string) bool {
	return c.Rights == nil || c.Rights.Collection(collection).Right() != 0
}

// describeCollection returns what the caller may know of a collection. It omits foreign keys to hidden collections, document keys if some
// documents are hidden, and field names if some fields are hidden or the caller cannot read.
func (c *Call) describeCollection(coll *fabric.Collection) CollectionInfo {
	if c.Rights == nil {
		info := infoOf(coll)
		info.SearchEnabled = searchEnabled(c.Fabric, coll)
		return info
	}
	visible := *coll // its Promises are its declared constraints
	visible.Promises.Reference = slices.DeleteFunc(slices.Clone(coll.Promises.Reference), func(r schema.Reference) bool { return !c.exists(r.Collection) })
	info := infoOf(&visible)
	info.SearchEnabled = searchEnabled(c.Fabric, coll)
	if coll.Derived && !canReadViewSources(c, info.Materialized) { // a materialized query over data that the caller may not read
		info.Materialized = redactedViewText
	}
	if !c.Rights.Collection(coll.Name).SeesAll() {
		for i := range info.Promised.States {
			info.Promised.States[i].Broken = schema.Violations{} // it lists the keys of documents that violate the constraint
		}
	}
	if c.seesFieldNames(coll.Name) {
		return info
	}
	info.Schema, info.TimeSeries, info.CRDT, info.Indexes = value.Null(), value.Null(), value.Object(), nil
	info.Promised = PromisesInfo{Strong: value.Bool(info.Promised.IsStrong), Invariants: value.Object(), IsStrong: info.Promised.IsStrong}
	return info
}

// seesFieldNames reports whether the caller may know the names of all fields of a collection.
func (c *Call) seesFieldNames(collection string) bool {
	if c.Rights == nil {
		return true
	}
	p := c.Rights.Collection(collection)
	return p.Right().Has(policy.Read) && !p.HidesFields()
}

// CheckRightsUnchanged fails if the caller's rights have changed since the call began. A change of data that roles look up, such as the caller's
// teams, counts only if it affects MQTT topics, because reads of documents reload that data themselves. It also fails once the call's fabric
// is among the OldCopies.
func (s *Service) CheckRightsUnchanged(c *Call) error {
	if err := s.oldCopies.check(c.Fabric); err != nil {
		return err
	}
	if err := (EndUsers{s, c}).checkRevocation(); err != nil {
		return err
	}
	current, err := s.access.RightsIn(c.Identity, c.FabricName, parentOf(c.Fabric))
	if err != nil {
		return AsError(err)
	}
	if current = effectiveRights(s, c, current); current != c.Rights && current.RolesFingerprint() != c.Rights.RolesFingerprint() {
		return errRightsChanged()
	}
	if c.mqtt {
		if current, err = c.Rights.Current(); err == nil && !c.Rights.SameTopics(current) {
			return errRightsChanged()
		}
	}
	return orNil(err)
}

func errRightsChanged() error {
	return Fail(Forbidden, "the rights of the caller have changed: repeat the request")
}

// bindMemberships loads the data that roles look up in collections, such as the caller's teams. Until then, rules that use it allow nothing.
func (s *states) bindMemberships(c *Call) (err error) {
	if c.Rights.Memberships() == nil || c.Fabric == nil { // a call has no fabric yet while it is routed
		return nil
	}
	tenant, name, f := c.Tenant, parentName(c.FabricName), c.Fabric
	latest := func() *membership.Resolver {
		return s.of(&Call{Tenant: tenant, FabricName: name, Fabric: parentOf(f)}).memberships
	}
	if f.Scope.Region == "" {
		c.Rights, err = latest().Bind(c.Rights)
	} else { // a move between machines reopens the parent without waiting for the requests of its regions
		c.Rights, err = membership.BindLatest(c.Rights, latest)
	}
	return orNil(err)
}

// openView opens a read snapshot, and returns the rights that apply to it.
func openView(f *fabric.Fabric, rights *policy.Rights) (*fabric.View, *policy.Rights, error) {
	v, rights, err := guard.Open(rights, func() (*fabric.View, error) { return f.View(), nil })
	return v, rights, orNil(err)
}

// Reauthenticate repeats the checks of a long call, such as a change feed. It fails if the credential in e has become invalid or another user's,
// or if the rights have changed.
func Reauthenticate(ctx context.Context, s *Service, c *Call, e Envelope) error {
	return reauthenticate(ctx, s, c, e, true)
}

// reauthenticate also serves requests that end by themselves. Unlike a feed, they do not watch their memberships in one instance of the parent.
func reauthenticate(ctx context.Context, s *Service, c *Call, e Envelope, watches bool) error {
	var call Call
	e.Session, e.Consistency, e.Durability = "", "", "" // a feed continues while another location is unreachable
	e.Address = ""                                      // wrong passwords from the same address must not end it
	e.Routing.Forwardable = false
	if err := s.Begin(ctx, &call, &e); err != nil {
		return err
	}
	if !call.Identity.Same(c.Identity) {
		return Fail(Unauthorized, "the credential now belongs to another user: sign in again")
	}
	if call.Rights.RolesFingerprint() != c.Rights.RolesFingerprint() || e.MQTT && !c.Rights.SameTopics(call.Rights) {
		return errRightsChanged()
	}
	reopened := call.Fabric != c.Fabric || watches && call.parent != c.parent
	if reopened && c.Rights.Memberships() != nil && !e.MQTT { // the roles would look up data in the old instance; MQTT has its own error
		return Fail(ShuttingDown, "the fabric was opened again: repeat the request")
	}
	c.Fabric, c.parent = call.Fabric, call.parent
	return nil
}

// countVisible counts the documents of a collection that the caller sees.
func (s *Service) countVisible(ctx context.Context, c *Call, name string) (int64, error) {
	if isStream(c, name) {
		return countMessages(ctx, c, name)
	}
	state, err := guard.Store(s.states.of(c).store, c.Rights).Snapshot(ctx)
	if err != nil {
		return 0, AsError(err)
	}
	defer func() { _ = state.Close() }() // closing only frees memory
	coll, ok := state.Collection(name)
	if !ok {
		return 0, Fail(CollectionNotFound, "%s", quote(name))
	}
	n, err := state.Count(coll)
	if err == nil {
		err = state.Settle(ctx) // waits until the snapshot is durable
	}
	return n, orNil(err)
}

// isRestricted reports whether roles limit the caller to some rows or fields of a collection.
func (c *Call) isRestricted(collection string) bool {
	return c.Rights != nil && !c.Rights.Collection(collection).Whole()
}

// requireUnrestricted refuses a caller who is limited to some rows or fields, for operations that affect a whole collection.
func requireUnrestricted(c *Call, collection string) error {
	if c.isRestricted(collection) {
		return Fail(Forbidden, "the right to all rows and fields of %s is missing: a role restricts the caller to some, and this operation needs all", quote(collection))
	}
	return nil
}

// requireFullRead refuses a caller who cannot read all rows and fields, for operations that reveal a whole collection.
func (c *Call) requireFullRead(collection string) error {
	if err := c.may(collection, policy.Read); err != nil {
		return err
	}
	if c.Rights != nil && !c.Rights.Collection(collection).SeesAll() {
		return Fail(Forbidden, "the right to read all rows and fields of %s is missing: a role hides some, and this operation would reveal them", quote(collection))
	}
	return nil
}

// requireFullFabricRead refuses a caller who cannot read all rows and fields of every collection.
func requireFullFabricRead(c *Call) error {
	if c.Rights == nil {
		return nil
	}
	v := c.Fabric.View()
	defer shut(v)
	for _, coll := range v.Collections() {
		if !reserved.Hidden(coll.Name) && !c.Rights.Collection(coll.Name).SeesAll() {
			return Fail(Forbidden, "the right to read all rows and fields of every collection is missing: this operation covers the whole fabric")
		}
	}
	return nil
}

// filterDocument removes the hidden fields of a document. It returns false if the whole document is hidden.
func filterDocument(rights *policy.Rights, doc *Document) bool {
	if rights == nil {
		return true
	}
	p := rights.Collection(doc.Collection)
	if !p.Right().Has(policy.Read) {
		return false
	}
	row, visible := p.RedactStored(&rows.Row{Collection: &rows.Collection{Name: doc.Collection}, Key: []byte(doc.Key), Text: doc.Text, Stamp: doc.Stamp, Hash: doc.Hash})
	doc.Text, doc.Hash = row.Text, row.Hash
	return visible
}

// view returns the open multi-statement (interactive) transaction that the call has joined, filtered by the caller's rights.
func (j *joined) view() rows.Transaction {
	if j.limited == nil {
		if j.limited = j.state; j.rights != nil {
			j.limited = guard.Region(j.scope.Region).Transaction(j.state, j.rights)
		}
	}
	return j.limited
}

// commitAsCaller commits a transaction within the caller's rights, and charges the tenant for it.
func (s *Service) commitAsCaller(ctx context.Context, c *Call, t fabric.Transaction) (fabric.Receipt, error) {
	for i := range t.Messages {
		if err := checkCopiesPossible(c, c.streamName(t.Messages[i].Stream)); err != nil { // refuses a demand for remote copies of an unreplicated stream
			return fabric.Receipt{}, err
		}
	}
	if c.Rights != nil {
		restricted := false
		for i := range t.Writes {
			if err := c.may(t.Writes[i].Collection, policy.Write); err != nil {
				return fabric.Receipt{}, err
			}
			restricted = restricted || c.isRestricted(t.Writes[i].Collection)
		}
		for i := range t.Points {
			if err := c.may(t.Points[i].Collection, policy.Write); err != nil {
				return fabric.Receipt{}, err
			}
		}
		if restricted {
			return s.commitRestricted(ctx, c, &t)
		}
	}
	return c.commitMetered(ctx, t)
}

// commitMetered commits without checking rights. Tenants share CPU slots, so a waiting commit frees its slot, and the wait is not charged.
func (c *Call) commitMetered(ctx context.Context, t fabric.Transaction) (fabric.Receipt, error) {
	began := c.work.Now()
	if c.work.Tenant != nil {
		t.Turn = c.work.Tenant // the handle through which the commit frees the slot
	}
	receipt, err := c.Fabric.Commit(ctx, t)
	c.work.Exclude(c.work.Now() - began - time.Duration(len(t.Writes)+len(t.Points)+len(t.Messages))*writeCPUEstimate)
	if err != nil {
		return receipt, c.RedactError(err)
	}
	c.recordCommit(&receipt)
	return receipt, nil
}

// RedactError removes from an error of the fabric any data that the caller may not see.
func (c *Call) RedactError(err error) error {
	if c.Rights == nil || err == nil {
		return err
	}
	v := c.Fabric.View()
	defer shut(v)
	for _, coll := range v.Collections() {
		if hidesData(c.Rights, coll.Name) {
			return guard.RedactError(err, c.Rights)
		}
	}
	return err
}

// hidesData reports whether a write error could quote hidden data of a collection. No constraint involves saved queries or graph definitions.
func hidesData(rights *policy.Rights, collection string) bool {
	return collection != queryworker.Collection && collection != GraphsCollection && !rights.Collection(collection).SeesAll()
}

// redactError is Call.RedactError within a transaction.
func (j *joined) redactError(err error) error {
	if j.rights == nil {
		return err
	}
	for _, coll := range j.state.Collections() {
		if hidesData(j.rights, coll.Name) {
			return guard.RedactError(err, j.rights)
		}
	}
	return err
}

// publishRedacted adds a batch to the transaction. It does not use redactError, which overlooks rules that cover only streams.
func (j *joined) publishRedacted(name string, batch []byte) error {
	err := j.state.Tx().Publish(name, batch)
	if err == nil || j.rights == nil {
		return err
	}
	return guard.RedactError(err, j.rights)
}

// writeRestricted does one write of an interactive transaction to a collection in which the caller is limited to some rows or fields.
func (j *joined) writeRestricted(w *fabric.Write) (WriteReply, error) {
	coll, ok := j.view().Collection(w.Collection)
	if !ok {
		return WriteReply{}, Fail(CollectionNotFound, "%s", quote(w.Collection))
	}
	if w.Op == fabric.Increment {
		return j.incrementRestricted(*w)
	}
	ops := map[fabric.WriteOp]rows.WriteOp{fabric.Insert: rows.Insert, fabric.Update: rows.Update, fabric.Replace: rows.Replace,
		fabric.Remove: rows.Remove, fabric.Upsert: rows.Overwrite, fabric.UpsertPatch: rows.Merge}
	result, err := j.view().Write(rows.Write{Op: ops[w.Op], Collection: coll, Key: w.Key, Document: w.Document, IfRev: w.IfRev, KeepNull: w.KeepNull, MergeObjects: w.MergeObjects,
		Incremented: w.Incremented})
	if w.IgnoreExisting && fabric.CodeOf(err) == fabric.KeyExists {
		if doc, visible, _ := j.get(w.Collection, w.Key); visible { // a document that the caller cannot read stays a conflict
			shown := value.Lazy(doc.AppendServed(nil))
			result, err = rows.Written{Key: doc.Key, Old: shown, New: shown}, nil
		}
	}
	if err != nil {
		return WriteReply{}, err
	}
	reply := WriteReply{Collection: w.Collection, Key: result.Key, Created: result.Old.IsNull(), LacksFiles: result.LacksFiles}
	if !result.Old.IsNull() {
		reply.OldRev = bodyRev(result.Old)
		reply.Rev = reply.OldRev
		if w.ReturnOld {
			reply.Old = value.AppendJSON(nil, result.Old)
		}
	}
	if !result.New.IsNull() {
		reply.Rev = bodyRev(result.New)
		if w.ReturnNew {
			reply.New = value.AppendJSON(nil, result.New)
		}
	}
	return reply, nil
}

// commitRestricted commits writes that are subject to row or field rules. It uses an interactive transaction, so that package guard checks each.
func (s *Service) commitRestricted(ctx context.Context, c *Call, t *fabric.Transaction) (fabric.Receipt, error) {
	if t.Idempotency != "" {
		receipt, committed, err := c.Fabric.RepeatedRequest(t) // looks up an earlier commit with this key
		if err != nil {
			return receipt, err
		}
		if committed {
			v := c.Fabric.View()
			defer shut(v)
			if err := c.settle(ctx, v); err != nil { // the first commit may still be on its way to disk
				return receipt, err
			}
			return replayReceipt(ctx, c, t.Writes, receipt)
		}
	}
	if t.Repeated { // the caller wants only the result of an earlier commit
		return fabric.Receipt{}, Fail(DocumentNotFound, "the request was not committed before")
	}
	var out fabric.Receipt
	var tx *fabric.Tx
	options := rows.CommitOptions{Idempotency: t.Idempotency, Async: t.Async}
	withFinalRevs, err := s.atomically(ctx, c, options, func(j *joined) (err error) {
		if tx = j.state.Tx(); t.Idempotency != "" {
			tx.StandFor(t)
		}
		for i := range t.Positions {
			tx.Position(t.Positions[i])
		}
		for i := range t.Messages {
			if err := j.publishRedacted(t.Messages[i].Stream, t.Messages[i].Batch); err != nil {
				return err
			}
		}
		out, err = j.all(t.Writes) // applies the writes
		return err
	})
	if t.Idempotency != "" && (err != nil || tx.Receipt().Stamp.IsZero() || tx.Receipt().Replayed) && ctx.Err() == nil {
		if _, committed, _ := c.Fabric.RepeatedRequest(t); committed {
			return s.commitRestricted(ctx, c, t) // another attempt has committed since the lookup above, so its answer counts
		}
	}
	if err != nil {
		return fabric.Receipt{}, err
	}
	out.Stamp = tx.Receipt().Stamp
	for i := range out.Results {
		r := &out.Results[i]
		r.Rev, r.Old, r.New = string(withFinalRevs([]byte(r.Rev))), withFinalRevs(r.Old), withFinalRevs(r.New)
	}
	return out, nil
}
