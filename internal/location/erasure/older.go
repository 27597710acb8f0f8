package erasure

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// withoutOlderLeftovers returns the subjects that wait for no pipeline or function of an older version, and adds the rest to held.
func withoutOlderLeftovers(ctx context.Context, f *fabric.Fabric, hashes []string, held map[string]string) (free []string, waitsFor string, err error) {
	erasedAt, err := subject.ErasedAtWithAliases(f, hashes)
	if err != nil || len(erasedAt) == 0 {
		return hashes, "", err
	}
	ofPipeline, pipelinesErr := pipelinerunner.LostJoinHoldup(f)
	ofFunctions, functionsErr := trigger.OlderQueues(ctx, f, slices.Collect(maps.Keys(erasedAt)))
	free = slices.DeleteFunc(hashes, func(hash string) bool {
		problem := cmp.Or(ofPipeline, ofFunctions[hash])
		if _, isErased := erasedAt[hash]; !isErased || problem == "" {
			return false
		}
		held[hash], waitsFor = problem, problem
		return true
	})
	return free, waitsFor, cmp.Or(pipelinesErr, functionsErr)
}

// withOlderJoins adds, to the recorded joins of a shard, one by all shards if an older version may have joined it without a record.
func withOlderJoins(parent *fabric.Fabric, joins pipelinerunner.ShardJoins, regions func() ([]string, error)) (pipelinerunner.ShardJoins, error) {
	if !pipelinerunner.HadOlder(parent) {
		return joins, nil
	}
	names, err := regions()
	shards := slices.DeleteFunc(names, func(name string) bool { _, isShard := region.CutShard(name); return !isShard })
	return append(joins, pipelinerunner.ShardJoin{Readers: shards}), err
}
