package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/value"
)

// A public function answers requests without credentials, as browsers and webhooks send them: it gets the request as its event, and has its own
// rights as always.

// Visit finds a public function for a caller without credentials, and begins the call. An empty tenant is the planet's own. It tells nothing of
// functions that are not public.
func (f Functions) Visit(ctx context.Context, c *Call, tenant, fabricName, name string) (Deployment, error) {
	s := f.service
	c.Tenant, c.FabricName, c.Rights = tenant, fabricName, new(policy.Rights)
	if c.Tenant == "" {
		c.Tenant = s.access.Home()
	}
	if c.FabricName == "" {
		c.FabricName = SystemFabric
	}
	c.Identity = access.Identity{Tenant: c.Tenant, Less: true}
	in, err := s.planet.Fabric(c.Tenant, c.FabricName)
	if err != nil {
		return Deployment{}, Fail(FunctionNotFound, "there is no public function %s", quote(name))
	}
	if !in.Here() {
		return Deployment{}, Fail(ReadOnly, "the fabric is being copied to this location, and cannot be read here yet")
	}
	c.Fabric = in
	fn, err := function.Find(ctx, in, name)
	if err != nil || !fn.Public {
		return Deployment{}, Fail(FunctionNotFound, "there is no public function %s", quote(name))
	}
	return fn, nil
}

// VisitReply is what a public function answers.
type VisitReply struct {
	Status  int
	Headers []value.Member // texts
	Body    []byte
}

// Answer runs a public function for a request, which is its event. An object with a number as status is the reply, with headers and body; everything
// else is sent as JSON.
func (f Functions) Answer(ctx context.Context, c *Call, fn *Deployment, event value.Value) (VisitReply, error) {
	result, err := f.call(ctx, c, fn, invocation{trigger: triggerOf("http")}, value.AppendJSON(nil, event))
	if err != nil {
		return VisitReply{}, err
	}
	v, err := value.Parse(result, value.Limits{Bytes: len(result)})
	if err != nil {
		return VisitReply{}, Fail(FunctionFailed, "%s: the result is not JSON: %v", fn.Name, err)
	}
	status, _ := v.Get("status")
	if status.Kind() != value.KindNumber {
		return VisitReply{Status: http.StatusOK, Headers: []value.Member{{Name: "Content-Type", Value: value.String("application/json; charset=utf-8")}}, Body: result}, nil
	}
	r, why := readVisitReply(v)
	if why != "" {
		return r, Fail(FunctionFailed, "%s: the reply %s", fn.Name, why)
	}
	return r, nil
}

// visitHeaders are those that a function may set, besides x-... ones. Others would change what browsers do with other pages of the same server:
// it has the console.
var visitHeaders = []string{"access-control-allow-origin", "access-control-expose-headers", "cache-control", "content-disposition", "content-language", "content-type",
	"etag", "expires", "last-modified", "link", "location", "retry-after", "vary"}

func readVisitReply(v value.Value) (r VisitReply, why string) {
	kind := "text/plain; charset=utf-8"
	for _, m := range v.Members() {
		switch m.Name {
		case "status":
			status, whole := m.Value.Int64()
			if !whole || status < 200 || status > 599 {
				return r, "has a status that is not from 200 to 599"
			}
			r.Status = int(status)
		case "headers":
			for _, h := range m.Value.Members() {
				name, text := strings.ToLower(h.Name), h.Value.Str()
				if !slices.Contains(visitHeaders, name) && !strings.HasPrefix(name, "x-") || strings.ContainsFunc(name+text, func(c rune) bool { return c < ' ' || c > '~' }) ||
					strings.ContainsAny(name, " :") || h.Value.Kind() != value.KindString {
					return r, "has the header " + quote(h.Name) + ": want texts in ASCII, and one of " + strings.Join(visitHeaders, ", ") + " or x-..."
				}
				r.Headers = append(r.Headers, h)
			}
		case "body":
			if r.Body = []byte(m.Value.Str()); m.Value.Kind() != value.KindString && !m.Value.IsNull() {
				r.Body, kind = value.AppendJSON(nil, m.Value), "application/json; charset=utf-8"
			}
		default:
			return r, "has the member " + quote(m.Name) + ": want status, headers and body"
		}
	}
	if typed := func(h value.Member) bool { return strings.EqualFold(h.Name, "Content-Type") }; len(r.Body) > 0 && !slices.ContainsFunc(r.Headers, typed) {
		r.Headers = append(r.Headers, value.Member{Name: "Content-Type", Value: value.String(kind)})
	}
	return r, ""
}
