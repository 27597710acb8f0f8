package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rowfile"
)

// `restore --collection` brings one collection back from a backup, say after an accidental drop, while the cluster (in messages, the
// "planet") keeps running. It opens the backup in a temporary server, exports the collection to a file, and imports that file with the
// caller's permissions. So the cluster checks and replicates the rows like any other writes.
//
// An ordinary ("global") collection is whole in the backup of one location. A geo-partitioned ("placed") one may not be: its rows are
// divided among regions, such as "eu", and only some locations store each region. It is restored one region at a time, with --data-region.

// collectionRestoreFlags holds the flags and the state of one such restore.
type collectionRestoreFlags struct {
	name, target, tenant, onError string
	replace, overwrite, rowsOnly  bool
	atomic                        bool
	confirmation                  confirmation
	region                        string // --data-region; empty for an ordinary collection
	resharded                     bool   // the target has other shards than the backup, so keys lose theirs
	omittedSubjects               int    // the number of persons whose rows are left out; see addLiveErasures
}

func (o *collectionRestoreFlags) bind(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.name, "collection", "", "restore only this collection of --fabric, into the running planet")
	f.StringVar(&o.target, "as", "", "name of the restored collection (default: its own)")
	f.StringVar(&o.tenant, "tenant", "", "refuse the restore unless the credentials belong to this tenant")
	f.StringVar(&o.region, "data-region", "", "region of the fabric whose rows of a placed collection to restore")
	f.BoolVar(&o.replace, "replace", false, "drop the collection first if it exists")
	f.BoolVar(&o.atomic, "atomic", false, "restore all or nothing: fill a staged collection, and publish it in one commit")
	f.BoolVar(&o.overwrite, "overwrite", false, "write the documents into the collection if it exists, and keep those with other keys")
	f.BoolVar(&o.rowsOnly, "rows-only", false, "restore the documents without the definition")
	f.StringVar(&o.onError, "on-error", "stop", "stop or skip, when the planet refuses a document")
	o.confirmation.flag(c)
}

func (o *collectionRestoreFlags) check(cmd *cobra.Command) error {
	switch {
	case o.name == "":
		return refuseFlags(cmd, "belongs to --collection", "as", "tenant", "replace", "overwrite", "rows-only", "on-error", "yes",
			"url", "api-key", "user", "password", "ca", "fabric", "context", "data-region", "atomic")
	case o.atomic && o.region != "":
		return usagef("%s: %s", atomicPlacedReason, atomicPlacedAdvice)
	case o.atomic && (o.overwrite || o.rowsOnly):
		return usagef("--atomic publishes a new collection with its definition, so it contradicts --overwrite and --rows-only: use --replace or --as NAME")
	case o.replace && o.region != "":
		return usagef("--replace would drop the rows of all regions: empty this one with selvedge collection truncate --region, then use --overwrite")
	case o.replace && (o.overwrite || o.rowsOnly):
		return usagef("--replace contradicts --overwrite and --rows-only")
	case o.onError != "stop" && o.onError != "skip":
		return usagef("--on-error %q: want stop or skip", o.onError)
	}
	o.target = cmp.Or(o.target, o.name)
	return refuseFlags(cmd, "applies only to the restore of a data folder, not to --collection", "data", "alone", "discard-damaged-log")
}

func (o *collectionRestoreFlags) run(ctx context.Context, a *app, r node.Restorer) error {
	a.flags.region = o.region
	cluster, err := a.connect(true)
	if err != nil {
		return err
	}
	tenant, err := callerTenant(ctx, a, cluster.InRegion(""))
	if err != nil {
		return fmt.Errorf("find the caller's tenant: %w", err)
	}
	if o.tenant = cmp.Or(o.tenant, tenant); o.tenant != tenant {
		return advise(fmt.Errorf("the credentials belong to the tenant %s, not to %s", tenant, o.tenant),
			"a collection is restored within its tenant: use a key or a user of that tenant")
	}
	exists, err := o.checkTarget(ctx, cluster)
	if err == nil && exists && o.replace {
		err = o.confirmDrop(ctx, a, cluster)
	}
	if err == nil {
		err = o.checkErasures(cluster.FabricName(), r)
	}
	if err == nil && o.region != "" {
		err = o.addLiveErasures(ctx, a.err, cluster, &r)
	}
	if err != nil {
		return err
	}
	folder, err := os.MkdirTemp("", "selvedge-restore-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(folder) }()
	r.Data = filepath.Join(folder, "data")
	file := filepath.Join(folder, "documents.jsonl")
	if err := o.extract(ctx, a, r, cluster, file); err != nil {
		return err
	}
	return o.load(ctx, a, cluster, file, exists)
}

func (o *collectionRestoreFlags) confirmDrop(ctx context.Context, a *app, cluster *client.Client) error {
	return o.confirmation.ask(ctx, a, fmt.Sprintf("Drop %s in the fabric %s of the tenant %s at every location, and restore it from the backup?",
		o.target, cluster.FabricName(), o.tenant))
}

// checkTarget refuses an existing collection unless the flags say what to do with it.
func (o *collectionRestoreFlags) checkTarget(ctx context.Context, cluster *client.Client) (exists bool, err error) {
	// InRegion("") addresses the fabric as a whole, which has the schemas of all collections.
	existing, err := cluster.InRegion("").Collection(ctx, o.target)
	switch missing := client.NumOf(err) == client.NumCollectionNotFound; {
	case o.region != "" && (missing && o.rowsOnly || err == nil && existing.Placement == nil):
		return !missing, advise(fmt.Errorf("%s is not a placed collection, so its rows would not stay in region %s", o.target, o.region),
			"restore into a placed collection, or into a new one without --rows-only; a global collection needs no --data-region")
	case missing:
		return false, nil
	case err == nil && o.region != "" && !o.overwrite:
		return true, advise(fmt.Errorf("the collection %s exists", o.target), "--as NAME restores beside it, and --overwrite writes the region's documents into it")
	case err == nil && o.region == "" && existing.Placement != nil && (o.replace || o.target == o.name):
		return true, o.placedRestoreError(o.target)
	case err == nil && !o.replace && !o.overwrite:
		return true, advise(fmt.Errorf("the collection %s exists", o.target),
			"--as NAME restores beside it, --replace drops it first, and --overwrite writes the documents into it; "+
				"if an interrupted restore has left it, it is incomplete: use --replace")
	case err == nil && o.overwrite && !o.rowsOnly && existing.Timeseries != nil:
		var points int64
		if points, err = cluster.Count(ctx, o.target); err == nil && points > 0 {
			err = advise(fmt.Errorf("%s is a time series, so --overwrite would duplicate the points that it has", o.target),
				"use --replace or --as NAME; with --rows-only, all points of the backup are appended")
		}
	}
	return true, err
}

// placedRestoreError is the error for a collection that is stored in regions, if --data-region is missing: one backup may lack some regions.
func (o *collectionRestoreFlags) placedRestoreError(name string) error {
	if o.atomic {
		return advise(fmt.Errorf("%s is placed: %s", name, atomicPlacedReason), atomicPlacedAdvice)
	}
	return advise(fmt.Errorf("the rows of %s are stored in regions", name),
		"restore each with --data-region, from the backup of one of its members")
}

// checkErasures refuses lists that lack the restored region, or for a global collection the fabric.
func (o *collectionRestoreFlags) checkErasures(fabric string, r node.Restorer) error {
	lists := slices.Collect(maps.Keys(r.Erasures))
	for _, list := range r.Dropped {
		lists = append(lists, list.RegionName)
	}
	own := node.RegionName{Tenant: o.tenant, Fabric: fabric, Region: o.region}
	if slices.Contains(lists, own) || len(lists) == 0 {
		return nil
	}
	if o.region != "" {
		return usagef("--erasures has no list for %s", own)
	}
	for _, name := range lists {
		if name.Tenant == o.tenant && name.Fabric == fabric {
			return nil
		}
	}
	return usagef("--erasures has no list for the fabric %s of the tenant %s", fabric, o.tenant)
}

// addLiveErasures keeps the restore from bringing back a person (a GDPR data subject) whose rows have since been erased or moved to
// another region. It fetches the list of such persons from the running cluster, and adds it to those that r omits.
func (o *collectionRestoreFlags) addLiveErasures(ctx context.Context, warnings io.Writer, cluster *client.Client, r *node.Restorer) error {
	name := node.RegionName{Tenant: o.tenant, Fabric: cluster.FabricName(), Region: o.region}
	hashes, err := liveErasures(ctx, cluster, o.region)
	if err != nil {
		return err
	}
	r.Erasures[name] = append(r.Erasures[name], hashes...)
	r.OnRegion = func(g node.RestoredRegion) { o.omittedSubjects = g.Erased }
	dropped, err := droppedErasures(ctx, warnings, cluster, []string{o.region})
	for _, list := range dropped {
		err = errors.Join(err, addErasures(r, list))
	}
	return err
}

// liveErasures returns the hashes of the subjects that a running region has erased, or that have left it.
func liveErasures(ctx context.Context, cluster *client.Client, regionName string) (hashes []string, _ error) {
	list, err := client.Subjects{Client: cluster}.Erasures(ctx, regionName)
	if err != nil {
		return nil, fmt.Errorf("list the erasures of region %s: %w", regionName, err)
	}
	for _, erasure := range list.Records {
		hashes = append(hashes, erasure.Record)
	}
	return hashes, nil
}

// referencedErasures is liveErasures for a region that the collection refers to. It adds the region's list, which suffices while it is down.
func referencedErasures(ctx context.Context, warnings io.Writer, cluster *client.Client, name node.RegionName, lists map[node.RegionName][]string) ([]string, error) {
	listed, hasList := lists[name]
	hashes, err := liveErasures(ctx, cluster, name.Region)
	refusal, isRefusal := errors.AsType[*client.Error](err)
	switch {
	case err == nil, isRefusal && refusal.Code == "region-not-found": // the import reports the missing parents
		return append(hashes, listed...), nil
	case ctx.Err() != nil, isRefusal && refusal.Status < http.StatusInternalServerError && refusal.Status != http.StatusMisdirectedRequest:
		return nil, err
	case !hasList:
		return nil, advise(err, "repeat the command when region %s answers, or pass a saved list of its erasures with --erasures", name.Region)
	}
	fmt.Fprintf(warnings, "warning: region %s does not answer, so only the references to its subjects in --erasures are ended\n", name.Region)
	return listed, nil
}

// callerTenant returns the tenant to which the credentials belong.
func callerTenant(ctx context.Context, a *app, cluster *client.Client) (string, error) {
	settings, _, err := a.settings()
	if err != nil {
		return "", err
	}
	if parts := strings.Split(settings.APIKey, "."); len(parts) > 2 { // TENANT.KEYID.SECRET, where the tenant may have dots
		return strings.Join(parts[:len(parts)-2], "."), nil
	}
	if tenants, err := cluster.Tenants(ctx); err == nil && len(tenants) == 1 {
		return tenants[0].Name, nil
	}
	users, err := cluster.Users(ctx) // the operator sees all tenants, but only its own users
	if err != nil || len(users) == 0 {
		return "", advise(cmp.Or(err, errors.New("it has no users")), "use an API key, which names its tenant")
	}
	return users[0].Tenant, nil
}

// extract writes the collection of the backup to a file, with its schema in a second file. It starts a temporary server on the
// backup that has no contact with the cluster (OpenIsolated), and exports from that.
func (o *collectionRestoreFlags) extract(ctx context.Context, a *app, r node.Restorer, cluster *client.Client, file string) error {
	fabric := cluster.FabricName()
	bar := progress.OfBytes(a.err, "read")
	r.Progress = bar.Set
	storedFabric := fabric
	if o.region != "" {
		storedFabric = region.FabricName(fabric, o.region)
	}
	isolated, err := r.OpenIsolated(ctx, o.tenant, storedFabric)
	if bar.Close(); err != nil {
		return err
	}
	defer func() { _ = isolated.Close(context.WithoutCancel(ctx)) }() // its folder is deleted
	source, err := client.New(client.Config{URL: isolated.URL(), HTTP: isolated.HTTP, Fabric: fabric})
	if err != nil {
		return err
	}
	switch described, err := source.Collection(ctx, o.name); {
	case err != nil: // the export reports it
	case described.Placement != nil && o.region == "":
		return o.placedRestoreError(o.name)
	case described.Placement == nil && o.region != "":
		return usagef("%s is a global collection in the backup: leave --data-region out", o.name)
	case o.region != "":
		source = source.InRegion(o.region)
		fmt.Fprintf(a.err, "erased or moved data subjects that are left out: %d\n", o.omittedSubjects)
	}
	detached, err := isolated.DetachErased(ctx, o.tenant, storedFabric, o.name, func(name string) ([]string, error) {
		return referencedErasures(ctx, a.err, cluster, node.RegionName{Tenant: o.tenant, Fabric: fabric, Region: name}, r.Erasures)
	})
	if err != nil {
		return fmt.Errorf("check the references of %s to other regions: %w", o.name, err)
	}
	reportDetached(a.err, o.name, detached)
	err = a.export(ctx, source, o.name, &exportFlags{out: file, format: rowfile.JSONL, definition: file + definitionSuffix, temporary: true})
	if client.NumOf(err) == client.NumCollectionNotFound {
		return advise(fmt.Errorf("the backup has no collection %s in the fabric %s", o.name, fabric), "if it was dropped, use an earlier backup, or a time before the drop with --at")
	}
	if err == nil {
		// An increase-only field can be frozen ("sealed"). The export does not record that, so save it separately.
		err = o.extractSeals(ctx, a, source, file)
	}
	if err != nil {
		return fmt.Errorf("read %s from the backup: %w", o.name, err)
	}
	return nil
}

// importExtracted passes the file as the standard input, so that the import does not offer to resume from a file that is about to be deleted.
func (o *collectionRestoreFlags) importExtracted(ctx context.Context, a *app, cluster *client.Client, file string, definition *definitionFile) error {
	documents, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = documents.Close() }()
	a.in = documents
	if target, err := cluster.InRegion("").Collection(ctx, o.target); err == nil && isResharded(o.region, definition, target.Placement) {
		if o.resharded, err = hasDefault(ctx, cluster, edition.ImportedShards); err != nil {
			return err
		}
	}
	if o.resharded {
		a.flags.region, cluster = "", cluster.InRegion("") // the rows of the old shard belong in several new ones
	}
	err = a.importFile(ctx, "-", importFlags{to: o.target, onError: o.onError, overwrite: o.overwrite, batch: 1000, edges: isEdgeCollection(&definition.Collection),
		files:       fileFolderFlags{folder: file + filesSuffix},
		readOptions: rowfile.Options{Format: rowfile.JSONL}, definition: definitionFlags{name: "the backup", file: definition, rowsOnly: o.rowsOnly, withSeals: true}})
	if err == nil {
		err = o.restoreSeals(ctx, a, cluster, file) // freezes the increase-only fields that were frozen in the backup
	}
	return err
}

// isResharded reports whether the rows of a shard are restored into a collection with other shards.
func isResharded(shard string, backup *definitionFile, target *client.Placement) bool {
	source, err := region.ParsePlacement(backup.Collection.Properties["placement"])
	return err == nil && source.ShardBy != "" && source.Includes(shard) && target != nil && target.ShardBy != "" &&
		(target.ShardBy != source.ShardBy || target.Shards != source.Shards)
}

// load writes an extracted collection into the cluster.
func (o *collectionRestoreFlags) load(ctx context.Context, a *app, cluster *client.Client, file string, existedAtStart bool) error {
	definition, err := readDefinitionFile(file + definitionSuffix)
	if err != nil {
		return err
	}
	exists, err := o.checkTarget(ctx, cluster) // again, because the extraction can take long
	if err == nil && exists && o.replace && !existedAtStart {
		err = o.confirmDrop(ctx, a, cluster)
	}
	if err == nil && o.atomic {
		return o.loadAtomically(ctx, a, cluster, file, definition, exists)
	}
	if err == nil && exists && o.replace { // a redefined analyzer must fail the restore before the drop
		err = definition.restoreAnalyzers(ctx, cluster.InRegion(""))
	}
	if err == nil && exists && o.replace {
		err = o.dropTarget(ctx, cluster, definition.Collection)
	}
	if err != nil {
		return err
	}
	if err = o.importExtracted(ctx, a, cluster, file, definition); err != nil {
		retryFlag := "--replace"
		if _, series := definition.Collection.Properties["timeseries"]; series && (o.rowsOnly || o.region != "") {
			retryFlag = "--as and a new name, so that the points are not appended again"
		} else if !series && (exists && o.overwrite || o.rowsOnly || o.region != "") {
			retryFlag = "--overwrite"
		}
		fmt.Fprintf(a.err, "warning: the restore of %s may be incomplete; when the error below is corrected, repeat the command with %s\n",
			o.target, retryFlag)
	}
	return err
}

// dropTarget drops the existing collection. It first checks the foreign keys of d, which would otherwise fail the import after the drop.
func (o *collectionRestoreFlags) dropTarget(ctx context.Context, cluster *client.Client, d client.Definition) error {
	early, _ := splitDefinition(d) // the part of the schema that an import applies before the rows
	if err := (&collectionRestore{client: cluster, file: "the backup", early: early}).checkReferences(ctx); err != nil {
		return err
	}
	if err := cluster.DropCollection(ctx, o.target); err != nil {
		return advise(fmt.Errorf("drop %s: %w", o.target, err), "--overwrite and --as restore without a drop")
	}
	return nil
}
