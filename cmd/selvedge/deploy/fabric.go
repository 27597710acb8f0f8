package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// IsFabricMissing reports whether Prepare failed because the location lacks the fabric.
func IsFabricMissing(err error) bool { return client.NumOf(err) == client.NumFabricNotFound }

// IsUnsupported reports whether a request failed because the location's version does not support applications.
func IsUnsupported(err error) bool { return hasCode(err, "route-not-found") }

func (t Target) inSystemFabric() Target {
	t.Client = t.Client.InFabric(client.SystemFabric)
	return t
}

func (t Target) createFabric(ctx context.Context, edition int) error {
	if _, err := (client.Application{Client: t.inSystemFabric().Client}).Status(ctx); IsUnsupported(err) {
		return err
	}
	switch err := t.Client.CreateFabricWith(ctx, t.Client.FabricName(), client.FabricOptions{Edition: edition}); {
	case err == nil:
		fmt.Fprintf(t.Messages, "created the fabric %s\n", t.Client.FabricName())
	case client.NumOf(err) != client.NumDuplicateName: // another apply may have been faster
		return fmt.Errorf("the fabric %s is not at this location, and creating it failed: %w", t.Client.FabricName(), err)
	}
	return nil
}

// PreviewCreation returns the changes of applying a project to a missing fabric. The server can compute them only against an
// empty fabric, so the system fabric is used if it is empty. Otherwise only the creation is listed.
func (t Target) PreviewCreation(ctx context.Context, p *project.Project) ([]client.ApplicationChange, error) {
	changes := []client.ApplicationChange{{Action: "create", Kind: "fabric", Name: t.Client.FabricName()}}
	system := t.inSystemFabric()
	status, err := client.Application{Client: system.Client}.Status(ctx)
	if IsUnsupported(err) {
		return nil, err
	}
	// A fabric is empty if no project was applied to it and it has no objects that were created by other means (Unmanaged).
	isEmpty := err == nil && status.State == "none" && len(status.Unmanaged) == 0
	if e, err := system.Client.Edition(ctx); !isEmpty || err != nil || p.Edition != 0 && p.Edition < e {
		changes[0].Details = []string{"with everything that the project declares", "only the form of the files was checked; for all checks, run selvedge fabric create first"}
		return changes, nil
	}
	deployment, err := system.resolve(ctx, p, "")
	if err != nil {
		return nil, err
	}
	failover, err := deployment.takeFailover()
	if err != nil {
		return nil, err
	}
	diff, err := deployment.Diff(ctx)
	if failover != "" && failover != "off" {
		diff.Changes = append(diff.Changes, client.ApplicationChange{Action: "update", Kind: "failover", Name: failover})
	}
	isEdition := func(c client.ApplicationChange) bool { return c.Kind == "edition" } // the fabric is created with it
	return append(changes, slices.DeleteFunc(diff.Changes, isEdition)...), err
}

// takeFailover removes the setting from the definition and returns it, because the system fabric would only warn that it has none.
func (d *Deployment) takeFailover() (setting string, err error) {
	var definition map[string]json.RawMessage
	if err := json.Unmarshal(d.request.Definition, &definition); err != nil || definition["failover"] == nil {
		return "", err
	}
	if err := json.Unmarshal(definition["failover"], &setting); err != nil {
		return "", err
	}
	delete(definition, "failover")
	d.request.Definition, err = json.Marshal(definition)
	return setting, err
}
