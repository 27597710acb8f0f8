package api

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/fabric"
)

// Visit is the credential with which a visitor has called a public function. It is safe for concurrent use.
type Visit struct {
	Identity access.Identity

	service     *Service
	fabric      *fabric.Fabric // not a region
	envelope    Envelope
	fingerprint string // of the visitor's roles when the request arrived
}

// IdentifyVisitor returns the identity of BeginVisit, or nil.
//
// Deprecated: Use BeginVisit, whose result also tells when the credential has ended.
func IdentifyVisitor(ctx context.Context, r *Request, authorization string) *access.Identity {
	if v := BeginVisit(ctx, r, authorization); v != nil {
		return &v.Identity
	}
	return nil
}

// BeginVisit identifies who calls a public function, after Request.OpenPublic. It returns nil unless authorization has a token
// or API key that is valid in the fabric, because the header may be meant for the function itself. The call gains no rights.
func BeginVisit(ctx context.Context, r *Request, authorization string) *Visit {
	// Browsers send passwords by themselves, and checking them here would bypass the login throttle.
	if scheme, _, _ := strings.Cut(authorization, " "); !strings.EqualFold(scheme, "bearer") && !strings.EqualFold(scheme, "apikey") {
		return nil
	}
	v := &Visit{service: r.service, fabric: parentOf(r.Call.Fabric),
		envelope: Envelope{Tenant: r.Call.Tenant, Fabric: parentName(r.Call.FabricName), Region: r.Envelope.Region, Authorization: authorization}}
	var ok bool
	if v.Identity, v.fingerprint, ok = v.authenticate(ctx); !ok {
		return nil
	}
	return v
}

func (v *Visit) authenticate(ctx context.Context) (id access.Identity, fingerprint string, ok bool) {
	s, e := v.service, v.envelope
	var c Call
	if s.identify(ctx, &c, &e) != nil {
		return id, "", false
	}
	id = c.Identity
	if id.Tenant != e.Tenant || id.Scope != "" && id.ScopeFabric() != e.Fabric || s.endUsers.Check(&id, e.Fabric, v.fabric) != nil {
		return id, "", false
	}
	rights, err := s.access.Rights(id, e.Fabric)
	if err != nil || id.User != access.EndUser && rights.Nothing() {
		return id, "", false
	}
	return id, rights.RolesFingerprint(), true
}

// Check fails if the credential has ended, or its rights have changed, since the request arrived. A nil Visit passes.
func (v *Visit) Check(ctx context.Context) error {
	if v == nil {
		return nil
	}
	if id, fingerprint, ok := v.authenticate(ctx); !ok || !id.Same(v.Identity) || fingerprint != v.fingerprint {
		return Fail(Unauthorized, "the visitor's credential has ended, or its rights have changed: sign in again")
	}
	return nil
}
