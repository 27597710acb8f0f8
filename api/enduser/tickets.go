package enduser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/issuer"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// An application's end user (the subject) presents a token from an external identity provider (the issuer), or a ticket: a short-lived token
// that this database signs for some roles in one fabric. A ticket can be issued with another such credential, and then derives from it. When
// the application locks a user out, the signatures remain valid. So Revoke stores a time for the subject, and Check refuses the credentials
// from before that revocation, including derived ones.

const (
	revocationTTL      = issuer.MaxAge + access.MaxScopeLifetime // outlasts every credential that a revocation invalidates
	maxSubjectBytes    = 4 << 10
	maxProvenanceBytes = 8 << 10
	systemFabric       = "_system" // cannot be dropped
)

// ErrFabricNotLocal means that the revocation of a ticket cannot be checked, because this location does not hold its fabric.
var ErrFabricNotLocal = errors.New("this location does not hold the fabric of the ticket, so it cannot tell whether that is revoked")

// provenance is the content of access.Identity.Origin. It records the fabric, issuer and revocation state under which a
// credential was issued; a later change to any of them invalidates the credential.
type provenance struct {
	Fabric   string `json:"fabric,omitempty"` // see fabricID
	Issuer   string `json:"issuer,omitempty"`
	Revision string `json:"revision,omitempty"` // a hash of the issuer's definition
	// After maps the subject of the credential, and of each credential that it derives from, to a time in Unix
	// milliseconds. A later revocation of any of them invalidates the credential.
	After map[string]int64 `json:"after,omitempty"`
}

// fabricID distinguishes a fabric from an earlier one of the same name, whose subjects were different people.
func fabricID(f *fabric.Fabric) string {
	_, members := f.Membership()
	return hashOf(fmt.Sprintf("%s %d", members.Fabric(), members.Created().Time))[:16]
}

type ticketKey struct{ tenant, scope, provenance string }

// ticket is the cached, decoded form of an identity's scope and provenance.
type ticket struct {
	provenance provenance
	fabricName string
	// acceptedSnapshot is the number of the last issuerSnapshot that accepted the ticket. A pointer would keep old snapshots in memory.
	acceptedSnapshot atomic.Uint64
}

func (r *Registry) decode(id *access.Identity) (*ticket, error) {
	key := ticketKey{id.Tenant, id.Scope, id.Origin}
	if t := r.tickets.get(key); t != nil {
		return t, nil
	}
	scope, err := id.TicketScope()
	t := &ticket{fabricName: scope.Fabric, provenance: provenance{After: map[string]int64{}}}
	if subject := scope.Subject(); subject != "" {
		t.provenance.After[subject] = 0
	}
	if err == nil && id.Origin != "" {
		err = json.Unmarshal([]byte(id.Origin), &t.provenance)
	}
	if err != nil {
		return nil, unauthorized("the ticket is malformed: %v", err)
	}
	r.tickets.put(key, t, 2*(len(id.Scope)+len(id.Origin)))
	return t, nil
}

// Check refuses a ticket or provider token whose subject was revoked, or whose issuer was removed or changed. Other credentials
// pass. name and f are the request's fabric; f may be nil. Check returns ErrFabricNotLocal if this location lacks the ticket's fabric.
func (r *Registry) Check(id *access.Identity, name string, f *fabric.Fabric) error {
	if !id.IsTicket() {
		return nil
	}
	t, err := r.decode(id)
	if err != nil || len(t.provenance.After) == 0 {
		return err
	}
	if f != nil && name != t.fabricName && id.User == access.EndUser {
		return errcode.Fail(errcode.FabricNotFound, "fabric %q is not at this location", name)
	}
	if f == nil || name != t.fabricName {
		f, err = r.cfg.Fabric(id.Tenant, t.fabricName)
	}
	if err != nil && r.cfg.CheckElsewhere != nil {
		return r.cfg.CheckElsewhere(*id)
	}
	if err != nil || !f.Here() { // Here is false until this location has copied the fabric
		return ErrFabricNotLocal
	}
	current, err := r.currentIssuers(f) // its number changes with each change of an issuer, and with each revocation
	if err != nil || t.acceptedSnapshot.Load() == current.number {
		return err
	}
	if err = t.provenance.check(f, current); err == nil {
		t.acceptedSnapshot.Store(current.number)
	}
	return err
}

func (o *provenance) check(f *fabric.Fabric, s *issuerSnapshot) error {
	if o.Fabric != "" && o.Fabric != fabricID(f) {
		return unauthorized("the ticket is for an earlier fabric of this name: sign in again")
	}
	// The issuer must still exist, be unchanged, and not conflict with one that another location stored concurrently.
	if t := s.find(o.Issuer); o.Issuer != "" && (t == nil || t.revision != o.Revision || t.conflict != nil) {
		return unauthorized("the issuer %s was removed or changed: sign in again", o.Issuer)
	}
	for subject, after := range o.After {
		at, err := lastRevocation(f, subject)
		if err != nil {
			return errcode.From(err)
		}
		if at > after {
			return unauthorized("the tickets and tokens of this subject were revoked: sign in again")
		}
	}
	return nil
}

func lastRevocation(f *fabric.Fabric, subject string) (int64, error) {
	if _, exists := f.Collection(reserved.Revocations); !exists {
		return 0, nil
	}
	view := f.View()
	defer func() { _ = view.Close() }()
	return revokedAt(view, subject)
}

// revokedAt returns the time of the last revocation of a subject, or 0.
func revokedAt(view *fabric.View, subject string) (int64, error) {
	doc, found, err := view.Get(reserved.Revocations, hashOf(subject))
	if fabric.CodeOf(err) == fabric.CollectionNotFound {
		return 0, nil
	}
	if err != nil || !found {
		return 0, err
	}
	return revocationTime(doc)
}

// revocationTime returns the latest of the revocations that were merged into a document.
func revocationTime(doc fabric.Document) (int64, error) {
	member, err := versionedField(doc, "at")
	at, _ := member.Int64()
	for _, m := range value.Lazy(doc.Text).Members() {
		if concurrent, _ := m.Value.Int64(); strings.HasPrefix(m.Name, revokedPrefix) {
			at = max(at, concurrent)
		}
	}
	return at, err
}

// inherit returns a copy of a credential's provenance, for a ticket that derives from it.
func (r *Registry) inherit(parent *access.Identity) (provenance, error) {
	if !parent.IsTicket() {
		return provenance{After: map[string]int64{}}, nil
	}
	t, err := r.decode(parent)
	if err != nil {
		return provenance{}, err
	}
	o := t.provenance
	o.After = maps.Clone(o.After)
	return o, nil
}

// OriginOf returns the encoded provenance (Scope.Origin) of a ticket that the parent credential issues.
func (r *Registry) OriginOf(f *fabric.Fabric, parent *access.Identity, scope access.Scope) (string, error) {
	subject := scope.Subject()
	o, err := r.inherit(parent)
	if err != nil {
		return "", err
	}
	if _, inherited := o.After[subject]; inherited || subject == "" && len(o.After) == 0 {
		return parent.Origin, nil
	}
	at, err := lastRevocation(f, subject)
	if err != nil {
		return "", err
	}
	if at > 0 {
		o.After[subject] = at
	}
	if f.Here() && scope.Fabric != systemFabric { // a new fabric of this name would not know that the ticket is revoked
		o.Fabric = fabricID(f)
	}
	if o.Fabric == "" && len(o.After) == 0 {
		return "", nil
	}
	text := jsonText(o)
	if len(text) > maxProvenanceBytes {
		return "", errcode.Fail(errcode.BadParameter, "the ticket's delegation chain is too long: issue it with the original credential")
	}
	return text, nil
}

// checkSubject refuses an empty or overlong subject, and the names under which server-side functions run.
func checkSubject(subject string) error {
	if subject == "" || len(subject) > maxSubjectBytes || strings.HasPrefix(subject, policy.FunctionPrefix) {
		return errcode.Fail(errcode.BadParameter, `a subject is a text of 1 to %d bytes that does not begin with "function "`, maxSubjectBytes)
	}
	return nil
}

// PrepareRevocations creates the collection that Revoke writes. It fails while any location runs a version that does not enforce revocations.
func PrepareRevocations(ctx context.Context, f *fabric.Fabric) error {
	return reserved.Ensure(ctx, f, reserved.Revocations)
}

// Revoke ends all tickets and provider tokens of a subject when the transaction is committed.
func (r *Registry) Revoke(tx *fabric.Tx, subject string) error {
	if err := checkSubject(subject); err != nil {
		return err
	}
	last, err := revokedAt(tx.View(), subject)
	if err != nil {
		return err
	}
	at := max(r.cfg.Clock.WallMs(), last+1)
	doc := versionedDocument("at", value.Int(at)).With("expireAt", value.Int(time.UnixMilli(at).Add(revocationTTL).Unix()))
	doc = doc.With(fmt.Sprint(revokedPrefix, at), value.Int(at))
	_, err = tx.Write(fabric.NewWrite(fabric.Upsert, reserved.Revocations, hashOf(subject), doc))
	return err
}
