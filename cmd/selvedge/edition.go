package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/node"
)

func (a *app) fabricEditionCommand() *cobra.Command {
	var sure confirmation
	var dryRun bool
	c := sure.flag(a.withClientFlags(&cobra.Command{
		Use:   "edition FABRIC [EDITION]",
		Short: "Show or raise the edition of a fabric, which chooses its defaults",
		Long: "Show the edition of a fabric, or raise it. It first lists what changes, and asks; without a terminal it needs --yes.\n" +
			"Deployed functions and pipelines keep their behaviour until their next deployment. An edition cannot be lowered.\n" +
			"New fabrics have the edition of _system.",
		Example: "  selvedge fabric edition blog\n  selvedge fabric edition blog 2 --dry-run\n  selvedge fabric edition blog 2 --yes",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && (dryRun || sure.yes) {
				return usagef("--dry-run and --yes need the edition to raise the fabric to")
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if c = c.InFabric(args[0]); len(args) == 2 {
				return a.raiseEdition(cmd.Context(), c, args[1], dryRun, sure)
			}
			e, err := c.Edition(cmd.Context())
			if err != nil {
				return fmt.Errorf("fabric %s: %w", args[0], err)
			}
			return a.done(map[string]any{"name": args[0], "edition": e}, "fabric %s has edition %d", args[0], e)
		},
	}))
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only list what changes")
	return c
}

func (a *app) raiseEdition(ctx context.Context, c *client.Client, number string, dryRun bool, sure confirmation) error {
	to, err := strconv.Atoi(number)
	if err != nil {
		return usagef("edition %q: want a number, such as %d", number, edition.Latest)
	}
	raise, err := c.PreviewEdition(ctx, to)
	if err != nil {
		return fmt.Errorf("fabric %s: %w", c.FabricName(), err)
	}
	done := func(w io.Writer) { fmt.Fprintf(w, "fabric %s has edition %d\n", c.FabricName(), to) }
	if raise.From == to {
		return a.print(raise, done)
	}
	if dryRun {
		return a.print(raise, func(w io.Writer) { writeEditionChanges(w, raise.Changes) })
	}
	writeEditionChanges(a.err, raise.Changes)
	if err = sure.askToRaise(ctx, a, c.FabricName(), number); err == nil {
		raise, err = c.RaiseEdition(ctx, to)
	}
	if err != nil {
		return fmt.Errorf("fabric %s: %w", c.FabricName(), err)
	}
	return a.print(raise, done)
}

func writeEditionChanges(w io.Writer, changes []client.EditionChange) {
	for _, c := range changes {
		when := "at once"
		if c.When == "deploy" && c.Name == "" {
			when = "in new deployments"
		} else if c.When == "deploy" {
			when = "at its next deployment"
		}
		if c.Name != "" {
			when = c.Kind + " " + c.Name + " " + when
		}
		fmt.Fprintln(w, plain([]string{when + ": " + c.Text})[0])
	}
}

// askToRaise needs --yes in a script, because the list of changes is there to be read.
func (f *confirmation) askToRaise(ctx context.Context, a *app, fabric, number string) error {
	if !f.yes && (!isTerminal(a.in) || !isTerminal(a.err)) {
		return errors.New("nothing was changed: raising the edition cannot be undone, and needs --yes")
	}
	err := f.ask(ctx, a, "Raise the fabric "+fabric+" to edition "+number+"? That cannot be undone.")
	if errors.Is(err, errNotConfirmed) {
		return errors.New("not confirmed, nothing was changed")
	}
	return err
}

// checkEditionFlag refuses an --edition that is none.
func checkEditionFlag(cmd *cobra.Command, number int) error {
	if err := edition.Edition(number).Check(); err != nil && cmd.Flags().Changed("edition") {
		return usagef("--edition: %v", err)
	}
	return nil
}

// hasDefault reports whether the edition of the client's fabric has a default.
func hasDefault(ctx context.Context, c *client.Client, d edition.Default) (bool, error) {
	e, err := c.Edition(ctx)
	return edition.Edition(e).Has(d), err
}

// raiseDevEdition raises _system, and returns when every location has the edition.
func (a *app) raiseDevEdition(ctx context.Context, d *node.Dev, to int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for i, l := range d.Locations() {
		c, err := client.New(client.Config{URL: l.URL, APIKey: d.APIKey()})
		if err != nil {
			return err
		}
		defer c.CloseIdle()
		if i == 0 {
			raise, err := c.RaiseEdition(ctx, to)
			if err != nil {
				return err
			}
			for _, change := range raise.Changes {
				if change.Name != "" {
					writeEditionChanges(a.err, []client.EditionChange{change})
				}
			}
		}
		for e := 0; e < to; time.Sleep(10 * time.Millisecond) {
			if e, err = c.Edition(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
