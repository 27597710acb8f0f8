// Package deploy applies a project folder to a fabric through the public API: once, or whenever a file is saved.
// An "apply" is one run that changes the fabric until it matches the project.
package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// applyRetryTimeout is how long an apply waits for another apply to release its lock, or for a new location to report its software version.
// The lock of an apply that was killed expires within this time.
const applyRetryTimeout = time.Minute

// progressDelay is how long an apply runs before it reports its progress.
const progressDelay = 2 * time.Second

// ErrDestructive refuses an apply that has destructive changes while Target.AllowDestructive is off.
var ErrDestructive = errors.New("nothing was changed: the destructive changes need --allow-destructive")

// Target is a fabric, and the settings for applying projects to it.
type Target struct {
	Client           *client.Client
	Getenv           func(name string) string
	AllowDestructive bool
	Messages         io.Writer // for warnings and progress
}

// Deployment is a project whose variables are resolved for a target.
type Deployment struct {
	target       Target
	project      *project.Project // nil for a rollback
	tenant       string
	request      client.ApplyRequest
	blobs        []string          // the hashes of the code and files that the fabric has
	newFabric    bool              // the fabric was missing when Prepare began
	wholeBundles []string          // functions; see fallBackToWholeBundles
	staleSecrets map[string]string // secrets that still hold an address from an earlier apply, each with a function that uses it
}

// Prepare resolves the variables of a project. With create it creates the fabric if that is missing.
func (t Target) Prepare(ctx context.Context, p *project.Project, create bool) (*Deployment, error) {
	for _, warning := range p.Warnings {
		fmt.Fprintln(t.Messages, "warning:", warning)
	}
	application := client.Application{Client: t.Client}
	tenant, err := application.Tenant(ctx)
	missing := IsFabricMissing(err)
	if missing {
		if _, unresolved := t.resolve(ctx, p, ""); unresolved != nil {
			return nil, unresolved // fail now, so that no empty fabric is left behind
		}
		if !create {
			return nil, err
		}
		if err := t.createFabric(ctx, p.Edition); err != nil {
			return nil, err
		}
		tenant, err = application.Tenant(ctx)
	}
	if err != nil {
		return nil, err
	}
	d, err := t.resolve(ctx, p, tenant)
	if err != nil {
		return nil, err
	}
	d.newFabric = missing
	if err := d.readHistory(ctx); err != nil {
		return nil, err
	}
	d.staleSecrets, err = t.staleSecrets(ctx, p)
	return d, err
}

func (t Target) resolve(ctx context.Context, p *project.Project, tenant string) (*Deployment, error) {
	devIssuer, err := t.findDevIssuer(ctx, p)
	if err != nil {
		return nil, err
	}
	definition, secrets, err := p.Resolve(func(name string) string {
		switch value := t.Getenv(name); {
		case value != "":
			return value
		case name == project.IssuerVariable:
			return devIssuer
		case name == project.HostVariable:
			return t.host()
		case name == project.APIVariable:
			return t.Client.URL() + "/_tenant/" + url.PathEscape(tenant) + "/_fabric/" + url.PathEscape(t.Client.FabricName()) + "/_api"
		case devIssuer != "" && name == project.SiteVariable:
			return cmp.Or(p.DevValue(name), SiteOrigin(ctx, t.Client, t.Client.URL()), sandboxedSiteURL(t.Client.URL(), tenant, t.Client.FabricName()))
		case devIssuer != "":
			return p.DevValue(name)
		}
		return ""
	})
	if err != nil {
		return nil, err
	}
	request := client.ApplyRequest{Definition: definition, Secrets: secrets, AllowDestructive: t.AllowDestructive}
	return &Deployment{target: t, project: p, tenant: tenant, request: request}, nil
}

// SiteURL returns the address of the project's static website at the location with the given URL, or "" if the project has none.
func (d *Deployment) SiteURL(locationURL string) string {
	if !d.project.HasSite() {
		return ""
	}
	return sandboxedSiteURL(locationURL, d.tenant, d.target.Client.FabricName())
}

func sandboxedSiteURL(locationURL, tenant, fabric string) string {
	return locationURL + "/_site/" + url.PathEscape(tenant) + "/" + url.PathEscape(fabric) + "/"
}

// Diff compares the project with the fabric. The problems that the location finds are returned as project.Problems.
func (d *Deployment) Diff(ctx context.Context) (client.ApplicationDiff, error) {
	stop := d.reportChecking(ctx)
	diff, err := send(ctx, d, client.Application{Client: d.target.Client}.Diff)
	if stop(); d.fallBackToWholeBundles(err) {
		return d.Diff(ctx)
	}
	if err != nil {
		return diff, err
	}
	diff.Changes = append(diff.Changes, d.secretChanges()...)
	diff.Warnings = append(diff.Warnings, d.project.KeptSecretWarnings(diff.KeptSecrets, d.target.Getenv)...)
	diff.KeptSecrets = nil // generated secrets always differ
	for _, warning := range diff.Warnings {
		fmt.Fprintln(d.target.Messages, "warning:", warning)
	}
	var problems project.Problems
	for _, problem := range diff.Problems {
		if d.project == nil {
			return diff, fmt.Errorf("cannot return to deploy %d: %s: %s", d.request.Rollback, strings.Join(problem.Path, "."), problem.Message)
		}
		problems = append(problems, d.project.Locate(problem.Path, problem.Message))
	}
	if d.fallBackToWholeBundles(nil, diff.Problems...) {
		return d.Diff(ctx)
	}
	return diff, problems.Err()
}

// CheckDestructive returns ErrDestructive unless the target allows all of the changes.
func (t Target) CheckDestructive(changes []client.ApplicationChange) error {
	if !t.AllowDestructive && slices.ContainsFunc(changes, func(c client.ApplicationChange) bool { return c.Destructive != "" }) {
		return ErrDestructive
	}
	return nil
}

// Apply makes the changes, and reports the progress of a long apply.
func (d *Deployment) Apply(ctx context.Context) (client.ApplyResult, error) {
	// Resetting stale secrets is not part of the apply request, so the server cannot refuse it as destructive.
	if err := d.target.CheckDestructive(d.secretChanges()); err != nil {
		return client.ApplyResult{}, err
	}
	result, err := d.applyDefinition(ctx)
	if d.fallBackAfterApply(ctx, err) {
		result, err = d.applyDefinition(ctx)
	}
	secretResets, resetErr := d.resetStaleSecrets(ctx)
	result.Changes = append(result.Changes, secretResets...)
	return result, errors.Join(err, resetErr)
}

func (d *Deployment) applyDefinition(ctx context.Context) (client.ApplyResult, error) {
	began, steps, changes := time.Now(), 0, 0
	stop := d.reportChecking(ctx)
	application := client.Application{Client: d.target.Client, Progress: func(step client.ApplyResult) {
		stop()
		steps, changes = steps+1, changes+len(step.Changes)
		if m := step.Progress; m != nil {
			fmt.Fprintf(d.target.Messages, "migration %s: batch %d, rows so far: %d\n", m.Migration, m.Batches, m.Rows)
		} else if time.Since(began) >= progressDelay && changes > 0 {
			fmt.Fprintf(d.target.Messages, "%s done\n", FormatChangeCount(changes))
		}
	}}
	var deadline time.Time
	for done := []client.ApplicationChange{}; ; {
		result, err := send(ctx, d, application.Apply)
		stop()
		done = append(done, result.Changes...)
		result.Changes = done
		// An apply that has lost the lock halfway must not undo the work of its successor.
		if repeat := isPeerVersionUnknown(err) || isLocked(err) && steps == 0; !repeat {
			return result, err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(applyRetryTimeout)
			d.target.printWaitReason(err)
		}
		if time.Now().After(deadline) || !sleep(ctx, time.Second) {
			return result, cmp.Or(ctx.Err(), err)
		}
	}
}

func (t Target) printWaitReason(refusal error) {
	cause := refusal.Error()
	if isPeerVersionUnknown(refusal) {
		cause = "a location is still joining the fabric, or cannot be reached"
	}
	fmt.Fprintf(t.Messages, "waiting up to %.0f s: %s\n", applyRetryTimeout.Seconds(), cause)
}

func hasCode(err error, code string) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Code == code
}

func isLocked(err error) bool { return hasCode(err, "application-locked") }

// isPeerVersionUnknown reports whether a change needs the software version of a location that has not reported it, as in a new fabric.
func isPeerVersionUnknown(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Reason == "version-unknown"
}

// sleep waits, and returns false if the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Warnings returns the warnings among the details of changes, each with its object.
func Warnings(changes []client.ApplicationChange) (warnings []string) {
	for _, c := range changes {
		for _, detail := range c.Details {
			if text, ok := strings.CutPrefix(detail, "warning: "); ok {
				warnings = append(warnings, c.Kind+" "+c.Name+": "+text)
			}
		}
	}
	return warnings
}

// FormatChangeCount returns a phrase such as "3 changes".
func FormatChangeCount(n int) string {
	switch n {
	case 0:
		return "no changes"
	case 1:
		return "1 change"
	}
	return fmt.Sprintf("%d changes", n)
}

// FormatChanges returns a line for each change, with its details below it.
func FormatChanges(changes []client.ApplicationChange) string {
	var out strings.Builder
	for _, c := range changes {
		fmt.Fprintln(&out, strings.TrimSpace(c.Action+" "+c.Kind+" "+c.Name))
		for _, detail := range c.Details {
			fmt.Fprintf(&out, "    %s\n", detail)
		}
		if c.Destructive != "" {
			fmt.Fprintf(&out, "    DESTRUCTIVE: %s\n", c.Destructive)
		}
	}
	return out.String()
}
