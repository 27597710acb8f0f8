package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/deploy"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// allowDestructiveHelp describes --allow-destructive. A promise is a constraint of a collection, such as a unique key.
const allowDestructiveHelp = "also make changes that lose data or withdraw a constraint"

const envFileHelp = "read the manifest's variables from this `file` instead of its envFile; repeat it for several, of which the last wins"

// projectCommands holds the commands init, apply, deploys, rollback, pull and types, and their flags. They work on a project folder, whose files declare
// an application: the collections, functions, roles and other objects of a fabric. apply deploys the folder, and pull writes one from
// a running fabric. The field app is the command-line program itself, not that application.
type projectCommands struct {
	app                             *app
	template                        string
	dryRun, allowDestructive, force bool
	envFiles, addons                []string
	sure                            confirmation
}

func (p *projectCommands) commands() []*cobra.Command {
	return []*cobra.Command{p.initCommand(), p.applyCommand(), p.deploysCommand(), p.rollbackCommand(), p.pullCommand(), p.typesCommand(), p.testCommand()}
}

// projectFolder returns the folder that the arguments name, by default the working directory.
func projectFolder(args []string) string {
	dir := filepath.Clean(strings.Join(args, ""))
	if filepath.Base(dir) == project.ManifestFile {
		return filepath.Dir(dir)
	}
	return dir
}

// runInFolder adapts a command that takes a folder and needs a server version that supports applications.
func runInFolder(run func(ctx context.Context, dir string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		err := run(cmd.Context(), projectFolder(args))
		if deploy.IsUnsupported(err) {
			return advise(err, "the location runs a version without applications, or --url is wrong; upgrade all locations first")
		}
		return err
	}
}

func (p *projectCommands) initCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "init DIR",
		Short: "Create a project folder with a working application",
		Long: "Create a project folder from a template. The default one has sign-in for guests, a role with a row rule, a function and a\n" +
			"live page. Nothing is written if the folder has one of the template's files with other contents.\n\n" +
			"--add copies a module into a new or an existing project, and extends its selvedge.yaml. Nothing is written if a name is taken.",
		Example: "  selvedge init guestbook\n  selvedge init guestbook --add accounts",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := projectFolder(args)
			absolute, err := filepath.Abs(dir)
			if err != nil {
				return err
			}
			if len(p.addons) > 0 && !cmd.Flags().Changed("template") && project.CheckFolder(dir) == nil {
				return p.addToProject(dir)
			}
			files, err := project.Template(p.template, filepath.Base(absolute))
			if err != nil {
				return usageError{err}
			}
			if err := p.addAddons(files, dir); err != nil {
				return err
			}
			if err := files.Write(dir, false); err != nil {
				return advise(err, "name a new or empty folder")
			}
			generated, err := generateTypes(dir)
			if err != nil {
				return err
			}
			return p.app.print(map[string]any{"folder": dir, "files": append(files.Names(), generated...)}, func(w io.Writer) {
				fmt.Fprintf(w, "created the project %s; run it with\n\n", dir)
				if files.NeedInstall() {
					fmt.Fprintf(w, "  cd %s\n  npm install\n", quoteFolder(dir))
					dir = "."
				}
				fmt.Fprintf(w, "  selvedge dev --app %s --locations 3\n", quoteFolder(dir))
			})
		},
	}
	c.Flags().StringVar(&p.template, "template", "default", "the application to begin with: "+strings.Join(project.Templates(), ", "))
	c.Flags().StringSliceVar(&p.addons, "add", nil, "add this `module` to the project: "+strings.Join(project.Addons(), ", "))
	return c
}

// quoteFolder quotes a path, if necessary, for a shell command that is shown to the user.
func quoteFolder(dir string) string {
	if strings.ContainsAny(dir, " '()&") {
		return `"` + dir + `"`
	}
	return dir
}

func generateTypes(dir string) ([]string, error) {
	loaded, err := project.LoadOutline(dir)
	if err != nil {
		return nil, err
	}
	return loaded.Generate()
}

func (p *projectCommands) typesCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "types [DIR]",
		Short: "Generate TypeScript types for a project's collections and functions",
		Long: "Generate the TypeScript types of a project's collections and functions, for functions and for clients, and the JSON Schema of\n" +
			"selvedge.yaml. It needs no location. selvedge dev --app does the same on every save.",
		Example: "  selvedge types ./notes",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			dir := projectFolder(args)
			files, err := generateTypes(dir)
			if err != nil {
				return err
			}
			return p.app.done(map[string]any{"folder": dir, "files": files}, "wrote %s in %s", strings.Join(files, ", "), dir)
		},
	}
}

func (p *projectCommands) applyCommand() *cobra.Command {
	c := p.app.withClientFlags(&cobra.Command{
		Use:   "apply [DIR]",
		Short: "Make a fabric match a project folder",
		Long: "Compare a project folder with a fabric, print the differences, and apply them. Everything is checked before the fabric's\n" +
			"contents change. A second run changes nothing, and an interrupted run is finished by the next. Objects that an earlier apply\n" +
			"declared and the folder now lacks are removed; other objects stay.\n\n" +
			"The fabric is that of --fabric, else that of selvedge.yaml. It is created if it is missing.",
		Example: "  selvedge apply ./notes\n  selvedge apply ./notes --dry-run --output json",
		Args:    cobra.MaximumNArgs(1),
		RunE:    runInFolder(p.apply),
	})
	c.SuggestFor = []string{"deploy", "push", "diff"}
	c.Flags().BoolVar(&p.dryRun, "dry-run", false, "only print the differences; exit with 0 only if there are none")
	c.Flags().BoolVar(&p.allowDestructive, "allow-destructive", false, allowDestructiveHelp)
	c.Flags().StringArrayVar(&p.envFiles, "env-file", nil, envFileHelp)
	c.Flags().BoolVar(&p.sure.yes, "yes", false, "raise the edition of the fabric without asking")
	return c
}

// connect returns a client for the project's fabric. declared is the fabric that selvedge.yaml names, if any.
// If the environment names a different one, connect requires --fabric, since either may be production.
func (p *projectCommands) connect(declared string) (*client.Client, error) {
	c, err := p.app.connect(false)
	switch {
	case err != nil || declared == "" || p.app.cmd.Flags().Changed("fabric"):
		return c, err
	case c.FabricName() != client.SystemFabric && c.FabricName() != declared:
		return nil, usagef("%s names the fabric %s, but $SELVEDGE_FABRIC or the context names %s; choose one with --fabric", project.ManifestFile, declared, c.FabricName())
	}
	p.app.flags.fabric = declared // for the advice after errors
	return c.InFabric(declared), nil
}

// applyReport is the result of the apply command.
type applyReport struct {
	Fabric  string `json:"fabric"`
	Applied bool   `json:"applied"`
	Version string `json:"version,omitempty"`
	Site    string `json:"site,omitempty"`   // the URL of the application's static website
	Origin  string `json:"origin,omitempty"` // its URL with an origin of its own
	client.ApplicationDiff
	deploy.Outstanding
}

func (r *applyReport) writeDiff(w io.Writer) {
	fmt.Fprint(w, deploy.FormatChanges(r.Changes))
	for _, o := range r.Adopted {
		fmt.Fprintf(w, "adopt %s %s, which the project manages from now on\n", o.Kind, o.Name)
	}
	for _, o := range r.Unmanaged {
		fmt.Fprintf(w, "keep %s %s, which no apply has declared\n", o.Kind, o.Name)
	}
}

func (p *projectCommands) apply(ctx context.Context, dir string) error {
	loaded, err := project.Load(dir)
	if err != nil {
		return err
	}
	c, err := p.connect(loaded.Fabric)
	if err != nil {
		return err
	}
	target := deploy.Target{Client: c, Getenv: func(name string) string { return p.app.environ(name, "") }, AllowDestructive: p.allowDestructive, Messages: p.app.err}
	if target.Getenv, err = loaded.Environment(p.envFiles, target.Getenv); err != nil {
		return err
	}
	report := &applyReport{Fabric: c.FabricName()}
	deployment, err := target.Prepare(ctx, loaded, !p.dryRun)
	if p.dryRun && deploy.IsFabricMissing(err) {
		if report.Changes, err = target.PreviewCreation(ctx, loaded); err != nil {
			return err
		}
		return p.reportDryRun(report)
	}
	if err != nil {
		return err
	}
	if report.ApplicationDiff, err = deployment.Diff(ctx); err != nil {
		return err
	}
	if p.dryRun {
		report.Outstanding = deploy.ReadOutstanding(ctx, c, nil, p.app.err)
		return p.reportDryRun(report)
	}
	if err := target.CheckDestructive(report.Changes); err != nil {
		return cmp.Or(p.app.print(report, func(io.Writer) { report.writeDiff(p.app.data()) }), err)
	}
	if p.app.flags.output == outputTable {
		report.writeDiff(p.app.data())
	}
	if err := p.confirmEdition(ctx, report); err != nil {
		return err
	}
	// In a location of several machines, an apply moves the fabric to the Raft leader, which ends its connections at a follower. To avoid
	// a needless move, the server sets UpToDate to the applied version if the fabric runs on a follower and already matches.
	result := client.ApplyResult{Version: report.UpToDate, Changes: report.Changes}
	if report.UpToDate == "" || len(report.Changes) > 0 { // even without changes, an apply records which objects the project declares
		result, err = deployment.Apply(ctx)
	}
	diffWarnings := deploy.Warnings(report.Changes)
	for _, warning := range deploy.Warnings(result.Changes) {
		if !slices.Contains(diffWarnings, warning) {
			fmt.Fprintln(p.app.err, "warning:", warning)
		}
	}
	if deploy.IsSuperseded(err) {
		return advise(err, "nothing was changed; selvedge deploys shows that deploy, and another selvedge apply replaces it")
	}
	if err != nil {
		return advise(err, "once the cause is removed, run selvedge apply again; --dry-run shows which changes are left")
	}
	report.Applied, report.Version, report.Changes, report.Site = true, result.Version, result.Changes, deployment.SiteURL(c.URL())
	report.Outstanding = deploy.ReadOutstanding(ctx, c, result.NotSwitched, p.app.err)
	if report.Site != "" {
		report.Origin = deploy.SiteOrigin(ctx, c, c.URL())
	}
	return p.app.print(report, func(w io.Writer) {
		fmt.Fprintf(w, "%s: fabric %s has version %s\n", deploy.FormatChangeCount(len(report.Changes)), report.Fabric, report.Version)
		if report.Site != "" {
			fmt.Fprintln(w, "site", deploy.FormatSite(report.Origin, report.Site))
		}
	})
}

// confirmEdition asks before an apply raises the edition. The change has no details if the fabric is empty.
func (p *projectCommands) confirmEdition(ctx context.Context, report *applyReport) error {
	i := slices.IndexFunc(report.Changes, func(c client.ApplicationChange) bool { return c.Kind == "edition" && len(c.Details) > 0 })
	if i < 0 {
		return nil
	}
	if p.app.flags.output != outputTable {
		fmt.Fprint(p.app.err, deploy.FormatChanges(report.Changes[i:i+1]))
	}
	return p.sure.askToRaise(ctx, p.app, report.Fabric, report.Changes[i].Name)
}

func (p *projectCommands) reportDryRun(report *applyReport) error {
	err := p.app.print(report, func(w io.Writer) {
		if report.writeDiff(p.app.data()); len(report.Changes) == 0 {
			fmt.Fprintf(w, "no changes: fabric %s matches the project\n", report.Fabric)
		}
	})
	if err != nil || len(report.Changes) == 0 {
		return err
	}
	return fmt.Errorf("dry run: an apply would make %s to the fabric %s", deploy.FormatChangeCount(len(report.Changes)), report.Fabric)
}

func (p *projectCommands) pullCommand() *cobra.Command {
	c := p.app.withClientFlags(&cobra.Command{
		Use:   "pull [DIR]",
		Short: "Write the project folder of an existing fabric",
		Long: "Write the definitions of a fabric as a project folder; applying that folder changes nothing. It does not copy the documents\n" +
			"of collections, migrations or the values of secrets. Nothing is written if one of the files exists with other contents, unless --force is given.",
		Example: "  selvedge pull ./notes-copy --fabric notes",
		Args:    cobra.MaximumNArgs(1),
		RunE:    runInFolder(p.pull),
	})
	c.Flags().BoolVar(&p.force, "force", false, "overwrite files that have other contents")
	return c
}

func (p *projectCommands) pull(ctx context.Context, dir string) error {
	c, err := p.connect(project.DeclaredFabric(dir))
	if err != nil {
		return err
	}
	definition, err := client.Application{Client: c}.DefinitionWithModules(ctx)
	if err != nil {
		return fmt.Errorf("fabric %s: %w", c.FabricName(), err)
	}
	files, err := project.Export(definition, c.FabricName())
	if err != nil {
		return err
	}
	// The fabric stores bundled code, which must not take the place of the source files that it was built from.
	if sources := files.SupersededSources(dir); len(sources) > 0 {
		return advise(fmt.Errorf("nothing was written to %s, because the fabric has only the bundles of these sources: %s", dir, strings.Join(sources, ", ")),
			"--force does not replace sources; pull into a new folder and compare")
	}
	if err := files.Write(dir, p.force); errors.Is(err, project.ErrConflict) {
		return advise(err, "pull into a new folder and compare, or overwrite them with --force")
	} else if err != nil {
		return err
	}
	if leftovers := files.Leftovers(dir); len(leftovers) > 0 {
		fmt.Fprintf(p.app.err, "warning: these files are not from the fabric, and the next apply will use them: %s\n", strings.Join(leftovers, ", "))
	}
	return p.app.done(map[string]any{"fabric": c.FabricName(), "folder": dir, "files": files.Names()},
		"wrote the fabric %s to %s; selvedge types %s adds the files for editors", c.FabricName(), dir, quoteFolder(dir))
}
