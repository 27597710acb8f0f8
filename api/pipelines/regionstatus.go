package pipelines

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/scope"
)

// Only the regions of a regional pipeline know its progress. A request that names no region adds it up.

const (
	workerCall api.WorkerKind                   = "pipeline-worker/1"
	statusCall api.RegionCall[[]string, []Info] = "pipeline-status/1"
)

// ServeStatus lets other machines and locations ask the regions of this one about their pipelines.
func ServeStatus(s *api.Service) {
	api.HandleWorkers(s, workerCall, Worker)
	statusCall.Handle(s, func(_ context.Context, c *api.Call, names []string) (out []Info, _ error) {
		for _, name := range names {
			d, err := findPipeline(c, name)
			if err != nil && api.AsError(err).Code != api.WrongScope && api.AsError(err).Code != api.PipelineNotFound {
				return nil, err
			}
			if err == nil && c.MayReadWorker(name) {
				out = append(out, Of(s).describe(c, d))
			}
		}
		return out, nil
	})
}

// addRegions adds the progress in the regions that the call spans, and a warning about those that it leaves out.
func (p Verbs) addRegions(ctx context.Context, c *api.Call, list []Info) error {
	var names []string
	for i := range list {
		if list[i].Regional {
			names = append(names, list[i].Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	answers, err := statusCall.Survey(ctx, p.service, c, api.ReadableRegions, func(string) []string { return names })
	for i := range list {
		total := &list[i]
		for _, a := range answers {
			if at := slices.IndexFunc(a.Value, func(one Info) bool { return one.Name == total.Name }); at >= 0 {
				total.add(a.Region, a.Local, &a.Value[at])
			}
		}
		if total.Regional && c.Omitted != nil {
			total.warnOf(c, c.Omitted.Hidden, "whose policy hides it from this location; ask one of its members")
			total.warnOf(c, c.Omitted.Unreachable, "which does not answer")
		}
	}
	return err
}

func (i *Info) warnOf(c *api.Call, regions []string, reason string) {
	input, _, _ := strings.Cut(i.Reads, ",")
	placement := scope.Placement(c.Fabric, input)
	for _, name := range regions {
		if placement == nil || placement.Includes(name) {
			i.Warnings = append(i.Warnings, "the counts leave out region "+name+", "+reason)
		}
	}
}

func (i *Info) add(region string, local bool, more *Info) {
	n, m := &i.Counts, more.Counts
	n.Events, n.Rows, n.Late, n.Faults = n.Events+m.Events, n.Rows+m.Rows, n.Late+m.Late, n.Faults+m.Faults
	i.FaultMessages, i.Backlog, i.Missed = i.FaultMessages+more.FaultMessages, i.Backlog+more.Backlog, i.Missed+more.Missed
	i.State.Counts, i.State.Bytes, i.State.Lost = *n, i.State.Bytes+more.State.Bytes, i.State.Lost || more.State.Lost
	if w := more.State.Watermark; w != 0 && (i.State.Watermark == 0 || w < i.State.Watermark) {
		i.State.Watermark, i.State.HeldBy = w, more.State.HeldBy
	}
	i.Partitions = api.AppendPartitions(i.Partitions, region, more.Partitions)
	i.Connections = api.AddConnections(i.Connections, more.Connections, local)
	if i.BlockedReason == "" && more.BlockedReason != "" {
		i.BlockedReason = "in region " + region + ": " + more.BlockedReason
	}
	for _, warning := range more.Warnings {
		if !slices.Contains(i.Warnings, warning) {
			i.Warnings = append(i.Warnings, warning)
		}
	}
}
