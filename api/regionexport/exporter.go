// Package regionexport delivers results that are computed from geographically restricted data to the rest of the database.
//
// Suppose that orders may be stored only in the EU, but all locations need their totals. The orders are kept in a region: a separate
// fabric that only the EU locations hold. The totals belong in the main fabric, its parent. No transaction spans both, so the job that
// computes them (export.Owner: a user-defined function or a streaming SQL pipeline) commits them to an outbox in the region. Package
// export implements that outbox. This package carries its batches to the parent by RPC, because the parent may run on another machine
// of the location.
package regionexport

import (
	"context"
	"errors"
	"sync"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/gather"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// The calls carry rows into their target, and return only a cursor.
var (
	parentCall   = call.Call[export.Batch, export.Position]{Method: "export", From: call.ThisLocation, To: call.Parent, Shows: region.NoData}
	shardCall    = call.Call[export.Batch, export.Position]{Method: "export.shard", From: call.AnyLocation, To: call.Region, Shows: region.NoData}
	takeOverCall = call.Call[string, call.None]{Method: "export.takeover", From: call.ThisLocation, To: call.Parent, Shows: region.NoData,
		Request: call.Text(), Reply: call.Empty()} // the request is the id of the region
)

// AwaitCopy waits until commits of a fabric are durable at a second location, if it has one.
type AwaitCopy func(ctx context.Context, tenant, name string, f *fabric.Fabric, commits clock.Vector) error

// Exporter sends and receives the rows of all regions at a location.
type Exporter struct {
	directory regional.Directory // lists regions and carries the RPCs; nil at a location without regions
	location  string
	awaitCopy AwaitCopy
	senders   sync.Map // of *export.Sender, by the fabric of its region
}

// New returns the exporter of a location, and registers its receiver with the directory.
func New(directory regional.Directory, location string, awaitCopy AwaitCopy) *Exporter {
	e := &Exporter{directory: directory, location: location, awaitCopy: awaitCopy}
	if directory != nil {
		parentCall.Handle(directory, e.receive)
		takeOverCall.Handle(directory, e.handleTakeOver)
		shardCall.Handle(directory, e.receive)
		gather.Call.Handle(directory, e.handleGather)
	}
	return e
}

// Regions returns the definitions of a fabric's regions.
func (e *Exporter) Regions(tenant, parent string) (all []region.Region, err error) {
	if e.directory == nil {
		return nil, nil
	}
	listed, err := e.directory.List(tenant, parent)
	for _, info := range listed {
		all = append(all, info.Region)
	}
	return all, err
}

// Region returns the definition of a region by the name of its fabric. An unknown region gets the policy that lets no data leave it.
func (e *Exporter) Region(tenant, fabricName string) (region.Region, error) {
	parent, name := region.SplitFabric(fabricName)
	regions, err := e.Regions(tenant, parent)
	for _, r := range regions {
		if r.Name == name {
			return r, nil
		}
	}
	return region.Region{Name: name, Outside: region.Refuse}, err
}

// Run empties the outbox of a region until the context ends. id identifies the region's fabric.
func (e *Exporter) Run(ctx context.Context, env compute.Env, id string) {
	sender := &export.Sender{Fabric: env.Fabric, ID: id, Location: env.Location, Clock: env.Clock, AwaitCopy: env.DB.AwaitSecondCopy,
		Region:      func() (region.Region, error) { return e.Region(env.Tenant, env.Name) },
		OwnerExists: func(owner export.Owner) (bool, error) { return ownerExists(ctx, env.Fabric, owner) },
		Send:        func(ctx context.Context, b *export.Batch) (export.Position, error) { return e.send(ctx, &env, b) }}
	e.senders.Store(env.Fabric, sender)
	defer e.senders.CompareAndDelete(env.Fabric, sender)
	sender.Run(ctx)
}

func ownerExists(ctx context.Context, f *fabric.Fabric, owner export.Owner) (bool, error) {
	if owner.Kind == export.Pipeline {
		d, err := pipelinerunner.Find(f, owner.Name)
		return d != nil, err
	}
	_, err := function.Find(ctx, f, owner.Name)
	if errors.Is(err, function.ErrNotFound) {
		return false, nil
	}
	return true, err
}

// send passes a batch to the machine of this location that runs the parent, or to a member of its shard, and returns the delivery cursor there.
func (e *Exporter) send(ctx context.Context, env *compute.Env, b *export.Batch) (export.Position, error) {
	parent, _ := region.SplitFabric(env.Name)
	ref := call.Ref{Tenant: env.Tenant, Fabric: parent, Region: b.Shard}
	if b.Shard != "" {
		return shardCall.Send(ctx, e.directory, ref, *b)
	}
	return parentCall.SendAt(ctx, e.directory, env.Location, ref, *b)
}

func (e *Exporter) receive(ctx context.Context, in call.Inbound, b export.Batch) (export.Position, error) {
	if in.Region != "" && region.ShardsWith(in.Region) == nil {
		return export.Position{}, errcode.Fail(errcode.Forbidden, "only a shard takes rows from other shards")
	}
	return export.Receive(ctx, in.Fabric, &b, e.copyWaiter(in))
}

func (e *Exporter) copyWaiter(in regional.Inbound) func(context.Context, clock.Vector) error {
	return func(ctx context.Context, commits clock.Vector) error {
		return e.awaitCopy(ctx, in.Tenant, in.FabricName(), in.Fabric, commits)
	}
}

// Gather sends the request of a pipeline that reads all shards or regions to one of them.
func (e *Exporter) Gather(ctx context.Context, env *compute.Env, shard string, request []byte) ([]byte, error) {
	parent, _ := region.SplitFabric(env.Name)
	return e.directory.CallAt(ctx, "", regional.Ref{Tenant: env.Tenant, Fabric: parent, Region: shard}, gather.Call.Method, request)
}

// handleGather refuses members too, because the gatherer keeps the messages in another region.
func (e *Exporter) handleGather(ctx context.Context, in regional.Inbound, q gather.Request) (gather.Reply, error) {
	if !in.Info.Releases(region.RowData) {
		return gather.Reply{}, errcode.Fail(errcode.OutsideRegion, "region %s has the policy %s, and sends its messages only under forward", in.Region, in.Info.Outside)
	}
	return pipelinerunner.ServeGatherer(ctx, in.Fabric, e.copyWaiter(in), q)
}

// TakeOver lets this location send the rows of a region without the members that have left it.
func (e *Exporter) TakeOver(ctx context.Context, ref regional.Ref, id string) error {
	ref.Region = ""
	_, err := takeOverCall.SendAt(ctx, e.directory, e.location, ref, id)
	return err
}

func (e *Exporter) handleTakeOver(ctx context.Context, in call.Inbound, id string) (call.None, error) {
	return call.None{}, export.TakeOver(ctx, in.Fabric, id, e.location)
}

// BlockedReason returns the reason why the rows of a function or pipeline are stuck in the outbox of a region, or "".
func (e *Exporter) BlockedReason(f *fabric.Fabric, owner export.Owner) string {
	if sender, ok := e.senders.Load(f); ok {
		if err := sender.(*export.Sender).BlockedError(owner); err != nil {
			return "rows wait in the outbox: " + errcode.From(err).Message
		}
	}
	return ""
}
