package api

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
)

// TransactionRequest says what an interactive transaction will touch. When it names no collection, anything. Otherwise
// only what is under Write and Exclusive may be written, and with Strict only what is named may be read.
type TransactionRequest struct {
	Read, Write, Exclusive []string
	Strict                 bool
	LockTimeout            time.Duration // how long a request waits for another one of the transaction; 0: until its deadline
	MaxSize                int64         // 0, or more than the limit: the limit
}

// The states of a transaction.
const (
	TransactionRunning = "running"
	TransactionDone    = "committed"
	TransactionUndone  = "aborted"
)

// transaction is an open one. What is in it belongs to the request that holds it.
type transaction struct {
	owner         lease.Owner
	state         *rowset.Transaction
	reads, writes map[string]bool // nil: anything
	strict        bool
	onWrite       func(collection string) // may be nil
	wait          time.Duration
	until         time.Duration // of the monotonic clock
	doomed        string        // why it cannot be committed
	acks          stream.Acks   // messages that the commit acknowledges
	newest        bool          // it began at the level strong
	lagging       bool          // it began at the level strong without word from every home
	copies        int           // the highest durability that one of its requests has asked for
	cursors       []string
	permit        ratelimit.Permit
	replies       txReplies
	succession    *succession // nil unless it finds its region, or has found it
	hasStaleReads bool        // what it read before that has changed
	needsBuild    bool        // a read was refused because its search index or materialized query is being built
	level         *txLevel    // nil unless RunTx runs it

	continuation io.Closer // set instead of all other fields by Continuations.Keep
}

// joined is a call's part in a transaction.
type joined struct {
	*transaction
	id      string
	held    *lease.Held[*transaction]
	rights  *policy.Rights
	limited rows.Transaction // see view
	scope   fabric.Scope
	wanted  string       // see noteRegion
	others  *otherScopes // nil if only its queries read other scopes

	// See TxScopes.Confine.
	confined     []string
	confinesKeys bool

	// For TxScopes.QueryWrites:
	queryWrote    bool
	refusedRegion string

	overflow error // a write of a query has not fitted into the transaction
}

// finished remembers how the last transactions ended, for those who ask or commit again.
type finished struct {
	mu   sync.Mutex
	ring [finishedKept]ending
	next int
}

type ending struct {
	id, how   string
	owner     lease.Owner
	copies    int    // as in transaction
	successor string // set instead of how: the transaction in a region that knows the end
}

const finishedKept = 1024

func (f *finished) add(e ending) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ring[f.next%finishedKept] = e
	f.next++
}

func (f *finished) find(owner lease.Owner, id string) (ending, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.ring {
		owner.Memberships = f.ring[i].owner.Memberships // the transaction itself may have changed them
		if f.ring[i].id == id && f.ring[i].owner == owner {
			return f.ring[i], true
		}
	}
	return ending{}, false
}

// BeginTransaction opens a transaction on the state of now.
func (s *Service) BeginTransaction(ctx context.Context, c *Call, r *TransactionRequest) (string, error) {
	if c.joined != nil || c.namesTx {
		return "", Fail(TransactionOperation, "transactions do not nest").
			WithHelp("Begin the transaction without the ID of another one.")
	}
	t := &transaction{copies: c.copies, until: s.Monotonic() + s.limits.Transactions.Time}
	if c.findsScope() {
		t.succession = &succession{declared: *r}
	}
	return s.beginTransaction(ctx, c, r, t, func() error { return nil })
}

// beginTransaction opens t, and calls prepare before any request can use it.
func (s *Service) beginTransaction(ctx context.Context, c *Call, r *TransactionRequest, t *transaction, prepare func() error) (string, error) {
	t.owner, t.strict, t.wait = c.owner(), r.Strict, r.LockTimeout
	most := s.limits.Transactions.Size
	if r.MaxSize > 0 {
		most = min(most, r.MaxSize)
	}
	if err := t.declare(s.Scopes.Parent(c), r); err != nil {
		return "", err
	}
	state, err := s.openTransaction(ctx, c, t, int(most))
	if err != nil {
		return "", err
	}
	t.state = state
	if err := cmp.Or(state.Settle(ctx), prepare()); err != nil { // then all that is read in it may be told
		_ = state.Close() // nothing was written
		return "", AsError(err)
	}
	if t.permit, err = s.SubjectLimits.admit(ctx, c, ratelimit.Stream); err != nil {
		s.endTransaction(t)
		return "", err
	}
	id, err := s.transactions.Put(t.owner, t, s.limits.Transactions.Idle, false)
	if err != nil {
		s.endTransaction(t)
		return "", leaseError(err, TransactionNotFound, TransactionBusy, "transactions", s.limits.Transactions.Open)
	}
	c.saw(c.Fabric.Seen())
	c.opened = id
	return id, nil
}

// declare notes what may be touched; all of it must be there.
func (t *transaction) declare(c *Call, r *TransactionRequest) error {
	if len(r.Read)+len(r.Write)+len(r.Exclusive) == 0 && !r.Strict {
		return nil
	}
	t.reads, t.writes = map[string]bool{}, map[string]bool{}
	for i, list := range [][]string{r.Read, r.Write, r.Exclusive} {
		for _, name := range list {
			if name == "" {
				return Fail(BadParameter, "collections: a name is empty")
			}
			if err := c.known(name); err != nil {
				return err
			}
			t.reads[name] = true
			if i > 0 {
				t.writes[name] = true
			}
		}
	}
	return nil
}

// allows says whether the transaction may touch a collection.
func (t *transaction) allows(collection string, write bool) error {
	if write && t.onWrite != nil {
		t.onWrite(collection)
	}
	switch {
	case t.reads == nil, write && t.writes[collection], !write && (!t.strict || t.reads[collection]):
		return nil
	case write:
		return Fail(TransactionCollection, "%s is not declared for writing", quote(collection))
	}
	return Fail(TransactionCollection, "%s is not declared, and allowImplicit is false", quote(collection)).
		WithHelp("Name the collection under `read` or `write` when the transaction begins.")
}

// joinTransaction makes a call part of a transaction, until Request.Close. Another request of the same transaction is waited for.
func (s *Service) joinTransaction(ctx context.Context, c *Call, id string) error {
	h, err := s.takeTransaction(ctx, c, id)
	if err != nil {
		return err
	}
	c.joined = &joined{transaction: h.Item, id: id, held: h, rights: c.Rights, scope: c.Fabric.Scope}
	if h.Item.succession != nil {
		c.spansScopes, c.joined.others = true, &otherScopes{scopes: &s.Scopes, ctx: ctx, call: c}
	}
	return nil
}

func (s *Service) takeTransaction(ctx context.Context, c *Call, id string) (*lease.Held[*transaction], error) {
	owner, localID := c.owner(), successors{s}.localID(c, id)
	if t, ok := s.transactions.Peek(owner, localID); ok && t.wait > 0 {
		wait, cancel := context.WithTimeout(ctx, t.wait)
		defer cancel()
		ctx = wait
	}
	h, err := s.transactions.Take(ctx, owner, localID, true)
	if err == nil && (successors{s}).follow(c, h) {
		return nil, errHasSuccessor()
	}
	if err == nil && h.Item.until <= s.Monotonic() {
		s.undo(h)
		return nil, Fail(TransactionAborted, "it was open for longer than %s", s.limits.Transactions.Time).
			WithHelp("Begin a new transaction and commit it sooner, or raise `limits.transaction.time`.")
	}
	if err == nil {
		h.Item.copies = max(h.Item.copies, c.copies)
		return h, nil
	}
	e := leaseError(err, TransactionNotFound, TransactionBusy, "transactions", 0)
	if end, ok := s.finished.find(owner, id); ok && e.Code == TransactionNotFound {
		if c.successor = end.successor; c.successor != "" {
			return nil, errHasSuccessor()
		}
		if end.how == TransactionUndone {
			return nil, Fail(TransactionAborted, "%s was aborted", quote(id)).
				WithHelp("Begin a new transaction.")
		}
		return nil, Fail(TransactionNotFound, "%s was committed", quote(id))
	}
	return nil, e
}

// CommitTransaction makes what was written in a transaction happen. After a failure it is rolled back; but when the
// caller's time is over it goes on, and who asks again is told how it ended.
func (s *Service) CommitTransaction(ctx context.Context, c *Call, id string) (string, error) {
	c.commits, c.endsTx = true, true
	h, err := s.takeTransaction(ctx, c, id)
	if err != nil {
		end, ok, failed := s.findEnding(ctx, c, id)
		if failed != nil {
			return "", failed
		}
		if ok && end.how == TransactionDone {
			c.copies = max(c.copies, end.copies)
			c.saw(c.Fabric.Seen())
			return TransactionDone, nil
		}
		return "", err
	}
	c.copies = h.Item.copies
	s.dropCursors(h.Item)
	if why := h.Item.doomed; why != "" {
		h.Return()
		return "", Fail(TransactionAborted, "%s", why)
	}
	if h.Item.hasStaleReads {
		s.undo(h)
		return "", failedCommit(Fail(WriteConflict, "what the transaction has read was changed"))
	}
	ended := make(chan error, 1)
	s.commits.Go(func() { ended <- s.conclude(context.WithoutCancel(ctx), h) })
	select {
	case err = <-ended:
	case <-ctx.Done():
		e := AsError(ctx.Err())
		e.Message += "; the transaction is being committed: ask again how it ended"
		return "", e
	}
	if err != nil {
		return "", failedCommit(c.RedactError(err))
	}
	c.saw(c.Fabric.Seen())
	return TransactionDone, nil
}

// conclude commits a transaction and notes how that ended. It stays in the hand until that is known, whoever may have
// gone away meanwhile.
func (s *Service) conclude(ctx context.Context, h *lease.Held[*transaction]) error {
	h.Item.state.Tx().Once(commitKey(h.Item.owner.User, h.Item.idForClient(h.ID)))
	err := h.Item.acks.Commit(ctx, func(positions []fabric.PositionWrite) error {
		for _, p := range positions {
			h.Item.state.Tx().Position(p)
		}
		return h.Item.state.Commit(ctx, rows.CommitOptions{})
	})
	if tx := h.Item.state.Tx(); err == nil && tx.Receipt().Unconfirmed {
		err = tx.AwaitDeputy(ctx, nil, true)
	}
	how := TransactionDone
	if err != nil {
		how = TransactionUndone
	}
	if !errors.Is(err, fabric.ErrUnconfirmed) { // otherwise findEnding finds the stored record, and waits for a deputy again
		s.finished.add(ending{id: h.Item.idForClient(h.ID), how: how, owner: h.Item.owner, copies: h.Item.copies})
	}
	h.Drop()
	return err
}

// failedCommit is the error of a commit, in words of transactions.
func failedCommit(err error) *Error {
	e := AsError(err)
	if e.Code == WriteConflict {
		e.Message += "; the transaction was rolled back, begin it anew"
	}
	e.Index = -1
	return e
}

// AbortTransaction rolls a transaction back.
func (s *Service) AbortTransaction(ctx context.Context, c *Call, id string) (string, error) {
	c.endsTx = true
	h, err := s.takeTransaction(ctx, c, id)
	if err != nil {
		end, ok, failed := s.findEnding(ctx, c, id)
		switch {
		case failed != nil:
			return "", failed
		case ok && end.how == TransactionUndone:
			return TransactionUndone, nil
		case ok:
			return "", Fail(TransactionOperation, "%s was committed", quote(id)).
				WithTitle("the transaction has ended").WithHelp("A commit is final. Begin a new transaction for further changes.")
		}
		return "", err
	}
	s.undo(h)
	return TransactionUndone, nil
}

// undo rolls a transaction back.
func (s *Service) undo(h *lease.Held[*transaction]) {
	s.finished.add(ending{id: h.Item.idForClient(h.ID), how: TransactionUndone, owner: h.Item.owner})
	h.Drop()
}

// TransactionStatus tells how a transaction stands.
func (s *Service) TransactionStatus(ctx context.Context, c *Call, id string) (string, error) {
	if slices.Contains(s.transactions.List(c.owner()), successors{s}.localID(c, id)) {
		return TransactionRunning, nil
	}
	end, ok, err := s.findEnding(ctx, c, id)
	if err != nil {
		return "", err
	}
	if !ok {
		return "", Fail(TransactionNotFound, "%s", quote(id))
	}
	if end.how != TransactionDone {
		return end.how, nil
	}
	c.saw(c.Fabric.Seen())
	c.commits = true
	return end.how, s.awaitDurability(ctx, c, true) // with Selvedge-Durability, "committed" means at that many locations
}

// Transactions lists the caller's open transactions.
func (s *Service) Transactions(_ context.Context, c *Call) []string {
	return s.transactions.List(c.owner())
}

// dropCursors frees the cursors over a transaction, which end with it.
func (s *Service) dropCursors(t *transaction) {
	for _, id := range t.cursors {
		_ = s.cursors.Drop(t.owner, id) // most were read to their end
	}
	t.cursors = nil
}

// endTransaction lets go of a transaction's state. One that was not committed is rolled back by that.
func (s *Service) endTransaction(t *transaction) {
	if t.continuation != nil {
		_ = t.continuation.Close() // it only frees
		return
	}
	t.permit.Release()
	s.dropCursors(t)
	_ = t.state.Close() // it only frees
}

// find gives a collection of documents of the transaction's state.
func (j *joined) find(name string, write bool) (*rows.Collection, error) {
	in, err := j.any(name, write)
	if err == nil && in.Stream {
		return nil, Fail(CollectionType, "%s is a stream and has no documents: publish with POST /streams/%s/messages", quote(name), name)
	}
	return in, err
}

// any gives a collection or stream of the transaction's state.
func (j *joined) any(name string, write bool) (*rows.Collection, error) {
	if j.doomed != "" {
		return nil, Fail(TransactionAborted, "%s", j.doomed)
	}
	if err := j.allows(name, write); err != nil {
		return nil, err
	}
	if err := j.checkScope(name, write); err != nil && (write || !j.spans(name)) && (j.rights == nil || j.rights.Collection(name).Right() != 0) {
		return nil, err
	}
	in, ok := j.view().Collection(name)
	if !ok {
		return nil, Fail(CollectionNotFound, "%s", quote(name))
	}
	if of, ok := j.state.Tx().View().Collection(name); ok && j.newest && j.reads != nil && !j.reads[name] && of.Promises.Strong() {
		return nil, Fail(TransactionCollection, "%s is strong and not declared: a transaction at the level strong names the strong collections that it reads when it begins", quote(name)).
			WithHelp("Name the collection under `read` or `write` when the transaction begins.")
	}
	return in, nil
}

// get reads one document in the transaction.
func (j *joined) get(collection, key string) (Document, bool, error) {
	in, err := j.find(collection, false)
	if err != nil {
		j.noteRegion(collection, key, nil)
		return Document{}, false, err
	}
	row, found, err := j.row(in, key)
	if err != nil || !found {
		return Document{}, false, orNil(err)
	}
	return documentOf(collection, &row), true, nil
}

// documentOf makes a document of a row of a query's state.
func documentOf(collection string, r *rows.Row) Document {
	return Document{Collection: collection, Key: string(r.Key), Stamp: r.Stamp, Hash: r.Hash, Text: r.Text}
}

// write does one write in the transaction. Revisions in the reply are placeholders until the commit.
func (j *joined) write(w *fabric.Write) (WriteReply, error) {
	if err := j.checkRegionOf(w); err != nil {
		return WriteReply{}, err
	}
	if _, err := j.find(w.Collection, true); err != nil {
		j.noteRegion(w.Collection, w.Key, w)
		return WriteReply{}, err
	}
	if j.rights != nil {
		if p := j.rights.Collection(w.Collection); !p.Right().Has(policy.Write) {
			return WriteReply{}, policy.Missing(policy.Write, w.Collection)
		} else if !p.Whole() {
			return j.writeRestricted(w)
		}
	}
	done, err := j.state.Tx().Write(*w)
	if err != nil {
		var fe *fabric.Error
		if errors.As(err, &fe) && fe.Code == fabric.TooLarge && fe.Collection == "" {
			return WriteReply{}, Wrap(TransactionTooLarge, fe)
		}
		return WriteReply{}, j.redactError(err)
	}
	reply := WriteReply{Collection: w.Collection, Key: done.Key, Created: done.Old == nil, LacksFiles: done.LacksFiles}
	if done.Old != nil {
		reply.OldRev = done.Old.Rev()
		reply.Rev = reply.OldRev // what is removed, or stays as it was
		if w.ReturnOld {
			reply.Old = done.Old.AppendServed(nil)
		}
	}
	if done.New != nil {
		reply.Rev = done.New.Rev()
		if w.ReturnNew {
			reply.New = done.New.AppendServed(nil)
		}
	}
	return reply, nil
}

// doom makes that the transaction can only be aborted: something in it happened halfway.
func (j *joined) doom(why string) {
	if j.doomed == "" {
		j.doomed = why
	}
}

// all does several writes in the transaction. When one fails after others the transaction is doomed.
func (j *joined) all(writes []fabric.Write) (fabric.Receipt, error) {
	out := fabric.Receipt{Results: make([]fabric.Result, len(writes))}
	for i := range writes {
		r, err := j.write(&writes[i])
		if err != nil {
			if i > 0 {
				j.doom("a call that writes all or nothing failed halfway")
			}
			return out, atIndex(i, AsError(err))
		}
		out.Results[i] = fabric.Result{Key: r.Key, Rev: r.Rev, OldRev: r.OldRev, Old: r.Old, New: r.New, Created: r.Created}
	}
	return out, nil
}

// countJoined counts a collection as the transaction sees it.
func (s *Service) countJoined(ctx context.Context, c *Call, name string) (CollectionInfo, int64, error) {
	in, err := c.joined.find(name, false)
	if err != nil {
		return CollectionInfo{}, 0, err
	}
	n, err := c.joined.rowsOf(name).Count(in)
	if err != nil {
		return CollectionInfo{}, 0, AsError(err)
	}
	info, err := s.Collection(ctx, s.Scopes.Parent(c), name)
	return info, n, err
}

// walk visits the documents of a collection as the transaction sees them. A document is valid during its visit only.
func (j *joined) walk(collection string, descending bool, visit func(Document) bool) error {
	in, err := j.find(collection, false)
	if err != nil {
		return err
	}
	cursor, err := j.rowsOf(collection).Documents(in, rows.Bounds{Reverse: descending})
	if err != nil {
		return AsError(err)
	}
	for cursor.Next() {
		if !visit(documentOf(collection, cursor.Row())) {
			break
		}
	}
	err = cursor.Err()
	if closed := cursor.Close(); err == nil {
		err = closed
	}
	return orNil(err)
}

// truncate removes all documents of a collection in the transaction.
func (j *joined) truncate(name string) error {
	if j.spans(name) {
		return Fail(WrongScope, "a transaction writes one region, and emptying %s writes all of them", quote(name)).WithHelp("Empty it outside the transaction.")
	}
	if _, err := j.find(name, true); err != nil {
		return err
	}
	if err := j.state.Tx().Truncate(name); err != nil {
		j.doom("emptying a collection failed halfway")
		return AsError(err)
	}
	return nil
}

// edges gives the edges of a vertex as the transaction sees them, an edge from a vertex to itself once.
func (j *joined) edges(collection string, ids []string, direction string, limit int) ([]Document, error) {
	in, err := j.find(collection, false)
	if err != nil {
		return nil, err
	}
	return edgesIn(j.rowsOf(collection), in, ids, direction, limit)
}
