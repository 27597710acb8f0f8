package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// evictFromPlanet answers POST /mesh/evictions, with which an operator removes locations without their cooperation, for example after a data
// centre is lost. It affects every fabric of the installation (the "planet"). With "replace", the fabrics stay assigned to those names, for
// new locations that will take them.
//
// In each fabric one location decides who joins and leaves. In the reply, "newAnchor" is the location that takes over this task.
func (q *request) evictFromPlanet() error {
	if q.path.fabric != "" && q.path.fabric != api.SystemFabric {
		return api.Fail(api.OnlyInSystem, "this evicts from all fabrics; DELETE /mesh/locations/NAME evicts from one")
	}
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	e := api.Eviction{Locations: f.texts("locations"), Replace: f.flag("replace", false), DryRun: f.flag("dryRun", false)}
	if set, given := body.Get("set"); given {
		if set.Kind() != value.KindString || set.Str() == "" { // an unset variable in a script must not replace the whole location
			return api.Fail(api.BadParameter, "set: want the name of a replica set")
		}
		e.Set = set.Str()
	}
	if f.err != nil {
		return f.err
	}
	for _, m := range body.Members() { // a misspelled dryRun must not evict
		if m.Name != "locations" && m.Name != "replace" && m.Name != "dryRun" && m.Name != "set" {
			return api.Fail(api.BadParameter, "%.64q is not known: want locations, set, replace or dryRun", m.Name)
		}
	}
	fabrics, err := q.server.service.EvictFromPlanet(q.ctx, &q.call, e)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(fabrics, func(f *api.EvictedFabric) value.Value {
		return value.Object(str("tenant", f.Tenant), str("fabric", f.Fabric), str("outcome", f.Outcome), str("newAnchor", f.NewAnchor), str("warning", f.Warning))
	}))
}
