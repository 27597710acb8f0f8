package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// `selvedge collection copy` is a client, and keeps its checkpoint in the metadata of its target. This file has what a client cannot do:
// it refuses the writes of a command that another has replaced, and ties the erasures of both collections together.

func checkpointField(metadata value.Value, name string) value.Value {
	v, _ := metadata.At(value.Path{"unfinishedCopy", name})
	return v
}

// checkCopyRun refuses Envelope.CopyRun for the operations that do not call fenceCopy.
func checkCopyRun(c *Call, operation string) error {
	if c.copyRun == "" {
		return nil
	}
	switch operation {
	case "insertDocuments", "insertDocument", "removeDocuments", "setCollectionProperties", "setCollectionMetadata", "createIndex", "dropIndex":
		return nil
	}
	return Fail(BadParameter, "copyRun: it has no effect on %s: leave it out", operation)
}

// fenceCopy returns a context whose commits fail unless Envelope.CopyRun, if there is one, still owns its target.
func fenceCopy(ctx context.Context, c *Call) context.Context {
	if c.copyRun == "" {
		return ctx
	}
	name, run, _ := strings.Cut(c.copyRun, "/")
	visible := c.exists(name)
	return fabric.SchemaFence(func(s *schema.Schema) error {
		if target, ok := s.Collection(name); ok && visible && run != "" && run == copyOwner(target) {
			return nil
		}
		return &fabric.Error{Code: fabric.BadArgument, Index: -1, Message: "copyRun: another command has taken over or finished this copy"}
	}).Attach(ctx, c.Fabric)
}

// copyOwner returns the run of the checkpoint. Before the first one it returns the target's ID, and "" after the last.
func copyOwner(target *fabric.Collection) string {
	run := checkpointField(value.Lazy([]byte(cmp.Or(target.Extra[extraMetadata], "{}"))), "run").Str()
	if run == "" && target.Extra[schema.ExtraCopyOf] == "" {
		return target.ID()
	}
	return run
}

// applyCheckpoint adds the target's origin to the options that are stored with a checkpoint, and passes on erasures if that asks for it.
func applyCheckpoint(ctx context.Context, r Regions, target *fabric.Collection, metadata value.Value, options map[string]string) error {
	c, id := r.Call, checkpointField(metadata, "sourceId").Str()
	if c.copyRun == "" || id == "" {
		return nil
	}
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	all := c.Fabric.Schema().All()
	i := slices.IndexFunc(all, func(coll *fabric.Collection) bool { return coll.ID() == id })
	if i < 0 {
		return Fail(CollectionNotFound, "the source of the copy was dropped: drop %s too", quote(target.Name))
	}
	source := all[i]
	from, to := source.Placement, target.Placement
	fits := to != nil && to.Shards > 0 && (from == nil || from.ShardBy == to.ShardBy && to.Shards%from.Shards == 0)
	if !fits || cmp.Or(target.Extra[schema.ExtraCopyOf], source.Key()) != source.Key() {
		return Fail(BadParameter, "%s cannot be a copy of %s: choose another name", quote(target.Name), quote(source.Name))
	}
	former, multiplies := source.Extra[schema.ExtraFormerShards], from != nil && from.Shards < to.Shards
	if multiplies {
		former = strings.TrimSpace(former + " " + strconv.Itoa(from.Shards))
	}
	options[schema.ExtraCopyOf], options[schema.ExtraFormerShards] = source.Key(), former
	if multiplies && checkpointField(metadata, "inherit").Bool() {
		return inheritErasures(ctx, r, from.Shards, to.Shards)
	}
	return nil
}

// inheritErasures gives the new shards the records of their former ones. A repeat writes only those that are missing.
func inheritErasures(ctx context.Context, r Regions, from, to int) error {
	const recordsPerCommit = 1000
	for _, former := range region.ShardsWith(region.ShardName(1, from)) {
		records, err := Subjects{r, former}.Erasures(ctx)
		if err != nil {
			return err
		}
		heirs := slices.DeleteFunc(region.ShardsWith(region.ShardName(1, to)), func(name string) bool { return schema.FormerShard(name, from) != former })
		for part := range slices.Chunk(records, recordsPerCommit) {
			body := value.AppendJSON(nil, value.Array(part...))
			_, failures := regionfeed.Each(heirs, func(name string) ([]byte, error) {
				return r.Service.Regions.Call(ctx, r.ref(name), "subject.inherit", body)
			})
			if err := cmp.Or(failures...); err != nil {
				return AsError(err)
			}
		}
	}
	return nil
}
