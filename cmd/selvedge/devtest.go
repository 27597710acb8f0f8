package main

import (
	"cmp"
	"context"
	"io"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/bundle"
	"github.com/selvedge-db/selvedge/cmd/selvedge/deploy"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
	"github.com/selvedge-db/selvedge/internal/devtest"
	"github.com/selvedge-db/selvedge/node"
)

// devTest runs `selvedge dev --test`, the process behind the test kit.
func (a *app) devTest(cmd *cobra.Command, o *devFlags) error {
	usable := slices.DeleteFunc([]string{"test", "app", "env-file", "log-level", "log-format"}, func(name string) bool { return !cmd.Flags().Changed(name) })
	if cmd.Flags().NFlag() > len(usable) {
		return usagef("--test takes only --app, --env-file and the flags of the log: each test chooses its own planet")
	}
	if o.application.dir == "" {
		return usagef("--test needs --app; to run the tests of a project, use selvedge test")
	}
	if err := cmp.Or(o.application.check(), checkLog(o.log)); err != nil {
		return usageError{err}
	}
	under := &testedApplication{app: a, devApplication: &o.application}
	node.PaceGC()
	return devtest.Serve(cmd.Context(), devtest.Config{Apply: under.apply, TestUsers: under.testUsers, Logger: newLogger(a.err, o.log),
		EngineFolder: filepath.Join(o.application.dir, ".selvedge", "engine")}, a.in, a.out)
}

// testedApplication is the project folder that each test gets.
type testedApplication struct {
	*devApplication
	app     *app
	builder bundle.Builder
}

// apply implements devtest.Config.Apply.
func (t *testedApplication) apply(ctx context.Context, d *node.Dev, variables map[string]string, settle func() error) (string, error) {
	p, err := project.Reload(t.dir, &t.builder)
	if err != nil {
		return "", err
	}
	outside, err := p.Environment(t.envFiles, func(name string) string { return t.app.environ(name, "") })
	if err != nil {
		return "", err
	}
	getenv := func(name string) string {
		if text, given := variables[name]; given { // an empty one unsets the variable
			return text
		}
		return outside(name)
	}
	var cluster []deploy.Location
	for _, l := range d.Locations() {
		cluster = append(cluster, deploy.Location{Name: l.Name, URL: l.URL})
	}
	c, err := client.New(client.Config{URL: cluster[0].URL, APIKey: d.APIKey()})
	if err != nil {
		return "", err
	}
	defer c.CloseIdle()
	fabric := cmp.Or(p.Fabric, client.SystemFabric)
	return fabric, deploy.Target{Client: c.InFabric(fabric), Getenv: getenv, Messages: io.Discard}.ApplyToNew(ctx, p, cluster, settle)
}
