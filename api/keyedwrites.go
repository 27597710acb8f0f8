package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// StoreReply stores a Go value as the result of a request. Its JSON goes into one string, so that the results of two locations that
// have both run the request never merge member by member.
func StoreReply[T any](key ReplyKey, tx *fabric.Tx, reply *T, nowMs int64) error {
	if reply == nil {
		return key.Store(tx, nil, nowMs)
	}
	text, err := json.Marshal(reply)
	if err != nil {
		return err
	}
	return key.Store(tx, value.AppendQuoted(nil, string(text)), nowMs)
}

// FindReply returns what StoreReply has stored, or nil.
func FindReply[T any](ctx context.Context, s *Service, c *Call, key ReplyKey) (reply *T, err error) {
	stored, err := key.Find(ctx, s, c)
	if stored == nil {
		return nil, err
	}
	var text string
	if err := json.Unmarshal(stored, &text); err != nil {
		return nil, AsError(err)
	}
	err = json.Unmarshal([]byte(text), &reply)
	return reply, orNil(err)
}

// queryReplies is the namespace of the keys of queries.
const queryReplies = "query"

// keyedQuery runs a query that has an idempotency key. If the query writes, its result commits with its writes.
type keyedQuery struct {
	service *Service
	call    *Call
	key     ReplyKey
	local   atomic.Bool // it has used a local collection
}

// startOnce starts a query, or replays its result if it has been committed under the call's idempotency key.
func (s *Service) startOnce(ctx context.Context, c *Call, r *QueryRequest, request query.Request) (*query.Execution, error) {
	if c.Idempotency == "" || c.joined != nil || r.member != nil {
		return regionQueries{s, c}.start(ctx, r, request)
	}
	rights, err := s.access.RightsIn(c.Identity, c.FabricName, parentOf(c.Fabric)) // unlike c.Rights, these are the same on every route
	if err != nil {
		return nil, AsError(err)
	}
	q := &keyedQuery{service: s, call: c, key: NewReplyKey(c, queryReplies, r.identity())}
	q.key.rights = rights.RolesFingerprint()
	// The lookup precedes all checks: a refusal, say at the storage limit, would tell the client that nothing was written.
	run, reused := q.replay(ctx)
	if run != nil || reused != nil && !errors.Is(reused, errOtherRequest) {
		return run, reused
	}
	beganMs := s.Now()
	request.Access = q.watchAccess(ctx, request.Access, reused)
	request.BeforeCommit = func(t rows.Transaction, run *query.Execution) error { return q.store(ctx, t, run, beganMs) }
	s.Scopes.TrackReads(c, func() { run, err = regionQueries{s, c}.start(ctx, r, request) }) // for store
	if err != nil && c.queryWrites {
		if first, refusal := q.replay(ctx); first != nil || refusal != nil { // a concurrent attempt has caused the failure
			return first, refusal
		}
	}
	return run, err
}

// identity is what a repeat of the query must have in common with it. A saved query may have been changed in between.
func (r *QueryRequest) identity() string {
	if r.worker != "" {
		return string(value.AppendJSON(fmt.Appendf(nil, "saved %q ", r.worker), r.ownBind))
	}
	return string(value.AppendJSON([]byte(unicode15.Quote(r.Text)+" "), r.Bind))
}

func (q *keyedQuery) replay(ctx context.Context) (*query.Execution, error) {
	result, err := FindReply[query.Result](ctx, q.service, q.call, q.key)
	if result == nil || err != nil {
		return nil, err
	}
	return query.Replay(result), nil
}

// watchAccess creates the collection for the result once the plan turns out to write, which is before its transaction begins. The
// refusal of a reused key applies only then, because a key means nothing to a read.
func (q *keyedQuery) watchAccess(ctx context.Context, check func(string, bool) error, reused error) func(string, bool) error {
	return func(name string, write bool) error {
		f := q.call.Fabric
		if err := check(name, write); err != nil || !q.call.queryWrites { // the engine checks a plan's writes before its reads
			return err
		}
		if reused != nil {
			return reused
		}
		// A region has no local replies, because an erasure would not find them.
		if coll, ok := f.Collection(name); ok && isLocalOnly(coll) && f.Scope.Region == "" {
			q.local.Store(true)
			return ensureReplies(ctx, f, reserved.LocalReplies)
		}
		return ensureReplies(ctx, f, reserved.FunctionReplies)
	}
}

// store is the query's BeforeCommit.
func (q *keyedQuery) store(ctx context.Context, t rows.Transaction, run *query.Execution, beganMs int64) error {
	if guarded, ok := t.(interface{ Unwrap() rows.Transaction }); ok {
		t = guarded.Unwrap()
	}
	q.key.local = q.local.Load()
	key, result := q.key, run.Result(MaxStoredReplyBytes)
	if result != nil && len(result.Rows)+len(result.Warnings) > 0 {
		key = key.WithSources(ctx, q.service, q.call, Reads{q.call.regionReads.list(), beganMs})
	}
	return StoreReply(key, t.(*rowset.Transaction).Tx(), result, q.service.Now())
}

// writeOnce runs a transaction around one document write, unless that has been committed under the call's idempotency key. As for
// other document writes, the reply to a repeat lacks the old and the new document.
func (s *Service) writeOnce(ctx context.Context, c *Call, w *fabric.Write, o rows.CommitOptions, write func(*joined) (WriteReply, error)) (reply WriteReply, err error) {
	var key ReplyKey
	keyed := c.Idempotency != "" && c.joined == nil
	if keyed {
		request := []byte(unicode15.Sprintf("%d %q %q %q %t %t ", w.Op, w.Collection, w.Key, w.IfRev, w.KeepNull, w.MergeObjects))
		key = NewReplyKey(c, "graph", string(value.AppendJSON(request, w.Document)))
		if err := ensureReplies(ctx, c.Fabric, reserved.FunctionReplies); err != nil {
			return reply, err
		}
	}
	revise, err := s.atomically(ctx, c, o, func(j *joined) (err error) {
		if keyed {
			first, err := FindReply[storedWrite](ctx, s, c, key)
			if err != nil {
				return err
			}
			if first != nil {
				reply = WriteReply{Collection: w.Collection, Key: first.Key, Rev: first.Rev, OldRev: first.OldRev, Created: first.Created, LacksFiles: first.LacksFiles}
				return nil
			}
		}
		if reply, err = write(j); err != nil || !keyed {
			return err
		}
		return StoreReply(key, j.state.Tx(), &storedWrite{reply.Key, reply.Rev, reply.OldRev, reply.Created, reply.LacksFiles}, s.Now())
	})
	if err == nil {
		reply.Rev, reply.New = string(revise([]byte(reply.Rev))), revise(reply.New)
	}
	return reply, err
}

// storedWrite is the stored form of a WriteReply.
type storedWrite struct {
	Key        string `json:"key"`
	Rev        string `json:"rev"`
	OldRev     string `json:"oldRev,omitempty"`
	Created    bool   `json:"created,omitempty"`
	LacksFiles bool   `json:"lacksFiles,omitempty"`
}

// commitKey is the idempotency key of an interactive transaction. Its record outlives the process, unlike Service.finished.
func commitKey(bearer, id string) string { return "commit " + bearer + "\n" + id }

// findEnding tells how a transaction has ended that is not open.
func (s *Service) findEnding(ctx context.Context, c *Call, id string) (end ending, found bool, err error) {
	if end, found = s.finished.find(c.owner(), id); found {
		if c.successor = end.successor; c.successor != "" {
			return end, false, errHasSuccessor()
		}
		return end, true, nil
	}
	if slices.Contains(s.transactions.List(c.owner()), successors{s}.localID(c, id)) { // its commit is still running
		return end, false, nil
	}
	found, err = c.findCommit(ctx, commitKey(c.Identity.Bearer(), id))
	if !found && err == nil {
		err = successors{s}.search(ctx, c, id)
	}
	return ending{how: TransactionDone}, found, err
}
