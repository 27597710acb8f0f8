package feedfilter

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
)

// digestSeparator precedes the digest of memberships in a feed's resume token. The tokens that package fabric generates never contain it.
const digestSeparator = "~"

// locationSeparator precedes the location in a token. Earlier versions take it for other memberships, and refuse the token.
const locationSeparator = digestSeparator + digestSeparator

// OrderedLocation returns the location to which the tokens of an ordered feed are bound, or "" if the reader sees all of its rows.
// Of two concurrent writes that hide a document, a location reports the removal with the one that it applied first. So a reader that
// changed location between them could get it from neither.
func OrderedLocation(f *fabric.Fabric, rights *policy.Rights, collection string) string {
	if !rights.HidesRows(collection) {
		return ""
	}
	return f.Progress().Self.String()
}

// Memberships ties a feed and its tokens to its reader's memberships: lists for row rules, such as the reader's teams. When they change,
// documents enter and leave the reader's view without being written, which a feed cannot report.
type Memberships struct {
	rights     *policy.Rights
	collection string // empty for the whole fabric
	digest     string // empty if the feed depends on no membership
	location   string // the tokens are valid only here; empty for all locations
	err        error  // sticky, because the feed may have dropped a message
}

// NewMemberships records the reader's memberships when a feed begins, and returns the resume token since without its digest. It
// refuses a token that was issued under other memberships. Unless location is empty, it also refuses those of other locations.
func NewMemberships(rights *policy.Rights, collection, since, location string) (Memberships, string, error) {
	m := Memberships{rights: rights, collection: collection, location: location, digest: rights.MembershipDigest(collection)}
	since, issuer, bound := strings.Cut(since, locationSeparator)
	if bound && location != "" && issuer != location {
		return m, since, errcode.Fail(errcode.HistoryGone, "a role restricts the rows that the caller sees, and the token is from another location: "+
			"resume there, or read the collections again and follow from now").
			WithTitle("the feed cannot continue from this token")
	}
	since, digest, marked := strings.Cut(since, digestSeparator)
	if marked && digest != m.digest {
		return m, since, errMembershipsChanged()
	}
	return m, since, nil
}

func errMembershipsChanged() error {
	return errcode.Fail(errcode.HistoryGone, "the memberships of the caller have changed: read the collections again, then follow from now").
		WithTitle("the feed cannot continue from this token")
}

// IsMembershipChange reports whether an error, which may come from another location, says that the reader's memberships have changed.
func IsMembershipChange(err error) bool {
	return errcode.From(err).Message == errcode.From(errMembershipsChanged()).Message
}

// Mark adds the digest and the location to a token.
func (m *Memberships) Mark(token string) string {
	if m.digest != "" {
		token += digestSeparator + m.digest
	}
	if m.location != "" {
		token += locationSeparator + m.location
	}
	return token
}

// Unmarked is the inverse of Mark.
func Unmarked(token string) string {
	token, _, _ = strings.Cut(token, digestSeparator)
	return token
}

// Next returns the result of next, or fails as soon as the memberships change.
func (m *Memberships) Next(ctx context.Context, next func(context.Context) (fabric.Message, error)) (fabric.Message, error) {
	if m.digest == "" {
		return next(ctx)
	}
	for {
		watched, stop := m.rights.Watch(ctx)
		if err := m.check(); err != nil {
			stop()
			return fabric.Message{}, err
		}
		message, err := next(watched)
		woken := watched.Err() != nil && ctx.Err() == nil
		stop()
		if err == nil {
			return message, m.check()
		}
		if !woken {
			return message, err
		}
	}
}

func (m *Memberships) check() error {
	if m.err != nil {
		return m.err
	}
	if m.rights, m.err = m.rights.Current(); m.err == nil && m.rights.MembershipDigest(m.collection) != m.digest {
		m.err = errMembershipsChanged()
	}
	return m.err
}
