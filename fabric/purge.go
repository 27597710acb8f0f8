package fabric

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/searchindex"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// Purge is one pass that deletes what is left of some persons (data subjects) at this location, after they were erased or moved to
// another region's fabric. Replicated commits remove their documents, but the data survives in stream messages, tombstones and old log
// entries, which each location must delete by itself. For one subject, that takes these steps:
//
//  1. Store a purgeMark: the log position up to which entries may hold the subject's data.
//  2. Wait until all locations have applied the log up to the mark and, unless Erasure.Now is set, the log's retention has passed.
//  3. Scan for the data and delete it, and truncate the log at the mark.
//
// A pass never blocks in step 2: the caller makes a new pass later for the subjects that are not done. Deleted data stays in the
// store's files until the store rewrites them.
type Purge struct {
	Done     []string // the subjects whose data is completely deleted
	WaitsFor string   // why one of the remaining subjects is not done
	// Held has the subjects that wait for rows of unknown origin, each with where these are and what the operator can do.
	Held map[string]string

	erasure      Erasure
	sweep        sweep
	due          []string // the subjects whose data this pass deletes
	scans        []*sweepScan
	ofViews      bool                       // see PurgeViews
	ofMessages   map[string]MessageSelector // see PurgeMessages
	purgesSearch bool                       // the search indexes still have to drop their deleted documents
}

// Sweep returns a preliminary pass, which needs no mark: it deletes stream messages, change events, time-series points and conflict
// records. It can run as soon as the subjects are recorded as erased. It skips moved ones, whose events subscribers may not have read
// yet.
func (e Erasure) Sweep() *Purge { return &Purge{erasure: e} }

// SweepPoints returns a pass that deletes only points, also those of moved subjects.
func (e Erasure) SweepPoints() *Purge { return &Purge{erasure: e, sweep: sweep{onlyPoints: true}} }

// Purge returns a full pass, which also deletes tombstones and truncates the log. The first one for a subject stores its mark, so the
// writes that remove its documents (Removals) must already be applied here, also to materialized views. Passes read little while they
// are in step 2.
func (e Erasure) Purge() *Purge {
	return &Purge{erasure: e, sweep: sweep{final: true, abandonedBefore: e.AbandonedBefore, isUnlisted: e.IsUnlisted, keepsUnclear: e.KeepsUnclear}}
}

// Run runs the pass to its end, and returns when its changes are durable.
func (p *Purge) Run(ctx context.Context, f *Fabric) error {
	for more := true; more; {
		err := f.pipeline.exclusive(ctx, func(core *Core, wall int64) (err error) {
			more, err = p.Step(core, wall)
			return err
		})
		if err == nil && more && p.isSearchDue() { // Step would do it while commits wait
			p.purgesSearch, err = false, f.merger.complete(ctx, true)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// MaxHold is how long a reader may keep data of a fabric in memory, and then pass it on without checking for an erasure. The
// confirmation of a purge waits that long.
const MaxHold = time.Second

// EndFeeds follows a full pass that is done with a subject. Change feeds that are behind its cut then fail, instead of delivering what
// is left of the history in memory. Streams.Purges rises, because the pass has raised it before the cut was visible.
func (p *Purge) EndFeeds() {
	c, order := p.sweep.core, p.sweep.truncateAt.order
	for old := c.purgedTo.Load(); old < order && !c.purgedTo.CompareAndSwap(old, order); {
		old = c.purgedTo.Load()
	}
	c.streams.purges.Add(1)
}

// Step does one round, a bounded amount of work, in the current group commit, which must hold nothing else. The first round selects
// the subjects, the following ones scan for their data and delete it, and the last one fills in Done.
func (p *Purge) Step(c *Core, wallMs int64) (more bool, err error) {
	if err := c.usable(); err != nil {
		return false, err
	}
	s := &p.sweep
	s.work = sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	switch {
	case s.core == nil: // the first round
		s.core, s.reader, s.blocked, s.keepsMessages = c, c.db, map[string]string{}, map[string]bool{}
		p.Held = map[string]string{}
		s.held, s.markedMs = p.Held, map[string]int64{}
		s.records = &subjectRecords{core: c, reader: c.db, schema: c.schema}
		err = p.begin(wallMs)
		more = len(p.due) > 0
		p.purgesSearch = more && s.final && len(c.search.list(c.schema)) > 0
	case s.core != c: // a copy from another location (a snapshot) has replaced the local data
		p.WaitsFor = "another pass, because a snapshot has replaced the region"
	case len(p.scans) > 0:
		more, err = true, p.runScanRound()
	case p.isSearchDue():
		p.purgesSearch, err = c.search.mergeInOrder(searchindex.Task{Purge: true})
		return true, err
	default:
		err = p.finish()
	}
	if err != nil {
		return false, err
	}
	return more, c.breaks(c.quietly(&s.work)) // commits without a log entry; a failure stops all further writes
}

// isSearchDue reports whether the search indexes are next. They follow the scans, which prove that the documents are gone.
func (p *Purge) isSearchDue() bool {
	return p.purgesSearch && len(p.scans) == 0 && slices.ContainsFunc(p.due, func(subject string) bool { return p.sweep.blocked[subject] == "" })
}

// begin selects the subjects that are due, and plans the scans for their data.
func (p *Purge) begin(wallMs int64) (err error) {
	s := &p.sweep
	records := subjectRecords{core: s.core, reader: s.reader, schema: s.core.schema}
	if p.ofMessages != nil {
		p.beginMessages()
		return nil
	}
	if p.ofViews {
		return p.beginViews(&records, wallMs)
	}
	for _, subject := range p.erasure.Subjects {
		state := records.state(subject)
		due := state == SubjectErased || state == SubjectMoved && s.onlyPoints
		if !isErasedOrMoved(state) {
			p.WaitsFor = "the record that closes the data subject"
		} else if s.final { // the pass comes from Purge, not from Sweep
			if due, err = p.advanceMark(records.purgeMark, subject, wallMs); err != nil {
				return err
			}
		}
		if due {
			p.due, s.keepsMessages[subject] = append(p.due, subject), records.keepsMessages(subject)
		}
	}
	s.set, s.closedAt = Erasure{Subjects: p.due}.SubjectSet(s.core.region), records.lastChange(p.due)
	s.set.InShard(s.records.isErased, !s.core.schema.HasUnclearKeys(s.core.region))
	if len(p.due) > 0 {
		p.scans, err = s.scans(p.erasure.Records)
	}
	return cmp.Or(records.err, err)
}

// advanceMark updates a subject's purgeMark, and reports whether the log can be truncated there now.
func (p *Purge) advanceMark(read func(string, clock.Origin) (purgeMark, bool, error), subject string, wallMs int64) (due bool, err error) {
	c := p.sweep.core
	if c.truncations.unfinished.Sweeping() { // the sweep adds keys to the changelog, and the mark must follow them
		p.WaitsFor = "the documents of a truncated collection to be deleted"
		return false, nil
	}
	mark, found, err := read(subject, c.pub.self)
	if err != nil {
		return false, err
	}
	appliedHere, appliedEverywhere := c.pub.seen, c.pub.stable // version vectors
	// Record the current end of the log if there is no mark yet, and once more when all members have applied the first mark; purgeMark
	// says why.
	if !found || !mark.final && appliedEverywhere.Dominates(mark.vector) {
		head, _, err := sequencer.ReadHead(c.db, c.keys)
		if err != nil {
			return false, err
		}
		final := found || appliedEverywhere.Dominates(appliedHere)
		mark = purgeMark{self: c.pub.self, snapshotEpoch: c.line, final: final, atMs: wallMs, order: head.Order, vector: appliedHere}
		p.sweep.put(purgeMarkKey(c.keys, subject), mark.encode())
	}
	// Once all members have the final mark and the log's retention has passed, extend this pass's truncation point to the mark.
	switch dueMs := mark.atMs + c.limits.History.AgeMs; {
	case !mark.final || !appliedEverywhere.Dominates(mark.vector):
		p.WaitsFor = "all members to have the removals"
	case !p.erasure.Now && wallMs < dueMs:
		p.WaitsFor = "the history to pass, at " + time.UnixMilli(dueMs).UTC().Format(time.RFC3339)
	default:
		p.sweep.markedMs[subject] = mark.lastMs()
		cut := &p.sweep.truncateAt
		cut.order, cut.vector = max(cut.order, mark.order), cut.vector.Max(mark.vector)
		return true, nil
	}
	return false, nil
}

// runScanRound advances the first unfinished scan by one bounded round. It drops a scan that has ended or whose collection is gone.
func (p *Purge) runScanRound() error {
	s, scan := &p.sweep, p.scans[0]
	c := s.core
	if scan.coll != nil {
		var exists bool
		if scan.coll, exists = c.schema.Numbered(scan.coll.Number); !exists {
			p.scans = p.scans[1:]
			return nil
		}
	}
	if err := cmp.Or(scan.round(scan), s.records.err); err != nil {
		return err
	}
	if s.set != nil {
		s.holdUnclear(scan.coll, clock.Stamp{})
	}
	if ended := scan.from == nil; ended {
		p.scans = p.scans[1:]
	}
	// Record which commit erases the messages, and keep stream retention from running in the same group commit.
	if erasedMessages := len(s.work.Counts) > 0; erasedMessages {
		c.streams.cleaned = true
		c.streams.lastErasureCommit.Store(c.seq.Number() + 1)
	}
	// Make live queries and materialized views read the time series again, and invalidate background work planned on the old points.
	if erasedPoints := len(s.work.Changes) > 0; erasedPoints {
		c.seq.Record(s.work.Changes)
		c.upkeep.pointsMoved = true
		c.upkeep.pointsTurn++
	}
	return nil
}

// finish fills in Done, and in a full pass truncates the log. It leaves out the subjects that a scan has blocked: log entries after
// their mark hold their data, or will, so their purge must start again.
func (p *Purge) finish() error {
	s := &p.sweep
	s.core.streams.purges.Add(1) // the deletions were in earlier group commits, so new views show them
	done := slices.DeleteFunc(p.due, func(subject string) bool {
		p.WaitsFor = cmp.Or(s.blocked[subject], s.held[subject], p.WaitsFor)
		return s.blocked[subject] != "" || s.held[subject] != ""
	})
	if s.final && len(done) > 0 {
		if err := p.truncateLogs(); err != nil {
			return err
		}
	}
	p.Done = done
	return nil
}

// truncateLogs deletes the local copy of each member's log, and the changelog, up to s.truncateAt. An entry may need its
// predecessors to be decoded, so ordinary log retention keeps some. A purge must not: clearEntry makes the entry at that point
// self-contained instead.
func (p *Purge) truncateLogs() error {
	s := &p.sweep
	c := s.core
	for _, row := range s.truncateAt.vector {
		if err := s.clearEntry(clock.Stamp{Time: row.Time, Origin: row.Origin}); err != nil {
			return err
		}
	}
	for _, row := range s.truncateAt.vector {
		c.seq.DeleteRange(c.keys.LogSpace(row.Origin), c.keys.LogRecord(nil, row.Origin, row.Time))
	}
	c.seq.DeleteRange(c.keys.OrderRecord(0), c.keys.OrderRecord(s.truncateAt.order+1)) // the changelog
	c.inherited.cut(c.keys, s.truncateAt.vector, &s.work)
	// Store how far the logs are truncated, and note that the open group commit deletes log entries.
	c.trimmed, c.cut = c.trimmed.Max(s.truncateAt.vector), true
	s.put(c.keys.State(layout.StateTrim), codec.AppendVector(nil, c.trimmed))
	return nil
}

// purgeMark is a local record of the log position up to which entries may hold a subject's data. It is recorded twice, because
// other members may have written such entries concurrently. The second time is when all members have applied the first vector,
// so that those entries have arrived here.
type purgeMark struct {
	self          clock.Origin // the mark is void once the location has rejoined under a new replica ID
	snapshotEpoch uint32       // Core.line, which changes when a snapshot is installed; that also voids the mark
	final         bool         // the mark need not be recorded again
	atMs          int64
	order         uint64 // the number of the last changelog record to delete
	vector        clock.Vector
}

// lastMs returns a time that no member's clock had passed when it wrote an entry before the mark.
func (m *purgeMark) lastMs() (ms int64) {
	for _, row := range m.vector {
		ms = max(ms, row.Time.Millis())
	}
	return max(ms, m.atMs)
}

const (
	purgeMarkVersion = 1
	purgeMarkPrefix  = "\x01purge/"
	finalMark        = 2 // older versions store 1
)

func purgeMarkKey(keys layout.Keys, subject string) []byte {
	return recordKey(keys, purgeMarkPrefix+subject)
}

func (m *purgeMark) encode() []byte {
	data := codec.AppendUint32(codec.AppendUint32([]byte{purgeMarkVersion}, uint32(m.self)), m.snapshotEpoch)
	data = codec.AppendVarint(append(data, finalMark*byte(b2i(m.final))), m.atMs)
	return codec.AppendVector(codec.AppendUvarint(data, m.order), m.vector)
}

// purgeMark reads the mark of a subject. The mark is void if the document that tracks the subject's move or erasure has changed since,
// because its earlier version may identify the person.
func (r *subjectRecords) purgeMark(subject string, self clock.Origin) (m purgeMark, valid bool, err error) {
	data, found, err := r.reader.Get(purgeMarkKey(r.core.keys, subject))
	record := r.get(subject)
	if err != nil || !found || record == nil {
		return m, false, cmp.Or(err, r.err)
	}
	_, subscribed := r.schema.Collection(PartitionsCollection)
	m, err = decodePurgeMark(data, subscribed && r.state(subject) == SubjectErased)
	changed, _ := codec.RecordRev(record)
	return m, m.self == self && m.snapshotEpoch == r.core.line && m.vector.Covers(changed), err
}

// decodePurgeMark reads a mark. With erasesState, that of an older version is not final, because it may precede the log entries that
// erase the subject from the state of pipelines.
func decodePurgeMark(data []byte, erasesState bool) (m purgeMark, err error) {
	r := codec.NewReader("mark of a purge", data)
	if r.Byte() != purgeMarkVersion {
		r.FailNewer("unknown version")
	}
	self, epoch, final := clock.Origin(r.Uint32()), r.Uint32(), r.Byte()
	m = purgeMark{self, epoch, final == finalMark || final == 1 && !erasesState, r.Varint(), r.Uvarint(), r.Vector()}
	return m, r.Done()
}

// Unmarked returns e restricted to the subjects without a valid purgeMark: those for which no Purge has run yet.
func (e Erasure) Unmarked(v *View) (Erasure, error) {
	out, records := Erasure{Now: e.Now, Records: e.Records}, subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	for _, subject := range e.Subjects {
		_, marked, err := records.purgeMark(subject, v.state.self)
		if err != nil {
			return out, err
		}
		if !marked {
			out.Subjects = append(out.Subjects, subject)
		}
	}
	return out, nil
}

// MarkedAt returns, for the subjects with a valid purgeMark, a time by which all members had removed their documents, in Unix milliseconds.
func (e Erasure) MarkedAt(v *View) (map[string]int64, error) {
	times, records := map[string]int64{}, subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	for _, subject := range e.Subjects {
		mark, marked, err := records.purgeMark(subject, v.state.self)
		if err != nil {
			return nil, err
		}
		if marked {
			times[subject] = mark.lastMs()
		}
	}
	return times, nil
}
