package http

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// listFabrics answers names alone, as drivers of the AQL family want them at every path.
func (q *request) listFabrics() error {
	all, err := q.server.service.ListFabrics(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, func(f *api.FabricInfo) value.Value { return value.String(f.Name) }))
}

func (q *request) listFabricsInFull() error {
	if q.path.database {
		return q.listFabrics()
	}
	all, err := q.server.service.ListFabrics(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, fabricValue))
}

func (q *request) getFabric() error {
	f, err := q.server.service.CurrentFabric(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, fabricValue(&f))
}

func (q *request) dropFabric() error {
	if err := q.server.service.DropFabric(q.ctx, &q.call, q.path.at(1)); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

func fabricValue(f *api.FabricInfo) value.Value {
	meta := f.Metadata
	if meta.IsNull() {
		meta = value.Object()
	}
	list := make([]value.Value, len(f.Locations))
	for i, name := range f.Locations {
		list[i] = value.String(name)
	}
	name, copies := f.Tenant+"."+f.Name, value.Int(int64(len(f.Locations)))
	out := value.Object(str("name", f.Name), str("id", name), str("path", ""), member("isSystem", value.Bool(f.Name == api.SystemFabric)),
		// Each location has all documents, and a write is acknowledged once one location has it.
		str("sharding", "single"), member("replicationFactor", copies), member("writeConcern", value.Int(1)),
		member("options", value.Object(str("dcList", strings.Join(f.Locations, ",")), member("associated_regions", value.Array(list...)),
			member("clusters", value.Array(list...)), member("dynamo_local_tables", value.Bool(false)), member("metadata", meta),
			member("realTime", value.Bool(true)), str("spotDc", ""), member("status", value.Int(0)), str("tenant", f.Tenant), str("name", name),
			member("everywhere", value.Bool(f.Everywhere)))))
	if f.Edition == 0 {
		return out
	}
	return out.With("edition", value.Int(int64(f.Edition)))
}

// decodeFabric reads the body of POST /database; dcList is a list with commas
// or an array, empty for all locations.
func decodeFabric(body value.Value) (api.FabricSpec, error) {
	f := object(body)
	spec := api.FabricSpec{Name: f.want("name"), Metadata: value.Object()}
	o := object(f.sub("options"))
	if o.of.IsNull() || f.err != nil {
		return spec, f.err
	}
	spec.Locations = o.names("dcList")
	if m := o.sub("metadata"); !m.IsNull() {
		spec.Metadata = m
	}
	return spec, o.err
}

// decodeFabricUsers reads the users of POST /database. Some clients send names alone, which are of users that exist.
func decodeFabricUsers(body value.Value) ([]api.NewUser, error) {
	list, _ := object(body).find("users", value.KindArray)
	var out []api.NewUser
	for i, item := range list.Items() {
		if item.Kind() == value.KindString {
			continue
		}
		f := object(item)
		f.refuse("roles", "create the fabric, then the user with POST /user")
		u := api.NewUser{User: api.User{Name: f.text("username"), Active: f.flag("active", true), Extra: f.sub("extra")}, Password: f.text("passwd")}
		if u.Name == "" {
			u.Name = f.want("user")
		}
		if f.err != nil {
			return nil, api.Fail(api.BadParameter, "users[%d]: %s", i, f.err)
		}
		out = append(out, u)
	}
	return out, nil
}

func (q *request) createFabric() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	spec, err := decodeFabric(body)
	if err != nil {
		return err
	}
	users, err := decodeFabricUsers(body)
	if err != nil {
		return err
	}
	f := object(body)
	if _, misplaced := body.At(value.Path{"options", "edition"}); misplaced {
		f.fail("edition is no option: put it beside name")
	}
	spec.Edition = f.edition(q.call.Fabric.Edition().OfNewFabrics())
	warnings, err := reviewClusterOptions(spec.Edition, body)
	if slices.ContainsFunc(users, func(u api.NewUser) bool { return u.Password != "" }) {
		const risk = "users sets no rights, so a new user can use all fabrics of the tenant: "
		warnings = append(warnings, risk+"limit it with PUT /user/NAME/roles")
		err = cmp.Or(err, api.RefuseIn(spec.Edition, edition.FabricUsers, risk+"create it with POST /user and roles"))
	}
	if err = cmp.Or(f.err, err); err != nil {
		return err
	}
	if err := q.server.service.CreateFabric(q.ctx, &q.call, spec, users...); err != nil {
		return err
	}
	return q.ok(http.StatusCreated, append(warningsMember(warnings), member("result", value.Bool(true)))...)
}

func (q *request) setFabricLocations() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	list, force := f.texts("locations"), f.flag("force", false)
	if f.err != nil {
		return f.err
	}
	name := q.path.at(2)
	if name == "" {
		name = q.call.FabricName
	}
	if err := q.server.service.SetFabricLocations(q.ctx, &q.call, name, list, force); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

// setFabricMetadata replaces the metadata for PUT, and merges into it for PATCH.
func (q *request) setFabricMetadata() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	meta := f.sub("metadata")
	if f.err != nil {
		return f.err
	}
	if err := q.server.service.SetMetadata(q.ctx, &q.call, meta, q.hr.Method == http.MethodPatch); err != nil {
		return err
	}
	return q.result(http.StatusCreated, value.Bool(true))
}
