package enduser

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/issuer"
	"github.com/selvedge-db/selvedge/access/issuer/issuertest"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// location is a Registry with one fabric, "shop", which trusts the token issuer "a". Requests reach the mock provider without a network.
type location struct {
	*Registry
	t        testing.TB
	fabric   *fabric.Fabric
	provider issuertest.Provider
	hangs    atomic.Bool
}

func newLocation(t testing.TB) *location {
	l := &location{t: t, provider: issuertest.Provider{URL: "https://a.example"}}
	l.fabric = l.open("first")
	a, err := access.Open(access.Config{System: l.open("system"), Clock: env.RealClock(), Rand: env.Real().Rand, CheapHashes: true})
	l.must(err)
	t.Cleanup(a.Close)
	_, err = a.Bootstrap(t.Context(), access.Root{APIKey: "demo.root.secret", NoPassword: true})
	l.must(err)
	l.Registry = New(Config{Access: func() *access.Access { return a }, Fabric: l.find, Send: l.send, Clock: env.RealClock(), Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() { l.Close() })
	_, err = l.SetIssuer(t.Context(), l.fabric, "a", issuer.Definition{Issuer: l.provider.URL, Audience: issuertest.Audience, SubjectPrefix: "a:", Roles: []string{"read"}})
	l.must(err)
	return l
}

func (l *location) must(err error) {
	if l.t.Helper(); err != nil {
		l.t.Fatal(err)
	}
}

func (l *location) open(id string) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: id, DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	l.must(err)
	l.t.Cleanup(func() { _ = f.Close() })
	l.must(f.Create(l.t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: id, Name: "fra"}))
	return f
}

func (l *location) find(_, _ string) (*fabric.Fabric, error) {
	if l.fabric == nil {
		return nil, errcode.Fail(errcode.FabricNotFound, "")
	}
	return l.fabric, nil
}

func (l *location) send(ctx context.Context, r *requests.Request, _ string) (requests.Answer, error) {
	if l.hangs.Load() {
		<-ctx.Done()
		return requests.Answer{}, ctx.Err()
	}
	w := httptest.NewRecorder()
	l.provider.ServeHTTP(w, httptest.NewRequest(r.Method, r.URL, nil))
	return requests.Answer{Status: w.Code, Body: w.Body.Bytes()}, nil
}

func (l *location) token() string { return l.provider.Token(time.Now(), "ann", nil) }

func (l *location) authenticate(token string) (access.Identity, error) {
	id, _, err := l.Identify(context.Background(), Credential{Tenant: "demo", Fabric: "shop", Token: token})
	if err == nil {
		err = l.Check(&id, "shop", l.fabric)
	}
	return id, err
}

// expect checks that authentication fails with an error that contains refusal, or succeeds if refusal is empty.
func (l *location) expect(token, refusal string) {
	l.t.Helper()
	if _, err := l.authenticate(token); (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
		l.t.Fatalf("got %v, want %q", err, refusal)
	}
}

func (l *location) store(collection, key string, doc value.Value) {
	l.must(reserved.Ensure(l.t.Context(), l.fabric, collection))
	_, err := l.fabric.Commit(l.t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, collection, key, doc)}})
	l.must(err)
}

func inVirtualTime(t *testing.T, test func(*location)) {
	synctest.Test(t, func(t *testing.T) { test(newLocation(t)) })
}

func TestBadTokens(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		now, validToken := time.Now(), l.token()
		for refusal, claims := range map[string]map[string]any{"expired": {"exp": now.Unix()}, "not valid yet": {"nbf": now.Unix() + 600}, "iat and exp": {"exp": "soon"},
			`audience "blog"`: {"aud": "blog"}, `issuer "b"`: {"iss": "b"}, "claim sub": {"sub": "", "Sub": "x"}, "at most": {"x": strings.Repeat("x", 20_000)}} {
			l.expect(l.provider.Token(now, "ann", claims), refusal)
		}
		l.expect(new(issuertest.Provider).Token(now, "ann", map[string]any{"iss": l.provider.URL}), "signature")
		l.expect("ey.ey.ey", "not a valid JWT")
		l.expect(validToken, "")
		time.Sleep(time.Hour)
		l.expect(validToken, "expired")
	})
}

func TestRotation(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		first := l.token()
		l.expect(first, "")
		l.provider.Key.Add(1)
		second := l.token()
		for range 20 {
			l.expect(second, "signature")
		}
		if n := l.provider.Requests.Load(); n != 2 {
			l.t.Errorf("%d requests, want those of one fetch", n)
		}
		time.Sleep(refetchInterval)
		l.expect(second, "")
		l.expect(first, "signature")

		l.provider.Key.Add(1) // no token announces this rotation
		time.Sleep(2 * refreshInterval)
		l.expect(second, "signature")
	})
}

// Stored signing keys remain usable after a restart while the provider is unreachable.
func TestStoredKeysSurviveProviderOutageAndRestart(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		l.provider.Key.Add(1)
		time.Sleep(refetchInterval)
		l.expect(l.token(), "")
		l.hangs.Store(true)
		l.Close()
		time.Sleep(2 * refreshInterval)
		l.Registry = New(l.cfg)
		began := time.Now()
		for range 5 {
			l.expect(l.token(), "")
		}
		if waited := time.Since(began); waited != staleKeyTimeout {
			l.t.Errorf("the requests waited %v", waited)
		}
		l.provider.Key.Add(1)
		l.expect(l.token(), "could not be fetched")
		l.hangs.Store(false)
		time.Sleep(fetchTimeout + refetchInterval)
		l.expect(l.token(), "")
	})
}

// The test writes revocations and issuers in their stored form, as replication would.
func TestReplicatedRevocationsAndIssuersTakeEffect(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		token := l.token()
		l.expect(token, "")
		l.store(reserved.Revocations, hashOf("a:ann"), value.Lazy(`{"at":946684800000,"expireAt":949363200,"version":1}`))
		l.expect(token, "revoked")
		time.Sleep(time.Second)
		l.expect(l.token(), "")
		l.store(reserved.EndUsers, "issuer:b", versionedDocument("definition", value.String(`{"issuer":"b","audience":"shop","subjectPrefix":"a:"}`)))
		l.expect(l.token(), "same subjectPrefix")
		l.must(DropIssuer(l.t.Context(), l.fabric, "b"))
		id, err := l.authenticate(l.token())
		l.must(err)
		if l.fabric = l.open("second"); !strings.Contains(l.Check(&id, "", nil).Error(), "earlier fabric") {
			l.t.Error("the ticket outlives its fabric")
		}
		if l.fabric = nil; !errors.Is(l.Check(&id, "", nil), ErrFabricNotLocal) {
			l.t.Error("a location without the fabric accepts the ticket")
		}
	})
}

// A ticket is a short-lived token for one fabric, which stores its revocations. A location must not let it administer that
// fabric if the fabric was dropped and created again, is absent, or is still being copied.
func TestAdminTicketNeedsLocalCopyOfItsFabric(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		scope := access.Scope{Fabric: "shop", Attributes: value.Lazy(`{"user":"ann"}`)}
		id := access.Identity{Tenant: "demo", User: access.RootUser}
		text, err := l.OriginOf(l.fabric, &id, scope)
		l.must(err)
		id.Scope, id.Origin = scope.String(), text
		setRole := &operation.Spec{Right: operation.Admin, Scope: operation.OfFabric}
		l.must(l.Authorize(&id, setRole))

		copying, err := fabric.Open(fabric.Config{Name: "copying", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
		l.must(err)
		defer func() { _ = copying.Close() }()
		for status, f := range map[int]*fabric.Fabric{401: l.open("second"), 404: nil, 503: copying} {
			l.fabric = f
			if err := l.Authorize(&id, setRole); err == nil || errcode.From(err).Status != status {
				l.t.Errorf("got %v, want the status %d", err, status)
			}
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	t.Parallel()
	var c cache[int, bool]
	for i := range 200 {
		c.put(i/2, true, 1<<20-entryOverhead)
	}
	if len(c.entries) != maxCacheBytes>>20 || c.bytes != maxCacheBytes || !c.get(99) {
		t.Errorf("%d entries of %d bytes", len(c.entries), c.bytes)
	}
}

func BenchmarkCachedToken(b *testing.B) {
	l := newLocation(b)
	header := "Bearer " + l.provider.Token(time.Now(), "ann", map[string]any{"profile": strings.Repeat("x", 600)})
	b.ReportAllocs()
	for b.Loop() {
		if _, err := l.authenticate(TokenOf(header)); err != nil {
			b.Fatal(err)
		}
	}
}

// interruptedContext runs a function when a callee reads a value, as a commit does at its start.
type interruptedContext struct {
	context.Context
	interrupt func()
}

func (c interruptedContext) Value(key any) any {
	c.interrupt()
	return c.Context.Value(key)
}

func TestDropIssuerDuringAFetchLeavesNoKeys(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		ctx := l.t.Context()
		current, err := l.currentIssuers(l.fabric)
		l.must(err)
		ring := current.find("a").ring
		l.provider.Key.Add(1)
		keys, err := ring.download(ctx)
		l.must(err)
		drop := sync.OnceFunc(func() { l.must(DropIssuer(ctx, l.fabric, "a")) })
		ring.save(interruptedContext{ctx, drop}, l.fabric, keys)
		drop()
		if _, found, err := l.fabric.Get(ctx, reserved.EndUsers, keysPrefix+first.Key("a")); found || err != nil {
			l.t.Errorf("the keys remain: %t, %v", found, err)
		}
	})
}

// Another location can store the keys of an issuer concurrently with its removal.
func TestChangeOfIssuersRemovesStrayKeys(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		ctx := l.t.Context()
		issuers, err := Issuers(l.fabric)
		l.must(err)
		for name, change := range map[string]func(){
			"set":           func() { _, _ = l.SetIssuer(ctx, l.fabric, "a", issuers["a"]) },
			"repeated drop": func() { _ = DropIssuer(ctx, l.fabric, "gone") },
		} {
			l.store(reserved.EndUsers, keysPrefix+"gone", versionedDocument("cache", value.String(jsonText(storedKeys{}))))
			change()
			stored, err := readAll[storedKeys](l.fabric, keysPrefix, "cache")
			if _, kept := stored["a"]; err != nil || !kept || len(stored) != 1 {
				l.t.Errorf("%s: %d sets of keys are stored, %v; want only that of a", name, len(stored), err)
			}
		}
	})
}
