package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

func (a *app) collectionCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "collection",
		Short:   "List, show, create, copy, empty and drop collections",
		Example: "  selvedge collection list\n  selvedge collection create articles --crdt views=counter,tags=set\n  selvedge collection drop articles",
		Args:    cobra.NoArgs,
		RunE:    help,
	}
	c.AddCommand(a.collectionListCommand(), a.collectionShowCommand(), a.collectionCreateCommand(), a.collectionEventsCommand(), a.collectionPromiseCommand(),
		collectionCopyCommand(a), collectionPlaceCommand(a), collectionReadOnlyCommand(a), a.collectionTruncateCommand(), a.collectionDropCommand())
	return c
}

func (a *app) collectionListCommand() *cobra.Command {
	var system bool
	c := a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the collections of a fabric",
		Example: "  selvedge collection list\n  selvedge collection list --system --fabric shop --output json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Collections(cmd.Context(), system)
			if err != nil {
				return fmt.Errorf("collections: %w", err)
			}
			slices.SortFunc(list, func(x, y client.Collection) int { return strings.Compare(x.Name, y.Name) })
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"COLLECTION", "TYPE", "LOCAL"}}
				for _, l := range list {
					t.add(l.Name, holds(&l), yesNo(l.Local))
				}
				t.print(w)
			})
		},
	})
	c.Flags().BoolVar(&system, "system", false, "include system collections")
	return c
}

// holds is what a collection holds, in a word.
func holds(c *client.Collection) string {
	switch {
	case c.Stream:
		return "stream"
	case c.Materialized != "":
		return "materialized query"
	case c.Timeseries != nil:
		return "time series"
	case c.Type == client.EdgeCollection:
		return "edge"
	}
	return "document"
}

// shownCollection is all that is told of a collection.
type shownCollection struct {
	client.Collection
	Documents *int64         `json:"documents"` // at the location that was asked; nil if a region cannot be counted there
	Indexes   []client.Index `json:"indexes"`
}

func (a *app) collectionShowCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "show COLLECTION",
		Short:   "Show a collection: how many documents, how fields merge, indexes",
		Example: "  selvedge collection show articles\n  selvedge collection show articles --output json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			of := shownCollection{}
			if of.Collection, err = c.Properties(cmd.Context(), args[0]); err == nil {
				of.Documents = new(int64)
				counter := c
				if of.Upkeep != nil && !of.Upkeep.Complete { // show the rows so far
					counter = c.With(client.Levels{Consistency: "eventual"})
				}
				if *of.Documents, err = counter.Count(cmd.Context(), args[0]); regionUnavailable(err) && a.flags.region == "" {
					of.Documents, err = nil, nil
				}
			}
			if err == nil && of.Timeseries == nil {
				of.Indexes, err = c.Indexes(cmd.Context(), args[0])
			}
			if err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			return a.print(of, func(w io.Writer) { of.write(w) })
		},
	})
}

func (s *shownCollection) write(w io.Writer) {
	line := func(name, text string) {
		if text != "" {
			fmt.Fprintf(w, "%-10s %s\n", name, plain([]string{text})[0])
		}
	}
	line("name", s.Name)
	line("type", holds(&s.Collection))
	line("local", yesNo(s.Local))
	line("placed", describePlacement(s.Placement))
	if s.Documents != nil {
		line("documents", strconv.FormatInt(*s.Documents, 10))
	} else {
		line("documents", "not counted, because a region refuses this location or does not answer; --region counts one")
	}
	for _, path := range slices.Sorted(maps.Keys(s.CRDT)) {
		line("merges", path+" as "+describeCRDT(s.CRDT[path]))
	}
	if p := s.Timeseries; p != nil {
		line("time", p.Time)
		line("values", strings.Join(p.Values, ", "))
		line("series", strings.Join(p.Series, ", "))
		line("rollups", strings.Join(p.Rollups, ", "))
		line("retention", p.Retention)
	}
	if s.Events {
		line("events", "in the stream "+s.Name+":events")
	}
	if s.ReadOnly {
		line("read-only", "yes")
	}
	line("reads", s.Consistency)
	if s.Materialized != "" {
		line("query", s.Materialized)
		if s.PerRegion {
			line("result", "one in each region")
		}
		line("rows", upkeepState(s.Upkeep))
	}
	for _, p := range s.Promises {
		line("promises", p.Name+" ("+promiseState(&p)+")")
	}
	for _, x := range s.Indexes {
		options := indexOptions(x)
		if options != "" {
			options = " (" + options + ")"
		}
		line("index", x.Name+": "+x.Type+" of "+strings.Join(x.Fields, ", ")+options)
	}
}

// upkeepState tells in words how far the rows of a materialized query are.
func upkeepState(u *client.Upkeep) string {
	if u == nil {
		return ""
	}
	text := "up to date after each change"
	if !u.Incremental {
		text = "computed again as a whole after changes"
		if u.Because != "" {
			text += ", because " + u.Because
		}
	}
	if !u.Complete {
		text = fmt.Sprintf("being built, %.0f %% done", u.Progress)
	}
	for _, wrong := range []string{u.Error, u.LeftOut} {
		if wrong != "" {
			text += "; " + wrong
		}
	}
	return text
}

func (a *app) collectionCreateCommand() *cobra.Command {
	var edges, local, events bool
	var materialized string
	var crdt []string
	var points client.Timeseries
	var promises promiseFlags
	var placement *client.Placement
	c := a.withClientFlags(&cobra.Command{
		Use:   "create COLLECTION",
		Short: "Create a collection",
		Long: "Create a collection. --crdt declares how concurrent writes of a field merge: counter, set, max, min or multi; a counter\n" +
			"of decimals takes its number of digits after a colon, as it does its bounds. A local collection stays at the location that creates it. With --time and\n" +
			"--values it is a time series, whose points have a time and numbers, and belong to the series that the fields --series name.\n" +
			"With --materialized it holds the rows of a query, which each location keeps up to date.\n" +
			promisesHelp,
		Example: "  selvedge collection create articles --crdt views=counter,tags=set,balance=counter:2\n" +
			"  selvedge collection create items --crdt stock=counter:min=0\n" +
			"  selvedge collection create knows --edges\n  selvedge collection create sessions --local\n" +
			"  selvedge collection create climate --time at --values celsius,humidity --series machine --rollups 1m,1h --retention 365d\n" +
			"  selvedge collection create seats --strong\n  selvedge collection create stays --check 'end > start' --unique email --unique country,passport\n" +
			"  selvedge collection create by_author --materialized 'FOR a IN articles COLLECT author = a.author WITH COUNT INTO n RETURN {author, n}'",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			declared, err := parseCRDT(crdt)
			if err != nil {
				return err
			}
			series := points.Time != "" || len(points.Values) > 0
			if series && (points.Time == "" || len(points.Values) == 0) ||
				!series && len(points.Series)+len(points.Rollups)+len(points.Retention)+len(points.TimeFormat) > 0 {
				return usagef("a time series needs --time and --values")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			spec := client.CollectionSpec{Name: args[0], Type: client.DocumentCollection, Local: local, Events: events, CRDT: declared, Materialized: materialized, Placement: placement}
			if edges {
				spec.Type = client.EdgeCollection
			}
			if series {
				spec.Timeseries = &points
			}
			if err := promises.put(&spec); err != nil {
				return err
			}
			made, err := c.CreateCollection(cmd.Context(), spec)
			if err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			return a.print(made, func(w io.Writer) { fmt.Fprintf(w, "%s is created\n", made.Name) })
		},
	})
	addPlacementFlags(c, &placement)
	c.Flags().BoolVar(&edges, "edges", false, "for edges, documents with _from and _to")
	c.Flags().BoolVar(&local, "local", false, "at this location only")
	c.Flags().BoolVar(&events, "events", false, "publish each change to the stream COLLECTION:events, too")
	c.Flags().StringVar(&points.Time, "time", "", "for a time series, the field with the time")
	c.Flags().StringSliceVar(&points.Values, "values", nil, "for a time series, the fields with numbers")
	c.Flags().StringSliceVar(&points.Series, "series", nil, "fields that name a series; without it there is one series")
	c.Flags().StringSliceVar(&points.Rollups, "rollups", nil, "intervals over which points are aggregated as they arrive: 1m, 1h, 1d, 1mo")
	c.Flags().StringVar(&points.Retention, "retention", "", "how long a point is kept, counted from its timestamp, such as 30d (default: forever)")
	c.Flags().StringVar(&points.TimeFormat, "time-format", "", "how times are shown: ms (the default) or iso")
	c.Flags().StringVar(&materialized, "materialized", "", "a query whose rows the collection is to hold")
	promises.add(c)
	c.Flags().StringSliceVar(&crdt, "crdt", nil, "how fields merge: PATH=TYPE[:DIGITS][:min=N][:max=N],...")
	return c
}

// parseCRDT reads PATH=TYPE[:DIGITS][:min=N][:max=N]. The server knows the types.
func parseCRDT(list []string) (map[string]client.CRDT, error) {
	declared := map[string]client.CRDT{}
	for _, text := range list {
		path, rest, found := strings.Cut(text, "=")
		parts := strings.Split(rest, ":")
		d := client.CRDT{Type: parts[0]}
		var err error
		for _, option := range parts[1:] {
			name, number, bound := strings.Cut(option, "=")
			switch {
			case !bound:
				d.Scale, err = strconv.Atoi(option)
			case name == "min":
				d.Min = json.Number(number)
			case name == "max":
				d.Max = json.Number(number)
			default:
				err = strconv.ErrSyntax
			}
			if _, wrong := strconv.ParseFloat(number, 64); err != nil || bound && wrong != nil || d.Scale < 0 {
				found = false
				break
			}
		}
		if _, twice := declared[path]; !found || path == "" || d.Type == "" || twice {
			return nil, usagef("--crdt %q: want PATH=TYPE, or as in PATH=counter:DIGITS and PATH=counter:min=0:max=100, each path once", text)
		}
		declared[path] = d
	}
	return declared, nil
}

// describeCRDT names a type with the bounds of its counter.
func describeCRDT(d client.CRDT) string {
	text := d.Type
	if d.Min != "" {
		text += " from " + string(d.Min)
	}
	if d.Max != "" {
		text += " up to " + string(d.Max)
	}
	return text
}

func (a *app) collectionEventsCommand() *cobra.Command {
	var off bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "events COLLECTION",
		Short: "Publish each change of a collection to a stream",
		Long: "Publish each change of a document to the stream COLLECTION:events, in the transaction that makes it, with the document\n" +
			"before and after it. With --off that ends, and the stream is removed with its messages and subscriptions.",
		Example: "  selvedge collection events articles\n  selvedge stream list articles:events\n  selvedge collection events articles --off",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if _, err := c.SetProperties(cmd.Context(), args[0], map[string]any{"events": !off}); err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			said := "changes of %s are published to the stream %s:events"
			if off {
				said = "changes of %s are no longer published to %s:events"
			}
			return a.done(map[string]any{"collection": args[0], "events": !off}, said, args[0], args[0])
		},
	})
	c.Flags().BoolVar(&off, "off", false, "stop publishing changes, and remove the stream")
	return c
}

func (a *app) collectionTruncateCommand() *cobra.Command {
	var sure confirmation
	var options client.TruncateOptions
	command := sure.flag(a.withClientFlags(&cobra.Command{
		Use:     "truncate COLLECTION",
		Short:   "Remove all documents of a collection, and keep the collection",
		Long:    "Remove all documents of a collection, and keep the collection. At a terminal it asks first; --yes skips the question.\nIt shows its progress if it takes long. After an interruption, run it again to remove the rest.",
		Example: "  selvedge collection truncate articles --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			where := ""
			if a.flags.region != "" {
				where = " in region " + a.flags.region
			}
			if err := sure.ask(cmd.Context(), a, "Remove all documents of the collection "+args[0]+" of the fabric "+c.FabricName()+where+"?"); err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			options.InSteps = !options.Atomic && cmd.Flags().Changed("atomic")
			warnings, err := a.truncate(cmd.Context(), c, args[0], options)
			if err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			for _, warning := range plain(warnings) {
				fmt.Fprintf(a.err, "warning: %s\n", warning)
			}
			return a.done(map[string]any{"truncated": args[0]}, "%s is empty%s", args[0], where)
		},
	}))
	command.Flags().BoolVar(&options.Atomic, "atomic", false, "fail, and remove nothing, if readers could see the collection half empty; the default of edition 2, unless --atomic=false is given")
	return command
}

func (a *app) collectionDropCommand() *cobra.Command {
	var sure confirmation
	return sure.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop COLLECTION",
		Short:   "Remove a collection and all its data",
		Long:    "Remove a collection and all its data. At a terminal it asks first; --yes skips the question.",
		Example: "  selvedge collection drop articles --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := sure.ask(cmd.Context(), a, "Drop the collection "+args[0]+" of the fabric "+c.FabricName()+" and all its data?"); err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			if err := c.DropCollection(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "%s is dropped", args[0])
		},
	}))
}

func (a *app) indexCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "index",
		Short:   "List, create and drop indexes",
		Example: "  selvedge index list airports\n  selvedge index create airports country --name by-country\n  selvedge index drop airports by-country",
		Args:    cobra.NoArgs,
		RunE:    help,
	}
	c.AddCommand(a.indexListCommand(), a.indexCreateCommand(), a.indexDropCommand())
	return c
}

func (a *app) indexListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list COLLECTION",
		Short:   "List the indexes of a collection",
		Example: "  selvedge index list airports\n  selvedge index list airports --output json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Indexes(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("indexes of %s: %w", args[0], err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"INDEX", "TYPE", "FIELDS", "OPTIONS"}}
				for _, x := range list {
					t.add(x.Name, x.Type, strings.Join(x.Fields, ", "), indexOptions(x))
				}
				t.print(w)
			})
		},
	})
}

func indexOptions(x client.Index) string {
	var out []string
	for _, o := range []struct {
		on   bool
		text string
	}{{x.Unique, "unique"}, {x.Sparse, "sparse"}, {x.GeoJSON, "geojson"}, {x.MinLength > 0, "words from " + strconv.Itoa(x.MinLength) + " letters"},
		{x.Type == "ttl", "expires after " + strconv.FormatInt(x.ExpireAfter, 10) + " s"}, {x.Analyzer != "", "analyzer " + x.Analyzer},
		{x.Type == "vector", fmt.Sprintf("%v, %v dimensions", x.Params["metric"], x.Params["dimension"])}} {
		if o.on {
			out = append(out, o.text)
		}
	}
	return strings.Join(out, ", ")
}

func (a *app) indexCreateCommand() *cobra.Command {
	var x client.Index
	var metric string
	var dimension int
	c := a.withClientFlags(&cobra.Command{
		Use:   "create COLLECTION FIELD...",
		Short: "Create an index, and wait until it is filled",
		Long: "Create an index. A persistent index finds equal values and ranges of its first fields and gives their order; a geo\n" +
			"index of one field holds GeoJSON or pairs, of two fields latitude and longitude; a ttl index expires documents; a\n" +
			"fulltext index finds words. [*] after a field indexes each element of an array. An inverted index serves ranked\n" +
			"text search, where FIELD^3 triples the weight of a field; a vector index finds the nearest embeddings.",
		Example: "  selvedge index create airports country city\n  selvedge index create airports latitude longitude --type geo\n" +
			"  selvedge index create shops location --type geo --geojson\n  selvedge index create sessions seen --type ttl --expire-after 3600\n" +
			"  selvedge index create articles 'tags[*]' --name by-tag\n" +
			"  selvedge index create articles 'title^3' body --type inverted --analyzer text --name search\n" +
			"  selvedge index create articles embedding --type vector --dimension 768",
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if x.Analyzer != "" && x.Type != "inverted" || (dimension != 0 || cmd.Flags().Changed("metric")) && x.Type != "vector" {
				return errors.New("--analyzer needs --type inverted, and --dimension and --metric need --type vector")
			}
			if x.Type == "vector" {
				x.Params = map[string]any{"metric": metric, "dimension": dimension}
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			x.Fields = args[1:]
			stop := a.reportProgress(cmd.Context(), func(ctx context.Context) string { return indexProgress(ctx, c, args[0]) })
			made, err := c.CreateIndex(cmd.Context(), args[0], x)
			stop()
			if err != nil {
				return fmt.Errorf("index of %s: %w", args[0], err)
			}
			return a.print(made, func(w io.Writer) {
				if made.IsNew {
					fmt.Fprintf(w, "made index %s\n", made.Name)
				} else {
					fmt.Fprintf(w, "index %s is there already\n", made.Name)
				}
			})
		},
	})
	f := c.Flags()
	f.StringVar(&x.Type, "type", "persistent", "persistent, geo, ttl, fulltext, inverted or vector")
	f.StringVar(&x.Analyzer, "analyzer", "", "analyzer of an inverted index, such as text or text_en (default: identity)")
	f.IntVar(&dimension, "dimension", 0, "numbers in each vector of a vector index")
	f.StringVar(&metric, "metric", "cosine", "how a vector index compares: cosine, l2 or innerProduct")
	f.StringVar(&x.Name, "name", "", "name (default: generated)")
	f.BoolVar(&x.Unique, "unique", false, "refuse equal values; local collections only")
	f.BoolVar(&x.Sparse, "sparse", false, "leave documents out that lack a field")
	f.BoolVar(&x.GeoJSON, "geojson", false, "pairs are longitude and latitude, objects are GeoJSON")
	f.IntVar(&x.MinLength, "min-length", 0, "letters of the shortest word that a fulltext index holds")
	f.Int64Var(&x.ExpireAfter, "expire-after", 0, "seconds after the time in the field")
	return c
}

func (a *app) indexDropCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "drop COLLECTION INDEX",
		Short:   "Drop an index",
		Example: "  selvedge index drop airports by-country",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.DropIndex(cmd.Context(), args[0], args[1]); err != nil {
				return fmt.Errorf("drop index %s of %s: %w", args[1], args[0], err)
			}
			return a.done(map[string]any{"dropped": args[1], "collection": args[0]}, "dropped index %s of %s", args[1], args[0])
		},
	})
}
