package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/bundle"
)

func (p *projectCommands) testCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "test [DIR] [-- OPTIONS]",
		Short: "Run the tests of a project",
		Long: "Run the files of DIR/test whose names end with .test.ts or .test.js under node:test. They may import the project's modules, the\n" +
			"client, and the test kit @selvedge-db/client/testing, which gives each test its own planet. It needs Node.js 26 or later, and no\n" +
			"running location. The options after -- are those of node.",
		Example: "  selvedge test ./notes\n  selvedge test ./notes -- --test-name-pattern=shared",
		RunE: func(cmd *cobra.Command, args []string) error {
			folders := slices.IndexFunc(args, func(arg string) bool { return len(arg) > 0 && arg[0] == '-' })
			if folders < 0 {
				folders = len(args)
			}
			if folders > 1 {
				return usagef("test takes one folder; --test-name-pattern after -- chooses tests")
			}
			return p.test(cmd.Context(), projectFolder(args[:folders]), args[folders:])
		},
	}
}

func (p *projectCommands) test(ctx context.Context, dir string, options []string) error {
	if _, err := generateTypes(dir); err != nil {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	// The bundles are inside the project, where Node finds its packages. Each run has its own, so that two can overlap.
	out, err := os.MkdirTemp(filepath.Join(dir, ".selvedge"), "test-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(out) }()
	files, err := bundle.Tests(dir, out)
	if err != nil {
		return err
	}
	node := exec.CommandContext(ctx, "node", slices.Concat([]string{"--enable-source-maps", "--test"}, options, files)...)
	node.Dir, node.Env = dir, append(slices.Clone(p.app.environment), "SELVEDGE_BINARY="+program)
	node.Stdout, node.Stderr = p.app.out, p.app.err
	if p.app.screen != nil {
		node.Stdout = os.Stdout // Node colors its report only on a terminal
	}
	node.Cancel = func() error { return node.Process.Signal(os.Interrupt) } // Node then ends the processes of the files
	switch err := node.Run(); {
	case errors.Is(err, exec.ErrNotFound):
		return advise(errors.New("the tests need the program node, which is not in the PATH"), "install Node.js 26 or later")
	case err != nil:
		return fmt.Errorf("the tests have failed: %w", err)
	}
	return nil
}
