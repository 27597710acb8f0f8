package dispatchtest

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// accountingTimeout bounds the wait for audit entries and sent bytes, which are recorded after the reply.
const accountingTimeout = 10 * time.Second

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

// counters returns what each location has counted for the tenant, on all its machines.
func (n *tenant) counters() (all []api.UsageCounters) {
	for _, location := range n.planet.Locations() {
		service := n.planet.Node(location).Service()
		if service.FlushFollowers != nil {
			service.FlushFollowers()
		}
		service.EachTenant(func(name string, used api.UsageCounters) {
			if name == n.name {
				all = append(all, used)
			}
		})
	}
	return all
}

func (n *tenant) usage() (total usage) {
	for _, used := range n.counters() {
		for class, requests := range used.Requests {
			total.add(operation.Class(class), int(requests))
		}
	}
	return total
}

// traffic returns the bytes of the tenant's requests and replies.
func (n *tenant) traffic() (bytes uint64) {
	for _, used := range n.counters() {
		bytes += used.In + used.Out
	}
	return bytes
}

// checkTraffic checks that the tenant pays once for a large request or reply, however far it travels.
func (c connection) checkTraffic() error {
	const size = 20_000 // far more than the framing of a protocol
	document := `{"_key":"$a1","text":"` + strings.Repeat("x", size) + `"}`
	var errs []error
	for _, s := range []step{
		do(Insert, docs, document, `"$a1"`),
		do(UpdateMany, docs, "["+document+"]", `["$a1"]`),
		do(Get, docs, `"$a1"`, document),
		do(GetMany, docs, `["$a1"]`, "["+document+"]"),
		do(List, docs, `{"limit":1}`, "["+document+"]"),
		do(Query, "", `{"query":"FOR d IN $docs FILTER d.text RETURN d"}`, `{"hasMore":false,"result":[`+document+`]}`),
	} {
		before := c.dataset.traffic()
		if err := c.checkAll(s); err != nil {
			return err
		}
		errs = append(errs, testplanet.Poll(accountingTimeout, func() error {
			if charged := c.dataset.traffic() - before; charged < size || charged >= 2*size {
				return fmt.Errorf("%s of %d bytes was charged as %d", s.command, size, charged)
			}
			return nil
		}))
	}
	return errors.Join(errs...)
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
	for _, location := range d.planet.Locations() {
		reply, err := call(operatorAt(d.planet, location, d.name, api.SystemFabric), "GET /audit?limit=1000")
		if err != nil {
			return nil, err
		}
		for _, entry := range field(reply, "result").Items() {
			text := func(name string) string { return field(entry, name).Str() }
			if text("location") == location && strings.HasSuffix(text("key"), "_"+d.gateway.Name) && text("collection") != "missing" {
				count, _ := field(entry, "count").Int64()
				id := text("operation")
				if id == "insertDocument" { // REST has two routes, and so two ids, for this command
					id = string(Insert)
				}
				log[auditEntry{text("key"), id, text("fabric"), text("collection"), text("outcome"), text("address") != ""}] += max(int(count), 1)
			}
		}
	}
	return log, nil
}

func (d *dataset) checkAuditLog(want auditLog) error {
	return testplanet.Poll(accountingTimeout, func() error {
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
