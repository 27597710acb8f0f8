package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// ErrOtherSet is the cause of the error of Fabrics.Fabric if another replica set of this location serves the fabric.
var ErrOtherSet = errors.New("another replica set serves the fabric")

const methodOutline = "fabric.outline"

// Outline is what the verbs of a tenant need to know of one of its fabrics.
type Outline struct {
	Collections []string // without hidden ones
	Counted     int64    // how many of them count towards the tenant's limit
}

// Outline describes a fabric of this location, in any replica set. If stream begins with a kind, such as c8locals., the call fails
// when the stream of that name was declared with the other kind.
func (s *Service) Outline(ctx context.Context, tenant, name, stream string) (o Outline, err error) {
	ref := regional.Ref{Tenant: tenant, Fabric: name}
	f, err := s.planet.Fabric(tenant, name)
	if err == nil {
		return outlineOf(s, ref, f, stream)
	}
	if !errors.Is(err, ErrOtherSet) {
		return o, AsError(err)
	}
	reply, err := s.Regions.CallAt(ctx, s.planet.Local().Name, ref, methodOutline, []byte(stream))
	if err == nil {
		err = json.Unmarshal(reply, &o)
	}
	return o, orNil(err)
}

func serveOutlines(s *Service) {
	s.Regions.Handle(methodOutline, func(_ context.Context, in regional.Inbound) ([]byte, error) {
		o, err := outlineOf(s, in.Ref, in.Fabric, string(in.Body))
		if err != nil {
			return nil, err
		}
		return json.Marshal(o)
	})
}

func outlineOf(s *Service, ref regional.Ref, f *fabric.Fabric, stream string) (o Outline, err error) {
	name, kind := SplitStreamKind(stream)
	in := &Call{Tenant: ref.Tenant, FabricName: ref.Fabric, Fabric: f}
	if mismatch := StreamsOf(s).CheckKind(in, name, kind); mismatch != nil {
		if implied, err := StreamsOf(s).KindIsImplied(in, name); !implied {
			if StreamsOf(s).StoredName(in, name, kind) != name {
				mismatch = Fail(BadParameter, "a level on %s would also open the other stream named %s: use a role for one of them, or set the level on %[2]s for both", quote(stream), quote(name))
			}
			return o, cmp.Or(err, mismatch)
		}
	}
	v := f.View()
	defer shut(v)
	for _, c := range v.Collections() {
		if !reserved.Hidden(c.Name) {
			o.Collections = append(o.Collections, c.Name)
		}
	}
	o.Counted = collectionsOf(f)
	return o, nil
}
