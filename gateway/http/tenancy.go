package http

import (
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/tenants"
	"github.com/selvedge-db/selvedge/value"
)

func tenantMembers(t *tenants.Tenant) []value.Member {
	status := "active"
	if !t.Active {
		status = "inactive"
	}
	out := []value.Member{str("tenant", t.Name), str("email", t.Email), str("displayName", t.DisplayName), str("plan", t.Plan),
		member("active", value.Bool(t.Active)), str("status", status), member("contact", t.Contact), member("metadata", t.Metadata), member("extra", t.Metadata)}
	if t.CreatedAt != 0 {
		out = append(out, member("createdAt", value.Int(t.CreatedAt)))
	}
	if t.RootSuspended {
		out = append(out, member("rootSuspended", value.Bool(true)))
	}
	return out
}

func (q *request) sendTenant(status int, t *tenants.Tenant, err error, warnings ...string) error {
	if err != nil {
		return err
	}
	members := tenantMembers(t)
	return q.ok(status, append(append(warningsMember(warnings), members...), member("result", value.Object(members...)))...)
}

func (q *request) listTenants() error {
	all, err := tenants.Of(q.server.service).List(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, func(t *tenants.Tenant) value.Value { return value.Object(tenantMembers(t)...) }))
}

func (q *request) getTenant() error {
	t, err := tenants.Of(q.server.service).Get(q.ctx, &q.call, q.path.at(1))
	return q.sendTenant(http.StatusOK, &t, err)
}

func (q *request) createTenant() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	t := tenants.Tenant{Name: f.text("name"), Email: f.text("email"), DisplayName: f.text("displayName"), Plan: f.text("plan"), Contact: value.Object(), Metadata: value.Object()}
	if f.err == nil && t.Name == "" && t.Email == "" {
		f.err = api.Fail(api.BadParameter, "email or name is missing")
	}
	c := readTenantMetadata(f)
	if c.Contact != nil {
		t.Contact = *c.Contact
	}
	if c.Metadata != nil {
		t.Metadata = *c.Metadata
	}
	password, locations := f.text("passwd"), f.names("dcList")
	if f.err != nil {
		return f.err
	}
	t, err = tenants.Of(q.server.service).Create(q.ctx, &q.call, t, password, locations)
	return q.sendTenant(http.StatusCreated, &t, err, tenants.Of(q.server.service).LocationWarnings(locations)...)
}

// names reads a comma-separated string, or an array of strings.
func (f *fields) names(name string) (out []string) {
	if v, ok := f.of.Get(name); ok && v.Kind() == value.KindArray {
		return f.texts(name)
	}
	for item := range strings.SplitSeq(f.text(name), ",") {
		if item = strings.TrimSpace(item); item != "" {
			out = append(out, item)
		}
	}
	return out
}

// readTenantMetadata reads a tenant's free-form contact and metadata. Older clients
// send "extra" for "metadata".
func readTenantMetadata(f *fields) (c tenants.Change) {
	for _, o := range []struct {
		name string
		to   **value.Value
	}{{"contact", &c.Contact}, {"extra", &c.Metadata}, {"metadata", &c.Metadata}} {
		if v, ok := f.find(o.name, value.KindObject); ok {
			*o.to = &v
		}
	}
	return c
}

func (q *request) updateTenant() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	c := readTenantMetadata(f)
	c.DisplayName, c.Plan, c.Active = f.textOr("displayName"), f.textOr("plan"), f.flagOr("active")
	if password := f.text("passwd"); password != "" {
		c.Password = &password
	}
	if status := f.text("status"); c.Active == nil && status != "" {
		active := status == "active"
		if c.Active = &active; !active && status != "inactive" {
			f.err = api.Fail(api.BadParameter, "status %s: want active or inactive", quote(status))
		}
	}
	if f.err != nil {
		return f.err
	}
	t, err := tenants.Of(q.server.service).Change(q.ctx, &q.call, q.path.at(1), c)
	return q.sendTenant(http.StatusOK, &t, err, tenants.ChangeWarnings(&q.call, t.Name, c)...)
}

func (q *request) removeTenant() error {
	name := q.path.at(1)
	if err := tenants.Of(q.server.service).Drop(q.ctx, &q.call, name); err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("tenant", name), member("result", value.Bool(true)))
}
