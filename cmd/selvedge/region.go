package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// regionCommands are the subcommands of region, with their flags. Regions provide data residency: the rows of a region eu are stored only
// at the locations chosen for it, its members. A collection's placement is the rule that assigns each of its rows to a region.
type regionCommands struct {
	app     *app
	regions client.Regions
	change  client.RegionChange
	confirm confirmation

	keepErasures bool
}

// command builds the command group `selvedge region`.
func (r *regionCommands) command() *cobra.Command {
	const createExample = "  selvedge region create eu --locations fra"
	list := r.withAction(r.list, &cobra.Command{Use: "list", Short: "List the regions of a fabric", Example: "  selvedge region list", Args: cobra.NoArgs})
	show := r.withAction(r.show, &cobra.Command{Use: "show REGION", Short: "Show a region and the URLs of its members", Example: "  selvedge region show eu", Args: cobra.ExactArgs(1)})
	create := r.withAction(r.create, &cobra.Command{Use: "create REGION", Short: "Create a region at some of the fabric's locations", Example: createExample, Args: cobra.ExactArgs(1)})
	update := r.withAction(r.update, &cobra.Command{Use: "update REGION", Short: "Change the locations of a region, or what other locations get", Args: cobra.ExactArgs(1),
		Long:    "Change the given settings of a region. New locations copy it. Those that are left out hand over their writes, and then\ndelete their copies.",
		Example: "  selvedge region update eu --locations fra,syd\n  selvedge region update eu --outside aggregates --public orders.status"})
	drop := r.withAction(r.drop, &cobra.Command{Use: "drop REGION", Short: "Remove a region with all its rows", Example: "  selvedge region drop eu --yes", Args: cobra.ExactArgs(1)})
	for _, c := range []*cobra.Command{create, update} {
		c.Flags().StringSliceVar(&r.change.Locations, "locations", nil, "the locations that store the region's rows")
		c.Flags().StringVar(&r.change.Outside, "outside", "", "what other locations get: refuse (the default of a new region), aggregates or forward")
		c.Flags().StringSliceVar(&r.change.Public, "public", nil, "each COLLECTION.FIELD by which other locations may group aggregates")
	}
	create.Flags().BoolVar(&r.keepErasures, "keep-erasures", false, "keep the names closed that a dropped region of this name has erased")
	update.Flags().BoolVar(&r.change.Force, "force", false, "remove locations that cannot hand over; writes that only they have will be missing")
	drop.Flags().BoolVar(&r.change.Force, "force", false, "drop it although a placement names it, or rows at silent locations may refer to it")
	return holding("region", "Keep rows of a fabric in some of its locations", createExample+"\n  selvedge region list",
		list, show, create, update, r.confirm.flag(drop))
}

// withAction makes c connect to the server and then call run with the region's name, if there is one.
func (r *regionCommands) withAction(run func(ctx context.Context, name string) error, c *cobra.Command) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		connected, err := r.app.connect(true) // true: without session tokens
		if err != nil {
			return err
		}
		r.regions = connected.Regions()
		return run(cmd.Context(), cmp.Or(args...))
	}
	return r.app.withClientFlags(c)
}

func printRegions(w io.Writer, list ...client.RegionInfo) {
	t := &table{head: []string{"REGION", "LOCATIONS", "OUTSIDE", "PUBLIC"}}
	for _, r := range list {
		t.add(r.Name, strings.Join(r.Locations, ", "), r.Outside, strings.Join(r.Public, ", "))
	}
	t.print(w)
}

func (r *regionCommands) list(ctx context.Context, _ string) error {
	list, err := r.regions.List(ctx)
	if err != nil {
		return fmt.Errorf("regions: %w", err)
	}
	return r.app.print(list, func(w io.Writer) { printRegions(w, list...) })
}

func (r *regionCommands) show(ctx context.Context, name string) error {
	info, err := r.regions.Get(ctx, name)
	if err != nil {
		return fmt.Errorf("region %s: %w", name, err)
	}
	return r.app.print(info, func(w io.Writer) {
		printRegions(w, info)
		fmt.Fprintf(w, "members, the nearest first: %s\n", strings.Join(info.URLs, " "))
	})
}

func (r *regionCommands) create(ctx context.Context, name string) error {
	if len(r.change.Locations) == 0 {
		return usagef("say where the region stores its rows, as in --locations fra,lon")
	}
	info, err := r.regions.Create(ctx, client.Region{Name: name, Locations: r.change.Locations, Outside: r.change.Outside, Public: r.change.Public, KeepErasures: r.keepErasures})
	if err != nil {
		return fmt.Errorf("region %s: %w", name, err)
	}
	return r.app.print(info, func(w io.Writer) {
		fmt.Fprintf(w, "region %s is created at %s\n", name, strings.Join(info.Locations, ", "))
	})
}

func (r *regionCommands) update(ctx context.Context, name string) error {
	if r.change.Locations == nil && r.change.Outside == "" && r.change.Public == nil {
		return usagef("give --locations, --outside or --public")
	}
	info, err := r.regions.Update(ctx, name, r.change)
	if err != nil {
		return fmt.Errorf("region %s: %w", name, err)
	}
	return r.app.print(info, func(w io.Writer) { printRegions(w, info) })
}

func (r *regionCommands) drop(ctx context.Context, name string) error {
	err := r.confirm.ask(ctx, r.app, "Drop the region "+name+" with all its rows, at all its locations?")
	if err == nil {
		err = r.regions.Drop(ctx, name, r.change.Force)
	}
	if err != nil {
		return fmt.Errorf("region %s: %w", name, err)
	}
	return r.app.done(map[string]any{"dropped": name}, "region %s is dropped", name)
}
