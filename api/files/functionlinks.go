package files

import (
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/access"
)

// FunctionLink is Link for a function that runs with its own roles, and so has no credential. It has read that version of the file.
func (f Files) FunctionLink(ctx context.Context, r Ref, version string, life time.Duration) (l Link, expires time.Time, err error) {
	if err := f.checkHasBytes(r); err != nil {
		return l, expires, err
	}
	s, c := f.service, f.service.Scopes.Parent(f.call)
	ticket, err := c.Identity.SignUntil(s.Access(), time.UnixMilli(s.Now()).Add(life+access.LinkGrace))
	if err != nil {
		return l, expires, err
	}
	l = Link{Tenant: c.Tenant, Fabric: c.FabricName, Ref: r, Version: version}
	l.Token, expires, err = access.IssueLink(ctx, s.Access(), "bearer "+ticket, false, l.resource(), life)
	return l, expires, err
}

// URL returns the path and query of the link.
func (l *Link) URL() string {
	segments := []string{"", "_tenant", l.Tenant, "_fabric", l.Fabric, "_api", "files", l.Collection, l.Key, l.Name}
	for i := range segments {
		segments[i] = url.PathEscape(segments[i])
	}
	return strings.Join(segments, "/") + "?version=" + l.Version + "&link=" + l.Token
}
