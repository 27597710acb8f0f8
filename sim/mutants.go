package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// Mutant is a mistake that the simulator must catch. Mistakes are made at the boundaries between the parts: in what
// they are told, in what they want done, and in what lies on the disk.
type Mutant struct {
	Name   string
	Doc    string
	Breaks []check.Property // one of these is the first to be found violated
}

// Mutants lists the mistakes that can be made.
func Mutants() []Mutant {
	const (
		convergence, causality, session, durability = check.Convergence, check.Causality, check.Session, check.Durability
		delivery, merge, isolation                  = check.Delivery, check.Merge, check.Isolation
	)
	breaks := func(p ...check.Property) []check.Property { return p }
	return slices.Concat(workerMutants(), failoverMutants(), redisMutants(), []Mutant{
		{"no-fsync", "a batch counts as durable when it was handed to the disk", breaks(durability)},
		{"ignored-dependency", "entries are applied in their origin's order, without their dependencies", breaks(causality)},
		{"old-dependencies", "entries say that they had seen less than they had", breaks(causality)},
		{"new-dependencies", "entries say that they had seen more than they had", breaks(causality)},
		{"pruned-by-stamp", "an entry names the newest of its generators alone, as if that had seen all earlier ones", breaks(causality)},
		{"forgotten-dependencies", "what an entry had seen is forgotten before a later one of its log is stable", breaks(causality)},
		{"equal-stamp", "a stamp may equal the newest one seen", breaks(causality)},
		{"reused-stamp", "now and then a stamp is given twice", breaks(delivery)},
		{"clock-forgets", "the clock forgets what it has seen, and a restart finds it set back", breaks(causality)},
		{"early-report", "reports speak of batches that are not durable", breaks(convergence, durability)},
		{"early-vouch", "a time is vouched for while commits up to it are not durable", breaks(causality)},
		{"applied-twice", "the operations of an entry are merged twice", breaks(merge, convergence)},
		{"no-report-rule", "reports count before the log of who reports has come up to them", breaks(convergence, merge)},
		{"merged-claims", "a neighbour speaks for those behind it, and its word counts when its own log has come up to it", breaks(convergence, merge, causality)},
		{"claims-at-once", "what a member claims to have counts before its log has come up to the claim", breaks(convergence, merge)},
		{"vouched-at-once", "a time that a member vouches for counts before its log has come up to the claim", breaks(causality)},
		{"lags-ignored", "a member that claims to have all logs but some counts as having these, too", breaks(convergence, merge, check.Durability)},
		{"lonely-founder", "a location that made the fabric does not know that others may have made it too", breaks(convergence)},
		{"early-fold", "what one location has is taken for stable", breaks(convergence, merge)},
		{"early-purge", "a removed document is forgotten while stamps in it are not stable", breaks(merge, convergence, check.Metadata)},
		{"forgotten-losers", "a maximum keeps only the best candidate", breaks(merge, convergence)},
		{"insert-by-unsets", "an insert clears by listing the fields to unset", breaks(merge, convergence)},
		{"float-counter", "counters count in floating point", breaks(merge, convergence)},
		{"torn-index", "some index entries do not reach the disk with their document", breaks(convergence)},
		{"early-newcomer", "a newcomer writes before it has applied its own join entry", breaks(causality)},
		{"early-leave", "the row of an evicted location leaves before its log is applied to the end", breaks(causality)},
		{"early-mark", "a member says that it has acted on an eviction when it has only heard of it", breaks(convergence, delivery, durability)},
		{"any-mark", "the anchor takes any entry of a member that had seen an eviction for its word to have acted on it", breaks(convergence, delivery, durability)},
		{"half-marked", "the anchor ends the log of an evicted location when half of the members have acted on the eviction", breaks(convergence, delivery, durability)},
		{"hasty-leave", "a location leaves before the others have all that it committed", breaks(durability)},
		{"expiry-by-wall", "expired documents are forgotten by the wall clock, not by the watermark", breaks(convergence, merge)},
		{"expiry-in-digest", "what has expired counts in the digest until it is forgotten", breaks(convergence)},
		{"lost-points", "some batches of points do not reach the disk", breaks(merge, convergence)},
		{"early-settling", "points lose their stamps while earlier ones can still come", breaks(merge, convergence)},
		{"stale-rollups", "it is forgotten that a stretch of points is to be summed up again", breaks(merge)},
		{"lost-messages", "some batches of messages do not reach the disk", breaks(delivery, convergence)},
		{"repeated-messages", "now and then the batch before is stored once more in place of a new one", breaks(delivery, convergence)},
		{"forgotten-reads", "interactive transactions are not compared with what they have read", breaks(isolation)},
		{"told-as-written", "a change feed tells of a write to a document that has expired as of any other", breaks(check.Feeds)},
		{"unseen-leavers", "a live query is not told of documents that no longer meet its condition", breaks(check.Feeds)},
		{"age-by-arrival", "a copy counts as being as new as the answer that came last, not as the question", breaks(check.Staleness)},
		{"nearly-everywhere", "what all members but one have on disk counts as being everywhere", breaks(check.Staleness)},
		{"copy-too-few", "a write is acknowledged one location too early", breaks(durability)},
		{"removal-wins", "a document that is removed while another one refers to it goes at once", breaks(check.References, convergence)},
		{"forgotten-parent", "a removed document is forgotten while references to it may be on their way", breaks(check.References, convergence)},
		{"forgotten-handover", "who gives something away forgets that it did", breaks(check.Ownership, convergence, merge)},
		{"early-heir", "the heir of an evicted location is named before the end of its log is known", breaks(check.Ownership, check.Bounds)},
		{"halves", "fields that a check names merge each for itself", breaks(check.Invariants)},
		{"active-when-declared", "a check counts as active when no document at the location that declares it breaks it", breaks(check.Invariants)},
		{"obey-when-stable", "locations obey a check when they know that every other one knows it", breaks(check.Invariants)},
		{"unlisted-values", "some unique values are not found in the documents that have them", breaks(check.Ownership, convergence)},
		{"heard-before", "a strong read counts what its document's home said before the read began", breaks(check.Linearizability)},
		{"wrong-home", "a strong read waits for another location than its document's home", breaks(check.Linearizability)},
		{"kept-rights", "who gives rights of a counter away keeps them", breaks(check.Bounds, merge)},
		{"early-rights", "rights of a counter count before the entry that gives them is applied", breaks(check.Bounds, merge)},
		{"purged-counters", "what a bounded counter holds is forgotten with the removed document", breaks(check.Bounds, merge, convergence)},
		{"early-winner", "the result of an auction is final as soon as it is sealed", breaks(check.Finality)},
		{"one-bid-each", "of the bids of each location only the last is kept", breaks(check.Finality, merge, convergence)},
		{"short-token", "a session token names the newest entry alone, as if that had seen all earlier ones", breaks(session)},
		{"impatient-session", "a client's request is answered before the location has seen what the client has seen", breaks(session, delivery)},
	})
}

// workerMutants lists those of what handles messages.
func workerMutants() []Mutant {
	delivery := []check.Property{check.Delivery}
	return []Mutant{
		{"early-position", "a subscription stores its position before the results of the messages", delivery},
		{"late-position", "now and then the results of messages are stored before the position of the subscription", delivery},
		{"forgotten-readers", "messages go when their retention is over, whether subscriptions have them or not", delivery},
		{"slice-first", "now and then a slice of a global subscription advances without the results of its messages", delivery},
		{"unfenced-slice", "a location goes on with a slice of a global subscription though another one has handled it since", delivery},
		{"concurrent-claims", "a location claims a partition again while its first claim is in flight", delivery},
		{"forgotten-left", "who takes a slice of a global subscription over forgets the messages that were passed over", delivery},
		{"unparked-position", "a position is stored without the cells of the messages that it has parked", delivery},
		{"overtaken-retry", "a message is delivered while an earlier one of its key is parked for a retry", delivery},
		{"shared-attempts", "when a step fails, that counts as an attempt of all its messages", delivery},
		{"early-requests", "a function's requests are sent before its transaction commits", delivery},
		{"early-takeover", "the slices of an evicted location go on elsewhere before the end of its log is known", []check.Property{check.Delivery, check.Ownership}},
		{"early-slice", "now and then a pipeline stores its position and its windows before the rows", delivery},
		{"kept-windows", "after a step that was not committed a pipeline goes on with the windows that it had made", delivery},
		{"kept-cache", "after a step that was not committed a pipeline reads the cells of that step from its cache", delivery},
		{"unlogged-cells", "the cells of a step are missing from its log entry", []check.Property{check.Convergence}},
		{"uncopied-cells", "cells are missing from a snapshot", []check.Property{check.Convergence}},
		{"silent-late", "a pipeline drops late messages without counting them", delivery},
	}
}

// distort gives false stamps.
func (s *site) distort() func(clock.Time) clock.Time {
	switch s.w.mutant {
	case "equal-stamp":
		return func(t clock.Time) clock.Time {
			v := s.w.ledger.Holds(s.book())
			if newest := v.Newest(); newest > v.At(s.self) && s.rng.chance(30) {
				return newest
			}
			return t
		}
	case "clock-forgets":
		return func(t clock.Time) clock.Time {
			if s.life < 2 {
				return t
			}
			return max(clock.TimeOf(s.wall()), s.w.ledger.Holds(s.book()).At(s.self)+1)
		}
	case "reused-stamp":
		return func(t clock.Time) clock.Time {
			if own := s.w.ledger.Holds(s.book()).At(s.self); own > 0 && s.rng.chance(2) {
				return own
			}
			return t
		}
	}
	return nil
}

// database is the disk as the core sees it.
func (s *site) database() kv.DB {
	if s.owner != nil {
		return servingStore{s.owner.store, s.owner}
	}
	switch s.w.mutant {
	case "import-anywhere":
		return usurpingDB{s.disk, s}
	case "sweep-skips-conflicts", "sweep-keeps-log-tail":
		return sparingDB{s.disk, s}
	case "torn-index":
		return &tornDB{s.disk, func(key, value []byte) ([]byte, bool) {
			return value, len(key) <= 5 || key[5] != layout.Indexes || !s.rng.chance(3)
		}}
	case "lost-points", "early-settling", "stale-rollups":
		return &tornDB{s.disk, s.tornPoints}
	case "lost-messages", "repeated-messages":
		return &tornDB{s.disk, s.tornMessages}
	case "one-bid-each":
		return &tornDB{s.disk, lastBids}
	case "removal-wins":
		return &tornDB{s.disk, removalWins}
	case "float-counter":
		return &tornDB{s.disk, floating}
	case "forgotten-handover", "unlisted-values":
		return &tornDB{s.disk, s.tornOwners}
	case "expiry-in-digest":
		// With no note of what is deleted, digests of a time before it are not refused: see tamperDigest.
		return &tornDB{s.disk, func(key, value []byte) ([]byte, bool) {
			return value, len(key) <= 6 || key[5] != layout.State || key[6] != layout.StateWatermark
		}}
	}
	return s.disk
}

// tornDB changes what is written, or loses it.
type tornDB struct {
	*memory.DB
	keep func(key, value []byte) ([]byte, bool)
}

type tornBatch struct {
	kv.Batch
	keep func(key, value []byte) ([]byte, bool)
}

// NewBatch gives a batch that changes what is written.
func (d *tornDB) NewBatch() kv.Batch { return &tornBatch{d.DB.NewBatch(), d.keep} }

// Apply applies what is left.
func (d *tornDB) Apply(b kv.Batch) (kv.Pending, error) {
	if t, ok := b.(*tornBatch); ok {
		b = t.Batch
	}
	return d.DB.Apply(b)
}

// Set changes what is written, or loses it.
func (b *tornBatch) Set(key, value []byte) {
	if value, kept := b.keep(key, value); kept {
		b.Batch.Set(key, value)
	}
}

// tamperProgress changes what the machine is told.
func (w *world) tamperProgress(s *site, p replication.Progress) replication.Progress {
	switch w.mutant {
	case "early-report":
		v := s.core.NewView(s.wall())
		p.Vector = v.Vector().With(p.Self, p.OwnEnd)
		_ = v.Close()
	case "early-vouch":
		v := s.core.NewView(s.wall())
		p.Vouched = max(p.Vouched, v.Vector().At(p.Self))
		_ = v.Close()
	case "early-leave":
		p = w.leaveEarly(s, p)
	case "lonely-founder":
		p.Founders = nil
	case "any-mark", "half-marked":
		return w.tamperMarks(p)
	}
	return p
}

// leaveEarly takes an eviction for finished once the end is decided, whatever is here of the log up to it.
func (w *world) leaveEarly(s *site, p replication.Progress) replication.Progress {
	if s == w.anchor() {
		return p
	}
	for _, m := range p.Members.Leaving() {
		end, decided := w.ledger.End(m.Origin)
		if !decided {
			continue
		}
		t, err := p.Members.Apply(member.Change{Kind: member.End, Origin: m.Origin, Epoch: p.Members.Epoch(), End: end}, m.Evict)
		if err == nil {
			p.Members, p.Vector = t, p.Vector.Without(m.Origin)
		}
	}
	return p
}

// tamperHeard is called when a report came.
func (w *world) tamperHeard(s *site, from *site, h replication.Heartbeat) {
	if w.mutant != "no-report-rule" || s.state.needsSnapshot {
		return
	}
	if s.heard == nil {
		s.heard = map[clock.Origin]clock.Vector{}
	}
	s.heard[from.self] = h.Vector
	stable := (store{s}).Progress().Vector
	for _, m := range s.core.Members().Counted() {
		if m.Origin != s.self {
			stable = stable.Min(s.heard[m.Origin])
		}
	}
	s.core.SetStable(stable)
}

// tamperStable changes what the core is told to be stable.
func (w *world) tamperStable(s *site, v clock.Vector) clock.Vector {
	if w.mutant == "early-fold" {
		return (store{s}).Progress().Vector
	}
	return v
}

// tamperEntries changes entries before they are applied.
func (w *world) tamperEntries(s *site, entries []codec.Entry) []codec.Entry {
	if w.mutant == "ignored-dependency" {
		had := w.ledger.Holds(s.book())
		return slices.DeleteFunc(slices.Clone(entries), func(e codec.Entry) bool { return e.Stamp.Time <= had.At(e.Stamp.Origin) })
	}
	if w.mutant != "applied-twice" {
		return entries
	}
	out := slices.Clone(entries)
	for i := range out {
		changes, err := codec.DecodeChanges(out[i].Body)
		if err != nil {
			continue
		}
		for j := range changes {
			if changes[j].Kind == codec.Document {
				changes[j].Ops = append(changes[j].Ops, changes[j].Ops...)
			}
		}
		out[i].Body = codec.AppendChanges(nil, changes)
	}
	return out
}

// tamperRead changes what a location sends of its own log.
func (w *world) tamperRead(s *site, origin clock.Origin, after clock.Time, batch []byte) []byte {
	if origin != s.self || len(batch) == 0 || w.mutant != "old-dependencies" && w.mutant != "new-dependencies" {
		return batch
	}
	past, err := s.core.Past(origin, after)
	if err != nil {
		return batch
	}
	b, err := codec.DecodeBatch(batch, past)
	if err != nil {
		return batch
	}
	past.Deps = w.tamperDeps(past.Deps)
	var records []codec.LogRecord
	for i := range b.Entries {
		e := &b.Entries[i]
		e.Deps, e.Rows = w.tamperDeps(e.Deps), nil
		records = append(records, codec.LogRecord{Time: e.Stamp.Time, Data: codec.AppendLogRecord(nil, e, past, false)})
		past = e.Past()
	}
	out, err := codec.AppendBatch(nil, origin, after, records)
	if err != nil {
		return batch
	}
	return out
}

func (w *world) tamperDeps(deps clock.Vector) clock.Vector {
	if len(deps) < 2 {
		return deps
	}
	last := deps[len(deps)-1]
	if w.mutant == "old-dependencies" {
		return deps[: len(deps)-1 : len(deps)-1]
	}
	return deps.With(last.Origin, last.Time+1)
}

// tamperToken changes what a client is told that it has seen.
func (w *world) tamperToken(token clock.Vector) clock.Vector {
	if w.mutant != "short-token" {
		return token
	}
	return slices.DeleteFunc(slices.Clone(token), func(r clock.Row) bool { return r.Time < token.Newest() })
}

// tamperFeed changes what a change feed tells.
func (w *world) tamperFeed(m *fabric.Message) {
	if w.mutant != "told-as-written" || m.Transaction == "" {
		return
	}
	for i := range m.Changes {
		if m.Changes[i].Type == "expire" {
			m.Changes[i].Type, m.Changes[i].Document = "write", []byte(`{}`)
		}
	}
}
