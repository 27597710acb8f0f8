package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/client"
)

// collectionRestore recreates a collection's settings during an import, from the definition file that was exported with its rows.
// It declares indexes, schema and constraints (called promises or invariants) first, so that they check each row.
// Declarations that would refuse rows of a valid export come after the rows. Every step can be repeated after an interruption.
type collectionRestore struct {
	client      *client.Client
	file        string            // the name of the definition file
	early       client.Definition // what is declared before the rows
	late        client.Definition // what is declared after them
	needsCreate bool              // the collection is missing
	needsExtend bool              // the collection lacks some declarations of early
	needsSearch bool              // the collection is missing or empty, so it gets the analyzers and views of source
	fileLimits  json.RawMessage   // the property files of the existing collection
	source      *definitionFile
	warnings    io.Writer
}

// planRestore decides what to declare, and reports a conflict before anything is written. It returns nil if the import declares nothing.
func (a *app) planRestore(ctx context.Context, c *client.Client, o *importFlags, collectionMissing, resumed bool) (*collectionRestore, error) {
	d := &o.definition
	if d.file == nil || d.rowsOnly {
		return nil, nil
	}
	// The client may be limited to the rows of one region (geo-partition). InRegion("") lifts that, because all regions share the definition.
	r := &collectionRestore{client: c.InRegion(""), file: d.name, needsCreate: collectionMissing, needsExtend: collectionMissing,
		needsSearch: collectionMissing, source: d.file, warnings: a.err}
	want := a.adaptDefinition(d.file, o.to, d.withSeals)
	r.early, r.late = splitDefinition(want)
	if !collectionMissing {
		if err := r.checkExisting(ctx, &want, resumed); err != nil {
			return nil, err
		}
	}
	if r.needsExtend {
		if err := r.checkReferences(ctx); err != nil {
			return nil, err
		}
	}
	if string(r.fileLimits) == anyFiles || r.fileLimits == nil && r.needsExtend && want.Properties["schema"] != nil && o.files.hasFolder() {
		r.admitFiles(want.Properties["files"])
	}
	return r, nil
}

// anyFiles is the property files during a restore. It limits nothing, and lets a collection with a closed schema take uploads.
const anyFiles = `{"maxSize":9007199254740991}`

// admitFiles declares anyFiles before the rows, and the final limits, which may be nil, after them.
func (r *collectionRestore) admitFiles(final json.RawMessage) {
	late := map[string]json.RawMessage{"files": final}
	maps.Copy(late, r.late.Properties)
	r.early.Properties["files"], r.late.Properties = json.RawMessage(anyFiles), late
}

// adaptDefinition returns the definition for the target collection, and warns about the parts that cannot be restored.
// For example, a field that may only increase can be frozen ("sealed") at its final value, and an export does not record that.
// withSeals says that the caller seals such fields again, so that no warning is needed.
func (a *app) adaptDefinition(file *definitionFile, target string, withSeals bool) client.Definition {
	d := file.Collection
	d.Name, d.Properties = target, maps.Clone(d.Properties)
	if !strings.HasPrefix(target, "_") {
		delete(d.Properties, "isSystem")
	}
	invariants, _ := invariantsOf(&d) // readDefinitionFile has checked them
	for field, reference := range invariants.Reference {
		if reference.Collection == file.Collection.Name {
			reference.Collection = target
			invariants.Reference[field] = reference
		}
	}
	setInvariants(&d, invariants)
	if len(invariants.Increasing) > 0 && !withSeals {
		fmt.Fprintf(a.err, "warning: an export has no seals: reseal the values of %s that were sealed\n", plain([]string{strings.Join(invariants.Increasing, ", ")})[0])
	}
	var keys map[string]json.RawMessage
	if json.Unmarshal(d.Properties["keyOptions"], &keys) == nil && string(keys["allowUserKeys"]) == "false" && file.hasKeys() {
		fmt.Fprintln(a.err, "warning: keyOptions.allowUserKeys false is not restored, because such a collection refuses the keys of the exported documents")
		keys["allowUserKeys"] = json.RawMessage("true")
		d.Properties["keyOptions"] = json.RawMessage(canonicalJSON(keys))
		if len(keys) == 2 && string(keys["type"]) == `"traditional"` { // these are the defaults
			delete(d.Properties, "keyOptions")
		}
	}
	return d
}

func setInvariants(d *client.Definition, invariants client.Invariants) {
	if d.Properties["invariants"] = json.RawMessage(canonicalJSON(invariants)); string(d.Properties["invariants"]) == "{}" {
		delete(d.Properties, "invariants")
	}
}

// splitDefinition separates the declarations to make before the rows (early) from those to make after them (late).
// Self-references are late, because their targets may come later in the file. So is a schema whose level tolerates existing
// invalid documents, and so are the limits of files.
func splitDefinition(d client.Definition) (early, late client.Definition) {
	early, late = d, client.Definition{Name: d.Name, Properties: map[string]json.RawMessage{}}
	early.Properties = maps.Clone(d.Properties)
	invariants, _ := invariantsOf(&d) // readDefinitionFile has checked them
	selfReferences := maps.Clone(invariants.Reference)
	maps.DeleteFunc(selfReferences, func(_ string, r client.Reference) bool { return r.Collection != d.Name })
	maps.DeleteFunc(invariants.Reference, func(_ string, r client.Reference) bool { return r.Collection == d.Name })
	setInvariants(&early, invariants)
	setInvariants(&late, client.Invariants{Reference: selfReferences})
	var schema struct{ Level string }
	if json.Unmarshal(d.Properties["schema"], &schema) == nil && (schema.Level == "new" || schema.Level == "moderate") {
		late.Properties["schema"] = d.Properties["schema"]
		delete(early.Properties, "schema")
	}
	if limits := d.Properties["files"]; limits != nil {
		late.Properties["files"] = limits
		delete(early.Properties, "files")
	}
	return early, late
}

// fixedAtCreation are the properties that can be set only when a collection is created.
var fixedAtCreation = []string{"type", "isLocal", "isSystem", "keyOptions", "timeseries", "materialized", "acrossRegions", "keyValue", "placement"}

// checkExisting accepts a collection that already matches the definition, or an empty one that can be extended to match. It
// never changes a collection with documents, because a declaration could remove them or make existing programs fail.
func (r *collectionRestore) checkExisting(ctx context.Context, want *client.Definition, resumed bool) error {
	name := want.Name
	existing, err := r.client.Definition(ctx, name)
	if err != nil {
		return advise(fmt.Errorf("compare collection %s with %s: %w", name, r.file, err), "--rows-only imports without the comparison")
	}
	count, err := r.client.Count(ctx, name)
	if regionUnavailable(err) {
		count, err = 1, nil // an unavailable region may have documents
	}
	if err != nil {
		return fmt.Errorf("collection %s: %w", name, err)
	}
	if r.fileLimits = existing.Properties["files"]; string(r.fileLimits) == anyFiles { // an interrupted restore has left it
		delete(existing.Properties, "files")
	}
	actual, wanted, late := declarationsOf(&existing), declarationsOf(want), declarationsOf(&r.late)
	var differences []string
	lacksLate := false
	for _, label := range slices.Sorted(maps.Keys(wanted)) {
		details, found := actual[label]
		_, isLate := late[label]
		switch {
		case found && details == wanted[label]:
		case found:
			differences = append(differences, fmt.Sprintf("%s is %s, not %s", label, short(details, 200), short(wanted[label], 200)))
		case isLate && (resumed || count == 0):
			lacksLate = true
		case count == 0 && !slices.Contains(fixedAtCreation, label):
			r.needsExtend = true
		default:
			differences = append(differences, "it lacks "+label)
		}
	}
	if len(differences) > 0 {
		return advise(fmt.Errorf("collection %s differs from %s, so nothing was imported: %s", name, r.file, strings.Join(plain(differences), "; ")),
			"import into a new collection, change this one to match, or import only the rows with --rows-only")
	}
	r.needsSearch = count == 0
	if !lacksLate {
		r.late.Properties = nil
	}
	return nil
}

// checkReferences verifies that the target collection of each foreign key exists.
func (r *collectionRestore) checkReferences(ctx context.Context) error {
	invariants, _ := invariantsOf(&r.early) // readDefinitionFile has checked them
	for _, field := range slices.Sorted(maps.Keys(invariants.Reference)) {
		target := invariants.Reference[field].Collection
		_, err := r.client.Collection(ctx, target)
		if client.NumOf(err) == client.NumCollectionNotFound {
			return advise(fmt.Errorf("%s: %q refers to collection %q, which does not exist, so nothing was imported", r.file, field, target),
				"import that collection first; if the two refer to each other, remove one reference from its definition and add it last with selvedge collection promise add")
		}
		if err != nil {
			return fmt.Errorf("%s: collection %q, to which %q refers: %w", r.file, target, field, err)
		}
	}
	return nil
}

// rejectsUserKeys reports whether the restored collection refuses keys from the import.
func (r *collectionRestore) rejectsUserKeys() bool {
	keys := client.KeyOptions{UserKeys: true}
	_ = json.Unmarshal(r.early.Properties["keyOptions"], &keys) // the defaults stay if there are none
	return r.early.Properties["timeseries"] != nil || !keys.UserKeys
}

// prepareCollection creates or extends the collection. It does nothing when it is called again.
func (r *collectionRestore) prepareCollection(ctx context.Context) error {
	if r.needsSearch {
		if err := r.source.restoreAnalyzers(ctx, r.client); err != nil {
			return r.wrapError(err)
		}
	}
	rest := r.early
	if r.needsCreate {
		if err := r.client.CreateFromDefinition(ctx, r.early); err != nil {
			return r.wrapError(err)
		}
		// Creation has set all properties, except for a key-value collection.
		if r.needsCreate = false; rest.KeyValue == nil {
			rest.Properties = nil
		}
	}
	if r.needsExtend {
		if err := r.declare(ctx, &rest); err != nil {
			return r.wrapError(err)
		}
		r.needsExtend = false
	}
	if r.needsSearch && !strings.Contains(r.early.Name, stagedInfix) { // a staged collection is linked when it is published
		r.source.restoreViews(ctx, r.client, r.early.Name, r.warnings)
	}
	r.needsSearch = false
	return nil
}

func (r *collectionRestore) wrapError(err error) error {
	err = fmt.Errorf("restore collection %s from %s: %w", r.early.Name, r.file, err)
	if client.NumOf(err) == client.NumForbidden {
		return advise(err, "no row was written; an administrator of the collection can restore it, and --rows-only imports into an existing one as it is")
	}
	return advise(err, "no row was written; remove the cause and repeat the command")
}

// declare adds the properties, indexes and metadata of d to the collection, and keeps its other declarations.
func (r *collectionRestore) declare(ctx context.Context, d *client.Definition) error {
	change := map[string]any{}
	for name, v := range d.Properties {
		if !slices.Contains(fixedAtCreation, name) {
			change[name] = v
		}
	}
	if change["schema"] != nil {
		change["restoreSchema"] = true
	}
	if change["invariants"] != nil {
		existing, err := r.client.Properties(ctx, d.Name)
		if err != nil {
			return err
		}
		added, _ := invariantsOf(d) // readDefinitionFile has checked them
		// The server replaces all constraints of each kind that a change names, so withPromises repeats the existing ones.
		maps.Copy(change, withPromises(&existing, &client.CollectionSpec{Invariants: &added}))
	}
	if len(change) > 0 {
		if _, err := r.client.SetProperties(ctx, d.Name, change); err != nil {
			return err
		}
	}
	for _, index := range d.Indexes {
		if _, err := r.client.CreateIndex(ctx, d.Name, index); err != nil {
			return fmt.Errorf("%s: %w", indexLabel(index), err)
		}
	}
	if d.Metadata != nil {
		return r.client.SetMetadata(ctx, d.Name, d.Metadata)
	}
	return nil
}

// finishRestore adds the deferred declarations (r.late) after a successful import. After a failed one it warns that they are missing.
func (a *app) finishRestore(ctx context.Context, r *collectionRestore, importErr error) error {
	if r == nil || r.needsExtend { // nothing was declared or written
		return importErr
	}
	name, late := r.early.Name, listDeclarations(&r.late)
	if importErr != nil {
		if late != "" {
			fmt.Fprintf(a.err, "warning: %s lacks %s until the import is complete\n", name, late)
		}
		return importErr
	}
	if err := r.declare(ctx, &r.late); err != nil {
		return advise(fmt.Errorf("the rows are imported, but %s lacks %s: %w", name, late, err), "remove the cause, then add the missing declarations from %s", r.file)
	}
	restored, err := r.client.Properties(ctx, name)
	if err != nil {
		return fmt.Errorf("the rows are imported, but the state of the promises of %s is unknown: %w", name, err)
	}
	for _, p := range restored.Promises {
		if p.State != "active" {
			fmt.Fprintf(a.err, "warning: %s is %s; selvedge collection promise list %s shows when it is active\n", plain([]string{p.Name})[0], promiseState(&p), name)
		}
	}
	return nil
}

// restoreMaterialized creates a materialized query in place of an import, because only the query can write its rows.
func (a *app) restoreMaterialized(ctx context.Context, r *collectionRestore) error {
	if err := r.prepareCollection(ctx); err != nil {
		return err
	}
	note := r.early.Name + " is a materialized query and computes its rows itself; --rows-only imports those of the file into an ordinary collection"
	return a.print(importSummary{Warnings: []string{note}}, func(w io.Writer) { fmt.Fprintln(w, note) })
}
