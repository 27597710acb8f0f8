package fabric

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

const notRepeatedMessage = "a change to the options of a collection, or its removal, is not repeated automatically: repeat it if it is still wanted"

// redeclare repeats the unreplicated changes d to one schema document, the catalog entry of a collection.
//
// Suppose that a location creates an index during a network partition, and is evicted from the fabric before the others hear of it.
// When it rejoins, it takes their data, which lacks the index. Recommit then replays its unreplicated transactions, and this file
// handles their schema changes.
//
// New collections and indexes are created again, unless the name exists. Other changes are refused, because they affect what others
// have written since. So are declared constraints, because they name the evicted replica as their owner. Geo-partitioned
// collections have their own rules, in recreatePlaced and replaySetting.
//
// A refusal is final, and explains the reason to the user. An error leaves the change undecided.
func redeclare(ctx context.Context, f *Fabric, d *unsentDocument) (refusal string, err error) {
	for i := range d.ops {
		op := &d.ops[i]
		createsCollection := isCreation(*op)
		var change SchemaChange
		switch {
		case createsCollection && schema.IsCopy(op.Value): // the collection is geo-partitioned
			change = recreatePlaced(f.Scope, schema.ReadDefinition(op.Value))
		case f.Scope.Region != "" && f.Schema().Definition(d.key) != nil:
			// f is a geo-partition of another fabric. It will copy this collection's schema from there, and activate its constraints again.
			continue
		case len(op.Path) == 2 && op.Path[0] == schema.SettingsMember: // changes a setting of a geo-partitioned collection
			change = replaySetting(d.key, op.Path[1], op.Value)
		case createsCollection:
			change = recreateCollection(d.key, op.Value)
		case len(op.Path) == 2 && op.Path[0] == "indexes" && op.Kind == crdt.OpAssign && !op.Value.IsNull():
			change = recreateIndex(d.key, op.Path[1], op.Value)
		case alreadyRenamed(f.Schema(), d.key, op):
			continue
		default:
			return notRepeatedMessage, nil
		}
		err := f.SchemaUpdate(ctx, change)
		if code := CodeOf(err); err != nil && (code == "" || code == Conflict || isTransient(code)) {
			return "", err
		}
		if err != nil {
			return err.Error(), nil
		}
	}
	return "", nil
}

// splitSchemaKey splits the key of a schema document, NAME/GENERATION. The generation grows each time that the name is created,
// so that a dropped collection differs from a later one with its name.
func splitSchemaKey(key string) (name, generation string) {
	at := strings.LastIndexByte(key, '/')
	return key[:max(at, 0)], key[at+1:]
}

// currentName returns the name of the collection that a schema document describes. After a rename it differs from the name in the key.
func currentName(s *schema.Schema, key string) string {
	id, _ := schema.IdentityOf(schema.Replicated, key)
	return s.NameOf(id.Name, id.Generation)
}

// alreadyRenamed reports whether an operation renames a collection to the name that it has now.
func alreadyRenamed(s *schema.Schema, key string, op *crdt.Op) bool {
	return op.Path.Equal(value.Path{"extra", schema.ExtraMovedTo}) && op.Value.Str() == currentName(s, key)
}

// recreateCollection inserts the schema document again. It does nothing if the collection exists, and fails if the generation
// in key is not the next one for its name, or if doc declares constraints. Collections and streams can share a name.
func recreateCollection(key string, doc value.Value) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		id, _ := schema.IdentityOf(schema.Replicated, key)
		name := id.Name
		_, isStream := doc.At(value.Path{"extra", schema.ExtraStream})
		if c, exists := s.Collection(currentName(s, key)); exists {
			otherKind := isStream != (c.Stream != nil) || isStream && c.Local
			if !otherKind || c.Generation == id.Generation {
				return nil, nil
			}
		}
		if id.Generation != s.NextInRange(name, id.Generation) {
			return nil, failure(CollectionNotFound, "the collection was dropped since").in(name, "")
		}
		if err := checkNotReserved(s, name, ""); err != nil {
			return nil, err
		}
		extra, _ := doc.Get("extra")
		constraints, _ := extra.Get(schema.ExtraPromises)
		if constraints.Str() != "" || schema.HasEscrow(extra) {
			return nil, failure(BadArgument, "a collection with strong documents, invariants or bounded counters is not recreated automatically: create it again").in(name, "")
		}
		return []Write{NewWrite(Insert, schema.Replicated, key, doc)}, nil
	}
}

// recreateIndex adds an index to the schema document with the given key, unless the collection has an index of that name.
func recreateIndex(key, index string, declared value.Value) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		c, exists := s.Described(schema.Replicated, key)
		if !exists {
			name, _ := splitSchemaKey(key)
			return nil, failure(CollectionNotFound, "the collection does not exist").in(name, "")
		}
		if _, exists := c.IndexNamed(index); exists {
			return nil, nil
		}
		patch := value.Object(value.Member{Name: "indexes", Value: value.Object(value.Member{Name: index, Value: declared})})
		return []Write{NewWrite(Update, schema.Replicated, key, patch)}, nil
	}
}

// redeclareAll repeats the schema changes of an unreplicated transaction. At the first refusal it stops, and stores the transaction
// as conflict records, from which the user can see what was lost.
func (r *Recommit) redeclareAll(ctx context.Context, old *unsentTransaction) (RecommitOutcome, error) {
	for _, d := range old.schema {
		refusal, err := redeclare(ctx, r.Fabric, d)
		if err != nil {
			return RecommitSkipped, err
		}
		if refusal != "" {
			return RecommitRefused, r.storeAsConflicts(ctx, old, refusal)
		}
		if i := slices.IndexFunc(d.ops, isCreation); i >= 0 && r.OnRecreated != nil {
			options, _ := d.ops[i].Value.Get("extra")
			if err := r.OnRecreated(ctx, r.Fabric, currentName(r.Fabric.Schema(), d.key), options); err != nil {
				return RecommitSkipped, err
			}
		}
	}
	return RecommitDone, nil
}

func isCreation(op crdt.Op) bool { return len(op.Path) == 0 && op.Kind == crdt.OpInsert }

// schemaConflicts returns a conflict record for each operation of the transaction on the schema.
func (t *unsentTransaction) schemaConflicts() (out []ConflictRecord) {
	for _, d := range t.schema {
		name, _ := splitSchemaKey(d.key)
		for i := range d.ops {
			out = append(out, ConflictRecord{Collection: name, Path: d.ops[i].Path.String(),
				Lost: ConflictSide{Value: d.ops[i].Value, Present: d.ops[i].Kind != crdt.OpUnset, Stamp: t.stamp}})
		}
	}
	return out
}

func isSchemaChange(ch *codec.Change) bool {
	return ch.Kind == codec.Document && ch.Collection == schema.Replicated
}
