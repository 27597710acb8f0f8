package files

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
)

// The lifetimes of a link.
const (
	DefaultLinkSeconds = 3600
	MaxLinkSeconds     = 7 * 24 * 3600
)

// Link lets anybody read one version of one file, for as long as its maker may.
type Link struct {
	Tenant, Fabric string
	Ref
	Version string // the id of the file
	Token   string
}

func (l *Link) resource() string {
	return fmt.Sprintf("file %q %q %q %q %q %q", l.Tenant, l.Fabric, l.Collection, l.Key, l.Name, l.Version)
}

// Link makes a link to the current version of a file.
func (f Files) Link(ctx context.Context, e *api.Envelope, r Ref, life time.Duration) (l Link, expires time.Time, err error) {
	info, err := f.Stat(ctx, r)
	if err == nil {
		err = f.checkHasBytes(r)
	}
	if err != nil {
		return l, expires, err
	}
	authorization, err := api.NativeAuthorization(ctx, f.service, e)
	if err != nil {
		return l, expires, err
	}
	l = Link{Tenant: f.call.Tenant, Fabric: cmp.Or(e.Fabric, api.SystemFabric), Ref: Ref{r.Collection, info.Key, r.Name}, Version: info.ID}
	l.Token, expires, err = access.IssueLink(ctx, f.service.Access(), authorization, e.Local, l.resource(), life)
	return l, expires, err
}

// checkHasBytes refuses a link that could never be downloaded.
func (f Files) checkHasBytes(r Ref) error {
	if c, ok := f.service.Scopes.Parent(f.call).Fabric.Collection(r.Collection); ok && c.Derived {
		return api.Fail(api.BadParameter, "%q is a materialized query, whose rows only describe files: link to the document that has the file", r.Collection)
	}
	return nil
}

// Redeem returns the Authorization of the link's maker. The request must only read the file, through StatVersion.
func (l *Link) Redeem(s *api.Service) (authorization string, err error) {
	return access.RedeemLink(s.Access(), l.Token, l.resource())
}

// StatVersion is Stat that finds only the version with an id, unless that is empty.
func (f Files) StatVersion(ctx context.Context, r Ref, id string) (Info, error) {
	info, err := f.Stat(ctx, r)
	if err == nil && id != "" && id != info.ID {
		return Info{}, notFound(r)
	}
	return info, err
}
