package api

import (
	"cmp"
	"context"
	"maps"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/publicfiles"
	"github.com/selvedge-db/selvedge/region"
)

// A request for a public file has no credential. It takes the way of any download to its machine, region or shard, and the
// declaration of its collection stands in for the roles. Package files has its verbs.

// NoPublicFile is the one error for all that is missing or not public, so that a visitor cannot tell these apart.
func NoPublicFile() *Error {
	return Fail(errcode.FileNotFound, "there is no public file at this address").
		WithHelp("Check the tenant, fabric, collection, key, name, size and version. The property `files.public` of the collection must cover the file, and declare the size or `originals`.")
}

// OpenPublicFile routes and admits a request for a public file of the collection in Target.
func (r *Request) OpenPublicFile() error {
	if err := r.Codec.ReadHeader(); err != nil {
		return err
	}
	// Shared caches keep the reply, so it must not depend on the visitor's credential or session.
	e := r.Envelope
	*e = Envelope{Tenant: e.Tenant, Fabric: e.Fabric, Region: e.Region, Routing: e.Routing, Deadline: e.Deadline,
		Consistency: "eventual", Data: true, publicFilesOf: r.Target.Collection}
	e.Routing.Lease, r.Transaction = "", ""
	if e.publicFilesOf == "" {
		return NoPublicFile()
	}
	if err := r.identifyAndOpen(); err != nil {
		return err
	}
	if err := cmp.Or(r.router().checkCollection(), r.checkReserve()); err != nil {
		return err
	}
	return r.admitTenant(r.context())
}

// identifyPublicReader is identify for a request for a public file.
func identifyPublicReader(s *Service, c *Call, e *Envelope) error {
	c.Tenant, c.publicFilesOf = cmp.Or(e.Tenant, s.access.Home()), e.publicFilesOf
	c.Identity = access.Identity{Tenant: c.Tenant, Less: true}
	if c.Tenant != s.access.Home() {
		if tenant, err := s.tenancy().Get(c.Tenant); err != nil || !tenant.Active {
			return NoPublicFile()
		}
	}
	return nil
}

// entitlePublicReader is entitle for a request for a public file. Without a whole copy of the fabric, its caller fails or forwards.
func entitlePublicReader(s *Service, c *Call) error {
	if c.Fabric == nil || !c.Fabric.Here() {
		return nil
	}
	if PublicFilesOf(c, c.publicFilesOf).IsPrivate() {
		return NoPublicFile()
	}
	c.Rights = effectiveRights(s, c, nil)
	return nil
}

// PublicFilesOf returns what a collection publishes. A region's copy of the definition must agree, because either may be the newer
// one, and the region may still have the rows of a dropped collection of that name.
func PublicFilesOf(c *Call, collection string) publicfiles.Declaration {
	in := func(f *fabric.Fabric) publicfiles.Declaration {
		if coll, ok := f.Collection(collection); ok {
			return publicfiles.Stored(coll.Extra)
		}
		return publicfiles.Declaration{}
	}
	if parent := parentOf(c.Fabric); parent != c.Fabric {
		return publicfiles.Intersect(in(parent), in(c.Fabric))
	}
	return in(c.Fabric)
}

// MayLeaveRegion reports whether the rows of the call's scope may pass through places outside it.
func MayLeaveRegion(s *Service, c *Call) bool {
	if c.Fabric.Scope.Region == "" {
		return true
	}
	info, err := s.Scopes.Find(c, c.Fabric.Scope.Region)
	return err == nil && info.Releases(region.RowData)
}

// declarePublicFiles adds the options that make d the declaration of a collection. It is called for every change of the property files,
// so that a change which publishes nothing also prevails over a concurrent one that does.
func declarePublicFiles(ctx context.Context, s *Service, c *Call, coll *fabric.CollectionSpec, d publicfiles.Declaration, options map[string]string) error {
	wasPrivate := publicfiles.Stored(coll.Extra).IsPrivate()
	switch {
	case d.IsPrivate() && wasPrivate && feature.Lacks(c.Fabric.FeatureLevel(), feature.Repairs):
		return nil
	case d.IsPrivate():
	case c.isRestricted(coll.Name):
		return Fail(Forbidden, "files.public shows the files of all documents of %s, but roles limit the caller to some rows or fields: ask an administrator of the whole collection", quote(coll.Name))
	case wasPrivate:
		if err := c.Fabric.Require(ctx, feature.Repairs); err != nil {
			return AsError(err)
		}
	}
	maps.Copy(options, publicfiles.Replace(coll.Extra, d, RandomID(s)[:16]))
	return nil
}
