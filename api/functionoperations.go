package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Functions can do some operations whose permissions a client's request has checked before its verb. These verbs check them by the same table.

// authorizeInFunction checks the rights with which a function runs, which are those of its roles or of its caller.
func (s *Service) authorizeInFunction(c *Call, id, resource string) error {
	op, r := operation.Find(id), Request{service: s, Call: c}
	if c.Rights == nil {
		return nil
	}
	if err := r.authorize(op, resource); err != nil {
		return err
	}
	return s.endUsers.Authorize(&c.Identity, op)
}

// SealInTx seals an increasing field in the call's transaction. It returns the document's whole key and the field's declared name, or
// empty strings if the field is sealed already.
func (s *Service) SealInTx(c *Call, collection, key, field string) (sealedKey, sealedField string, err error) {
	if err := cmp.Or(c.open(collection), s.authorizeInFunction(c, "sealField", collection)); err != nil {
		return "", "", err
	}
	in, err := c.joined.find(collection, true)
	if err != nil {
		return "", "", err
	}
	for _, whole := range in.Placement.WholeKeys(key) {
		state, err := c.Tx().View().IncreasingState(collection, whole, field)
		if fabric.CodeOf(err) == fabric.NotFound {
			continue
		}
		if err != nil || state.Sealed != 0 {
			return "", "", orNil(err)
		}
		_, err = c.Tx().Write(fabric.NewWrite(fabric.SealField, collection, whole, value.Object().With("field", value.String(state.Field))))
		return whole, state.Field, orNil(c.RedactError(err))
	}
	return "", "", Fail(DocumentNotFound, "%s", quote(collection+"/"+key))
}

// Erasure is a function's request to erase a data subject.
type Erasure struct {
	Function, Subject string
	Now               bool
	DryRun            bool // it only checks the rights and the name
}

// EraseInFunction is Subjects.Erase with the checks and the audit entry of a request. The call must have no open transaction, except in a dry run.
func (s *Service) EraseInFunction(ctx context.Context, c *Call, e Erasure) (receipt value.Value, err error) {
	const op = "eraseSubject"
	fabricName := parentName(c.FabricName)
	regionName, isWhole := region.OfKey(e.Subject)
	subjects := Subjects{Regions: Regions{Service: s, Call: c}, Region: regionName}
	switch err = s.authorizeInFunction(c, op, fabricName); {
	case err != nil:
	case !isWhole:
		err = Fail(BadParameter, "db.erase: want the first two parts of a whole key, such as eu:ana")
	case e.DryRun:
		receipt, err = value.Object().With("complete", value.Bool(false)).With("regions", value.Array()), subjects.checkErasure(e.Subject, e.Now)
	default:
		c.work.Wait(ctx, func() { receipt, err = subjects.Erase(ctx, e.Subject, e.Now) })
	}
	if e.DryRun {
		return receipt, err
	}
	if _, missing := subjects.Regions.Get(regionName); missing == nil { // other text in its place could be a person's name
		fabricName = region.FabricName(fabricName, regionName)
	}
	id := &c.Identity
	s.audit.Record(AuditEntry{Operation: op, Status: new(Request).statusOf(err), Fabric: fabricName, Name: e.Function, Tenant: id.Tenant, User: id.User, Key: id.KeyID,
		Ticket: id.Scope != ""})
	return receipt, err
}
