package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/backup/s3"
)

// restoreFlags are the flags of the restore command, which has two modes.
//
// With --data it rebuilds a location's data folder, for example after a disk failure. The location keeps its name, but gets a new
// replica id (the help says "incarnation"), because it must not reuse the commit timestamps that it issued after the backup.
// With --collection it writes one collection back into the running cluster (the help says "planet").
type restoreFlags struct {
	restorer node.Restorer
	bucket   bucketFlags
	at       string
	// A backup still has the rows of persons whose data was erased after it was taken. erasures names the files that list
	// those persons, so that the restore can erase them again.
	erasures []string
	// point is the time to restore. If the backup has several histories that cover that time, its Generation chooses one.
	point      backup.Point
	collection collectionRestoreFlags
}

const restoreHelp = `Make a data folder from a backup, while no location runs on it. The folder must be empty or missing. The location
that starts on it is always a new incarnation: it catches up from the others, which do not expect it to have the writes that it
acknowledged after the backup. If all members of a fabric were restored, it continues from their merged backups.
When the other locations of its planet are gone for good, --alone
lets it go on from the backup without them. Local collections and subscriptions are those of the backup. A damaged
backup is refused. An encrypted one needs its key.

The backup is a folder or s3://BUCKET/PATH. From the latter, --at restores the state of any time that the backup covers.
Repeat the command to resume an interrupted download into --data.
` + bucketHelp + `

With --collection in place of --data, one collection goes back into the running planet at --url, with its indexes, schema and constraints.
A placed collection goes back one --data-region at a time, without the data subjects that were erased or have moved.`

func (a *app) restoreCommand() *cobra.Command {
	var o restoreFlags
	c := a.withClientFlags(&cobra.Command{
		Use:     "restore BACKUP --data DIR",
		Short:   "Restore a data folder or a collection from a backup",
		Long:    restoreHelp,
		Example: "  selvedge restore ./fra-2026-01-31 --data ./restored",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.restorer.Backup = args[0]
			if err := o.parse(cmd, a.err); err != nil {
				return err
			}
			if err := o.run(cmd.Context(), a); err != nil {
				return fmt.Errorf("restore: %w", err)
			}
			return nil
		},
	})
	f, r := c.Flags(), &o.restorer
	f.StringVar(&r.Data, "data", "", "folder to make (required, except with --collection)")
	f.StringVar(&r.Set, "set", "", "the only replica set to restore (default: all, each into DIR/NAME if there are several)")
	f.StringArrayVar(&r.Include, "include", nil, "with --set: a fabric, region or shard that has moved to the set since the backup, as [TENANT/]NAME (repeatable)")
	keyFileFlag(c, &r.Encryption)
	f.BoolVar(&r.DiscardDamagedLog, "discard-damaged-log", false, "accept the loss of all writes from the first damaged record of the write-ahead log on")
	f.BoolVar(&r.Alone, "alone", false, "the planet's other locations are gone for good")
	f.StringVar(&o.at, "at", "", "restore the writes before this time, such as 2026-01-31T14:05:00Z (default: the newest state that can be restored)")
	f.StringVar(&o.point.Generation, "generation", "", "history to restore, if the backup has several for that time")
	f.StringArrayVar(&o.erasures, "erasures", nil, "file from selvedge erasures: the data subjects to leave out (repeatable)")
	o.bucket.bind(c)
	o.collection.bind(c)
	return c
}

func (o *restoreFlags) parse(cmd *cobra.Command, warnings io.Writer) error {
	r := &o.restorer
	if r.Data == "" && o.collection.name == "" {
		return usagef("--data is missing: the folder to make; or --collection, to restore one into the running planet")
	}
	if err := checkBackupSource(cmd, r.Backup, "at", "generation"); err != nil {
		return err
	}
	if len(r.Include) > 0 && (r.Set == "" || o.collection.name != "") {
		return usagef("--include adds to the data folder of one set: give --set and --data")
	}
	if r.DiscardDamagedLog && s3.IsURL(r.Backup) {
		return usagef("--discard-damaged-log needs a folder: choose a time before the damage with --at")
	}
	if cmd.Flags().Changed("at") {
		at, err := time.Parse(time.RFC3339, o.at)
		if err != nil {
			return usagef("--at %q: want a time with its zone, such as 2026-01-31T14:05:00Z or 2026-01-31T15:05:00.250+01:00", o.at)
		}
		o.point.Time = &at
	}
	err := o.collection.check(cmd)
	if err == nil {
		err = readErasures(warnings, o.erasures, r)
	}
	return err
}

func (o *restoreFlags) run(ctx context.Context, a *app) error {
	r := o.restorer
	result := map[string]any{"data": r.Data}
	// A bucket holds snapshots and shipped log segments. The plan selects those that rebuild the requested time.
	if s3.IsURL(r.Backup) {
		repository, release, err := o.bucket.open(ctx, a, r.Backup, r.Encryption)
		if err != nil {
			return err
		}
		defer release()
		if err := r.UseRepository(ctx, repository, o.point); err != nil {
			return err
		}
		result["location"], result["at"] = repository.Location, r.Plan.Time
		fmt.Fprintf(a.err, "restoring from %s as of %s\n", repository.Location, backup.FormatTime(r.Plan.Time))
		warnOfLaterLog(a.err, r.Plan, result)
	}
	if o.collection.name != "" {
		return o.collection.run(ctx, a, r)
	}
	if r.Set != "" {
		fmt.Fprintln(a.err, noteOnRunningSets(r.Set))
	}
	bar := progress.OfBytes(a.err, "restored")
	r.Progress = bar.Set
	var missing []string
	r.OnMissing = func(tenant, fabric string) { missing = append(missing, tenant+"."+fabric) }
	// Erasures are reported for each region, a geo-partition of a fabric.
	var regions []node.RestoredRegion
	r.OnRegion = func(g node.RestoredRegion) { regions = append(regions, g) }
	rejoins := false
	r.OnRejoin = func() { rejoins = true }
	var sets []restoredSet
	r.OnSet = func(set, data string, plan *backup.Plan) { sets = append(sets, restoredSet{set, data, plan}) }
	discarded, err := r.Run(ctx)
	if bar.Close(); err != nil {
		return err
	}
	for _, tail := range discarded {
		fmt.Fprintln(a.err, "warning: discarded", tail)
	}
	if erased := reportErasures(a.err, r.Erasures, regions); len(erased) > 0 {
		result["erased"] = erased
	}
	if undecided := undecidedSubjects(regions); len(undecided) > 0 {
		result["undecided"] = undecided
	}
	if len(missing) > 0 {
		result["missingFabrics"] = missing
		fmt.Fprintf(a.err, "warning: the backup has no complete copy of these fabrics: %s; unless a running location has them, "+
			"use a backup of another time or location\n", strings.Join(missing, ", "))
	}
	if rejoins {
		fmt.Fprintln(a.err, "note: a fabric that runs elsewhere when this location starts replaces the restored copy; "+
			"the writes that only the backup has then go to a salvage file in the data folder")
	}
	// A location that rejoins its peers copies their current data, which undoes a restore to an earlier time.
	if o.point.Time != nil && !r.Alone {
		fmt.Fprintln(a.err, "warning: without --alone, the location catches up to the current data of each fabric that still runs elsewhere")
	}
	if len(sets) > 0 {
		return a.printRestoredSets(result, sets)
	}
	return a.print(result, func(w io.Writer) { fmt.Fprintf(w, "%s is ready to start, as a new incarnation\n", r.Data) })
}

// noteOnRunningSets says what the start of a restored set does to the others. The command runs offline, so it cannot name the fabrics.
func noteOnRunningSets(set string) string {
	note := "note: a fabric of which a running set has a newer copy continues from that copy. " +
		"What has moved to set " + set + " since the backup needs --include, unless another location has it."
	if set == "a" {
		note += " Without other locations, tenants, users and the fabrics _system go back to the backup: the running sets then write their " +
			"copy of _system and the fabrics of newer tenants to salvage files in their data folders, and delete them."
	}
	return note
}

func warnOfLaterLog(w io.Writer, plan *backup.Plan, result map[string]any) {
	if !plan.LaterLog.IsZero() {
		result["laterLog"] = plan.LaterLog
		fmt.Fprintf(w, "warning: later writes are not restored: the backup also has a log dated up to %s, which lacks a complete snapshot "+
			"or comes from a wrong clock; if the location still runs, repeat the restore after its next snapshot\n", backup.FormatTime(plan.LaterLog))
	}
}

type restoredSet struct {
	name, data string
	plan       *backup.Plan // nil for a folder
}

func (a *app) printRestoredSets(result map[string]any, sets []restoredSet) error {
	byName := map[string]any{}
	for _, set := range sets {
		entry := map[string]any{"data": set.data}
		if byName[set.name] = entry; set.plan != nil {
			entry["at"] = set.plan.Time
			fmt.Fprintf(a.err, "set %s is restored as of %s\n", set.name, backup.FormatTime(set.plan.Time))
			warnOfLaterLog(a.err, set.plan, entry)
		}
	}
	result["sets"] = byName
	return a.print(result, func(w io.Writer) {
		for _, set := range sets {
			fmt.Fprintf(w, "%s is ready to start, on one machine of set %s\n", set.data, set.name)
		}
	})
}
