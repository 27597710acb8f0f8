package enduser

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// first is the incarnation of the issuer that a location begins with.
const first catalog.Incarnation = 1<<31 | 1

// replica returns a copy of the fabric at a second location, and a function that delivers its writes to the first.
func (l *location) replica() (other *fabric.Fabric, deliver func()) {
	ctx := l.t.Context()
	other, err := fabric.Open(fabric.Config{Name: "first", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	l.must(err)
	l.t.Cleanup(func() { _ = other.Close() })
	l.must(l.fabric.AppendMember(ctx, member.Change{Kind: member.Join, Origin: 2, Name: "tok", Address: "tok:1"}))
	s, err := l.fabric.OpenSnapshot(ctx)
	l.must(err)
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		l.must(err)
		l.must(other.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), 2))
	}
	l.must(s.Close())
	return other, func() {
		data, _, err := other.ReadLog(2, 0, 1<<20)
		l.must(err)
		batch, err := codec.DecodeBatch(data, codec.Past{})
		l.must(err)
		_, err = l.fabric.ApplyRemote(batch.Entries)
		l.must(err)
		l.must(l.fabric.Await(ctx, other.Seen()))
	}
}

// setRole stores the issuer with a role, later than all writes so far.
func (l *location) setRole(f *fabric.Fabric, role string) {
	time.Sleep(time.Millisecond)
	all, err := Issuers(f)
	l.must(err)
	d := all["a"]
	d.Roles = []string{role}
	_, err = l.SetIssuer(l.t.Context(), f, "a", d)
	l.must(err)
}

func TestRemovalOfAnIssuerWinsAndLeavesNothing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		other, deliver := l.replica()
		l.must(DropIssuer(l.t.Context(), l.fabric, "a"))
		l.provider.Key.Add(1)
		l.setRole(other, "write")
		deliver()
		l.expect(l.token(), "trusts the issuer")
		synctest.Wait()
		for _, key := range []string{issuerPrefix + first.Key("a"), keysPrefix + first.Key("a")} {
			if _, found, err := l.fabric.Get(l.t.Context(), reserved.EndUsers, key); found || err != nil {
				l.t.Errorf("%s remains: %t, %v", key, found, err)
			}
		}
	})
}

// The removing location may have stored the issuer again by now, and a later removal would win over that.
func TestTokenDoesNotRepeatARemovalInProgress(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		all, err := Issuers(l.fabric)
		l.must(errors.Join(err, DropIssuer(l.t.Context(), l.fabric, "a")))
		l.store(reserved.EndUsers, issuerPrefix+"a", versionedDocument("definition", value.String(encodeIssuer(all["a"])))) // as 0.4.0 does
		other, deliver := l.replica()
		l.must(markRemoved(l.t.Context(), other, "a"))
		deliver()
		l.expect(l.token(), "trusts the issuer")
		synctest.Wait()
		if _, found, err := l.fabric.Get(l.t.Context(), reserved.EndUsers, issuerPrefix+"a"); !found {
			l.t.Errorf("the issuer was removed a second time; %v", err)
		}
	})
}

func TestLateChangeOfAnIssuerSparesItsSuccessor(t *testing.T) {
	t.Parallel()
	for _, removes := range []bool{true, false} {
		inVirtualTime(t, func(l *location) {
			ctx := l.t.Context()
			other, deliver := l.replica()
			all, err := Issuers(l.fabric)
			l.must(err)
			l.must(DropIssuer(ctx, l.fabric, "a"))
			_, err = l.SetIssuer(ctx, l.fabric, "a", all["a"])
			l.must(err)
			if l.setRole(other, "write"); removes {
				l.must(DropIssuer(ctx, other, "a"))
			}
			deliver()
			l.expect(l.token(), "")
			after, err := Issuers(l.fabric)
			keys, _ := readAll[storedKeys](l.fabric, keysPrefix, "cache")
			if err != nil || encodeIssuer(after["a"]) != encodeIssuer(all["a"]) || keys["a"].JWKS == "" {
				l.t.Errorf("the issuers are %+v with the keys %+v: %v", after, keys, err)
			}
			if err := DropIssuer(ctx, l.fabric, "a@2"); err == nil {
				l.t.Error("a key counts as a name")
			}
			l.must(DropIssuer(ctx, l.fabric, "a"))
			l.expect(l.token(), "trusts the issuer")
		})
	}
}

func TestRemovalSparesAnIssuerThatItHasNotSeen(t *testing.T) {
	t.Parallel()
	for removes, refusal := range map[bool]string{true: "", false: "concurrently"} {
		inVirtualTime(t, func(l *location) {
			ctx := l.t.Context()
			all, err := Issuers(l.fabric)
			l.must(errors.Join(err, DropIssuer(ctx, l.fabric, "a")))
			other, deliver := l.replica()
			kept, removed := all["a"], all["a"]
			removed.Roles = []string{"write"}
			_, err = l.SetIssuer(ctx, l.fabric, "a", kept)
			l.must(err)
			time.Sleep(time.Millisecond)
			_, err = l.SetIssuer(ctx, other, "a", removed)
			if l.must(err); removes {
				l.must(DropIssuer(ctx, other, "a"))
			}
			deliver()
			l.expect(l.token(), refusal)
			if after, err := Issuers(l.fabric); removes && encodeIssuer(after["a"]) != encodeIssuer(kept) {
				l.t.Errorf("the issuers are %+v: %v", after, err)
			}
			l.setRole(l.fabric, "guest")
			l.expect(l.token(), "")
			l.must(DropIssuer(ctx, l.fabric, "a"))
			l.expect(l.token(), "trusts the issuer")
		})
	}
}

func TestRefusedRemovalOfAnEvictedLocationIsReplayed(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		replay := func(patch string) {
			l.must(ReplayWithdrawals(l.t.Context(), l.fabric, reserved.EndUsers, catalog.EntryKey(issuerPrefix+"a"), value.Lazy(patch)))
		}
		replay(`{"created:2147483650:5":true,"removed:2147483649":null}`)
		l.expect(l.token(), "")
		replay(`{"created:2147483649:5":null,"removed:2147483649":true}`)
		l.expect(l.token(), "trusts the issuer")
	})
}

func TestConcurrentDefinitionsOfAnIssuerMustAgree(t *testing.T) {
	t.Parallel()
	for role, refusal := range map[string]string{"guest": "", "write": "concurrently"} {
		inVirtualTime(t, func(l *location) {
			other, deliver := l.replica()
			l.setRole(l.fabric, "guest")
			l.setRole(other, role)
			deliver()
			l.expect(l.token(), refusal)
			l.setRole(l.fabric, role)
			l.expect(l.token(), "")
		})
	}
}

func TestEarlierRevocationDoesNotReplaceALaterOne(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		ctx := l.t.Context()
		l.must(PrepareRevocations(ctx, l.fabric))
		other, deliver := l.replica()
		slow, err := other.Begin(fabric.TxOptions{})
		l.must(err)
		l.must(l.Revoke(slow, "a:ann"))
		time.Sleep(time.Second)
		token := l.token()
		quick, err := l.fabric.Begin(fabric.TxOptions{})
		l.must(err)
		l.must(l.Revoke(quick, "a:ann"))
		for _, tx := range []*fabric.Tx{quick, slow} {
			time.Sleep(time.Millisecond)
			_, err := tx.Commit(ctx, fabric.TxCommit{})
			l.must(err)
		}
		deliver()
		l.expect(token, "revoked")
	})
}
