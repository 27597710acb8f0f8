// Package enduser authenticates the people who use an application and have no database account. Such a person presents either
// a token, a JWT from an identity provider (issuer) that the fabric trusts, or a ticket, a short-lived credential that the database
// signs, for example for the application's sign-in function. Both can be revoked by subject, which is the name of the end user.
//
// # Stored documents
//
// They are in system collections of the fabric itself, so they replicate to exactly its locations. The columns below are the
// collection, the key and the fields. Each document also has the field version, which is 1.
//
//	reserved.EndUsers     issuer:NAME             definition (storedIssuer as JSON text)
//	reserved.EndUsers     keys:NAME               cache (JSON text: source, fetched in Unix milliseconds, jwks)
//	reserved.Revocations  SHA-256 of the subject  at (Unix milliseconds), expireAt
//
// NAME is the catalog.Incarnation.Key of the name, whose entry is :issuer:NAME.
//
// JSON is stored as text so that concurrent writes at two locations cannot merge into a mixture. withdrawals.go has further members.
//
// # Revocation
//
// A ticket records the last revocation of its subject that the issuing location knew of, and any later revocation invalidates
// it. No clocks are compared, so this also covers a ticket that a disconnected location issued before it learned of a
// revocation. For a token, its issue time (the claim iat) is compared with the time of the revocation. A ticket that is
// obtained with a token or another ticket inherits the records of that credential.
package enduser

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// Config is what a Registry needs of its location.
type Config struct {
	Access func() *access.Access // a function, because a location opens Access after its API
	Fabric func(tenant, name string) (*fabric.Fabric, error)
	// Send makes the HTTP requests to identity providers. It blocks the addresses that user-defined functions may not reach.
	Send  func(ctx context.Context, r *requests.Request, key string) (requests.Answer, error)
	Clock env.Clock
	Log   *slog.Logger
	Dev   bool // the location is part of `selvedge dev`

	// CheckElsewhere, unless nil, is Check for a fabric that this machine lacks, and that another replica set may have.
	CheckElsewhere func(access.Identity) error
}

// Registry knows the issuers and revocations of all fabrics of a location. It is safe for concurrent use.
type Registry struct {
	cfg          Config
	fabrics      sync.Map // *fabricState by weak.Pointer[fabric.Fabric], so that a closed fabric is freed
	tokens       cache[tokenKey, *verifiedToken]
	tickets      cache[ticketKey, *ticket]
	lastSnapshot atomic.Uint64 // the number of the newest issuerSnapshot

	mu      sync.Mutex      // for adding to fabrics and fetches
	ctx     context.Context // for key fetches, which outlive the request that starts them
	stop    context.CancelFunc
	fetches sync.WaitGroup
}

// New returns a registry. Close ends its requests to providers.
func New(cfg Config) *Registry {
	r := &Registry{cfg: cfg}
	r.ctx, r.stop = context.WithCancel(context.Background())
	return r
}

// Close ends the requests to providers, and waits for them.
func (r *Registry) Close() {
	r.mu.Lock()
	r.stop()
	r.mu.Unlock()
	r.fetches.Wait()
}

func (r *Registry) now() time.Time { return time.UnixMilli(r.cfg.Clock.WallMs()) }

func unauthorized(format string, args ...any) error {
	return errcode.From(fmt.Errorf("%w: %s", access.ErrUnauthorized, fmt.Sprintf(format, args...))).
		WithHelp("Sign in to the application again. If a new token fails too, compare its claims with `selvedge issuer list`.")
}

// fabricState caches the issuers of one open fabric, and detects changes of issuers and revocations.
type fabricState struct {
	changes atomic.Uint64 // counts the groups of commits that have changed an issuer or a revocation
	current atomic.Pointer[issuerSnapshot]
	loadMu  waitlock.Mutex
}

// issuerSnapshot caches the issuers of a fabric. It is valid until an issuer, a revocation or the schema changes.
// A ticket that has passed its checks under a snapshot need not be checked under it again.
type issuerSnapshot struct {
	number  uint64 // unique among all fabrics
	changes uint64
	// schema is compared too, because a read replica can count a change before a newly created collection is visible.
	schema  weak.Pointer[schema.Schema]
	issuers []*trustedIssuer
}

func (r *Registry) stateOf(f *fabric.Fabric) *fabricState {
	key := weak.Make(f)
	if s, ok := r.fabrics.Load(key); ok {
		return s.(*fabricState)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, ok := r.fabrics.Load(key); ok {
		return s.(*fabricState)
	}
	for old := range r.fabrics.Range {
		if old.(weak.Pointer[fabric.Fabric]).Value() == nil {
			r.fabrics.Delete(old)
		}
	}
	s, notify := new(fabricState), r.cfg.Access().NotifyChange
	f.Observers().Add(func(record *changelog.Record) { // the observer lives as long as the fabric
		if record == nil || concernsEndUsers(record) {
			s.changes.Add(1)
			notify()
		}
	})
	r.fabrics.Store(key, s)
	return s
}

func concernsEndUsers(r *changelog.Record) bool {
	for i := range r.Transactions {
		changes := r.Transactions[i].Changes
		for k := range changes {
			if name := changes[k].Name; name == reserved.Revocations || name == reserved.EndUsers {
				return true
			}
		}
	}
	return false
}

// currentIssuers returns an issuerSnapshot that reflects all commits that the fabric has applied.
func (r *Registry) currentIssuers(f *fabric.Fabric) (*issuerSnapshot, error) {
	s := r.stateOf(f)
	isCurrent := func(old *issuerSnapshot) bool {
		return old != nil && old.changes == s.changes.Load() && old.schema.Value() == f.Schema()
	}
	if old := s.current.Load(); isCurrent(old) {
		return old, nil
	}
	s.loadMu.Lock()
	defer s.loadMu.Unlock()
	old := s.current.Load()
	if isCurrent(old) {
		return old, nil
	}
	fresh := &issuerSnapshot{number: r.lastSnapshot.Add(1), changes: s.changes.Load(), schema: weak.Make(f.Schema())}
	var err error
	if fresh.issuers, err = r.loadIssuers(f, old); err != nil {
		return nil, errcode.From(err)
	}
	s.current.Store(fresh)
	return fresh, nil
}

// find returns the named issuer, or nil. The snapshot may be nil.
func (s *issuerSnapshot) find(name string) *trustedIssuer {
	if s == nil {
		return nil
	}
	for _, t := range s.issuers {
		if t.name == name {
			return t
		}
	}
	return nil
}

// isProviderSubject reports whether a subject has the prefix of an issuer.
func (s *issuerSnapshot) isProviderSubject(subject string) bool {
	for _, t := range s.issuers {
		if strings.HasPrefix(subject, t.SubjectPrefix) {
			return true
		}
	}
	return false
}
