package access

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A person who signs in through an OpenID Connect provider acts as a database user, which is found by name or e-mail address. The
// provider may later give that name or address to someone else, but never the subject (the claim sub). So the user is linked to the
// subject at the first sign-in, and later sign-ins must match it.

// Account identifies a person at an OpenID Connect provider. The client is part of it, because some providers give each client
// a different subject for the same person.
type Account struct{ Issuer, ClientID, Subject string }

// subjectsMember is the JSON field of a user's document that links it to accounts: {"ISSUER CLIENT": SUBJECT}.
const subjectsMember = "subjects"

func (a Account) key() string { return a.Issuer + " " + a.ClientID }

// linkPatch returns the patch for a user's document that links it to the account.
func (a Account) linkPatch() value.Member {
	return field(subjectsMember, value.Object(field(a.key(), value.String(a.Subject))))
}

// link binds the database user g.Name to the account with which g is signing in. It fails if the user is bound to another account.
func (g *SSOUser) link(ctx context.Context, a *Access) error {
	a.naming.Lock()
	defer a.naming.Unlock()
	doc, _, err := a.read(usersCollection, g.Tenant+":"+g.Name)
	if err != nil {
		return err
	}
	subjects, _ := doc.Get(subjectsMember)
	linked := false
	for _, m := range subjects.Members() {
		// Subjects are unique only per issuer. If the subject serves as the user name, a link to another issuer belongs to someone else.
		foreign := g.bySubject && !strings.HasPrefix(m.Name, g.Account.Issuer+" ")
		if foreign || m.Name == g.Account.key() && m.Value.Str() != g.Account.Subject {
			return fmt.Errorf("%w: the user %s belongs to another account; to reassign it, root sends {\"unlink\": true} with PATCH /user/NAME", ErrUnauthorized, g.Name)
		}
		linked = linked || m.Name == g.Account.key()
	}
	if linked {
		return nil
	}
	return a.patchHolder(ctx, Holder{Tenant: g.Tenant, Name: g.Name}, g.Account.linkPatch())
}

// derivedPrefixBytes is how much of the original text derivedName keeps readable.
const derivedPrefixBytes = 48

var derivedNameForm = regexp.MustCompile(`^_.*-[0-9a-f]{32}$`)

// derivedName builds a user name from a text that is not a valid user name, or is already taken. The hash distinguishes texts
// with the same readable part.
func derivedName(issuer, text string) string {
	readable, hash := userNameFromEmail(text), sha256.Sum256([]byte(issuer+" "+text))
	readable = strings.TrimPrefix(readable[:min(len(readable), derivedPrefixBytes)], "_")
	return fmt.Sprintf("_%s-%x", readable, hash[:16])
}

// isDerivedName reports whether a name could be the result of derivedName. A person who chooses such a name at the provider must
// not get the user that it was derived for.
func isDerivedName(name string) bool { return derivedNameForm.MatchString(name) }
