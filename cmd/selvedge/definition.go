package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/textinput"
	"github.com/selvedge-db/selvedge/rowfile"
)

const (
	definitionVersion = 1
	// definitionSuffix is appended to the name of an export to name its
	// definition file.
	definitionSuffix   = ".definition.json"
	maxDefinitionBytes = 16 << 20
)

// definitionFile is the file that `selvedge export --with-definition` writes beside the exported documents, so that an import can
// recreate their collection. It has the collection's properties and indexes, and the layout of a CSV file.
type definitionFile struct {
	Version    int               `json:"version"`
	Collection client.Definition `json:"collection"`
	Analyzers  []client.Analyzer `json:"analyzers,omitempty"`
	Views      []client.View     `json:"views,omitempty"` // each with only the link to this collection
	Documents  int64             `json:"documents"`       // how many the export wrote
	CSV        *rowfile.Layout   `json:"csv,omitempty"`
}

func (d *definitionFile) write(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(d)
}

// readDefinitionFile refuses unknown JSON fields, because a misspelt one would silently omit a declaration.
func readDefinitionFile(name string) (*definitionFile, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.LimitReader(textinput.NewReader(file), maxDefinitionBytes))
	if err != nil {
		return nil, err
	}
	if !json.Valid(text) {
		return nil, rowfile.Problem(text)
	}
	var head struct{ Version int }
	if json.Unmarshal(text, &head) != nil || head.Version < 1 {
		return nil, errors.New(`it has no "version": want a file that selvedge export --with-definition wrote`)
	}
	if head.Version > definitionVersion {
		return nil, fmt.Errorf("it has version %d, and this program reads version %d: use a newer selvedge", head.Version, definitionVersion)
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	d := &definitionFile{}
	if err := decoder.Decode(d); err != nil {
		return nil, err
	}
	return d, d.check()
}

func (d *definitionFile) check() error {
	if d.Collection.Properties == nil {
		return errors.New(`it has no "collection" with "properties"`)
	}
	for name := range d.Collection.Properties {
		if known := client.DefinitionProperties(); !slices.Contains(known, name) {
			return fmt.Errorf("collections have no property %q%s", name, didYouMean(name, known))
		}
	}
	if _, err := invariantsOf(&d.Collection); err != nil {
		return err
	}
	if d.CSV != nil {
		return d.CSV.Check()
	}
	return nil
}

// invariantsOf decodes the constraints of a collection, which the API calls invariants: unique keys, checks, foreign keys
// (references) and increase-only fields.
func invariantsOf(d *client.Definition) (invariants client.Invariants, err error) {
	if text := d.Properties["invariants"]; text != nil {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&invariants); err != nil {
			return invariants, fmt.Errorf("invariants: %w", err)
		}
	}
	return invariants, nil
}

// declarationsOf returns the properties, constraints and indexes of a definition as canonical JSON, keyed by a label such as "unique(slug)".
func declarationsOf(d *client.Definition) map[string]string {
	all := map[string]string{}
	for name, v := range d.Properties {
		if name != "crdt" && name != "invariants" {
			all[name] = canonicalJSON(v)
		}
	}
	var crdt map[string]json.RawMessage
	if json.Unmarshal(d.Properties["crdt"], &crdt) == nil {
		for path, v := range crdt {
			all["crdt("+path+")"] = canonicalJSON(v)
		}
	}
	invariants, _ := invariantsOf(d) // d comes from a server, or definitionFile.check has validated it
	for _, fields := range invariants.Unique {
		all["unique("+strings.Join(fields, ",")+")"] = ""
	}
	if invariants.AcrossRegions {
		all["invariants.acrossRegions"] = ""
	}
	for _, text := range invariants.Check {
		all["check("+text+")"] = ""
	}
	for _, field := range invariants.Increasing {
		all["increasing("+field+")"] = ""
	}
	for field, reference := range invariants.Reference {
		all["reference("+field+")"] = canonicalJSON(reference)
	}
	for _, x := range d.Indexes {
		x.Name = ""
		all[indexLabel(x)] = canonicalJSON(x)
	}
	if d.KeyValue != nil {
		all["keyValue"] = canonicalJSON(d.KeyValue)
	}
	if d.Metadata != nil {
		all["metadata"] = canonicalJSON(d.Metadata)
	}
	return all
}

func indexLabel(x client.Index) string {
	label := x.Type + " index(" + strings.Join(x.Fields, ",") + ")"
	if x.Sparse && x.Type != "ttl" && x.Type != "geo" && x.Type != "fulltext" && x.Options == nil {
		label = "sparse " + label
	}
	if x.Unique {
		label = "unique " + label
	}
	return label
}

// canonicalJSON encodes v with sorted object keys and no white space. Its argument is valid JSON or a struct that always marshals.
func canonicalJSON(v any) string {
	text, _ := json.Marshal(v)
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var generic any
	_ = decoder.Decode(&generic)
	text, _ = json.Marshal(generic)
	return string(text)
}

// listDeclarations names what a definition declares beyond a plain collection of documents; it is empty if that is nothing.
func listDeclarations(d *client.Definition) string {
	all := declarationsOf(d)
	if isEdgeCollection(d) {
		all["edges"] = ""
	}
	delete(all, "type")
	return strings.Join(plain(slices.Sorted(maps.Keys(all))), ", ") // plain replaces control characters
}

// hasKeys reports whether the exported rows have a _key.
func (d *definitionFile) hasKeys() bool {
	return d.Documents > 0 && (d.CSV == nil || slices.ContainsFunc(d.CSV.Columns, func(c rowfile.LayoutColumn) bool { return c.Name == "_key" }))
}
