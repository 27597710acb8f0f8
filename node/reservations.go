package node

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/spanning"
)

// scopePeers implements fabric.Peers: it carries the reservations of unique values between a fabric and its regions.
type scopePeers struct {
	directory *regionDirectory
	own       regional.Ref
}

// Regions implements fabric.Peers.
func (p scopePeers) Regions() (names []string, err error) {
	regions, err := p.directory.List(p.own.Tenant, p.own.Fabric)
	for i := range regions {
		names = append(names, regions[i].Name)
	}
	return names, err
}

// Call implements fabric.Peers.
func (p scopePeers) Call(ctx context.Context, call *spanning.Call) (reply spanning.Reply) {
	n, ref, location := p.directory.node, p.own, call.Location
	if ref.Region = call.Target; ref.Region == "" && location == "" {
		location = n.cfg.Location.Name // every location has the parent
	}
	if f := p.local(ctx, ref); f != nil && location == "" {
		reply, err := fabric.Reservations{Fabric: f}.Serve(ctx, &call.Request)
		reply.Err = err
		return reply
	}
	body, err := json.Marshal(&call.Request)
	if err == nil {
		body, err = p.directory.CallAt(ctx, location, ref, spanning.Method, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &reply)
	}
	reply.Err = err
	return reply
}

// local returns a region that this location holds on its only machine, or nil. A call to it needs no encoding.
func (p scopePeers) local(ctx context.Context, ref regional.Ref) *fabric.Fabric {
	n := p.directory.node
	r := p.directory.catalog().regions[ref]
	if n.routes != nil || r == nil || !r.Locations[n.cfg.Location.Name] || !isUsableCopy(r.founders, n.fabricByID(r.ID)) {
		return nil
	}
	f, _ := p.directory.Open(ctx, ref) // after a failure, the routed call tries other members
	return f
}

func serveReservations(ctx context.Context, in regional.Inbound) ([]byte, error) {
	var request spanning.Request
	if err := json.Unmarshal(in.Body, &request); err != nil {
		return nil, err
	}
	reply, err := fabric.Reservations{Fabric: in.Fabric}.Serve(ctx, &request)
	if err != nil {
		return nil, err
	}
	return json.Marshal(&reply)
}

func startReservations(h *hosted) (stop func()) {
	return h.startRunner(func(ctx context.Context, e compute.Env) { fabric.Reservations{Fabric: e.Fabric}.Run(ctx) })
}
