package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// A server-side function that calls the database's own HTTP API needs the address twice: the host in `hosts`, its allowlist for
// outgoing requests, and the URL in a secret. The project's definition can derive both `hosts` and the secret's default from the
// address through which it is deployed ("applied"). An apply through another address updates `hosts`, but an existing secret
// would keep the old URL, which the function may no longer call. This file finds and resets such secrets.

// secretResetTimeout bounds the update of such secrets, which also runs after a cancelled apply.
const secretResetTimeout = 30 * time.Second

func (t Target) host() string {
	_, address, _ := strings.Cut(t.Client.URL(), "://")
	host, _, _ := strings.Cut(address, "/")
	return strings.ToLower(host)
}

// staleSecrets finds the secrets that still hold the address of an earlier apply. It maps each to a function that uses it.
func (t Target) staleSecrets(ctx context.Context, p *project.Project) (map[string]string, error) {
	secrets := p.AddressSecrets()
	if len(secrets) == 0 || t.Getenv(project.HostVariable) != "" { // the variable overrides the derived host
		return nil, nil
	}
	deployed, err := t.Client.Deployments(ctx)
	if err != nil {
		return nil, err
	}
	stale := map[string]string{}
	var problems project.Problems
	for _, f := range deployed {
		for _, secret := range secrets[f.Name] {
			switch {
			case !slices.Contains(f.Secrets, secret) || len(f.Hosts) == 0 || slices.Contains(f.Hosts, t.host()):
			case p.IsOnlyForOwnHost(secret): // its readers may call no host but the database's
				stale[secret] = f.Name
			default: // the user may have set it to one of the other hosts
				problems = append(problems, p.Locate([]string{"functions", f.Name, "hosts"}, fmt.Sprintf(
					"${%s} is now %s, but the function has %s, and the secret %s keeps its address; set %[1]s to the old host, or to the new one after selvedge fn secret set %[4]s",
					project.HostVariable, t.host(), strings.Join(f.Hosts, ", "), secret)))
			}
		}
	}
	return stale, problems.Err()
}

func (d *Deployment) secretChanges() (changes []client.ApplicationChange) {
	for _, secret := range slices.Sorted(maps.Keys(d.staleSecrets)) {
		changes = append(changes, client.ApplicationChange{Action: "update", Kind: "secret", Name: secret, Details: []string{"to its default, with the host " + d.target.host()},
			Destructive: "its present value, which may have been set by hand, is lost"})
	}
	return changes
}

// resetStaleSecrets sets the stale secrets to their defaults if their functions are deployed with the new host. It also runs
// after a failed apply, since the next apply could no longer detect that their host has changed.
func (d *Deployment) resetStaleSecrets(ctx context.Context) (done []client.ApplicationChange, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), secretResetTimeout)
	defer cancel()
	for _, change := range d.secretChanges() {
		f, err := d.target.Client.Deployment(ctx, d.staleSecrets[change.Name])
		if err == nil {
			if !slices.Contains(f.Hosts, d.target.host()) {
				continue
			}
			err = d.target.Client.SetSecret(ctx, change.Name, d.request.Secrets[change.Name])
		}
		if err != nil {
			return done, fmt.Errorf("the secrets %s may have the old address; selvedge fn secret set changes them: %w", strings.Join(slices.Sorted(maps.Keys(d.staleSecrets)), ", "), err)
		}
		done = append(done, change)
	}
	return done, nil
}
