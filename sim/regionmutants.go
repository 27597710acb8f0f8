package sim

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// RegionMutants lists the bugs (mutants) that can be injected into a run with regions, to test that the simulator detects them. Each
// has a name, a description, and the properties that it may violate.
//
// A region is a child fabric that only some locations, its members, store. Most of the bugs break a step in the move of a person's
// documents (a subject) from one region to another:
//
//  1. The source writes a fence, which blocks access to the documents. It waits until the fence is stable: the progress reports of all
//     members show that they have it.
//  2. The source offers the documents. In the target, only one member, the home, may write the record of this move. It imports the
//     documents under a new key prefix (name) or refuses them, and answers when that decision is stable.
//  3. After an import, the source closes the subject to writes for good, and removes the documents.
//  4. Each member of the source purges the remaining traces from its store and log.
//
// The erasure of a person consists of the last two steps.
func RegionMutants() []Mutant {
	moves := []check.Property{check.Relocation, check.Session, check.Erasure, check.Convergence}
	erasure, session := []check.Property{check.Erasure}, []check.Property{check.Session}
	invariants, once := []check.Property{check.Invariants}, []check.Property{check.Delivery}
	return []Mutant{
		{"export-before-stable", "a move reads the documents before its fence is stable", moves},
		{"no-report-rule", "a report counts before its author's log is applied", moves},
		{"writes-ignore-fence", "members go on writing to a subject that is moving", moves},
		{"reads-ignore-fence", "the old key shows the frozen documents while the new one is written", session},
		{"import-anywhere", "any member of the target imports, not the home of the record", append([]check.Property{check.Ownership}, moves...)},
		{"import-without-record", "a repeated import is applied again", moves},
		{"answer-before-stable", "the target answers before its decision is stable", moves},
		{"reopen-on-timeout", "the source gives up a move without a refusal", moves},
		{"keep-name", "a subject keeps its name in the target", moves},
		{"remove-before-stable", "the last removal comes before the closing is stable", moves},
		{"sweep-skips-conflicts", "a purge leaves the conflicts", erasure},
		{"sweep-keeps-log-tail", "a purge cuts the log at a whole record only", erasure},
		// An evicted location saves its unreplicated writes in a salvage file, and commits them again when it returns.
		{"salvage-ignores-fence", "a returning location commits writes of closed subjects again", moves},
		{"salvage-file-kept", "a returning location keeps its salvage file as it is", erasure},
		// A receipt reports the progress of an erasure, and must cover every region that has seen the person's data.
		{"receipt-ignores-sources", "a receipt does not wait for regions that the subject came from", erasure},
		{"receipt-ignores-refusals", "a receipt does not wait for regions that refused the subject", erasure},
		// A session token records what a client has seen, in one section per fabric, and has room for a limited number.
		{"token-drops-sections", "a full token forgets its oldest sections", session},
		// A collection's settings and constraints (promises) are copied between the parent fabric and its regions.
		{"schema-last-writer", "copies of a setting merge by the stamp of the copy, not of the change", []check.Property{check.Definitions}},
		{"schema-create-before-stable", "a placed collection is created before all locations have its reservation", []check.Property{check.Residency}},
		{"schema-one-way", "settings are copied from the parent only, which may lose one by an eviction", []check.Property{check.Convergence}},
		{"schema-active-at-once", "a promise is active in a region as soon as it is copied", invariants},
		// A unique value is reserved for one shard or region; see package spanning.
		{"unique-no-fence", "a reservation is taken from a writer that can still commit", invariants},
		{"unique-early-release", "a value is released before all members have the fence", invariants},
		{"unique-any-version", "a reservation is taken although it was renewed", invariants},
		{"unique-unlisted-rows", "stored rows get no reservations", invariants},
		// A parent is removed only after the scopes that refer to it have agreed.
		{"reference-no-fence", "a parent is removed while the writer of a child can still commit", invariants},
		{"reference-no-cancel", "a parent is confirmed to a writer while its removal goes on", invariants},
		{"reference-early-look", "children are looked for before all members have the fence", invariants},
		{"reference-early-mark", "a removal goes on before all members have its mark", invariants},
		// A message has one effect in another scope; see package effect.
		{"effect-unstored-target", "an effect is committed while only one location knows its target", once},
		{"effect-without-id", "the target does not store the id with the write", once},
		{"effect-early-release", "a message is acknowledged before its write has a second copy", once},
	}
}

// tamperSchemaCopies injects the "schema-" bugs into the schema changes that are copied to the region (down) and to the parent (up).
func (p *planet) tamperSchemaCopies(parent, region *schema.Schema, down, up fabric.SchemaChange) (_, _ fabric.SchemaChange) {
	inParent, _ := parent.Collection(accountsName)
	inRegion, copied := region.Collection(accountsName)
	set := func(option, text string) fabric.SchemaChange {
		return fabric.SetProperties(accountsName, fabric.Properties{Extra: map[string]string{option: text}})
	}
	switch mutant := p.cfg.Mutant; {
	case !copied:
	case mutant == "schema-one-way":
		up = nil
	case mutant == "schema-last-writer":
		if versions, note := p.definitions.versions, inParent.Extra[noteOption]; versions[note] > versions[inRegion.Extra[noteOption]] {
			down = set(noteOption, note)
		}
	case mutant == "schema-active-at-once" && slices.ContainsFunc(inRegion.Promises.Names(), func(name string) bool { return !inRegion.Active(name) }):
		down = set(schema.ExtraActive, (&schema.Activation{Active: inRegion.Promises.Numbers}).Text())
	}
	return down, up
}

// usurpingDB injects "import-anywhere". While a member decides on an import, it fakes the stored document that names the home (key
// "t:...", field "to"), so that the member takes itself for the home.
type usurpingDB struct {
	kv.DB
	s *site
}

// Get implements kv.DB.
func (d usurpingDB) Get(key []byte) ([]byte, bool, error) {
	if m := d.s.w.scope.planet.members[d.s]; m == nil || !m.deciding || !bytes.Contains(key, []byte("t:"+reserved.Subjects)) {
		return d.DB.Get(key)
	}
	record, _ := codec.AppendUniformDocument(nil, value.Object().With("to", value.Uint(uint64(d.s.self))))
	return record, true, nil
}

// tamperStep injects the bugs "export-before-stable" and "remove-before-stable": it plans the next step of a move or erasure as
// if all members had every write that this one has.
func (m *regionMember) tamperStep(state *subject.State, hash string, step subject.Step) subject.Step {
	exportsEarly := m.planet.cfg.Mutant == "export-before-stable"
	if !exportsEarly && m.planet.cfg.Mutant != "remove-before-stable" {
		return step
	}
	allStable := *state
	allStable.Stable = m.site.w.ledger.Holds(m.site.book()) // the version vector of all that this member has applied
	if early, err := allStable.Step(hash); err == nil && exportsEarly == (early.Offer != nil) {
		return early
	}
	return step
}

// tamperRepeatedOffer injects "import-without-record": it writes the documents of a move again although they were already imported.
func (m *regionMember) tamperRepeatedOffer(o *subject.Offer, a *subject.Answer) {
	if m.planet.cfg.Mutant != "import-without-record" || !a.Imported {
		return
	}
	t := &fabric.Transaction{IgnoreSubjects: true}
	for _, d := range o.Documents {
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.Upsert, d.Collection, d.Key, parse(string(d.Text))))
	}
	m.planet.commit(m.site, t, nil)
}

// tamperReceiptPart injects the "receipt-" bugs. A receipt is assembled by following links from one region's part to the next, so a
// dropped link hides a region. If the person moved here, the first link leads to the region that they came from. The other links lead
// to regions that refused them.
func (p *planet) tamperReceiptPart(who *person, part subject.Part) subject.Part {
	// sources is the number of leading links to where the person came from: one, or none in its original region.
	sources := min(1, len(part.Links))
	if part.Link == subject.LinkTo(who.names[0]) {
		sources = 0
	}
	switch p.cfg.Mutant {
	case "receipt-ignores-sources":
		part.Links = part.Links[sources:]
	case "receipt-ignores-refusals":
		part.Links = part.Links[:sources]
	}
	return part
}

// sparingDB injects the "sweep-" bugs, which skip some of the deletions of a purge.
type sparingDB struct {
	kv.DB
	s *site
}

type incompletePurgeBatch struct {
	kv.Batch
	s *site
}

// NewBatch implements kv.DB.
func (d sparingDB) NewBatch() kv.Batch { return incompletePurgeBatch{d.DB.NewBatch(), d.s} }

// Apply implements kv.DB.
func (d sparingDB) Apply(b kv.Batch) (kv.Pending, error) {
	return d.DB.Apply(b.(incompletePurgeBatch).Batch)
}

func (b incompletePurgeBatch) skipsDeletion(mutant string, space byte, key []byte) bool {
	m := b.s.w.scope.planet.members[b.s]
	return b.s.w.mutant == mutant && m != nil && m.purging && bytes.HasPrefix(key, layout.NewKeys(fabricNumber).Space(nil, space))
}

// Delete implements kv.Batch.
func (b incompletePurgeBatch) Delete(key []byte) {
	if !b.skipsDeletion("sweep-skips-conflicts", layout.Conflicts, key) {
		b.Batch.Delete(key)
	}
}

// DeleteRange implements kv.Batch. The bug "sweep-keeps-log-tail" ends a purge of the log at the last record that can be decoded
// without its predecessors, and so leaves the rest of the range in the store.
func (b incompletePurgeBatch) DeleteRange(lower, upper []byte) {
	if !b.skipsDeletion("sweep-keeps-log-tail", layout.Log, lower) {
		b.Batch.DeleteRange(lower, upper)
		return
	}
	it, err := b.s.disk.Scan(lower, upper)
	if err != nil {
		return
	}
	defer func() { _ = it.Close() }()
	for it.Prev() {
		if codec.RecordIsWhole(it.Value()) {
			b.Batch.DeleteRange(lower, it.Key())
			return
		}
	}
}
