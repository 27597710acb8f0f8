package enduser

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/access/issuer"
	"github.com/selvedge-db/selvedge/access/issuer/issuertest"
	"github.com/selvedge-db/selvedge/fabric"
)

// setWith stores the issuer with further JSON members, later than all writes so far.
func (l *location) setWith(f *fabric.Fabric, members string) error {
	time.Sleep(time.Millisecond)
	d := issuer.Definition{Issuer: l.provider.URL, Audience: issuertest.Audience, SubjectPrefix: "a:", Roles: []string{"read"}}
	l.must(json.Unmarshal([]byte("{"+members+"}"), &d))
	_, err := l.SetIssuer(l.t.Context(), f, "a", d)
	return err
}

func TestNewRequirementEndsTokensAndTickets(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		token := l.token()
		ticket, err := l.authenticate(token)
		l.must(err)
		l.must(l.setWith(l.fabric, `"require":{"aal":"aal2"}`))
		l.expect(token, "claim aal")
		l.expect(l.provider.Token(time.Now(), "ann", map[string]any{"aal": "aal2"}), "")
		if l.Check(&ticket, "shop", l.fabric) == nil {
			l.t.Error("the ticket outlives the change")
		}
	})
}

func TestRequirementsSurviveAConcurrentChange(t *testing.T) {
	t.Parallel()
	const sample = `{"issuer":"urn:selvedge:upgrade-needed","audience":"shop","subjectPrefix":"a:","extended":{"issuer":"https://a.example","audience":"shop","subjectPrefix":"a:","roles":["read"],"require":{"aal":"aal2"}}}`
	inVirtualTime(t, func(l *location) {
		l.must(l.setWith(l.fabric, `"provider":"clerk"`))
		other, deliver := l.replica()
		l.must(l.setWith(other, ``))
		l.must(l.setWith(l.fabric, `"require":{"aal":"aal2"}`))
		deliver()
		l.expect(l.token(), "concurrently")
		if stored, err := readAll[json.RawMessage](l.fabric, issuerPrefix, "definition"); string(stored["a"]) != sample {
			l.t.Errorf("stored: %s, %v", stored["a"], err)
		}
	})
}

func TestRevocationOfBackdatedTokens(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		l.must(l.setWith(l.fabric, `"provider":"entra"`))
		sign := func(backdating time.Duration, signIn any) string {
			issued := time.Now().Add(-backdating)
			return l.provider.Token(issued, "ann", map[string]any{"scp": "use", "nbf": issued.Unix(), "auth_time": signIn})
		}
		revoked, exact, withSignIn := sign(5*time.Minute, nil), sign(0, nil), sign(0, time.Now().Unix())
		ahead, neverUsed := sign(270*time.Second, nil), sign(time.Second, nil)
		l.expect(ahead, "")
		l.must(PrepareRevocations(l.t.Context(), l.fabric))
		tx, err := l.fabric.Begin(fabric.TxOptions{})
		l.must(err)
		l.must(l.Revoke(tx, "a:ann"))
		_, err = tx.Commit(l.t.Context(), fabric.TxCommit{})
		l.must(err)
		time.Sleep(time.Second)
		l.expect(revoked, "revoked")
		l.expect(exact, "revoked")
		l.expect(ahead, "revoked")
		l.expect(sign(5*time.Minute, nil), "revoked") // it cannot be told from one that was signed before the revocation
		l.expect(sign(5*time.Minute, time.Now().Unix()), "")
		time.Sleep(10 * time.Minute)
		l.expect(withSignIn, "revoked")
		l.expect(neverUsed, "revoked")
		l.expect(sign(5*time.Minute, nil), "")
	})
}

// The data folder of a dev planet, or a backup of it, has the keys of its issuer.
func TestOnlyDevTrustsTheDevIssuer(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(l *location) {
		l.provider.URL = "http://127.0.0.1:8400" + issuer.DevPath
		if l.setWith(l.fabric, ``) == nil {
			l.t.Fatal("the issuer was stored")
		}
		restart := func(dev bool) {
			synctest.Wait()
			l.Close()
			l.cfg.Dev = dev
			l.Registry = New(l.cfg)
		}
		restart(true)
		l.must(l.setWith(l.fabric, ``))
		l.expect(l.token(), "")
		restart(false)
		l.expect(l.token(), "only selvedge dev")
	})
}
