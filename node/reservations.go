package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// scopePeers implements fabric.Peers: it carries the calls about unique values and references between a fabric and its regions.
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

// Policy implements spanning.Directory.
func (p scopePeers) Policy(name string) (region.Policy, error) {
	regions, err := p.directory.List(p.own.Tenant, p.own.Fabric)
	for i := range regions {
		if regions[i].Name == name {
			return cmp.Or(regions[i].Outside, region.Refuse), nil
		}
	}
	return "", err
}

// Schema implements spanning.Directory.
func (p scopePeers) Schema() *schema.Schema {
	parent, _ := p.directory.node.find(p.own.Tenant, p.own.Fabric) // nil after a failure
	if parent == nil || !parent.fabric.Here() {
		return nil
	}
	return parent.fabric.Schema()
}

// reservationCall carries hashes of values, and says which keys exist. Keys themselves travel only if the policy of their region releases rows.
var reservationCall = call.Call[spanning.Request, spanning.Reply]{Method: spanning.Method, From: call.AnyLocation, To: call.Region | call.Parent, Shows: region.HashData}

// Call implements fabric.Peers.
func (p scopePeers) Call(ctx context.Context, c *spanning.Call) (reply spanning.Reply) {
	n, ref, location := p.directory.node, p.own, c.Location
	if ref.Region = c.Target; ref.Region == "" && location == "" {
		location = n.cfg.Location.Name // every location has the parent
	}
	var err error
	if f := p.local(ctx, ref); f != nil && c.Location == "" {
		if reply, err = (fabric.Reservations{Fabric: f}).Serve(ctx, &c.Request); hasKeys(reply) {
			policy, _ := p.Policy(ref.Region) // an unknown one releases no rows
			hideKeys(reply, policy)
		}
	} else {
		reply, err = reservationCall.SendAt(ctx, p.directory, location, ref, c.Request)
	}
	reply.Err = err
	return reply
}

func hasKeys(reply spanning.Reply) bool {
	return slices.ContainsFunc(reply.Items, func(item spanning.Item) bool { return item.Key != "" })
}

// hideKeys also applies to a member's call, because the key goes into an error, whose client may be at any location.
func hideKeys(reply spanning.Reply, policy region.Policy) {
	for i := 0; i < len(reply.Items) && !policy.Releases(region.RowData); i++ {
		reply.Items[i].Key = ""
	}
}

// local returns a scope that this location holds on its only machine, or nil. A call to it needs no encoding.
func (p scopePeers) local(ctx context.Context, ref regional.Ref) *fabric.Fabric {
	n := p.directory.node
	if n.routes == nil && ref.Region == "" {
		parent, _ := n.Fabric(ref.Tenant, ref.Fabric) // the routed call reports a failure
		return parent
	}
	r := p.directory.catalog().regions[ref]
	if n.routes != nil || r == nil || !r.Locations[n.cfg.Location.Name] || !isUsableCopy(r.founders, n.fabricByID(r.ID)) {
		return nil
	}
	f, _ := p.directory.Open(ctx, ref) // after a failure, the routed call tries other members
	return f
}

func serveReservations(ctx context.Context, in call.Inbound, request spanning.Request) (spanning.Reply, error) {
	reply, err := fabric.Reservations{Fabric: in.Fabric}.Serve(ctx, &request)
	hideKeys(reply, in.Info.Outside)
	return reply, err
}

func startReservations(h *hosted) (stop func()) {
	return h.startRunner(func(ctx context.Context, e compute.Env) {
		var crossings sync.WaitGroup
		defer crossings.Wait()
		references := fabric.Crossings{Fabric: e.Fabric, OnBroken: h.reportBrokenReference, OnUnchecked: h.reportUncheckedReference, OnTwins: h.reportTwinKeys}
		crossings.Go(func() { references.Run(ctx) })
		fabric.Reservations{Fabric: e.Fabric}.Run(ctx)
	})
}

func (h *hosted) reportBrokenReference(collection, reference string, documents int64) {
	title, tenant := h.titled()
	text := fmt.Sprintf("in %s, the reference %s has no parent for %s: "+
		"insert the parents again, for example from a salvage file, or change those documents of %s", title, reference, membership.FormatCount(documents, "document"), collection)
	h.node.log.Warn(text)
	h.node.note(api.EventWarn, "alarm", tenant, "%s", text)
}

func (h *hosted) reportUncheckedReference(u fabric.UncheckedReference) {
	title, tenant := h.titled()
	text := fmt.Sprintf("in %s, the reference %s could not be checked for %s whose parents in %s belong to %s: the policy of that region forbids it, "+
		"and an eviction or a restore may have lost parents. Compare those documents with their parents, and insert missing ones again, "+
		"for example from a salvage file", title, u.Reference, membership.FormatCount(u.Documents, "document"), u.Parents, u.Region)
	h.node.log.Warn(text)
	h.node.note(api.EventWarn, "alarm", tenant, "%s", text)
}

// reportTwinKeys names no key, because no erasure reaches the log.
func (h *hosted) reportTwinKeys(collection string, keys int64) {
	title, tenant := h.titled()
	text := fmt.Sprintf("in %s, concurrent inserts have put %s of %s into another shard too: list them with "+
		"FOR d IN `%[3]s` COLLECT key = BARE_KEY(d._key) INTO twins = d._key FILTER LENGTH(twins) > 1 RETURN twins, and remove one row of each by its whole key",
		title, membership.FormatCount(keys, "key"), collection)
	h.node.log.Warn(text)
	h.node.note(api.EventWarn, "alarm", tenant, "%s", text)
}
