package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/rowfile"
)

// importFlags are the flags of the import command.
type importFlags struct {
	to, onError, maxExpanded                string
	resume, overwrite, edges, quiet, dryRun bool
	force                                   bool
	batch                                   int
	batchGiven                              bool // --batch was set explicitly
	files                                   fileFolderFlags
	readOptions                             rowfile.Options
	definition                              definitionFlags // for the optional file with the collection's settings and indexes
}

const importHelp = `Import a file (- for the standard input) into a collection, which is created if it is missing. Each row becomes a document.

The file may be CSV, TSV, JSON Lines, JSON, GeoJSON, an Excel workbook (.xlsx) or Parquet, also in .gz, .zst or .zip. The command
detects format, encoding, delimiter, decimal sign, header and column types, and prints them. Flags override what is detected.
--dry-run shows the columns, the first documents and all rows that cannot be read; it writes nothing and needs no location.

Bad rows are reported by line. With --on-error stop the import ends with exit code 1 after the request with the first; with
skip it goes on. After a stop or a break, FILE.selvedge-import records which rows are in: correct or remove the bad rows and
repeat the command with --resume.`

func (a *app) importCommand() *cobra.Command {
	var o importFlags
	c := a.withClientFlags(&cobra.Command{
		Use:   "import FILE --to COLLECTION",
		Short: "Read a file of rows into a collection",
		Long:  importHelp + importDefinitionHelp,
		Example: "  selvedge import places.jsonl --to places\n" +
			"  selvedge import customers.csv --dry-run\n" +
			"  selvedge import - --to places --format csv < places.csv\n" +
			"  selvedge import customers.csv --to customers --delimiter ';' --key id\n" +
			"  selvedge import orders.csv --to orders --types auto,phone=text\n" +
			"  selvedge import airports.dat --to airports --format csv --null '\\N' --escape '\\' --key id \\\n" +
			"      --columns id,name,city,country,iata,icao,latitude,longitude,altitude,offset,dst,zone,type,source\n" +
			"  selvedge import routes.dat --to routes --edges --format csv --null '\\N' --on-error skip --from-prefix airports/ --to-prefix airports/ \\\n" +
			"      --columns airline,airlineId,source,_from,destination,_to,codeshare,stops,equipment\n" +
			"  selvedge import big.csv --to rows --on-error skip --resume",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.parse(cmd, args[0]); err != nil {
				return err
			}
			if null, ok := cmd.Flag("null").Value.(*countedString); ok && null.count > 1 {
				fmt.Fprintf(a.err, "warning: only the last --null counts, %q; --null TEXT --types auto makes TEXT and the empty fields among numbers null\n", null.text)
			}
			if err := a.loadDefinition(args[0], &o); err != nil {
				return err
			}
			if o.dryRun {
				return adviseExpansion(a.previewImport(cmd.Context(), args[0], o))
			}
			return adviseExpansion(a.importFile(cmd.Context(), args[0], o))
		},
	})
	addReadingFlags(c)
	o.definition.bind(c)
	o.files.bind(c)
	f := c.Flags()
	f.StringVar(&o.to, "to", "", "collection (required, except with --dry-run)")
	f.BoolVar(&o.dryRun, "dry-run", false, "read the whole file and show a preview; write nothing")
	f.StringVar(&o.maxExpanded, "max-expanded", "", "maximum decompressed size of the file (default: 256GiB)")
	f.StringVar(&o.onError, "on-error", "stop", "stop or skip")
	f.BoolVar(&o.resume, "resume", false, "resume where an earlier import of the same file stopped")
	f.BoolVar(&o.force, "force", false, "with --resume, continue even if imported documents are missing, or unanswered rows may be stored twice")
	f.BoolVar(&o.overwrite, "overwrite", false, "replace documents whose key exists")
	f.BoolVar(&o.edges, "edges", false, "make an edge collection if the collection is missing")
	f.BoolVar(&o.quiet, "quiet", false, "print neither progress nor what was detected")
	f.IntVar(&o.batch, "batch", 1000, "rows per request; if not set, a long import grows its requests")
	return c
}

// adviseExpansion adds a hint about --max-expanded to the error for an input that decompresses beyond the limit.
func adviseExpansion(err error) error {
	var limit *rowfile.ExpansionError
	if errors.As(err, &limit) {
		return advise(err, "--max-expanded sets the limit")
	}
	return err
}

// countedString is a string flag that knows how often it was given.
type countedString struct {
	text  string
	count int
}

func (s *countedString) String() string { return s.text }
func (s *countedString) Type() string   { return "string" }

func (s *countedString) Set(text string) error {
	s.text, s.count = text, s.count+1
	return nil
}

// addReadingFlags adds a flag for each of rowfile.OptionNames.
func addReadingFlags(c *cobra.Command) {
	f := c.Flags()
	f.String("format", "", "csv, jsonl, json, xlsx or parquet")
	f.String("encoding", "", "utf-8, utf-16, utf-16le, utf-16be or windows-1252")
	f.String("delimiter", "", "character between CSV fields, or tab")
	f.String("decimal", "", "decimal separator of numbers: point or comma")
	f.String("date-format", "", "how dates are written, for example DD.MM.YYYY; they become ISO 8601 text")
	f.Int("skip-lines", 0, "lines above the header")
	f.StringSlice("columns", nil, "names of the columns of a file without a header; an empty name leaves its column out")
	f.StringSlice("types", nil, "types of columns: NAME=text, number, boolean, decimal-comma, date or mixed; auto gives each other column one type")
	f.String("key", "", "field whose value becomes the _key")
	f.Var(new(countedString), "null", "unquoted CSV text that means null, for example '\\N'; if repeated, only the last counts")
	f.String("escape", "", "CSV escape character, for example '\\'")
	f.String("from-prefix", "", "prefix for the _from values in CSV, for example airports/")
	f.String("to-prefix", "", "prefix for the _to values in CSV")
	f.String("sheet", "", "sheet of a workbook")
	f.String("member", "", "file in a zip archive")
}

// parse completes the flags, and refuses those that are invalid regardless of
// the file's content.
func (o *importFlags) parse(cmd *cobra.Command, file string) (err error) {
	o.batchGiven = cmd.Flags().Changed("batch")
	switch {
	case o.to == "" && !o.dryRun:
		return usagef("--to is missing: the collection to import into")
	case o.onError != "stop" && o.onError != "skip":
		return usagef("--on-error %q: want stop or skip", o.onError)
	case o.batch < 1 || o.batch > maxBatchRows:
		return usagef("--batch %d: want 1 to %d", o.batch, maxBatchRows)
	case o.resume && o.dryRun:
		return usagef("--dry-run reads the whole file: leave --resume out")
	case o.force && !o.resume:
		return usagef("--force belongs to --resume")
	case o.resume && file == "-":
		return usagef("--resume needs a file")
	}
	if err := o.files.check(); err != nil {
		return err
	}
	if o.files.folder == "" && file != "-" {
		o.files.folder = file + filesSuffix
	}
	o.readOptions, err = rowfile.ParseOptions(func(name string) (string, bool) {
		flag := cmd.Flags().Lookup(name)
		if flag == nil || !flag.Changed {
			return "", false
		}
		text := flag.Value.String()
		if flag.Value.Type() == "stringSlice" { // it prints as one record of CSV in brackets
			text = text[1 : len(text)-1]
		}
		return text, true
	})
	if err != nil {
		return usageError{err}
	}
	o.readOptions.Review = true // warn about suspicious rows
	if o.maxExpanded != "" {
		if o.readOptions.MaxExpanded, err = node.ParseSize(o.maxExpanded); err != nil || o.readOptions.MaxExpanded == 0 {
			return usagef("--max-expanded %q: want a size such as 512MiB or 100GiB", o.maxExpanded)
		}
	}
	format := o.readOptions.Format
	if format == "" {
		format = strings.ToLower(strings.TrimPrefix(filepath.Ext(file), "."))
	}
	if (o.readOptions.AutoTypes || len(o.readOptions.Types) > 0) && slices.Contains([]string{rowfile.JSON, rowfile.JSONL, "ndjson"}, format) {
		return usagef("--types applies only to csv: %s values are already typed", format)
	}
	return nil
}

// importSummary is the result of an import.
type importSummary struct {
	Imported int64            `json:"imported"`
	Skipped  int64            `json:"skipped"`
	Detected rowfile.Detected `json:"detected"`
	Warnings []string         `json:"warnings,omitempty"`
}

func (a *app) importFile(ctx context.Context, file string, o importFlags) error {
	// A collection with a placement is geo-partitioned, so its rows may go to other locations than the one at --url. Session consistency
	// (read your writes) makes those locations wait until the new collection has replicated to them.
	placed := o.definition.file != nil && o.definition.file.Collection.Properties["placement"] != nil
	sessionless := !placed
	c, err := a.connect(sessionless)
	if err != nil {
		return err
	}
	in, err := a.openInput(ctx, file)
	if err != nil {
		return fmt.Errorf("import: %w", err)
	}
	defer in.close()
	if o.resume && in.id == (fileIdentity{}) {
		return usagef("--resume needs a file that can be read again: %s is a pipe or a device", file)
	}
	// state tracks which rows are imported, for --resume.
	state, err := openImportState(file, in.id, o.resume, importTarget{c.URL(), c.FabricName(), o.to, a.flags.region})
	if err != nil {
		return err
	}
	if state.hint != "" {
		fmt.Fprintln(a.err, state.hint)
	}
	coll, err := c.Collection(ctx, o.to)
	missing := client.NumOf(err) == client.NumCollectionNotFound
	if err != nil && !missing {
		return fmt.Errorf("collection %s: %w", o.to, err)
	}
	var existing *client.Collection
	if !missing {
		existing, o.readOptions.Fields = &coll, fieldNames(ctx, c, &coll)
	}
	if err := state.checkImported(ctx, c, existing, &o, a.err); err != nil { // refuses to resume if imported rows were lost
		return err
	}
	// restore has the settings to declare from the collection's definition file, if any: most before the rows (early), the rest after them.
	restore, err := a.planRestore(ctx, c, &o, missing, state.resumed)
	if err != nil {
		return err
	}
	if restore != nil && restore.early.Properties["materialized"] != nil { // a materialized view computes its own rows
		return a.restoreMaterialized(ctx, restore)
	}
	source, err := state.openReader(in, o.readOptions)
	if err != nil {
		return err
	}
	defer func() { _ = source.Close() }() // it was only read
	if err := checkHeader(ctx, c, source); err != nil && !state.resumed {
		return err
	}
	report := a.beginReport(in, source, "imported", o.quiet)
	r := &importRun{client: c, flags: o, in: in, source: source, state: state, report: report, collectionMissing: missing, restore: restore,
		placement:       coll.Placement,
		timeSeries:      !missing && coll.Timeseries != nil,
		rejectsUserKeys: !missing && (coll.Timeseries != nil || !coll.KeyOptions.UserKeys) || missing && restore != nil && restore.rejectsUserKeys()}
	err = r.run(ctx)
	report.end(source)
	if err = a.finishRestore(ctx, restore, err); err == nil {
		a.checkRowCount(&o.definition, state.Rows)
	}
	summary := importSummary{state.Imported, state.Skipped, source.Detected(), source.Warnings()}
	if printErr := a.print(summary, func(w io.Writer) { fmt.Fprintf(w, "imported %d, skipped %d\n", summary.Imported, summary.Skipped) }); err == nil {
		err = printErr
	}
	return err
}

// beginReport prints how the input is read and starts showing progress.
func (a *app) beginReport(in *input, source *rowfile.Reader, verb string, quiet bool) *rowReport {
	if !quiet {
		fmt.Fprintf(a.err, "%s: %s\n", in.name, source.Detected())
	}
	report := &rowReport{file: in.name, out: a.err, counts: map[string]int{}}
	report.printWarnings(source)
	report.progress = progress.OfInput(a.err, verb, in.size(), &in.reader, quiet)
	return report
}

// checkHeader refuses a guessed header that leaves out possible rows, unless the edition only warns of that.
func checkHeader(ctx context.Context, c *client.Client, source *rowfile.Reader) error {
	doubt := source.CheckHeader()
	if doubt == nil {
		return nil
	}
	if refuses, err := hasDefault(ctx, c, edition.CSVHeader); refuses || err != nil {
		return cmp.Or(err, fmt.Errorf("nothing was imported: %w", doubt))
	}
	return nil
}
