package files

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// reclaimRound decides about some blobs from one snapshot.
type reclaimRound struct {
	*Reclaimer
	local   bool
	self    clock.Origin
	members member.Table
	stable  clock.Vector // read before the snapshot, which therefore has all writes that are concurrent with a stable one
	view    *fabric.View
	owner   ownerState // of the previous blob; those of one document are adjacent
	// rejoinUntilMs is until when all blobs stay, because an evicted location may return with writes that finish or attach them.
	rejoinUntilMs int64

	updates []fabric.Write
	garbage []storedBlob
	next    string // the key after which the next round begins; empty at the end
}

// ownerState has the references of a document, including those that readers do not see and a merge could show again.
type ownerState struct {
	blob.Owner
	ids      map[string]bool // in its content, even if it is removed, expired or orphaned
	metadata []byte          // has the descriptors of removed files until they are folded
	untilMs  int64           // when its content may be purged without a further write
	isMoving bool            // a move copies the blobs before the document

	needsRemnant bool // it has an empty list of files, and this round has kept no record for it yet
}

func (r *reclaimRound) plan(after string) error {
	r.stable = r.Fabric.Core().Stable()
	if r.self, r.members = r.Fabric.Membership(); !r.local {
		for _, m := range r.members.Closed() {
			r.rejoinUntilMs = max(r.rejoinUntilMs, m.Closed.Time.Millis()+blob.Lease.Milliseconds())
		}
	}
	r.view = r.Fabric.View()
	defer func() { _ = r.view.Close() }()
	var b storedBlob
	b.records, b.chunks = blob.Collections(r.local)
	docs, err := r.view.Scan(b.records, after, recordsPerRound, false)
	for i := 0; i < len(docs) && err == nil; i++ {
		if err = b.decode(docs[i]); err == nil {
			err = r.visit(b)
		}
	}
	if len(docs) == recordsPerRound {
		r.next = b.key
	}
	return err
}

// visit plans the next step of a blob. Only the author of a mark ends it, and only once it is stable, so two locations that both
// take themselves for the anchor never decide differently.
func (r *reclaimRound) visit(b storedBlob) error {
	if b.Deleting { // a commit of its own has set it, so a record that a concurrent write brings back still has it
		return r.planRemoval(b)
	}
	needed, err := r.isNeeded(&b)
	if err != nil || needed && b.MarkedBy == 0 {
		return err
	}
	r.dueMs = 0
	state, _, _, err := r.view.Provenance(b.records, b.key)
	if err != nil {
		return err
	}
	isOld := r.view.Ground().WallMs-state.Touched().Time.Millis() >= gracePeriod.Milliseconds()
	author := r.self.String() + "/"
	hasNotice := strings.HasPrefix(b.Notice, author)
	switch {
	case b.MarkedBy != r.self:
		b.MarkedBy, b.Notice = r.self, ""
	case !r.local && !state.Stable(r.stable):
		return nil
	case needed:
		b.MarkedBy, b.Notice = 0, ""
	case r.local && isOld, hasNotice && r.isAcknowledged(&b):
		b.Deleting = true
	case !hasNotice && isOld && state.Stable(r.horizon.passed):
		b.Notice = fmt.Sprint(author, state.Touched().Time) // no earlier notice of this blob has that text
		b.Deleting = r.isAcknowledged(&b)                   // there may be no other member
	default:
		return nil
	}
	r.updates = append(r.updates, b.write())
	return nil
}

// planRemoval leaves one record for a document whose last file was removed, so that writes can tell its empty list from plain data.
func (r *reclaimRound) planRemoval(b storedBlob) error {
	if r.owner.Owner != b.Owner {
		if err := r.loadOwner(b.Owner); err != nil {
			return err
		}
	}
	if r.owner.needsRemnant {
		b.keepsRecord, r.owner.needsRemnant, r.dueMs = true, false, min(r.dueMs, r.owner.untilMs)
	}
	if !b.keepsRecord || !b.IsRemnant() {
		r.garbage = append(r.garbage, b)
	}
	return nil
}

// isAcknowledged reports whether all other members have answered the blob's notice.
func (r *reclaimRound) isAcknowledged(b *storedBlob) bool {
	return !slices.ContainsFunc(r.members.Counted(), func(m member.Member) bool { return m.Origin != r.self && b.Acks[m.Origin] != b.Notice })
}

// awaitsUploaderUntil returns until when a blob waits for an evicted uploader, whose unsent writes may finish or attach it.
func (r *reclaimRound) awaitsUploaderUntil(b *storedBlob) int64 {
	m, _ := r.members.ByOrigin(b.Uploader)
	if r.local || m.State != member.Closed || b.LeasedUntil < m.End.Millis() {
		return 0
	}
	until := m.Closed.Time.Millis() + rejoinWindow.Milliseconds()
	for _, next := range r.members.Members() {
		if next.Name == m.Name && next.Incarnation > m.Incarnation { // it has rejoined, and commits those writes at once
			until = min(until, next.Incarnation.Millis()+blob.Lease.Milliseconds())
		}
	}
	return until
}

// isNeeded reports whether a blob must stay, and notes when that can change by itself.
func (r *reclaimRound) isNeeded(b *storedBlob) (bool, error) {
	if until := max(b.LeasedUntil, b.HeldUntil, r.rejoinUntilMs, r.awaitsUploaderUntil(b)); until > r.view.Ground().WallMs {
		r.dueMs = min(r.dueMs, until)
		return true, nil
	}
	if r.owner.Owner != b.Owner {
		if err := r.loadOwner(b.Owner); err != nil {
			return false, err
		}
	}
	id := blob.IDOf(b.key)
	if r.owner.ids[id] {
		r.dueMs = min(r.dueMs, r.owner.untilMs)
		return true, nil
	}
	r.dueMs = 0
	return r.owner.isMoving || bytes.Contains(r.owner.metadata, []byte(id)), nil
}

func (r *reclaimRound) loadOwner(o blob.Owner) error {
	r.owner = ownerState{Owner: o, ids: map[string]bool{}}
	raw := r.view.Ground()
	c, ok := raw.Schema.Identified(schema.Identity{Name: o.Collection, Generation: o.Generation, Local: r.local})
	if !ok {
		return nil
	}
	r.owner.isMoving = fabric.CodeOf(r.Fabric.Scope.CheckSubject(r.view, o.Key)) == fabric.SubjectMoving
	record, found, err := raw.Reader.Get(raw.Keys.Document(nil, c.Number, o.Key))
	if err != nil || !found {
		return err
	}
	content := value.Lazy(codec.RecordText(record))
	for _, file := range All(content) {
		r.owner.ids[file.ID] = true
	}
	if r.owner.metadata = record[:codec.RecordMetaLen(record)]; !codec.RecordHidden(record) {
		r.owner.untilMs = index.ExpiresAt(c, content)
		r.owner.needsRemnant = blob.HasEmptyList(content)
	}
	return nil
}
