package dispatchtest

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/region"
)

// usage is the number of requests that a tenant is charged for, at all locations.
type usage struct{ reads, writes, queries int }

func (u *usage) add(class operation.Class, requests int) {
	switch class {
	case operation.Reads:
		u.reads += requests
	case operation.Writes:
		u.writes += requests
	case operation.Queries:
		u.queries += requests
	}
}

func (n *tenant) usage() (total usage) {
	for _, location := range n.planet.Nodes() {
		service := location.Service()
		if service.FlushFollowers != nil {
			service.FlushFollowers()
		}
		service.EachTenant(func(name string, used api.UsageCounters) {
			if name != n.name {
				return
			}
			for class, requests := range used.Requests {
				total.add(operation.Class(class), int(requests))
			}
		})
	}
	return total
}

// checkUsage checks that a step has counted once, however far it travelled, and once more for each of its parts.
func checkUsage(l layout, s step, before, after usage) error {
	class, want := operation.Find(string(s.command)).Class, before
	if !s.unadmitted {
		want.add(class, 1)
	}
	if l.isPlaced() {
		for range s.parts {
			if after == want && (s.command == List || s.command == ListKeys || s.command == Query) {
				return nil // these read the regions of their own machine directly
			}
			want.add(class, 1)
		}
	}
	if after != want {
		return fmt.Errorf("%s: usage went from %+v to %+v, want %+v", s, before, after, want)
	}
	return nil
}

// auditEntry is what all protocols record alike.
type auditEntry struct {
	key, operation, fabric, collection, outcome string
	hasAddress                                  bool
}

// auditLog counts equal entries.
type auditLog map[auditEntry]int

// expect adds the entries that a step must leave.
func (log auditLog) expect(d *dataset, s step) {
	e := auditEntry{
		key: d.names.Replace("$" + string(s.caller)), operation: string(s.command), fabric: shop, collection: d.names.Replace(s.collection),
		hasAddress: !d.isPlaced(),
	}
	switch {
	case s.collection == "missing":
		return
	case s.want == string(errcode.Forbidden):
		e.outcome = "refused"
		if d.isPlaced() && !s.unadmitted {
			e.fabric = region.FabricName(shop, d.scopes()[0])
		}
	case s.command != Truncate && s.command != TruncateValues:
		return
	case s.want == "null":
		e.outcome = "done"
	default:
		e.outcome = "failed"
	}
	log[e]++
	if d.isPlaced() {
		for i := range s.parts {
			e.fabric = region.FabricName(shop, d.scopes()[i])
			log[e]++
		}
	}
}

// readAuditLog returns the entries about the dataset's keys and collections. Each location is asked for its own, which it first flushes.
func (d *dataset) readAuditLog() (auditLog, error) {
	log := auditLog{}
	for _, location := range d.planet.locationNames() {
		reply, err := call(d.planet.operator(location, d.name, api.SystemFabric), "GET /audit?limit=1000")
		if err != nil {
			return nil, err
		}
		for _, entry := range field(reply, "result").Items() {
			text := func(name string) string { return field(entry, name).Str() }
			if text("location") == location && strings.HasSuffix(text("key"), "_"+d.gateway.Name) && text("collection") != "missing" {
				count, _ := field(entry, "count").Int64()
				log[auditEntry{text("key"), text("operation"), text("fabric"), text("collection"), text("outcome"), text("address") != ""}] += max(int(count), 1)
			}
		}
	}
	return log, nil
}

// auditTimeout is how long an entry may take to appear. It is recorded after the reply.
const auditTimeout = 10 * time.Second

func (d *dataset) checkAuditLog(want auditLog) error {
	return poll(auditTimeout, func() error {
		got, err := d.readAuditLog()
		if err != nil || maps.Equal(got, want) {
			return err
		}
		for e, count := range want {
			got[e] -= count
		}
		maps.DeleteFunc(got, func(_ auditEntry, surplus int) bool { return surplus == 0 })
		return fmt.Errorf("the audit log has too many (+) or too few (-) of these: %+v", got)
	})
}
