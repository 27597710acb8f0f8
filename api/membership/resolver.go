// Package membership looks up the memberships that roles declare, caches them, and signals their changes.
// A membership is a list that a row rule uses and that comes from a collection, such as the teams of the caller.
//
// # Guarantees
//
//   - Rights.Current of bound rights is never older than a view of the fabric that was opened before it.
//   - A membership without its collection or a ready index has no value, so the rules that use it allow nothing.
//   - A commit invalidates only the callers whose documents it changes. A change of the schema invalidates all callers, and so does a
//     change of the collection in a machine's read-only copy of a fabric, whose changelog has no contents.
//   - A fabric whose callers have no memberships pays nothing. The package runs no background work.
package membership

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
)

// Resolver looks up memberships in one fabric. It is safe for concurrent use.
type Resolver struct {
	fabric      *fabric.Fabric
	table       *table
	observeOnce sync.Once
}

// Resolver returns a resolver that uses the cache. Keep it as long as the fabric, which it observes from its first use on.
func (c *Cache) Resolver(f *fabric.Fabric) *Resolver {
	return &Resolver{fabric: f, table: &table{cache: c, entries: map[string]*entry{}, fields: map[string]map[string]*fieldIndex{}}}
}

// Bind returns rights with the caller's present memberships. Their Current and Watch follow later changes.
func (r *Resolver) Bind(rights *policy.Rights) (*policy.Rights, error) {
	if rights.Memberships() == nil {
		return rights, nil
	}
	return rights.WithSource(r.sourceOf(rights, rights.RolesFingerprint())).Current()
}

func (r *Resolver) sourceOf(rights *policy.Rights, key string) *source {
	r.observeOnce.Do(func() { r.fabric.Observers().Add(r.table.observe) })
	return &source{Resolver: r, rights: rights, key: key}
}

// BindLatest is Bind for a caller that may outlive the open instance of the fabric. latest returns the resolver of the present one.
func BindLatest(rights *policy.Rights, latest func() *Resolver) (*policy.Rights, error) {
	return rights.WithSource(&latestSource{latest, rights, rights.RolesFingerprint()}).Current()
}

// latestSource is the policy.Source of BindLatest.
type latestSource struct {
	latest func() *Resolver
	rights *policy.Rights
	key    string
}

// Current implements policy.Source.
func (s *latestSource) Current() (*policy.Resolved, error) {
	return s.latest().sourceOf(s.rights, s.key).Current()
}

// Watch implements policy.Source.
func (s *latestSource) Watch(ctx context.Context) (context.Context, context.CancelFunc) {
	return s.latest().sourceOf(s.rights, s.key).Watch(ctx)
}

// isBehind reports whether a view may show a commit that the table has not observed. The store shows a commit just before observers run.
func (r *Resolver) isBehind(v *fabric.View) bool {
	if v.Number() <= r.fabric.Core().DurableNumber() {
		return false
	}
	observed, ground := r.table.observedSeq.Load(), v.Ground()                // Ground gives the view's store snapshot, key layout, schema and time
	_, newer, err := ground.Reader.Get(ground.Keys.OrderRecord(observed + 1)) // the changelog record of the next commit group
	return observed == 0 || newer || err != nil
}

// source is the policy.Source of one caller.
type source struct {
	*Resolver
	rights *policy.Rights
	key    string
}

// Current implements policy.Source.
func (s *source) Current() (*policy.Resolved, error) {
	v := s.fabric.View()
	defer func() { _ = v.Close() }() // closing only frees memory
	if s.isBehind(v) {
		fresh := load(v, s.rights)
		return fresh.resolved, fresh.err
	}
	e := s.loadEntry()
	if ground := v.Ground(); e.schema != ground.Schema || e.expires <= ground.WallMs {
		s.table.invalidate(e)
		e = s.loadEntry()
	}
	return e.resolved, e.err
}

// loadEntry returns the caller's cache entry, and loads its result on first use.
func (s *source) loadEntry() *entry {
	e := s.table.acquire(s.key, s.rights.Memberships())
	defer s.table.release(e)
	e.load.Do(func() {
		v := s.fabric.View() // the entry exists already, so every later commit invalidates it
		defer func() { _ = v.Close() }()
		e.result = load(v, s.rights)
		if e.err != nil && errcode.From(e.err).Code != errcode.ResourceLimit {
			s.table.invalidate(e) // the next attempt may succeed
		}
	})
	return e
}

// Watch implements policy.Source.
func (s *source) Watch(ctx context.Context) (context.Context, context.CancelFunc) {
	e := s.table.acquire(s.key, s.rights.Memberships())
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(e.untilInvalidated, cancel)
	return ctx, sync.OnceFunc(func() {
		stop()
		cancel()
		s.table.release(e)
	})
}
