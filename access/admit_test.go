package access

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestMapGroups(t *testing.T) {
	t.Parallel()
	mapping := map[string]map[string][]string{"makers": {"shop": {"write", "read"}}, "all": {"shop": {"read"}, "news": {"read"}}, "bosses": {"books": {"admin"}}}
	got := MapGroups(mapping, []string{"all", "makers", "unknown"})
	want := map[string][]string{"shop": {"read", "write"}, "news": {"read"}, "books": {}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// Admit maps an SSOUser, a person whom an external identity provider has authenticated, to a user and its roles.
func TestAdmit(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	a := open(t, system(t), nil)
	if _, err := a.Bootstrap(ctx, Root{}); err != nil {
		t.Fatal(err)
	}
	if err := TenancyOf(a).Create(ctx, Tenant{Name: "other", Contact: value.Object(), Metadata: value.Object()}, "long enough", noTenantSetup); err != nil {
		t.Fatal(err)
	}
	for _, u := range []User{{Name: "ben", Email: "Ben@example.org", Active: true}, {Name: "cid", Email: "cid@example.org"}, {Tenant: "other", Name: "dan", Email: "dan@example.org", Active: true}} {
		if u.Tenant == "" {
			u.Tenant = AdminTenant
		}
		u.Extra = value.Object()
		if err := a.CreateUser(ctx, u, "long enough"); err != nil {
			t.Fatal(err)
		}
	}
	reads := map[string][]string{"shop": {"read"}}
	none := map[string][]string{"shop": {}}
	for _, tt := range []struct {
		name, user, refused string
		guest               SSOUser
		roles               []string
	}{
		{"by address, without a mapping", "ben", "", SSOUser{Email: "ben@Example.org"}, nil},
		{"by name", "ben", "", SSOUser{Name: "ben", Roles: reads}, []string{"read"}},
		{"out of all groups", "", "no group of ben@example.org has a role", SSOUser{Email: "ben@example.org", Roles: none}, nil},
		{"inactive", "", "cid is not active", SSOUser{Email: "cid@example.org", Roles: reads, Create: true}, nil},
		{"belongs to another tenant", "", "belongs to another tenant", SSOUser{Email: "dan@example.org", Roles: reads, Create: true}, nil},
		{"root", "", "the user root signs in", SSOUser{Name: RootUser, Roles: reads}, nil},
		{"nobody", "", "there is no user for eve@example.org", SSOUser{Email: "eve@example.org", Roles: reads}, nil},
		{"a newcomer without a group", "", "no group of eve@example.org", SSOUser{Email: "eve@example.org", Roles: none, Create: true}, nil},
		{"a newcomer without a mapping", "", "no group of eve@example.org", SSOUser{Email: "eve@example.org", Create: true}, nil},
		{"a newcomer", "eve@example.org", "", SSOUser{Email: "eve@example.org", Roles: reads, Create: true}, []string{"read"}},
		{"once more, with another role", "eve@example.org", "", SSOUser{Email: "eve@example.org", Roles: map[string][]string{"shop": {"write"}}}, []string{"write"}},
		{"a name with other letters", "_1_o_neil@example.org", "", SSOUser{Email: "1'o'neil@example.org", Roles: reads, Create: true}, []string{"read"}},
		{"an unknown role", "", "the role cook of the fabric shop", SSOUser{Name: "ben", Roles: map[string][]string{"shop": {"cook"}}}, nil},
	} {
		token, id, err := a.Admit(ctx, tt.guest)
		if tt.refused != "" {
			if err == nil || !strings.Contains(err.Error(), tt.refused) {
				t.Errorf("%s: %+v %v, want %q", tt.name, id, err, tt.refused)
			}
			continue
		}
		if err != nil || id.User != tt.user {
			t.Errorf("%s: %+v %v, want %s", tt.name, id, err, tt.user)
			continue
		}
		if found, err := a.Authenticate(ctx, "bearer "+token, false); err != nil || found.User != tt.user {
			t.Errorf("%s: the token authenticates as %+v, %v", tt.name, found, err)
		}
		if roles, _, err := a.RolesOf(Holder{Tenant: AdminTenant, Name: tt.user}, "shop"); err != nil || !reflect.DeepEqual(roles, tt.roles) {
			t.Errorf("%s: the roles %q, %v, want %q", tt.name, roles, err, tt.roles)
		}
	}
	if roles, set, err := a.RolesOf(Holder{Tenant: AdminTenant, Name: "ben"}, "shop"); err != nil || !set || len(roles) > 0 {
		t.Errorf("a user who left all groups has the roles %q, %v %v", roles, set, err)
	}
	if _, err := a.User(AdminTenant, "eve"); !errors.Is(err, ErrUserNotFound) {
		t.Errorf("a user of another name was made: %v", err)
	}
}
