package queue

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// maxEntryBytes leaves room for the encoding of an entry that travels to another location.
const maxEntryBytes = locationroute.MaxRequest / 2

// operationOfKind has the operation whose rights and limits apply to an entry with a single write.
var operationOfKind = map[string]string{"insert": "insertDocument", "upsert": "insertDocument", "update": "updateDocument", "replace": "replaceDocument",
	"remove": "removeDocument", "kvset": "setValues", "kvdelete": "removeValue", "publish": "publishMessages"}

// operation returns the request that an online client would have sent.
func (e *Entry) operation() (_ *operation.Spec, resource string) {
	switch {
	case e.Cancel: // it passes the storage limit, which may be what holds the entry up
		return operation.Find("removeDocument"), ""
	case e.Call != "":
		return operation.Find("callFunction"), e.Call
	case len(e.Writes) == 1 && operationOfKind[e.Writes[0].Kind] != "":
		return operation.Find(operationOfKind[e.Writes[0].Kind]), e.Writes[0].Collection
	}
	return operation.Find("writeAtomically"), ""
}

// route returns the scope in which an entry is decided. It reads stored rows only if all earlier entries have run (isNext).
func (co *coordinator) route(t *task, isNext bool) (scope string, err error) {
	if err = co.check(&t.Entry); err == nil {
		scope, err = co.scopeOf(&t.Entry, isNext)
		if err != nil && (!isNext || api.AsError(err).Code == api.OutsideRegion) {
			return "", err
		}
	}
	if err != nil && isFinal(err) {
		scope, err = co.refuse(t, err), nil
	}
	if earlier, decided := co.decidedIn[t.Seq]; decided {
		return earlier, nil
	}
	return scope, err
}

// refuse makes the executor record a refusal unless the entry has an outcome already, and returns the scope for that.
func (co *coordinator) refuse(t *task, err error) (scope string) {
	o := refusal(t.Seq, err)
	t.Refusal, t.Regional = &o, len(co.regions) > 0
	t.Writes, t.Event = nil, nil // they may be too large to travel, or belong to a region
	return ""
}

func (co *coordinator) check(e *Entry) error {
	switch limit := co.service.Limits().Items; {
	case e.Cancel:
		return api.Fail(api.BadParameter, "the device has cancelled the entry").WithHelp("Nothing was written.")
	case e.Malformed != nil:
		return e.Malformed
	case (e.Call == "") == (len(e.Writes) == 0):
		return api.Fail(api.BadParameter, "an entry needs either call, or writes with at least one operation")
	case len(e.Writes) > limit:
		return api.Fail(api.BadBatch, "%d operations: at most %d", len(e.Writes), limit)
	case len(e.Text) > maxEntryBytes:
		return api.Fail(api.BodyTooLarge, "the entry has %d bytes: at most %d", len(e.Text), maxEntryBytes).WithHelp("Queue the writes in several entries.")
	}
	if err := co.request.AuthorizePart(e.operation()); err != nil {
		return err
	}
	for i := range e.Writes {
		if err := co.checkWrite(&e.Writes[i]); err != nil {
			return atIndex(i, err)
		}
	}
	return nil
}

func (co *coordinator) checkWrite(w *Write) error {
	switch {
	case w.Kind == "ack":
		return api.Fail(api.BadBatch, "op ack cannot be queued, because its lease would expire: send it online")
	case w.Options.ReturnOld || w.Options.ReturnNew:
		return api.Fail(api.BadParameter, "a queued write cannot have returnOld or returnNew: read the document afterwards")
	case !w.Base.IsNull() && (w.Base.Kind() != value.KindObject || w.Kind != "update" && w.Kind != "replace" && w.Kind != "remove"):
		return api.Fail(api.BadParameter, "base must be an object, and belongs to an update, a replace or a remove")
	case !w.Unconfirmed.IsNull() && (w.Unconfirmed.Kind() != value.KindObject || w.Base.IsNull()):
		return api.Fail(api.BadParameter, "unconfirmed must be an object, and needs a base")
	}
	coll, exists := co.call.Fabric.Collection(w.Collection)
	if !exists || co.call.CheckVisible(w.Collection) != nil { // the write reports that
		return nil
	}
	if coll.Local && !coll.Derived {
		return api.Fail(api.BadParameter, "%s is local, and a queue may arrive at any location: write it online", errcode.Quote(w.Collection))
	}
	if w.GeneratedKey && coll.GeneratesKeys && w.Document.Kind() == value.KindObject {
		w.Key, w.Document = "", w.Document.Without("_key")
	}
	return nil
}

func (co *coordinator) scopeOf(e *Entry, search bool) (string, error) {
	if e.Region != "" {
		if _, err := co.service.Scopes.Find(co.call, e.Region); err != nil {
			return "", err
		}
	}
	if e.Call != "" || !co.call.Fabric.Schema().HasPlaced() && e.Region == "" {
		return e.Region, nil
	}
	operations := make([]api.Operation, len(e.Writes))
	for i := range e.Writes {
		operations[i] = e.Writes[i].Operation
	}
	if search { // the search must see what earlier entries have written at other locations
		co.request.Envelope.Session = string(co.service.AppendSession(nil, co.call))
	}
	return co.request.ScopeOfBatch(operations, e.Region, search)
}

// audit records a refusal for lack of rights, as the ordinary request would.
func (co *coordinator) audit(e *Entry, o Outcome) {
	if o.Code == api.Forbidden {
		op, resource := e.operation()
		_ = co.request.DoNested(op, resource, func() error { return api.Fail(o.Code, "") }) // the outcome has the error
	}
}

func atIndex(i int, err error) error {
	e := *api.AsError(err)
	e.Index = i
	return &e
}
