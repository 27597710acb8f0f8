package fabric

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file prepares schema changes, above all those of geo-partitioned ("placed") collections. Suppose that "customers" keeps its rows
// in the regions "eu" and "us". Each region is a child fabric with its own log, stored by only some locations. A user adds an index in
// the parent fabric, and both regions must build it. So the collection's schema, a schema.Definition, is copied between the fabrics.
// No shared log orders those copies, so each setting, such as one index, is a last-writer-wins register with its own version.

// CopyDefinitions returns the schema change that copies definitions from a parent fabric to a region or back. It writes only the
// settings that the destination lacks. It is one commit, so a foreign key arrives together with the collection that it refers to.
// Existing rows that violate a copied constraint never make it fail: Promises.Activate reports them later.
func CopyDefinitions(definitions []*schema.Definition) SchemaChange {
	return func(s *schema.Schema) (writes []Write, _ error) {
		for _, d := range definitions {
			key := d.Text()
			if patch, needed := d.Patch(s.Definition(key)); needed {
				writes = append(writes, NewWrite(UpsertPatch, schema.Replicated, key, patch))
			}
		}
		return writes, nil
	}
}

// schemaWrite is one write to the catalog, which has a document for each collection, placed or not. The documents of replicated
// collections are in the system collection schema.Replicated.
type schemaWrite struct {
	core  *Core
	p     *Prepared // the transaction that contains the write
	write *Write

	// expels is the collection whose expired documents the same commit must delete, or nil.
	expels *schema.Collection
	// needsOwners is set if the write declares constraints or bounded counters. These need OwnersCollection, through which
	// locations coordinate, for example on which of them may use a unique value.
	needsOwners       bool
	needsReservations bool // likewise for UniqueValuesCollection
}

// prepare validates and completes the write, and sets expels and needsOwners for the caller.
func (s *schemaWrite) prepare() error {
	// A new bounded counter needs its initial escrow: the amount by which a location may change it without asking the others.
	if err := (constraintCheck{s.core, s.p}).prepareBounds(s.write); err != nil {
		return err
	}
	// Check the change against foreign keys, unless it comes from CopyDefinitions.
	if !schema.IsCopy(s.write.Document) {
		if err := s.core.promises.declareReferences(s.p, s.write); err != nil {
			return err
		}
	}
	// Expired documents must be removed first if the write drops a ttl index or adds a unique one.
	s.expels, _ = expels(s.p.schema, s.write)
	options, _ := s.write.Document.Get("extra")
	declaresConstraints := stringField(options, schema.ExtraPromises) != ""
	s.needsOwners = declaresConstraints || schema.HasEscrow(options)
	_, setsPlacement := options.Get(schema.ExtraPlacement)
	if setsPlacement && s.write.Op != Insert && s.write.Collection == schema.Replicated {
		return failure(BadArgument, "placement is set when a collection is created: create another collection, and copy the rows")
	}
	s.addParts()
	// A collection is placed if it already has a Definition, or if this write creates it with a placement or copies its definition.
	current := s.p.schema.Definition(s.write.Key)
	if s.write.Collection == schema.Replicated &&
		(current != nil || stringField(options, schema.ExtraPlacement) != "" || schema.IsCopy(s.write.Document)) {
		s.preparePlaced(cmp.Or(current, &schema.Definition{}))
	}
	return nil
}

// addParts lets the promises and stream settings that the write changes merge one by one.
func (s *schemaWrite) addParts() {
	w := s.write
	if w.Collection != schema.Replicated || schema.IsCopy(w.Document) {
		return
	}
	coll, exists := s.p.schema.Described(w.Collection, w.Key)
	if !exists {
		if boolField(w.Document, "system") && !declaresInvariants(w.Document) {
			return // all locations create the database's own collections alike, as the previous release does without parts
		}
		coll = &schema.Collection{}
	}
	if !coll.HasParts { // a location of 0.4.0 that has never heard all members may write the whole option concurrently
		w.Document = coll.WithDeactivation(w.Document)
	}
	w.Document = coll.WithParts(w.Document)
}

func declaresInvariants(write value.Value) bool {
	text, _ := write.At(value.Path{"extra", schema.ExtraPromises})
	promises := schema.PromisesOf(map[string]string{schema.ExtraPromises: text.Str()})
	return promises.Invariants().Len() > 0
}

// preparePlaced gives a version to each setting that the write changes; a write from CopyDefinitions has versions already.
// In a region, it also adds what is needed to enforce the definition on that region's rows.
func (s *schemaWrite) preparePlaced(current *schema.Definition) {
	p, patch := s.p, s.write.Document
	// New versions must be later than the clock, and than the time up to which this location has declared its log complete.
	closedTimestamp := clock.Time(s.core.vouched.Load())
	now := max(p.seen.now, closedTimestamp)
	if !schema.IsCopy(patch) {
		stamp := clock.Stamp{Time: max(now.Next(), clock.TimeOf(p.wallMs)), Origin: p.seen.self}
		patch = current.VersionedPatch(patch, stamp)
		if next, _ := current.Apply(patch); s.core.region == "" && next.NeedsSecret() {
			patch = current.VersionedPatch(schema.WithOption(s.write.Document, schema.ExtraUniqueSecret, s.core.promises.NewSecret()), stamp)
		}
	}
	next, patch := current.Apply(patch)
	s.needsReservations = next.HasSecret()
	if s.core.region != "" && !next.Dropped {
		// Record what differs from region to region: when each new foreign key takes effect, and which location initially owns
		// all unique values and single-writer documents. That is the region's membership coordinator, unless one is recorded already.
		defaultOwner := p.seen.members.Anchor()
		patch = current.AddScoped(patch, next, defaultOwner, now, func(r schema.Reference, inForce bool) bool {
			return s.core.promises.suspends(p, r, inForce)
		})
		if !s.core.promises.hasOlderMember() { // that would ignore the records
			patch = current.AddFirstRules(patch, next)
		}
		constraints := next.Promises()
		s.needsOwners = s.needsOwners || !constraints.Empty()
		// A new or resumed foreign key takes effect at the time now, which must be later than every earlier commit. Setting p.alone ensures
		// that: it makes this commit conflict with every concurrent one.
		coll, ok := p.schema.Identified(next.Identity)
		p.alone = p.alone || !slices.Equal(constraints.Reference, current.Promises().Reference) || ok && hasSuspended(coll)
		// If a ttl index is dropped or changed, remove the documents that have expired under it, so that they do not reappear.
		endsExpiry := func(x Index) bool { return x.Type == schema.TTL && !current.SameIndex(next, x.Name) }
		if ok && slices.ContainsFunc(coll.Indexes, endsExpiry) {
			s.expels = coll
		}
		if ok && !p.inOrder && p.orphanChecks != nil { // after an error, the commit reads the same data and reports it
			_ = s.core.promises.scanForWithdrawal(p.orphanChecks.ctx, coll, constraints.Reference)
		}
	}
	s.write.Document, s.write.KeepNull = patch, false
}

// checkScopes checks a new foreign key whose parents are not stored in every scope of its children.
func (d *referenceDeclaration) checkScopes(fk *schema.ForeignKey) error {
	source := d.coll.Placement
	if extra, _ := d.write.Document.Get("extra"); d.write.Op == Insert {
		source = schema.PlacementOf(map[string]string{schema.ExtraPlacement: stringField(extra, schema.ExtraPlacement)})
	}
	if fk.To == d.coll || fk.To.Local || schema.Colocated(source, fk.To.Placement) { // checkReferences refuses a local one
		return nil
	}
	refuse := func(reason string) *Error {
		return failure(WrongScope, "invariants.reference: %s refers to %s, which is placed differently, and %s", fk.Field, fk.To.Name, reason).in(d.coll.Name, "")
	}
	switch ps := &d.core.promises; {
	case fk.HideChild:
		return refuse(childRuleHelp)
	case ps.fabric != nil && keepsAllRows(ps.fabric.cfg.Peers, fk.To.Placement):
		return refuse("whose regions' policy forbids references from outside: place both collections alike, or set the policy to forward")
	}
	d.tx.declaresCrossing = true
	return nil
}

// keepsAllRows reports whether a placement has regions, and none of them lets rows leave.
func keepsAllRows(peers Peers, p *region.Placement) bool {
	if peers == nil || p == nil || p.ShardBy != "" {
		return false
	}
	names, _ := peers.Regions() // each write checks the policy too
	names = slices.DeleteFunc(names, func(name string) bool { return !p.Includes(name) || region.ShardsWith(name) != nil })
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool {
		policy, _ := peers.Policy(name)
		return policy.Releases(region.RowData)
	})
}

// recreatePlaced replays the lost creation of a placed collection, or of its copy in a region. A commit is lost if its location is
// removed from the fabric before replicating it; the location replays it after it has rejoined (Recommit). The replay fails if another
// collection has since taken the name in the parent. The generation shows that: it counts how often the name has been created.
func recreatePlaced(scope Scope, d *schema.Definition) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		parent := s
		if scope.Parent != nil && scope.Parent() != nil {
			parent = scope.Parent().Schema()
		}
		if current := parent.Definition(d.Text()); current != nil {
			return CopyDefinitions([]*schema.Definition{current})(s)
		}
		if parent.Newest(d.Name) >= d.Generation {
			return nil, failure(CollectionExists, "another collection has taken the name since").in(d.Name, "")
		}
		return CopyDefinitions([]*schema.Definition{d})(s)
	}
}

// replaySetting is like recreatePlaced for one lost setting. key is the collection's key in the catalog, versionedName has the form
// "VERSION NAME", and text is the setting's value as JSON. Only the creation of an index can be replayed.
func replaySetting(key, versionedName string, text value.Value) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		index, missing := cmp.Or(s.Definition(key), &schema.Definition{}).Missing(versionedName)
		if !missing || text.IsNull() {
			return nil, nil // a region has kept the setting, or the operation removed a superseded one
		}
		declared, err := value.Parse([]byte(text.Str()), value.DefaultLimits)
		if err != nil || index == "" || declared.IsNull() {
			return nil, failure(BadArgument, notRepeatedMessage)
		}
		return recreateIndex(key, index, declared)(s)
	}
}
