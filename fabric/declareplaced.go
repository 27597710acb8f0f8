package fabric

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// CopyDefinitions returns the schema change that copies the definitions of placed collections from a parent fabric to a region or back.
// A region is a child fabric that only some locations hold, and the rows of a placed collection are stored in regions.
// The change writes only the settings that the destination lacks.
// It is one commit, so a reference arrives together with its target. Existing rows never make it fail: Promises.Activate reports their violations.
func CopyDefinitions(definitions []*schema.Definition) SchemaChange {
	return func(s *schema.Schema) (writes []Write, _ error) {
		for _, d := range definitions {
			if patch, needed := d.Patch(s.Definition(d.Text())); needed {
				writes = append(writes, NewWrite(UpsertPatch, schema.Replicated, d.Text(), patch))
			}
		}
		return writes, nil
	}
}

// schemaWrite validates one write of a schema document, the replicated or local catalog entry of a collection, and adds what the write implies.
type schemaWrite struct {
	core  *Core
	p     *Prepared
	write *Write

	expels      *schema.Collection // the collection whose expired documents the write must remove, or nil
	needsOwners bool               // the write declares constraints or bounded counters, which need OwnersCollection
}

func (s *schemaWrite) prepare() error {
	if err := (constraintCheck{s.core, s.p}).prepareBounds(s.write); err != nil { // assigns the initial escrow of new bounded counters
		return err
	}
	if !schema.IsCopy(s.write.Document) { // not a write from CopyDefinitions
		if err := s.core.promises.declareReferences(s.p, s.write); err != nil {
			return err
		}
	}
	// Expired documents must be removed first if the write drops a ttl index or adds a unique one.
	s.expels, _ = expels(s.p.schema, s.write)
	extra, _ := s.write.Document.Get("extra")
	s.needsOwners = stringField(extra, schema.ExtraPromises) != "" || schema.HasEscrow(extra)
	_, setsPlacement := extra.Get(schema.ExtraPlacement)
	if setsPlacement && s.write.Op != Insert && s.write.Collection == schema.Replicated {
		return failure(BadArgument, "placement is set when a collection is created: create another collection, and copy the rows")
	}
	// A collection is placed if it already has a Definition, or if this write creates it with a placement or copies its definition.
	current := s.p.schema.Definition(s.write.Key)
	if s.write.Collection == schema.Replicated && (current != nil || stringField(extra, schema.ExtraPlacement) != "" || schema.IsCopy(s.write.Document)) {
		s.preparePlaced(cmp.Or(current, &schema.Definition{}))
	}
	return nil
}

// preparePlaced converts the write to the versioned settings of a schema.Definition. A parent and its regions have separate
// logs, so each setting carries its own version, and the highest wins. A write from CopyDefinitions already has versions. In a
// region, preparePlaced also records the default owner of the constraints, and when each new foreign key takes effect.
func (s *schemaWrite) preparePlaced(current *schema.Definition) {
	p, patch := s.p, s.write.Document
	// The versions of the settings must be later than the clock, and than the time up to which this location has declared its log complete.
	now := max(p.seen.now, clock.Time(s.core.vouched.Load()))
	if !schema.IsCopy(patch) {
		patch = current.Stamp(patch, clock.Stamp{Time: max(now.Next(), clock.TimeOf(p.wallMs)), Origin: p.seen.self})
	}
	next, patch := current.Apply(patch)
	if s.core.region != "" && !next.Dropped {
		defaultOwner := p.seen.members.Anchor() // the location that decides on the region's membership
		patch = current.AddScoped(patch, next, defaultOwner, now)
		promises := next.Promises()
		s.needsOwners = s.needsOwners || !promises.Empty()
		// A new foreign key takes effect at the time now, which must be later than every earlier commit (as in setSince). So p.alone is
		// set, which makes this commit conflict with every concurrent one.
		p.alone = p.alone || !slices.Equal(promises.Reference, current.Promises().Reference)
		// If a ttl index is dropped or changed, remove the documents that have expired under it, so that they do not reappear.
		endsExpiry := func(x Index) bool { return x.Type == schema.TTL && !current.SameIndex(next, x.Name) }
		if coll, ok := p.schema.Identified(next.Identity); ok && slices.ContainsFunc(coll.Indexes, endsExpiry) {
			s.expels = coll
		}
	}
	s.write.Document, s.write.KeepNull = patch, false
}

// checkReferenceRegions allows a reference between two collections without placement, or to a collection that is stored in every region
// that stores the referring one.
func checkReferenceRegions(from, to *Collection, field string) error {
	source, target := schema.PlacementOf(from.Extra), schema.PlacementOf(to.Extra)
	var colocated bool
	switch {
	case source == nil || target == nil:
		colocated = source == nil && target == nil
	case len(source.Here) > 0: // Here lists the regions among which the receiving location selects
		colocated = !slices.ContainsFunc(source.Here, func(name string) bool { return !target.Includes(name) })
	default:
		colocated = len(target.Here) == 0 && source.Shards == target.Shards
	}
	if colocated {
		return nil
	}
	return failure(WrongScope, "invariants.reference: %s refers to %s, whose documents are not stored in the same regions, and a reference holds within one region: "+
		"place both collections alike, or leave out the reference", field, to.Name).in(from.Name, "")
}

// recreatePlaced repeats the creation of a placed collection, or of its copy in a region, for a location whose membership ended
// before that commit was replicated; see Recommit. It fails if another collection has taken the name in the parent. It detects
// that by the generation, which counts how often the name has been created.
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

// repeatSetting is like recreatePlaced for one lost setting of a placed collection. key is that of the schema document, member
// the setting's stored name with its version, and text its value. Only the creation of an index can be repeated.
func repeatSetting(key, member string, text value.Value) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		index, missing := cmp.Or(s.Definition(key), &schema.Definition{}).Missing(member)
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
