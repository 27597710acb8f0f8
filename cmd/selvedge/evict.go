package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// evictionCommands are what an operator runs when a location is lost for good, and so cannot leave by itself:
//   - `location evict` removes it from the replicas (members) of one fabric. Every location holds the fabric _system, so an eviction
//     from that one removes it from the whole cluster, which the API and the help texts call the planet.
//   - `location replace` removes it from the whole cluster too, but keeps its fabrics assigned to its name, for a successor to copy.
//
// In each fabric one replica, the anchor, decides on membership. If that was the lost location, another has to take over.
type evictionCommands struct {
	app     *app
	dryRun  bool
	set     string
	confirm confirmation
}

func (e *evictionCommands) withFlags(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVar(&e.dryRun, "dry-run", false, "show what would happen to each fabric of the planet, and change nothing")
	return e.app.withClientFlags(c)
}

func (e *evictionCommands) evictCommand() *cobra.Command {
	return e.withFlags(&cobra.Command{
		Use:   "evict LOCATION",
		Short: "Evict a location from a fabric",
		Long: "Evict a location from a fabric, because it is gone for good. All other members must be reachable. Writes that only\n" +
			"it has are missing until it comes back with its data folder and is put on the fabric's list of locations again. It then\n" +
			"recommits the writes that do not conflict, and saves all its unreplicated writes in a salvage file.\n\n" +
			"An eviction from _system removes the location from the planet. It covers all fabrics, and names those that no other location has.\n" +
			"If a new location is to take its place, use location replace instead.",
		Example: "  selvedge location evict tok --dry-run\n  selvedge location evict syd --fabric shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := e.app.connect(true /* sessionless */)
			if err != nil {
				return err
			}
			if e.dryRun && c.FabricName() != client.SystemFabric {
				return usagef("--dry-run is for an eviction from the planet: give --fabric _system")
			}
			fabrics, err := e.evict(cmd.Context(), c, args[0])
			if err != nil {
				return fmt.Errorf("evict %s: %w", args[0], err)
			}
			if e.dryRun {
				return e.printDryRun(fabrics)
			}
			result := map[string]any{"evicted": args[0], "fabric": c.FabricName()}
			if fabrics != nil {
				result["fabrics"] = fabrics
				writeDataLossWarnings(e.app.err, fabrics)
			}
			return e.app.done(result, "%s is evicted from %s", args[0], c.FabricName())
		},
	})
}

// evict removes a location from the client's fabric. For _system it uses the cluster-wide endpoint, and returns the affected fabrics.
// For any other fabric it uses the single-fabric endpoint, and the list is nil. That is also the fallback if the server lacks the
// cluster-wide endpoint, except in a dry run.
func (e *evictionCommands) evict(ctx context.Context, c *client.Client, location string) ([]client.EvictedFabric, error) {
	if c.FabricName() == client.SystemFabric {
		fabrics, err := c.EvictFromPlanet(ctx, client.Eviction{Locations: []string{location}, DryRun: e.dryRun})
		var failure *client.Error
		endpointMissing := errors.As(err, &failure) &&
			slices.Contains([]int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}, failure.Status)
		if e.dryRun || !endpointMissing {
			return fabrics, err
		}
	}
	return nil, c.Evict(ctx, location)
}

func (e *evictionCommands) replaceCommand() *cobra.Command {
	command := e.confirm.flag(e.withFlags(&cobra.Command{
		Use:   "replace LOCATION...",
		Short: "Evict a lost location, and keep its fabrics for a new one of the same name",
		Long: "Evict a lost location from all fabrics of the planet. Other members take over where it was the anchor, and it stays on\n" +
			"the list of each fabric. Then start a location of the same name with an empty data folder and mesh.join: it copies\n" +
			"those fabrics. If the command is interrupted, repeat it.\n\n" +
			"The location must have stopped, and all others must be reachable; if several are lost, name them all. At a terminal\n" +
			"the command shows what would be lost and asks first.",
		Example: "  selvedge location replace tok\n  selvedge location replace tok --set b --dry-run",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := e.app.connect(true /* sessionless */)
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("fabric") && c.FabricName() != client.SystemFabric {
				return usagef("a location is replaced in all fabrics: leave out --fabric")
			}
			if cmd.Flags().Changed("set") && (e.set == "" || len(args) > 1) {
				return usagef("--set needs the name of a set, and one location")
			}
			if err := e.replace(cmd.Context(), c, args); err != nil {
				return fmt.Errorf("replace %s: %w", strings.Join(args, " "), err)
			}
			return nil
		},
	}))
	command.Flags().StringVar(&e.set, "set", "", "replace only this replica set of the location")
	return command
}

// replace begins with a dry run, so that the operator sees what would be lost before confirming.
func (e *evictionCommands) replace(ctx context.Context, c *client.Client, locations []string) error {
	a, names := e.app, strings.Join(locations, " and ")
	next := "now start %s with an empty data folder and mesh.join, not mesh.create\n"
	if e.set != "" {
		if names = "set " + e.set + " of " + names; e.set != "a" {
			next = "the other sets now copy what %s served; a new set can take its name\n"
		}
	}
	fabrics, err := c.EvictFromPlanet(ctx, client.Eviction{Locations: locations, Set: e.set, Replace: true, DryRun: true})
	if err != nil {
		return err
	}
	if e.dryRun {
		return e.printDryRun(fabrics)
	}
	writeDataLossWarnings(a.err, fabrics)
	if e.set != "" {
		fmt.Fprintln(a.err, "note: local collections and unreplicated writes survive only where another set has a copy of their fabric. "+
			"A set that is only cut off goes on acknowledging writes. When it returns, it writes what only it has to salvage files in its data folder, and stops.")
	}
	if err := e.confirm.ask(ctx, a, "A location that is only cut off must not be replaced. Replace "+names+"?"); err != nil {
		return err
	}
	fmt.Fprintf(a.err, "evicting %s; fabrics: %d\n", names, len(fabrics))
	if fabrics, err = c.EvictFromPlanet(ctx, client.Eviction{Locations: locations, Set: e.set, Replace: true}); err != nil {
		return err
	}
	return a.print(map[string]any{"replaced": locations, "fabrics": fabrics}, func(w io.Writer) {
		evictionTable(fabrics).print(w)
		fmt.Fprintf(w, next, names)
	})
}

func (e *evictionCommands) printDryRun(fabrics []client.EvictedFabric) error {
	return e.app.print(map[string]any{"dryRun": true, "fabrics": fabrics}, func(w io.Writer) {
		evictionTable(fabrics).print(w)
		writeDataLossWarnings(w, fabrics)
		fmt.Fprintln(w, "dry run: nothing has changed")
	})
}

func evictionTable(fabrics []client.EvictedFabric) *table {
	t := &table{head: []string{"TENANT", "FABRIC", "OUTCOME", "NEW ANCHOR"}}
	for _, f := range fabrics {
		t.add(f.Tenant, f.Fabric, f.Outcome, f.NewAnchor)
	}
	return t
}

func writeDataLossWarnings(w io.Writer, fabrics []client.EvictedFabric) {
	for _, f := range fabrics {
		if f.Warning != "" {
			terminalSafe := plain([]string{f.Warning})[0]
			fmt.Fprintln(w, terminalSafe)
		}
	}
	fmt.Fprintln(w, "the local collections, local streams and unreplicated writes of an evicted location exist only in its data folder")
}
