package access

import (
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// A user can be removed and created again under the same name. Each creation gets a random id, and these JSON members bind an API
// key to it, so that the new user does not inherit old keys. Removing the keys together with the user is not enough, because another
// location can create a key concurrently.
const (
	// creationsMember is {ID: true} in a user's document, with a random id. It is a set so that the user keeps the keys of both
	// locations if two of them create it concurrently. A user that an older version created lacks it.
	creationsMember = "creations"
	// userCreationMember is one of those ids in a key's document, or "" if the user has none. A key without it works for any user
	// of the name.
	userCreationMember = "userCreation"
)

const creationIDBytes = 12

// newCreations returns the value of creationsMember for a new user.
func (r random) newCreations() value.Value {
	return value.Object(field(r.text(creationIDBytes), value.Bool(true)))
}

// creationsOf returns the ids in a user's document, or only "" if it has none.
func creationsOf(doc value.Value) []string {
	set, _ := doc.Get(creationsMember)
	if set.Kind() != value.KindObject || set.Len() == 0 {
		return []string{""}
	}
	var ids []string
	for _, m := range set.Members() {
		ids = append(ids, m.Name)
	}
	return ids
}

// bindKey returns the document of a new API key with the member that binds it to the user.
func (u *user) bindKey(doc value.Value) value.Value {
	return doc.With(userCreationMember, value.String(u.creations[0]))
}

// ownsKey reports whether a key with the user's name was created for this user, and not for an earlier one.
func (u *user) ownsKey(k *apiKey) bool {
	return !k.bound || slices.Contains(u.creations, k.userCreation)
}

// describeKey returns the description of a key. The key of an earlier user of the name is inactive.
func (r *records) describeKey(k *apiKey) (Key, error) {
	described := k.Key
	u, err := r.findUser(k.Tenant, k.User)
	if u != nil && !u.ownsKey(k) {
		described.Active = false
	}
	return described, err
}
