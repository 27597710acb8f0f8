package policy

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// A role can say "users may read the rows of their teams". The caller's teams are then a membership: a list that is looked up in a
// collection, using attributes of the caller such as the user name. The list can change while the caller is connected, so this file
// recomputes the permissions (Rights) that depend on it.

// Source looks up the memberships of one caller. It must be safe for concurrent use.
type Source interface {
	// Current returns memberships that are at least as new as everything that was read from the fabric before the call.
	Current() (*Resolved, error)
	// Watch returns a context that also ends when the memberships may have changed.
	Watch(ctx context.Context) (context.Context, context.CancelFunc)
}

// resolveInputs holds what Resolve needs to recompute rights.
type resolveInputs struct {
	roles       []Role
	attributes  value.Value
	memberships []Membership // with the caller's attributes, sorted by ID
	key         string       // for RolesFingerprint: the memberships' IDs and term values, and topicAttributes
}

// Resolved is the part of a caller's rights that depends on the values of its memberships. It is immutable.
type Resolved struct {
	rights  *Rights
	streams []*Resolved       // for Rights.streams, the separate rights to streams; nil if streams have the rights of collections
	digests map[string]string // the hash of each membership's value, by ID
	shape   string            // the IDs that have values; part of the key of cached query plans (Rights.Shape)
	digest  string            // the concatenation of digests
	topics  string            // a digest of the topic grants
}

// newResolveInputs returns nil if the caller has no membership to look up.
func newResolveInputs(roles []Role, attributes value.Value) *resolveInputs {
	byID := map[string]Membership{}
	for i := range roles {
		for name, m := range roles[i].memberships {
			if own, ok := m.forCaller(attributes); ok && roles[i].usesAttribute(name) {
				byID[m.ID] = own
			}
		}
	}
	if len(byID) == 0 {
		return nil
	}
	inputs := &resolveInputs{roles: roles, attributes: attributes.Clone()}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		inputs.memberships = append(inputs.memberships, byID[id])
		inputs.key += " " + id
		for _, t := range byID[id].Where {
			inputs.key += " " + string(value.AppendJSON(nil, t.Value))
		}
	}
	inputs.key += topicAttributes(roles, attributes)
	return inputs
}

// topicAttributes encodes the attributes used by roles that have both memberships and MQTT topic patterns. RolesFingerprint adds them
// because the hash of unresolved rights can lack them: a pattern with a membership grants nothing before the lookup.
func topicAttributes(roles []Role, attributes value.Value) string {
	var used []value.Member
	for _, m := range attributes.Members() {
		if slices.ContainsFunc(roles, func(r Role) bool { return r.HasMemberships() && len(r.topics) > 0 && r.usesAttribute(m.Name) }) {
			used = append(used, m)
		}
	}
	return string(value.AppendJSON(nil, value.Object(used...)))
}

// Memberships returns what must be looked up for the caller. The rules that use a membership allow nothing before its lookup.
func (r *Rights) Memberships() []Membership {
	if r == nil || r.resolveInputs == nil {
		return nil
	}
	return r.resolveInputs.memberships
}

// Resolve computes rights from the looked-up memberships: one array for each Membership.ID. Rules that use a missing one allow nothing.
func (r *Rights) Resolve(values map[string]value.Value) *Resolved {
	out := &Resolved{rights: build(r.resolveInputs.roles, r.resolveInputs.attributes, values), digests: map[string]string{}}
	for _, id := range slices.Sorted(maps.Keys(values)) {
		sum := sha256.Sum256(value.AppendJSON([]byte(id), values[id]))
		out.digests[id] = hex.EncodeToString(sum[:])
		out.shape, out.digest = out.shape+id, out.digest+out.digests[id]
		out.rights.parameters = out.rights.parameters.With(id, values[id])
	}
	topics := sha256.New()
	digestTopics(topics, out.rights.topics)
	out.topics = string(topics.Sum(nil))
	for _, s := range r.streams {
		out.streams = append(out.streams, s.Resolve(values))
	}
	return out
}

// WithSource returns rights whose Current reads the memberships from s. A nil source freezes them.
func (r *Rights) WithSource(s Source) *Rights {
	if r.Memberships() == nil {
		return r
	}
	out := *r
	out.source = s
	return &out
}

// Current returns the same rights with the present memberships. A reader calls it after it has taken its snapshot, so that a revoked
// membership shows nothing that was written later. After an error it returns r.
func (r *Rights) Current() (*Rights, error) {
	if r == nil || r.source == nil {
		return r, nil
	}
	resolved, err := r.source.Current()
	if err != nil || r.resolved != nil && resolved.digest == r.resolved.digest {
		return r, err
	}
	return r.withResolved(resolved), nil
}

func (r *Rights) withResolved(resolved *Resolved) *Rights {
	out := *r
	out.resolved, out.parameters, out.topics = resolved, resolved.rights.parameters, resolved.rights.topics
	out.streams = r.mapStreams(func(i int, s *Rights) *Rights { return s.withResolved(resolved.streams[i]) })
	return &out
}

// Watch returns a context that also ends when the memberships may have changed. Call Current after it, so that no change is missed.
func (r *Rights) Watch(ctx context.Context) (context.Context, context.CancelFunc) {
	if r == nil || r.source == nil {
		return ctx, func() {}
	}
	return r.source.Watch(ctx)
}

// RolesFingerprint is equal for rights that come from the same roles and attributes, regardless of the values of their memberships.
func (r *Rights) RolesFingerprint() string {
	if r.Memberships() == nil {
		return r.Fingerprint()
	}
	// limitedFingerprint covers the roles and attributes. It changes if the cap on what the roles may grant (Limit) is tightened.
	return r.limitedFingerprint() + r.resolveInputs.key
}

// SameTopics reports whether two versions of a caller's rights, which differ only in the values of memberships, allow the same MQTT topics.
func (r *Rights) SameTopics(other *Rights) bool {
	return r == nil || r.resolved == nil || other.resolved != nil && r.resolved.topics == other.resolved.topics
}

// MembershipDigest hashes the values of the memberships that a collection's row conditions use; "" selects all memberships. The hash is the
// same at all locations that have the same values, and empty if no membership affects what is visible.
func (r *Rights) MembershipDigest(collection string) string {
	if r == nil || r.resolved == nil {
		return ""
	}
	text := r.resolved.digest
	if collection != "" {
		c := r.granted(collection)
		if c.memberships == nil || c.seesAll {
			return ""
		}
		text = ""
		for _, id := range slices.Sorted(slices.Values(c.memberships)) {
			text += r.resolved.digests[id]
		}
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}
