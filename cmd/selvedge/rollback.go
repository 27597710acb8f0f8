package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/deploy"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

const historyFabricHelp = "\n\nThe fabric is that of --fabric, else that of a selvedge.yaml in the working directory."

// runWithDeploy adapts a command that takes the number of a deploy. Without an argument the number is 0.
func (p *projectCommands) runWithDeploy(run func(ctx context.Context, c *client.Client, number int64) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) (err error) {
		var number int64
		if len(args) > 0 {
			if number, err = strconv.ParseInt(args[0], 10, 64); err != nil || number < 1 {
				return usagef("%q is not the number of a deploy; selvedge deploys lists them", args[0])
			}
		}
		c, err := p.connect(project.DeclaredFabric("."))
		if err != nil {
			return err
		}
		if err = run(cmd.Context(), c, number); deploy.IsUnsupported(err) {
			return advise(err, "the location runs a version without a history of deploys, or --url is wrong")
		}
		return err
	}
}

func (p *projectCommands) deploysCommand() *cobra.Command {
	c := p.app.withClientFlags(&cobra.Command{
		Use:   "deploys [NUMBER]",
		Short: "List the deploys of an application, or show one",
		Long: "List the applies and rollbacks that have changed a fabric, the newest first. With a number, show what that deploy changed;\n" +
			"--output json adds the texts before and after it." + historyFabricHelp,
		Example: "  selvedge deploys --fabric notes\n  selvedge deploys 1 --fabric notes",
		Args:    cobra.MaximumNArgs(1),
		RunE:    p.runWithDeploy(p.deploys),
	})
	c.SuggestFor = []string{"history", "deployments"}
	return c
}

func (p *projectCommands) deploys(ctx context.Context, c *client.Client, number int64) error {
	application := client.Application{Client: c}
	if number == 0 {
		history, err := application.History(ctx, client.HistoryOptions{})
		if err != nil {
			return err
		}
		report := struct {
			client.DeployHistory
			deploy.Outstanding
		}{history, deploy.ReadOutstanding(ctx, c, nil, p.app.err)}
		return p.app.print(report, deployTable(history.Current, history.Deploys...).print)
	}
	d, err := application.Deploy(ctx, number)
	if err != nil {
		return err
	}
	return p.app.print(d, func(w io.Writer) {
		deployTable(0, d).print(w)
		w = p.app.data()
		fmt.Fprint(w, "\n", deploy.FormatChanges(d.Changes))
		for _, difference := range d.Differences {
			if difference.Section == "sources" {
				fmt.Fprintln(w, difference.Action, "source", difference.Name)
			}
		}
		if d.Failure != nil {
			fmt.Fprintln(w, "error:", d.Failure.Message)
		}
	})
}

func deployTable(current int64, deploys ...client.ApplicationDeploy) *table {
	t := &table{head: []string{"DEPLOY", "VERSION", "STARTED", "USER", "LOCATION", "OUTCOME", "CHANGES", "NOTES"}}
	for _, d := range deploys {
		var notes []string
		if d.Number == current {
			notes = append(notes, "current")
		}
		if d.RollbackTo != 0 {
			notes = append(notes, fmt.Sprint("rollback to ", d.RollbackTo))
		}
		if len(d.Migrations) > 0 {
			verb := "ran "
			if d.Failure != nil {
				verb = "began "
			}
			notes = append(notes, verb+strings.Join(d.Migrations, ", "))
		}
		if d.Failure != nil && d.Failure.Step != "" {
			notes = append(notes, "stopped at "+d.Failure.Step)
		}
		t.add(fmt.Sprint(d.Number), d.Version, time.UnixMilli(d.StartedAt).UTC().Format(time.RFC3339), d.User, d.Location, d.Outcome,
			fmt.Sprint(d.ChangeCount), strings.Join(notes, "; "))
	}
	return t
}

func (p *projectCommands) rollbackCommand() *cobra.Command {
	c := p.app.withClientFlags(&cobra.Command{
		Use:   "rollback [NUMBER]",
		Short: "Return an application to an earlier deploy",
		Long: "Return to the code, schemas, roles and files of an earlier deploy, without its folder. Whatever holds data or cannot be undone\n" +
			"stays, and migrations are not undone. Without a number, each rollback goes one version further back; after a failed deploy\n" +
			"it returns to the last one that succeeded." + historyFabricHelp,
		Example: "  selvedge rollback 1 --fabric notes --dry-run\n  selvedge rollback 1 --fabric notes",
		Args:    cobra.MaximumNArgs(1),
		RunE:    p.runWithDeploy(p.rollback),
	})
	c.SuggestFor = []string{"revert", "undo"}
	c.Flags().BoolVar(&p.dryRun, "dry-run", false, "only print what would change and what would stay")
	c.Flags().BoolVar(&p.allowDestructive, "allow-destructive", false, "also drop the pending work of functions and the state of changed pipelines, and restore a schema that rejects stored rows")
	return c
}

func (p *projectCommands) rollback(ctx context.Context, c *client.Client, number int64) error {
	target := deploy.Target{Client: c, AllowDestructive: p.allowDestructive, Messages: p.app.err}
	deployment, err := target.PrepareRollback(ctx, number)
	if err != nil {
		return err
	}
	report := &applyReport{Fabric: c.FabricName()}
	if report.ApplicationDiff, err = deployment.Diff(ctx); err != nil {
		return err
	}
	if p.app.flags.output == outputTable {
		fmt.Fprint(p.app.data(), deploy.FormatChanges(report.Changes))
		for _, kept := range report.Rollback.Kept {
			fmt.Fprintf(p.app.data(), "keep %s %s: %s\n", kept.Kind, kept.Name, kept.Reason)
		}
	}
	for _, warning := range report.Rollback.Warnings {
		fmt.Fprintln(p.app.err, "warning:", warning)
	}
	if p.dryRun {
		report.Outstanding = deploy.ReadOutstanding(ctx, c, nil, p.app.err)
		return p.app.print(report, func(w io.Writer) {
			fmt.Fprintf(w, "dry run: a rollback to deploy %d would make %s to the fabric %s\n", report.Rollback.To, deploy.FormatChangeCount(len(report.Changes)), report.Fabric)
		})
	}
	if err := target.CheckDestructive(report.Changes); err != nil {
		return cmp.Or(p.app.print(report, func(io.Writer) {}), err)
	}
	result, err := deployment.Apply(ctx)
	if err != nil {
		return err
	}
	for _, warning := range result.Rollback.Warnings { // a deploy that this command waited for may have run further migrations
		if !slices.Contains(report.Rollback.Warnings, warning) {
			fmt.Fprintln(p.app.err, "warning:", warning)
		}
	}
	report.Applied, report.Version, report.Changes, report.Rollback = true, result.Version, result.Changes, result.Rollback
	report.Outstanding = deploy.ReadOutstanding(ctx, c, result.NotSwitched, p.app.err)
	return p.app.print(report, func(w io.Writer) {
		fmt.Fprintf(w, "%s: fabric %s is back at deploy %d, version %s\n", deploy.FormatChangeCount(len(report.Changes)), report.Fabric, report.Rollback.To, report.Version)
	})
}
