package deploy

import (
	"context"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// findDevIssuer returns the built-in value of project.IssuerVariable. It asks the location, so that `selvedge apply` to a development
// planet deploys the same issuer as `selvedge dev --app`. Other locations have none, so their projects get no values from devEnv either.
func (t Target) findDevIssuer(ctx context.Context, p *project.Project) (string, error) {
	if !p.NeedsDevValues(t.Getenv) {
		return "", nil
	}
	address, err := client.EndUsers{Client: t.Client}.DevIssuer(ctx)
	if err != nil {
		return "", fmt.Errorf("a variable such as %s is not set, and asking the location whether selvedge dev provides it failed: %w", project.IssuerVariable, err)
	}
	return address, nil
}

// warnAboutIssuers prints the warnings of the fabric's issuers if they have changed. A diff has them too, but the watcher requests none.
func (w *Watcher) warnAboutIssuers(ctx context.Context, c *client.Client) {
	issuers, err := client.EndUsers{Client: c}.Issuers(ctx)
	if err != nil { // the apply has succeeded, and the next one asks again
		return
	}
	var text strings.Builder
	for _, issuer := range issuers {
		for _, warning := range issuer.Warnings {
			fmt.Fprintf(&text, "warning: issuer %s: %s\n", issuer.Name, warning)
		}
	}
	if text.String() != w.shownIssuers {
		w.shownIssuers = text.String()
		fmt.Fprint(w.out, w.shownIssuers)
	}
}
