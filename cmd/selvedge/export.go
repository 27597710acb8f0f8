package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/rowfile"
)

const formatParquet = "parquet"

// exportFlags are the flags of the export command. Besides the documents, it can write the collection's definition (type, indexes, schema and
// constraints) to a second file, from which an import recreates the collection.
type exportFlags struct {
	out, format, delimiter string
	definition             string // the path of the definitionFile to write, empty for none
	withDefinition, quiet  bool
	csv                    rowfile.CSVOptions
	files                  fileFolderFlags
	compress               bool // the file's name ends with .gz
	temporary              bool // the files are an intermediate step of a restore, so no hint names them
}

const escapeFormulasHelp = "A spreadsheet runs a text that begins with =, +, - or @ as a formula, even one from untrusted data.\n" +
	"--escape-formulas puts an apostrophe before such texts and column names in CSV, so that they stay text. Numbers such as -5 stay numbers."

const escapeFormulasUsage = "in CSV, put ' before texts that a spreadsheet would run as formulas"

func (a *app) exportCommand() *cobra.Command {
	var o exportFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "export COLLECTION",
		Short: "Write all documents of a collection to a file",
		Long: "Write all documents of a collection as of one moment, in the order of their keys, without _id and _rev. The name of the file\n" +
			"chooses the format: .jsonl, .json, .csv, .tsv or .parquet, with .gz appended for compression. The file has a temporary name until it is complete.\n\n" +
			"--with-definition also writes FILE.definition.json: the type of the collection, its indexes, CRDT types, schema and constraints.\n" +
			"selvedge import finds it there and restores the collection with all of them.\n\n" +
			"The files of the documents go to the folder FILE.files, where an import finds them.\n\n" +
			"CSV has a column for each field in any document, or only those in --columns. Text that looks like a number, a boolean or null has\n" +
			"quotes; objects and arrays are JSON. With the definition, which holds the column types, an import gives exactly the same documents.\n\n" +
			escapeFormulasHelp + "\nAn import with the definition removes the apostrophes.",
		Example: "  selvedge export places --out places.jsonl\n" +
			"  selvedge export places --out places.parquet\n" +
			"  selvedge export places --out places.csv.gz --with-definition\n" +
			"  selvedge export airports --columns id,name,iata --null '\\N' --escape-formulas --out airports.csv",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.check(); err != nil {
				return err
			}
			if o.csv.Null != "" && o.format != rowfile.CSV {
				fmt.Fprintf(a.err, "warning: --null has no effect on %s: remove it, or give --format csv\n", o.format)
			}
			c, err := a.connect(false)
			if err != nil {
				return err
			}
			if err := a.export(cmd.Context(), c, args[0], &o); err != nil {
				if cmd.Context().Err() != nil {
					err = errInterrupted
				}
				return fmt.Errorf("export %s: %w", args[0], err)
			}
			return nil
		},
	})
	o.files.bind(c)
	f := c.Flags()
	f.StringVar(&o.out, "out", "-", "file to write, - for the standard output")
	f.StringVar(&o.format, "format", "", "jsonl, json, csv or parquet (default: by the file's extension, otherwise jsonl)")
	f.StringSliceVar(&o.csv.Columns, "columns", nil, "fields to write to CSV, in this order (default: all)")
	f.StringVar(&o.delimiter, "delimiter", "", "character between CSV fields, or tab (default: a comma, or a tab for .tsv without --format)")
	f.StringVar(&o.csv.Null, "null", "", "text for null in CSV")
	f.BoolVar(&o.csv.EscapeFormulas, "escape-formulas", false, escapeFormulasUsage)
	f.BoolVar(&o.withDefinition, "with-definition", false, "write the definition of the collection to FILE.definition.json")
	f.StringVar(&o.definition, "definition", "", "write the definition to this file instead")
	f.BoolVar(&o.quiet, "quiet", false, "no progress and no notes")
	return c
}

// check validates the flags, and derives the settings that the file name
// implies.
func (o *exportFlags) check() error {
	if err := cmp.Or(o.chooseFormat(), o.files.check()); err != nil {
		return err
	}
	if o.format != rowfile.CSV && (len(o.csv.Columns) > 0 || o.delimiter != "" || o.csv.EscapeFormulas) {
		return usagef("--columns, --delimiter and --escape-formulas apply only to --format csv, not to %s", o.format)
	}
	options, err := rowfile.ParseOptions(func(name string) (string, bool) { return o.delimiter, name == "delimiter" })
	if err == nil && o.format == rowfile.CSV {
		o.csv.Delimiter = options.Delimiter
		err = o.csv.Check()
	}
	if err != nil {
		return usagef("%w", err)
	}
	if o.withDefinition && o.definition == "" {
		if !o.isFileOutput() {
			return usagef("--with-definition writes beside a file: give --out FILE, or name the definition with --definition FILE")
		}
		o.definition = o.out + definitionSuffix
	}
	if o.definition == "-" || o.definition != "" && filepath.Clean(o.definition) == filepath.Clean(o.out) {
		return usagef("--definition %s: want a file of its own", o.definition)
	}
	return nil
}

func (o *exportFlags) isFileOutput() bool { return o.out != "" && o.out != "-" }

func (o *exportFlags) chooseFormat() error {
	var name string
	name, o.compress = strings.CutSuffix(strings.ToLower(o.out), ".gz")
	extension := strings.TrimPrefix(filepath.Ext(name), ".")
	if o.format == "" {
		switch extension {
		case rowfile.CSV, rowfile.JSON, formatParquet:
			o.format = extension
		case "tsv":
			o.format, o.delimiter = rowfile.CSV, cmp.Or(o.delimiter, "tab")
		case "xlsx", "xls", "ods", "zip":
			return usagef("export does not write .%s files: name the file .csv, which spreadsheets open, or .jsonl, .json or .parquet; append .gz to compress it", extension)
		default:
			o.format = rowfile.JSONL
		}
	}
	switch o.format {
	case rowfile.JSONL, rowfile.JSON, rowfile.CSV, formatParquet:
		return nil
	}
	return usagef("--format %q: want jsonl, json, csv or parquet", o.format)
}

// export begins again if a file has changed since its document was read, unless the documents have gone to a pipe.
func (a *app) export(ctx context.Context, c *client.Client, collection string, o *exportFlags) error {
	for attempt := 1; ; attempt++ {
		err := a.exportOnce(ctx, c, collection, o)
		stat, statErr := os.Stat(o.out)
		if !errors.Is(err, client.ErrFileChanged) || attempt == maxExportAttempts || !o.isFileOutput() || statErr == nil && !stat.Mode().IsRegular() {
			return err
		}
		fmt.Fprintln(a.err, "files have changed: exporting the documents again")
	}
}

func (a *app) exportOnce(ctx context.Context, c *client.Client, collection string, o *exportFlags) error {
	if o.format == formatParquet && !o.isFileOutput() && a.screen != nil { // screen is set if the standard output is a terminal
		return usagef("Parquet is not text: give --out FILE, or redirect the output")
	}
	total, err := c.Count(ctx, collection)
	if err != nil {
		return err
	}
	definitions := a.definitionTargets(o)
	d := &definitionFile{Version: definitionVersion}
	if len(definitions) > 0 {
		if d.Collection, err = c.Definition(ctx, collection); err == nil {
			err = d.addSearch(ctx, c.InRegion(""), a.err)
		}
		if err != nil {
			return fmt.Errorf("definition: %w", err)
		}
	}
	var files []*outputFile
	for _, name := range append(definitions, o.out) {
		file, err := a.createOutput(name)
		if err != nil {
			return err
		}
		defer file.discard()
		files = append(files, file)
	}
	folder, err := a.newFileExport(o, len(definitions) > 0)
	if err != nil {
		return err
	}
	defer folder.close()
	bar := progress.OfRows(a.err, "exported", total, o.quiet || !o.isFileOutput() && progress.IsTerminal(a.out))
	source := &exportSource{client: c, collection: collection, bar: bar, files: folder}
	d.CSV, err = o.write(ctx, files[len(definitions)], source, len(definitions) > 0)
	bar.Close()
	for _, warning := range source.warnings {
		fmt.Fprintf(a.err, "warning: %s\n", warning)
	}
	if err == nil {
		err = folder.download(ctx, c, collection)
	}
	if err != nil {
		return err
	}
	d.Documents = source.count
	if err := publishExport(ctx, files, d); err != nil {
		return err
	}
	fmt.Fprintf(a.err, "exported %d\n", source.count)
	if !o.quiet && !o.temporary {
		a.printDefinitionHint(ctx, c, collection, o)
	}
	return folder.finish()
}

// definitionTargets returns the files to which the definition is written. They include one that an earlier export left next to the output,
// because an import would apply it to the new file.
func (a *app) definitionTargets(o *exportFlags) (names []string) {
	sidecar := o.out + definitionSuffix
	if _, err := os.Stat(sidecar); err == nil && o.isFileOutput() && filepath.Clean(sidecar) != filepath.Clean(o.definition) {
		fmt.Fprintf(a.err, "also overwriting %s, the definition file of this output\n", sidecar)
		if o.definition == "" {
			o.definition = sidecar
		} else {
			names = append(names, sidecar)
		}
	}
	if o.definition != "" {
		names = append(names, o.definition)
	}
	return names
}

// publishExport renames the files once all are complete. The documents come last, so that they never exist without their definition.
func publishExport(ctx context.Context, files []*outputFile, d *definitionFile) error {
	for i, file := range files {
		if i < len(files)-1 {
			if err := d.write(file); err != nil {
				return fmt.Errorf("definition: %w", err)
			}
		}
		if err := file.finish(); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	for _, file := range files {
		if err := file.publish(); err != nil {
			return err
		}
	}
	return nil
}

// printDefinitionHint prints where the definition is, or what a restore without it would lack.
func (a *app) printDefinitionHint(ctx context.Context, c *client.Client, collection string, o *exportFlags) {
	if o.definition != "" {
		fmt.Fprintf(a.err, "the definition is in %s\n", o.definition)
		return
	}
	d, err := c.Definition(ctx, collection)
	if err != nil {
		return // the export is complete, and this caller could not export the definition either
	}
	option := "--definition FILE"
	if o.isFileOutput() {
		option = "--with-definition"
	}
	if list := listDeclarations(&d); list != "" {
		fmt.Fprintf(a.err, "the export lacks what %s declares: %s; %s keeps it for an import\n", collection, list, option)
	}
}

// exportSource streams the documents of a collection, counts them and updates the progress bar.
type exportSource struct {
	client     *client.Client
	collection string
	bar        *progress.Progress
	files      *fileExport
	count      int64
	warnings   []string
}

// progressStep is the number of documents between two updates of the progress.
const progressStep = 256

func (s *exportSource) forEach(ctx context.Context, write func(document []byte) error) error {
	warnings, err := s.client.ExportWithWarnings(ctx, s.collection, 0, func(document json.RawMessage) error {
		if s.count++; s.count%progressStep == 0 {
			s.bar.Rows(progressStep)
		}
		return write(s.files.add(document))
	})
	s.bar.Rows(s.count % progressStep)
	s.warnings = append(s.warnings, warnings...)
	return err
}

// write writes the documents. After an error it omits the format's trailer, so
// that the reader of a pipe notices the truncation. With lossless, CSV also yields the layout that an import needs to restore the exact values.
func (o *exportFlags) write(ctx context.Context, out io.Writer, source *exportSource, lossless bool) (layout *rowfile.Layout, err error) {
	var compressor *gzip.Writer
	if o.compress {
		compressor = gzip.NewWriter(out)
		out = compressor
	}
	switch o.format {
	case rowfile.CSV:
		layout, err = o.writeCSV(ctx, out, source, lossless)
	case formatParquet:
		err = o.writeParquet(ctx, out, source)
	default:
		w := newLineWriter(out, o.format == rowfile.JSON)
		if err = source.forEach(ctx, w.row); err == nil {
			err = w.end()
		}
	}
	if err == nil && compressor != nil {
		err = compressor.Close()
	}
	return layout, err
}

// tempDir returns the folder of the output file, because the system's temporary folder may be in memory.
// It returns "", the system's folder, for a pipe or a device: createOutput makes no .unfinished file for those.
func (o *exportFlags) tempDir() string {
	if _, err := os.Stat(o.out + ".unfinished"); err != nil || !o.isFileOutput() {
		return ""
	}
	return filepath.Dir(o.out)
}

func (o *exportFlags) writeParquet(ctx context.Context, out io.Writer, source *exportSource) error {
	w, err := rowfile.NewParquetWriter(out, rowfile.ParquetOptions{TempDir: o.tempDir()})
	if err != nil {
		return err
	}
	defer func() { _ = w.Abort() }()
	if err := source.forEach(ctx, w.Write); err != nil {
		return err
	}
	return w.Close()
}

// writeCSV spools the documents if the header or the column types depend on all of them.
func (o *exportFlags) writeCSV(ctx context.Context, out io.Writer, source *exportSource, lossless bool) (*rowfile.Layout, error) {
	options := o.csv
	if len(options.Columns) > 0 && !lossless {
		w, err := rowfile.NewCSVWriter(out, options)
		if err != nil {
			return nil, err
		}
		if err := source.forEach(ctx, w.Write); err != nil {
			return nil, err
		}
		return nil, w.Close()
	}
	spool := &rowfile.Spool{Survey: rowfile.Survey{Only: options.Columns}, TempDir: o.tempDir()} // the Survey collects the column names and types
	defer func() { _ = spool.Close() }()
	if err := source.forEach(ctx, spool.Add); err != nil {
		return nil, err
	}
	if options.Columns = spool.Survey.Names(); len(options.Columns) == 0 { // the collection is empty
		options.Columns = []string{"_key"}
	}
	if lossless {
		options.Lossless = &spool.Survey
	}
	w, err := rowfile.NewCSVWriter(out, options)
	if err != nil {
		return nil, err
	}
	return w.Layout(), spool.WriteAll(ctx, w)
}
