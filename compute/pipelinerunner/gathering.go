package pipelinerunner

import (
	"cmp"
	"context"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/gather"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A pipeline whose windows or totals combine the events of different shards runs in the first shard only, as one partition, and
// gathers the messages of all (package gather). Its position in the first shard is that of its subscription, and its record has the
// others. The state, faults and queued rows know a data subject of another shard by its region.Alias, which an erasure covers too.

// ServeGatherer answers the call of a gathering pipeline at a member of the shard f.
func ServeGatherer(ctx context.Context, f *fabric.Fabric, awaitCopy func(context.Context, clock.Vector) error, q gather.Request) (gather.Reply, error) {
	return gather.Server{Fabric: f, AwaitCopy: awaitCopy, Wanted: isFinal}.Serve(ctx, q)
}

// listGathered returns the shards or regions that the pipeline reads, its own first, or nil unless it gathers.
func (r *pipelineRun) listGathered() ([]string, error) {
	sc, own := r.program.def.Scope, r.Fabric.Scope.Region
	switch {
	case !sc.Gathers():
		return nil, nil
	case sc.gatherer == "":
		return region.ShardsWith(own), nil
	}
	regions, err := r.Regions()
	names, input := []string{own}, scope.Placement(r.Fabric, sc.input)
	for _, other := range regions {
		if other.Name != own && input != nil && input.Includes(other.Name) {
			names = append(names, other.Name)
		}
	}
	return names, err
}

// newGatherer returns the reader of a partition that continues from the stored record.
func (s *subscriptionRun) newGatherer(stored *partition.Record, others []fabric.InputPosition) *gather.Reader {
	own, plan := s.Fabric.Scope.Region, s.program.plan
	cfg := gather.Config{Source: gather.Source{Stream: s.program.subscribed, Subscription: s.subscription.Name, Gatherer: own, SinceMs: s.program.def.Scope.sinceMs()},
		Shards: s.gathered, Call: s.CallShard}
	if plan.UsesEventTime() {
		cfg.EventTimes = func(messages []*delivery.Message) []int64 {
			events := make([]flow.Event, len(messages))
			for i, m := range messages {
				events[i] = s.program.event(0, m)
			}
			return plan.MergeTimes(events)
		}
	}
	return gather.NewReader(cfg, append(slices.Clip(others), fabric.InputPosition{StreamID: own, Checkpoint: stored.Checkpoint}))
}

// shardWatch is the background work of a gathering pipeline at the location that owns its partition.
type shardWatch struct {
	reader *gather.Reader
	stop   func()
}

// watchShards replaces the background work by that of a reader, which may be nil.
func (r *pipelineRun) watchShards(ctx context.Context, reader *gather.Reader) {
	if r.shardWatch.reader == reader {
		return
	}
	r.shardWatch.close()
	if reader == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	work.Go(func() { reader.Watch(ctx, r.Clock, r.waits, r.wake) })
	work.Go(func() {
		reader.Acknowledge(ctx, r.Clock, func(ctx context.Context) error { return r.DB.AwaitSecondCopy(ctx, r.Fabric.Seen()) })
	})
	r.shardWatch = shardWatch{reader: reader, stop: func() {
		cancel()
		work.Wait()
	}}
}

func (w *shardWatch) close() {
	if w.reader != nil {
		w.stop()
	}
	*w = shardWatch{}
}

// readShards is partitionRun.read for a gathering pipeline.
func (r *partitionRun) readShards(ctx context.Context) error {
	p := r.processor
	if r.watchShards(ctx, p.gatherer); p.Pending() > 0 {
		return nil
	}
	if current, err := r.listGathered(); err != nil || !slices.Equal(current, r.gathered) {
		return cmp.Or(err, compute.ErrRestart) // a region was created or dropped
	}
	needs := gather.NoClock
	switch {
	case p.gatherer.EventTimes == nil:
	case p.gatherer.Waiting() || r.needsWatermark():
		needs = gather.AdvanceClock
	case p.run.MillisUntilDue() > 0:
		needs = gather.ReadClock
	}
	omitted, err := p.gatherer.Fetch(ctx, needs)
	if err != nil {
		return err
	}
	taken, more := p.gatherer.Take()
	p.events, p.messages, p.consumed, p.hasMore = resetSlice(p.events), resetSlice(p.messages), 0, more
	p.needsCheckpoint = p.needsCheckpoint || omitted
	for _, t := range taken {
		e := p.program.event(0, t.Message)
		e.Origin, e.Shard = p.originOf(t.Location), t.Shard
		p.events, p.messages = append(p.events, e), append(p.messages, t.Message)
	}
	p.resetHorizon(p.gatherer.Upto())
	for _, location := range p.gatherer.Unread() {
		if s := (flow.Source{Origin: p.originOf(location)}); !slices.Contains(p.horizon.unread, s) {
			p.horizon.unread = append(p.horizon.unread, s)
		}
	}
	return nil
}

// originOf gives a location one event-time clock for all shards, as it has with a plain input. The locations outside the gathering
// shard share that of its anchor, because a publisher's messages reach them by their keys.
func (p *Processor) originOf(location string) clock.Origin {
	if m, isMember := p.members.ByName(location); isMember {
		return m.Origin
	}
	if p.program.def.Scope.gatherer != "" { // other regions have publishers of their own
		return clock.Origin(crc32.ChecksumIEEE([]byte(location)) | 1<<31)
	}
	return p.members.Anchor()
}

// gatheredSources returns the shards or regions whose data subjects the state may hold, or nil unless the pipeline gathers.
func (p *Processor) gatheredSources() []string {
	if p.gatherer == nil {
		return nil
	}
	return p.gatherer.Sources()
}

// shardsOf returns the shards or regions of the messages of withReleased, or nil unless the pipeline gathers and needs them.
func (p *Processor) shardsOf(events []flow.Event, r *flow.Result) (shards []string) {
	if p.gatherer == nil || len(r.Faults)+len(r.Late) == 0 {
		return nil
	}
	for _, e := range slices.Concat(events, r.Released) {
		shards = append(shards, e.Shard)
	}
	return shards
}

// limitDelay adapts the wait for the next step to a gathering pipeline, whose reader may have work left, and asks all shards for the time.
func (p *Processor) limitDelay(delay time.Duration) time.Duration {
	switch {
	case p.gatherer == nil:
	case p.hasMore:
		return 0
	case p.gatherer.Waiting():
		return gather.PollInterval
	default:
		return max(delay, gather.PollInterval)
	}
	return delay
}

// addShardPositions divides the positions of a gathering pipeline between its subscription, in the first shard, and its record.
func (p *Processor) addShardPositions(c *Checkpoint) {
	all := p.gatherer.Positions(p.consumed)
	c.ownShard, c.record.positions = &all[0].Checkpoint, all[1:]
}
