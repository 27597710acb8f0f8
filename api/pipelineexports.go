package api

import (
	"context"
	"encoding/json"
	"errors"
	"sync"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// Exports connects the outboxes of regions with their parents (package export).
type Exports struct {
	service *Service
	senders sync.Map // of *export.Sender, by the fabric of its region
}

const exportMethod = "export"

func (e *Exports) attach(s *Service) {
	if e.service = s; s.Regions != nil {
		s.Regions.Handle(exportMethod, e.handle)
	}
}

// regions returns the definitions of a fabric's regions.
func (e *Exports) regions(tenant, parent string) (all []region.Region) {
	if e.service.Regions != nil {
		for _, info := range e.service.Regions.List(tenant, parent) {
			all = append(all, info.Region)
		}
	}
	return all
}

// region returns the definition of a region by the name of its fabric. An unknown one lets nothing leave.
func (e *Exports) region(tenant, fabricName string) region.Region {
	parent, name := region.SplitFabric(fabricName)
	for _, r := range e.regions(tenant, parent) {
		if r.Name == name {
			return r
		}
	}
	return region.Region{Name: name, Outside: region.Refuse}
}

// Run empties the outbox of the region whose fabric has an id, until the context ends.
func (e *Exports) Run(ctx context.Context, env compute.Env, id string) {
	sender := &export.Sender{Fabric: env.Fabric, ID: id, Location: env.Location, Clock: env.Clock, AwaitCopy: env.DB.AwaitSecondCopy,
		Region: func() region.Region { return e.region(env.Tenant, env.Name) },
		Exists: func(owner export.Owner) (bool, error) { return ownerExists(ctx, env.Fabric, owner) },
		Send:   func(ctx context.Context, b *export.Batch) (export.Position, error) { return e.send(ctx, &env, b) }}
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

// send passes a batch to the machine of this location that runs the parent.
func (e *Exports) send(ctx context.Context, env *compute.Env, b *export.Batch) (p export.Position, err error) {
	body, err := json.Marshal(b)
	if err != nil {
		return p, err
	}
	parent, _ := region.SplitFabric(env.Name)
	reply, err := e.service.Regions.CallAt(ctx, env.Location, regional.Ref{Tenant: env.Tenant, Fabric: parent}, exportMethod, body)
	if err == nil {
		err = json.Unmarshal(reply, &p)
	}
	return p, err
}

func (e *Exports) handle(ctx context.Context, in regional.Inbound) ([]byte, error) {
	if in.Region != "" || in.From != e.service.Local().Name {
		return nil, Fail(Forbidden, "only a region at this location sends rows to its parent")
	}
	var b export.Batch
	if err := json.Unmarshal(in.Body, &b); err != nil {
		return nil, err
	}
	parent := database{service: e.service, tenant: in.Tenant, name: in.Ref.Fabric, fabric: in.Fabric}
	p, err := export.Receive(ctx, in.Fabric, &b, parent.AwaitSecondCopy)
	if err != nil {
		return nil, err
	}
	return json.Marshal(p)
}

// blocked says why the rows of an owner wait in the outbox of a region, or is empty.
func (e *Exports) blocked(f *fabric.Fabric, owner export.Owner) string {
	if sender, ok := e.senders.Load(f); ok {
		if err := sender.(*export.Sender).Blocked(owner); err != nil {
			return "rows wait in the outbox: " + AsError(err).Message
		}
	}
	return ""
}
