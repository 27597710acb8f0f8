package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/node"
)

// planCommand builds the command group `selvedge plan`, which manages quota plans for tenants. withPlacement adds its --users mode.
// The "planet" in the help text is the whole installation, with all its locations.
func (a *app) planCommand() *cobra.Command {
	c := holding("plan", "Choose cities for locations, or manage plans, which are named sets of limits for tenants",
		"  selvedge plan --users users.csv\n  selvedge plan --users users.csv --within 30ms --budget 10 --keep Frankfurt,Sydney\n"+
			"  selvedge plan set team requests-per-minute=60000 stored-bytes=10GiB\n  selvedge plan list",
		a.planListCommand(), a.planSetCommand(), a.planDropCommand())
	c.Long = "With --users, choose cities for locations so that as many users as possible have a short round trip to one. The file has a\n" +
		"line for each place of users, with a city, a country or coordinates, and their number. The command runs offline.\n\n" +
		"The commands below list, create and remove plans, which are named sets of limits for tenants. They are for the operator of the planet. The\n" +
		"plans free and unlimited exist from the start. Limits are those of limits.tenant in the configuration, and apply to each location separately."
	return c
}

func (a *app) planListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the plans",
		Example: "  selvedge plan list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Plans(cmd.Context())
			if err != nil {
				return fmt.Errorf("plans: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"PLAN", "LIMITS"}}
				for _, p := range list {
					var limits []string
					for _, name := range slices.Sorted(maps.Keys(p.Limits)) {
						limits = append(limits, fmt.Sprintf("%s=%d", name, p.Limits[name]))
					}
					t.add(p.Name, strings.Join(limits, " "))
				}
				t.print(w)
			})
		},
	})
}

func (a *app) planSetCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "set PLAN [LIMIT=NUMBER...]",
		Short:   "Create a plan or change its limits",
		Long:    "Create a plan, or change the given limits of one; 0 removes a limit. Numbers may have a unit of size, as in 10GiB.",
		Example: "  selvedge plan set team requests-per-minute=60000 stored-bytes=10GiB\n  selvedge plan set team stored-bytes=0",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			given := map[string]int64{}
			for _, text := range args[1:] {
				name, number, _ := strings.Cut(text, "=")
				n, err := node.ParseSize(number)
				if name == "" || err != nil {
					return usagef("%s: want LIMIT=NUMBER, as in streams=10 or stored-bytes=10GiB", text)
				}
				given[name] = n
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.Plans(cmd.Context())
			if err != nil {
				return fmt.Errorf("plans: %w", err)
			}
			p := client.Plan{Name: args[0], Limits: map[string]int64{}}
			for _, old := range list {
				if old.Name == p.Name {
					maps.Copy(p.Limits, old.Limits)
				}
			}
			maps.Copy(p.Limits, given)
			maps.DeleteFunc(p.Limits, func(_ string, limit int64) bool { return limit == 0 })
			if err := c.SetPlan(cmd.Context(), p); err != nil {
				return fmt.Errorf("plan %s: %w", p.Name, err)
			}
			return a.print(p, func(w io.Writer) { fmt.Fprintf(w, "plan %s is set\n", p.Name) })
		},
	})
}

func (a *app) planDropCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "drop PLAN",
		Short:   "Remove a plan that no tenant has",
		Example: "  selvedge plan drop team",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.RemovePlan(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("plan %s: %w", args[0], err)
			}
			return a.done(map[string]any{"removed": args[0]}, "plan %s is removed", args[0])
		},
	})
}
