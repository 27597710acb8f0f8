package export

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

const (
	maxBatchRows    = 1000
	maxBatchBytes   = 1 << 20
	maxUncopiedRows = 4000 // limits the size of a cursor
	stepTimeout     = 30 * time.Second
	pollInterval    = time.Second      // while rows wait, because nothing signals a change of what may leave the region
	slowBatch       = time.Second      // after this time, other destinations no longer wait for a batch
	takeoverDelay   = 10 * time.Second // how long rows may wait for the last sender before another member sends them
)

// Sender is the relay of a transactional outbox. Suppose that orders may be stored only in the EU, but a job computes totals from
// them for a collection that all locations share. The orders are in a region: a separate fabric that only some locations, its
// members, store. The shared collection is in the region's parent fabric. No transaction spans both, so the job commits its rows to
// the region's outbox (reserved.Exports). The outbox has one queue for each such job, the Owner of the rows.
//
// Every member runs a Sender, yet each row must arrive once. So a batch is an effect (package effect) whose id is the keys of its
// rows. The parent stores them in a cursor, with a compare-and-swap, so that one of two concurrent senders fails.
type Sender struct {
	Fabric      *fabric.Fabric // the local replica of the region
	ID          string         // the ID of the region's fabric; it changes if the region is recreated
	Location    string
	Clock       env.Clock
	Region      func() (region.Region, error) // the current definition, with the policy on what may leave the region
	OwnerExists func(Owner) (bool, error)
	Send        func(context.Context, *Batch) (Position, error) // has the parent commit a batch; returns its cursor
	AwaitCopy   func(context.Context, clock.Vector) error       // waits until a second member has these commits

	lastErr     atomic.Pointer[error] // the error of the last search for rows to send
	lanes       sync.Map              // a *lane by the name of its shard, which is empty for the parent
	turn        uint64                // counts the turns of all owners
	lastTurn    map[Owner]uint64      // the owner that has waited longest is next
	observedRev string                // the cursor's revision when takeoverAt was set
	takeoverAt  time.Duration         // monotonic time at which this member sends if the cursor has not moved; 0 if it is not waiting
}

// lane is the state of one destination. Each has its own cursor, so their batches are independent.
type lane struct {
	busy     atomic.Bool           // a batch is under way, or has just failed
	lastErr  atomic.Pointer[error] // of the last batch
	halvings int                   // how often the batch size is halved, to isolate a row that the destination refuses
}

func (s *Sender) laneTo(shard string) *lane {
	l, found := s.lanes.Load(shard)
	if !found {
		l, _ = s.lanes.LoadOrStore(shard, new(lane))
	}
	return l.(*lane)
}

func loadError(p *atomic.Pointer[error]) error {
	if err := p.Load(); err != nil {
		return *err
	}
	return nil
}

// Run sends rows until the context ends.
func (s *Sender) Run(ctx context.Context) {
	wake := make(chan struct{}, 1)
	defer s.Fabric.Observers().Watch(reserved.Exports, wake)()
	timer := s.Clock.Timer(pollInterval)
	defer timer.Stop()
	var batches sync.WaitGroup
	defer batches.Wait()
	for ctx.Err() == nil {
		owner, due, err := s.nextOwner(ctx)
		if due {
			s.startBatch(ctx, owner, &batches, wake)
		}
		if s.lastErr.Store(&err); err != nil {
			_ = env.Sleep(ctx, s.Clock, pollInterval) // the loop checks the context
		}
		if due || err != nil {
			continue
		}
		timer.Stop()
		if _, pending, _ := s.firstRowAfter(""); pending {
			timer.Reset(pollInterval)
		}
		select {
		case <-ctx.Done():
		case <-wake:
		case <-timer.C():
		}
	}
}

// startBatch sends a batch in the background, and signals wake when its lane is free again. It waits for the batch unless the
// destination is slow or has failed before, so that normally only one batch is in memory.
func (s *Sender) startBatch(ctx context.Context, owner Owner, batches *sync.WaitGroup, wake chan<- struct{}) {
	lane, done := s.laneTo(owner.shard), make(chan struct{})
	failing := loadError(&lane.lastErr) != nil
	lane.busy.Store(true)
	batches.Go(func() {
		defer close(done)
		err := s.sendNext(ctx, owner)
		if lane.lastErr.Store(&err); err != nil {
			_ = env.Sleep(ctx, s.Clock, pollInterval) // Run checks the context
		}
		lane.busy.Store(false)
		select {
		case wake <- struct{}{}:
		default:
		}
	})
	if failing {
		return
	}
	timer := s.Clock.Timer(slowBatch)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C():
	}
}

// BlockedError returns the error that keeps an owner's rows in the outbox, or nil.
func (s *Sender) BlockedError(owner Owner) error {
	errs := []error{s.blockedError(owner)}
	for _, owner.shard = range region.ShardsWith(s.Fabric.Scope.Region) {
		errs = append(errs, s.blockedError(owner))
	}
	return cmp.Or(errs...)
}

func (s *Sender) blockedError(owner Owner) error {
	d, found, err := s.firstRowAfter(owner.prefix())
	if !found || ownerOf(d.Key) != owner {
		return err
	}
	policy, err := s.Region()
	if err != nil {
		return err
	}
	if _, err := s.decodeSendable(&d, policy); err != nil {
		return err
	}
	return cmp.Or(loadError(&s.lastErr), loadError(&s.laneTo(owner.shard).lastErr))
}

// firstRowAfter returns the first row after a key.
func (s *Sender) firstRowAfter(after string) (first fabric.Document, found bool, err error) {
	v := s.Fabric.View()
	defer closeView(v)
	if _, exists := v.Collection(reserved.Exports); !exists {
		return first, false, nil
	}
	err = v.Each(reserved.Exports, after, false, func(d fabric.Document) bool {
		first, found = d, true
		first.Key, first.Text = strings.Clone(d.Key), slices.Clone(d.Text)
		return false
	})
	return first, found, err
}

// decodeSendable decodes a row. It fails if the row cannot be sent now, because its target is missing or the policy forbids it.
func (s *Sender) decodeSendable(d *fabric.Document, policy region.Region) (r Row, err error) {
	parent, err := scope.DefiningFabric(s.Fabric)
	if err := cmp.Or(err, decode(d, &r)); err != nil {
		return r, err
	}
	// The target must be replicated to all locations of the parent, and be of the kind that the row is for: collection or stream.
	coll, ok := parent.Collection(r.Target)
	if !r.ToCollection {
		coll, ok = parent.FindStream(stream.Unshadowed(parent, r.Target))
	}
	if shard := ownerOf(d.Key).shard; shard != "" {
		if !ok || (coll.Stream == nil) != r.ToCollection {
			return r, errcode.Fail(errcode.CollectionNotFound, "rows for shard %s wait for %s, which was dropped: create it again", shard, errcode.Quote(r.Target))
		}
		r.misplaced = coll.Placement == nil || !coll.Placement.Includes(shard)
		if r.misplaced && !s.mayRefuse(d) {
			return r, errcode.Fail(errcode.WrongScope, "rows for shard %s wait for the location that wrote them, because %s has no such shard here", shard, errcode.Quote(r.Target))
		}
		return r, r.Check(policy, r.Target)
	}
	isGlobal := ok && !coll.Local && coll.Placement == nil
	if !isGlobal || (coll.Stream == nil) != r.ToCollection {
		return r, errcode.Fail(errcode.CollectionNotFound, "rows of region %s wait for the global %s, which was dropped: create it again", policy.Name, errcode.Quote(r.Target))
	}
	return r, r.Check(policy, r.Target)
}

// nextOwner gives the turn to an owner, and reports whether this member should send its rows now.
func (s *Sender) nextOwner(ctx context.Context) (owner Owner, due bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	sendingToParent := s.laneTo("").busy.Load()
	head, err := s.nextHead(ctx)
	if err != nil || head == nil {
		if !sendingToParent {
			s.takeoverAt = 0
		}
		return owner, false, err
	}
	if owner = ownerOf(head.Key); s.lastTurn == nil {
		s.lastTurn = map[Owner]uint64{}
	}
	s.turn++
	s.lastTurn[owner] = s.turn // an owner that has to wait does not keep its turn
	due, err = s.shouldSend(ctx, head)
	return owner, due, err
}

// sendNext sends at most one batch of an owner's rows.
func (s *Sender) sendNext(ctx context.Context, owner Owner) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	b, core := s.newBatch(owner), s.Fabric.Core()
	if err := s.settleLastBatch(ctx, b); err != nil {
		if owner.shard != "" && errcode.From(err).Code == errcode.RegionNotFound {
			err = cmp.Or(s.deadLetterWithoutShard(ctx, b, owner), err)
		}
		return err
	}
	readVector, err := s.fillBatch(b, owner)
	switch {
	case err != nil || s.Fabric.Core() != core: // another member's snapshot may have brought back rows that were sent
		return err
	case len(b.Rows) == 0 && len(b.Cursor.Keys) > 0:
		return uncopiedError()
	case len(b.Rows) == 0:
		return nil
	}
	var p Position
	return effect.At(effect.AwaitStored).Run(func(step effect.Step) (_ effect.Reply, err error) {
		switch step {
		case effect.AwaitStored:
			err = cmp.Or(s.Fabric.Await(ctx, readVector), s.AwaitCopy(ctx, readVector))
		case effect.Commit:
			p, err = s.sendBatch(ctx, b)
		case effect.Release:
			err = s.removeSent(ctx, &p.Cursor)
		}
		return effect.Reply{Fate: p.fate()}, err
	})
}

func (s *Sender) newBatch(owner Owner) *Batch {
	_, members := s.Fabric.Membership()
	return &Batch{Region: s.Fabric.Scope.Region, ID: s.ID, Shard: owner.shard, SoleMember: len(members.Remaining()) == 1 && owner.shard == ""}
}

// settleLastBatch takes the rows that the cursor names out of the outbox, in case the last sender did not get that far. It makes the
// empty batch b follow that cursor, and take over its keys if the rows must stay.
func (s *Sender) settleLastBatch(ctx context.Context, b *Batch) error {
	var last Position
	err := effect.At(effect.Confirm).Run(func(step effect.Step) (_ effect.Reply, err error) {
		if step == effect.Confirm {
			last, err = s.Send(ctx, b)
		} else {
			err = s.removeSent(ctx, &last.Cursor)
		}
		return effect.Reply{Fate: last.fate()}, err
	})
	if b.Rev = last.Rev; err != nil || !last.Uncopied {
		return err
	}
	if last.Cursor.Refused != "" || len(last.Cursor.Keys) >= maxUncopiedRows {
		return uncopiedError()
	}
	b.Cursor.Keys = last.Cursor.Keys
	return nil
}

func uncopiedError() error {
	return errcode.Fail(errcode.RegionUnreachable, "no second location of the fabric has the rows that were sent last")
}

// nextHead returns the oldest row of the next owner in round-robin order that is not blocked, or nil if there is none.
func (s *Sender) nextHead(ctx context.Context) (head *fabric.Document, err error) {
	for after := ""; ; {
		d, found, err := s.firstRowAfter(after)
		if !found && after == "" { // the outbox is empty
			clear(s.lastTurn)
			for _, l := range s.lanes.Range {
				l.(*lane).lastErr.Store(nil)
			}
		}
		if err != nil || !found {
			return head, err
		}
		owner := ownerOf(d.Key)
		after = owner.prefix() + "~" // skips the owner's other rows
		if s.laneTo(owner.shard).busy.Load() || head != nil && s.lastTurn[owner] >= s.lastTurn[ownerOf(head.Key)] {
			continue
		}
		policy, err := s.Region()
		if err != nil {
			return nil, err
		}
		switch _, blockedErr := s.decodeSendable(&d, policy); {
		case blockedErr != nil:
			if err := s.deadLetterOrphans(ctx, owner); err != nil {
				return nil, err
			}
		case owner.shard == "" || s.sendsToShard(&d):
			head = &d
		}
	}
}

// sendsToShard is shouldSend for a row whose cursor is in a shard, which this location may not have. So the writer of the row has
// priority, and then the anchor.
func (s *Sender) sendsToShard(head *fabric.Document) bool {
	self, members := s.Fabric.Membership()
	overdue := s.Clock.WallMs() >= head.Stamp.Time.Millis()+takeoverDelay.Milliseconds()
	return head.Stamp.Origin == self || overdue && members.Anchor() == self
}

// mayRefuse reports whether this location may turn a row into a fault for lack of a definition. A row can replicate before the
// definition, so that is left to its writer, unless the writer has left or was evicted.
func (s *Sender) mayRefuse(row *fabric.Document) bool {
	self, members := s.Fabric.Membership()
	writer, _ := members.ByOrigin(row.Stamp.Origin)
	return row.Stamp.Origin == self || writer.State == member.Closed
}

// deadLetterOrphans moves up to one batch of a dropped owner's rows to its dead-letter stream.
func (s *Sender) deadLetterOrphans(ctx context.Context, owner Owner) error {
	if exists, err := s.OwnerExists(owner); exists || err != nil {
		return err
	}
	if b := s.newBatch(owner); b.SoleMember && (s.settleLastBatch(ctx, b) != nil || len(b.Cursor.Keys) > 0) {
		return nil // rows that were sent and await a second copy are no faults
	}
	v := s.Fabric.View()
	defer closeView(v)
	var keys []string
	size := 0
	err := v.Each(reserved.Exports, owner.prefix(), false, func(d fabric.Document) bool {
		if ownerOf(d.Key) != owner {
			return false
		}
		if s.mayRefuse(&d) {
			keys, size = append(keys, strings.Clone(d.Key)), size+len(d.Text)
		}
		return len(keys) < maxBatchRows && size < maxBatchBytes
	})
	if err != nil || len(keys) == 0 {
		return err
	}
	return s.deadLetter(ctx, v, keys, "the row could not leave the region, and its "+owner.Kind+" was dropped")
}

// deadLetterWithoutShard handles a batch of rows for a shard that was dropped, and so has no cursor to record a refusal. They wait for
// it to be created again only while their owner exists and their target has that shard.
func (s *Sender) deadLetterWithoutShard(ctx context.Context, b *Batch, owner Owner) error {
	if _, err := s.fillBatch(b, owner); err != nil || len(b.Rows) == 0 {
		return err
	}
	if !b.Rows[0].misplaced {
		return s.deadLetterOrphans(ctx, owner)
	}
	b.Cursor.Refused = errcode.RegionNotFound
	return s.removeSent(ctx, &b.Cursor)
}

// shouldSend reports whether this member should send. The last sender has priority: only one location at a time may write the
// cursor, and that right would otherwise move between locations with each batch.
func (s *Sender) shouldSend(ctx context.Context, head *fabric.Document) (bool, error) {
	if ownerOf(head.Key).shard != "" { // nextHead has decided
		return true, nil
	}
	parent, err := scope.DefiningFabric(s.Fabric)
	if err != nil {
		return false, err
	}
	p, _, err := readPosition(ctx, parent, s.ID)
	if err != nil {
		return false, err
	}
	now := s.Clock.Monotonic()
	if s.takeoverAt == 0 || s.observedRev != p.Rev {
		s.observedRev, s.takeoverAt = p.Rev, now+takeoverDelay
		s.laneTo("").lastErr.Store(nil) // some member has sent a batch since
	}
	self, members := s.Fabric.Membership()
	_, senderIsMember := members.ByName(p.Cursor.Sender)
	succeedsSender := p.Rev != "" && !senderIsMember && members.Anchor() == self
	sentLastBatch := p.Cursor.Sender == s.Location
	wroteFirstRow := p.Rev == "" && head.Stamp.Origin == self // there is no cursor before the first batch
	return sentLastBatch || succeedsSender || wroteFirstRow || now >= s.takeoverAt, nil
}

// fillBatch adds the next rows of an owner to a batch, and returns the version vector at which it has read them.
func (s *Sender) fillBatch(b *Batch, owner Owner) (clock.Vector, error) {
	policy, err := s.Region()
	if err != nil {
		return clock.Vector{}, err
	}
	v, size, maxRows := s.Fabric.View(), 0, maxBatchRows>>s.laneTo(owner.shard).halvings
	defer closeView(v)
	sent := make(map[string]bool, len(b.Cursor.Keys))
	for _, key := range b.Cursor.Keys {
		sent[key] = true
	}
	b.Cursor = Cursor{Version: formatVersion, Keys: b.Cursor.Keys, ReadVector: v.Vector().String(), Sender: s.Location}
	return v.Vector(), v.Each(reserved.Exports, owner.prefix(), false, func(d fabric.Document) bool {
		if sent[d.Key] {
			return true
		}
		r, blockedErr := s.decodeSendable(&d, policy)
		if blockedErr != nil || ownerOf(d.Key) != owner || len(b.Rows) > 0 && r.misplaced != b.Rows[0].misplaced {
			return false
		}
		b.Rows, b.Cursor.Keys, size = append(b.Rows, r), append(b.Cursor.Keys, strings.Clone(d.Key)), size+len(d.Text)
		return len(b.Rows) < maxRows && len(b.Cursor.Keys) < maxUncopiedRows && size < maxBatchBytes
	})
}

// sendBatch has the parent commit a batch. If the parent refuses a row, it retries with the first half of the batch, until that
// succeeds or only the refused row is left.
func (s *Sender) sendBatch(ctx context.Context, b *Batch) (Position, error) {
	lane, earlier := s.laneTo(b.Shard), len(b.Cursor.Keys)-len(b.Rows)
	lane.halvings = max(0, lane.halvings-1)
	if b.Rows[0].misplaced { // the cursor records the refusal, so that no other member sends them
		b.Rows, b.Cursor.Refused = nil, errcode.WrongScope
	}
	for {
		policy, err := s.Region() // it may have changed during the wait for a second member
		// A member that is leaving must not take the cursor back.
		if err := cmp.Or(err, s.Fabric.WritesRefused()); err != nil {
			return Position{}, err
		}
		for i := range b.Rows {
			if err := b.Rows[i].Check(policy, b.Rows[i].Target); err != nil {
				return Position{}, err
			}
		}
		p, err := s.Send(ctx, b)
		switch half := len(b.Rows) / 2; {
		case err == nil || len(b.Rows) == 0 || ctx.Err() != nil || !causedByRow(err):
			return p, err
		case half == 0 && earlier > 0: // a refusal would apply to all keys of the cursor
			return p, uncopiedError()
		case half == 0: // the refused row is isolated; the cursor records that, and removeSent then dead-letters it
			b.Rows, b.Cursor.Refused = nil, errcode.From(err).Code
		default:
			b.Rows, b.Cursor.Keys, lane.halvings = b.Rows[:half], b.Cursor.Keys[:earlier+half], lane.halvings+1
		}
	}
}

// removeSent takes the rows of a committed batch out of the outbox. Another member may have sent rows that have not replicated here
// yet, so it first waits for the commits that the sender had applied.
func (s *Sender) removeSent(ctx context.Context, c *Cursor) error {
	if len(c.Keys) == 0 {
		return nil
	}
	read, err := clock.ParseVector(c.ReadVector)
	if err := cmp.Or(err, s.Fabric.Await(ctx, read)); err != nil {
		return err
	}
	v := s.Fabric.View()
	defer closeView(v)
	var t fabric.Transaction
	var left []string
	for _, key := range c.Keys {
		_, found, err := v.Get(reserved.Exports, key)
		if err != nil {
			return err
		}
		if found {
			left, t.Writes = append(left, key), append(t.Writes, removal(key))
		}
	}
	if len(left) > 0 && c.Refused != "" {
		return s.deadLetter(ctx, v, left, refusalReason(ownerOf(left[0]), c.Refused))
	}
	if len(t.Writes) > 0 {
		_, err = s.Fabric.Commit(ctx, t)
	}
	return err
}

// erasedInShard is the reason of a dead letter that must not keep its row.
const erasedInShard = "the shard refuses the row: " + string(errcode.SubjectErased)

func refusalReason(owner Owner, code errcode.Code) string {
	if code == errcode.RevisionConflict {
		return "the document has changed since the pipeline read it, so the row was not written: publish its event again"
	}
	if owner.shard != "" {
		return "the shard refuses the row: " + string(code)
	}
	return "the global collection refuses the row: " + string(code)
}

func removal(key string) fabric.Write {
	w := fabric.NewWrite(fabric.Remove, reserved.Exports, strings.Clone(key), value.Null())
	w.IgnoreAbsent = true
	return w
}

// deadLetter moves rows of one owner from the outbox to its dead-letter stream, NAME-faults.
func (s *Sender) deadLetter(ctx context.Context, v *fabric.View, keys []string, reason string) error {
	owner := ownerOf(keys[0])
	name := owner.Name + "-faults"
	var t fabric.Transaction
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(keys))
	for _, key := range keys {
		var r Row
		d, _, err := v.Get(reserved.Exports, key)
		if err := cmp.Or(err, decode(&d, &r)); err != nil {
			return err
		}
		if err := stream.EnsureDerived(ctx, s.Fabric, name, false, r.Target); err != nil {
			return err
		}
		content := value.Object(value.Member{Name: owner.Kind, Value: value.String(owner.Name)}, value.Member{Name: "collection", Value: value.String(r.Target)},
			value.Member{Name: "document", Value: value.Lazy([]byte(r.Value))}, value.Member{Name: "error", Value: value.String(reason)})
		var properties []byte
		if reason == erasedInShard {
			content, r.Subject, r.Subjects = content.Without("document"), "", fabric.SubjectsEnd
		} else if listed := strings.TrimSuffix(r.Subjects, fabric.SubjectsEnd); listed != "" {
			content = content.With("subjects", value.String(strings.TrimSuffix(listed, "\n")))
		}
		if r.Subjects != "" {
			properties = value.AppendJSON(nil, value.Object().With(fabric.SubjectsProperty, value.String(r.Subjects)))
		}
		batch = codec.AppendMessage(batch, &codec.Message{Key: []byte(r.Subject), Properties: properties, Payload: value.AppendJSON(nil, content), JSON: true})
		t.Writes = append(t.Writes, removal(key))
	}
	t.Messages = []fabric.MessagesWrite{{Stream: name, Batch: batch}}
	_, err := s.Fabric.Commit(ctx, t)
	return err
}
