package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

const importDefinitionHelp = `

If FILE.definition.json lies beside the file, as selvedge export --with-definition writes it, the import takes the column types from it and
restores the collection with its indexes, CRDT types, schema and constraints. It writes nothing if a collection with documents differs from it.`

// definitionFlags are the import flags for FILE.definition.json, in which an export describes the collection that its rows came from.
type definitionFlags struct {
	name               string
	disabled, rowsOnly bool
	// An increase-only field can be frozen (sealed), like the highest bid of a closed auction. An export loses that, so the import warns.
	// withSeals suppresses the warning: a restore from a backup sets it, and freezes the fields again itself.
	withSeals bool
	file      *definitionFile // nil if there is none
}

func (d *definitionFlags) bind(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&d.name, "definition", "", "definition that selvedge export wrote (default: FILE.definition.json, if it exists)")
	f.BoolVar(&d.disabled, "no-definition", false, "disregard FILE.definition.json")
	f.BoolVar(&d.rowsOnly, "rows-only", false, "take only the column types from the definition, and declare nothing")
}

// loadDefinition reads the definition of an input, if it has one, and gives the reader its column types.
func (a *app) loadDefinition(input string, o *importFlags) (err error) {
	d := &o.definition
	if d.disabled && (d.name != "" || d.rowsOnly) {
		return usagef("--no-definition contradicts --definition and --rows-only")
	}
	if d.name == "" && !d.disabled && input != "-" {
		if _, err := os.Stat(input + definitionSuffix); err == nil || errors.Is(err, fs.ErrPermission) {
			d.name = input + definitionSuffix
		}
	}
	if d.name == "" {
		if d.rowsOnly {
			return usagef("--rows-only needs a definition, and none was found next to the input: give --definition FILE")
		}
		return nil
	}
	if d.file, err = readDefinitionFile(d.name); err != nil {
		return advise(fmt.Errorf("definition %s: %w", d.name, err), "correct it, or import without it: --no-definition")
	}
	if o.edges && !d.rowsOnly && !isEdgeCollection(&d.file.Collection) {
		return usagef("--edges contradicts %s, which defines a collection of documents", d.name)
	}
	o.readOptions.Layout = d.file.CSV
	switch list := cmp.Or(listDeclarations(&d.file.Collection), "a plain collection"); {
	case d.rowsOnly:
		fmt.Fprintf(a.err, "%s: not restored, because of --rows-only: %s\n", d.name, list)
	case o.dryRun:
		fmt.Fprintf(a.err, "%s: an import restores %s; a dry run checks neither the rows nor an existing collection against that\n", d.name, list)
	case !o.quiet:
		fmt.Fprintf(a.err, "%s declares %s\n", d.name, list)
	}
	return nil
}

// isEdgeCollection compares the raw JSON of the type with client.EdgeCollection, which is 3.
func isEdgeCollection(d *client.Definition) bool { return string(d.Properties["type"]) == "3" }

// checkRowCount warns if the input is not the whole export, as happens after a
// broken pipe or an interrupted copy.
func (a *app) checkRowCount(d *definitionFlags, rows int64) {
	if d.file != nil && d.file.Documents != rows {
		fmt.Fprintf(a.err, "warning: the input has %d rows, and the export that wrote %s had %d\n", rows, d.name, d.file.Documents)
	}
}
