package api

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// A region stores the rows of a fabric (its parent) that only certain locations may hold. One person's rows there, a data subject, can be
// erased or moved to another region while requests use them. This file refuses or retries such requests; package fabric checks the writes.

const (
	subjectMoveTimeout = 5 * time.Second // how long a request is retried while its subject moves
	scopeRetryInterval = 50 * time.Millisecond
)

// sleepBeforeRetry waits briefly. It returns false if too little time is left for another attempt.
func (s *Scopes) sleepBeforeRetry(ctx context.Context) bool {
	if end, ok := ctx.Deadline(); ok && end.Sub(time.UnixMilli(env.RealClock().WallMs())) < 3*scopeRetryInterval {
		return false
	}
	return env.Sleep(ctx, s.service.clock, scopeRetryInterval) == nil
}

// runHandler runs verb, the request's handler. It refuses a moved or erased subject, and retries a moving one for up to subjectMoveTimeout.
func (s scopeRouter) runHandler(verb Verb) error {
	r := s.request
	if r.Call.parent == nil { // the request does not run in a region
		return verb(r.context(), r)
	}
	if op := r.Operation; !op.ReadOnly() && op.Class != operation.Queries && op.Regional != operation.ByKey { // it may insert
		if err := s.awaitOtherShards(r.context(), r.Call, r.Target.Collection); err != nil {
			return err
		}
	}
	for end := time.Duration(0); ; {
		err := s.runWithSubjectCheck(verb)
		again := hasCode(err, SubjectMoving) && s.canRetry()
		if again {
			now := s.service.Monotonic()
			end = cmp.Or(end, now+subjectMoveTimeout)
			again = now < end
		}
		if again {
			r.Call.work.Wait(r.context(), func() { again = s.sleepBeforeRetry(r.context()) }) // frees the request's CPU slot meanwhile
		}
		if !again {
			r.Call.sawSubject(err)
			return err
		}
		if err := r.Recheck(); err != nil {
			return err
		}
	}
}

// canRetry reports whether the handler fails atomically, and would see a later state if it ran again. In an open transaction (Call.joined) it would not.
func (s scopeRouter) canRetry() bool {
	r := s.request
	switch r.Operation.Regional {
	case operation.ByKey, operation.ByBody, operation.ByBatch, operation.ByDeclaration: // these run in a single region
	default:
		if !r.Operation.ReadOnly() {
			return false
		}
	}
	return r.Call.joined == nil && r.routed && !r.replyHasBegun() && !r.StreamsBody
}

func (s scopeRouter) runWithSubjectCheck(verb Verb) error {
	r := s.request
	if r.Operation.ReadOnly() || r.Call.Idempotency == "" { // a retry must get its first reply, or the client would write again in the new region
		if err := s.checkSubject(); err != nil {
			return err
		}
	}
	err := verb(r.context(), r)
	if err != nil && AsError(err).Code == DocumentNotFound { // the subject may have been moved or erased since the check
		return cmp.Or(s.checkSubject(), err)
	}
	return err
}

// checkSubject checks the data subject of the key or vertex in the request's Target.
func (s scopeRouter) checkSubject() error {
	c, t := s.request.Call, &s.request.Target
	key := t.Key
	vertices, vertex, _ := strings.Cut(t.From, "/")
	ofVertex := strings.HasPrefix(vertex, c.Fabric.Scope.Region+":")
	if ofVertex {
		key = vertex
	}
	if key == "" || c.joined != nil || c.isPlainKey(key) || !c.exists(t.Collection) {
		return nil
	}
	v := c.Fabric.View()
	defer shut(v)
	if !ofVertex {
		return checkReadKey(c.Fabric.Scope, c.Rights, v, t.Collection, key)
	}
	err := checkReadKey(c.Fabric.Scope, nil, v, t.Collection, key)
	if c.Rights == nil || c.Rights.Collection(t.Collection).SeesAllRows() {
		return err
	}
	return unlessHidden(err, c.Rights, v, vertices, key)
}

// isPlainKey reports whether checkReadKey cannot refuse a key in the call's region, which is known without a snapshot.
func (c *Call) isPlainKey(key string) bool {
	name, _ := region.OfKey(key)
	return name != "" && name == c.Fabric.Scope.Region && !c.Fabric.HasSubjectMarkers()
}

// unlessHidden returns err, or nil if that would reveal a move or an erasure to a caller from whom row rules may have hidden the
// document. The request then finds no document, as it did before the move.
func unlessHidden(err error, rights *policy.Rights, v *fabric.View, collection, key string) error {
	if err == nil || rights == nil {
		return err
	}
	e := AsError(err)
	if e.Code != SubjectMoving && e.Code != SubjectMoved && e.Code != SubjectErased {
		return err
	}
	if rights, err = rights.Current(); err != nil {
		return err
	}
	if rights.MayKnowSubject(collection, key, e.MovedTo) {
		return e
	}
	if coll, exists := v.Collection(collection); !exists || !coll.HoldsDocuments() || e.Code != SubjectMoving {
		return nil
	}
	doc, found, err := v.Get(collection, key)
	if err == nil && found && filterDocument(rights, &doc) {
		return e
	}
	return orNil(err)
}

// checkReadKey refuses to read a key of a geo-partitioned collection outside its region, or if its subject is moving, moved or erased.
func checkReadKey(scope fabric.Scope, rights *policy.Rights, v *fabric.View, collection, key string) error {
	coll, ok := v.Collection(collection)
	if !ok || coll.Placement == nil {
		return nil
	}
	name, regionalKey := region.OfKey(key)
	switch {
	case scope.Region == "":
		e := regional.NeedsRegionError(collection)
		e.Region = name
		return e
	case regionalKey && name != scope.Region:
		return Fail(WrongScope, "the key belongs to region %s, but the request or its transaction is for region %s", name, scope.Region)
	}
	return unlessHidden(orNil(scope.CheckSubject(v, key)), rights, v, collection, key)
}

// failsOneKey reports whether an error of checkReadKey leaves the other keys of a request readable.
func failsOneKey(err error) bool {
	if err == nil {
		return false
	}
	code := AsError(err).Code
	return code == SubjectErased || code == SubjectMoved || code == WrongScope
}

// refusePlaced refuses to read a geo-partitioned collection (one with a Placement) in the parent, where it would seem empty.
func refusePlaced(f *fabric.Fabric, collection string) error {
	if coll, ok := f.Collection(collection); ok && coll.Placement != nil && f.Scope.Region == "" {
		return regional.NeedsRegionError(collection)
	}
	return nil
}

// checkScope refuses a collection that an open transaction cannot use. A transaction writes one scope: the parent fabric or one region.
func (j *joined) checkScope(collection string, write bool) error {
	coll, stored := j.state.Tx().View().Collection(collection)
	if j.scope.Region == "" && stored && coll.Placement != nil {
		return regional.NeedsRegionError(collection)
	}
	if j.scope.Region == "" || stored && holdsRegionalRows(coll) {
		return nil
	}
	if parent := j.scope.Parent(); parent != nil {
		if coll, ok := parent.Collection(collection); ok && (write || coll.Placement != nil) {
			return regional.NotInRegionError(collection, j.scope.Region)
		}
	}
	return nil
}

// noteRegion remembers the region of a row that a transaction in the parent could not use, so that a script can start again there.
func (j *joined) noteRegion(collection, key string, w *fabric.Write) {
	coll, ok := j.state.Tx().View().Collection(collection)
	switch {
	case !ok || coll.Placement == nil || j.scope.Region != "" || j.wanted != "" || j.spans(collection):
	case w != nil && regional.FitsAnyShard(coll.Placement, key, w.Document):
		j.wanted = regional.ShardOfContent(coll.Placement, w.Document)
	case w != nil:
		j.wanted, _ = coll.Placement.Target(key, w.Document) // a malformed row names no region
	default:
		j.wanted, _ = region.OfKey(regional.StoredKey(coll.Placement, key))
	}
}
