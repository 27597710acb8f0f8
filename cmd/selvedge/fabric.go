package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

func (a *app) fabricCommand() *cobra.Command {
	return holding("fabric", "List, create and drop fabrics (databases), and choose where they live",
		"  selvedge fabric list\n  selvedge fabric create shop --locations fra,syd\n  selvedge fabric locations shop fra syd tok",
		a.fabricListCommand(), a.fabricCreateCommand(), a.fabricDropCommand(), a.fabricLocationsCommand(), a.fabricEditionCommand(), a.fabricFailoverCommand())
}

func (a *app) fabricListCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:     "list",
		Short:   "List the fabrics that live at the location",
		Example: "  selvedge fabric list\n  selvedge fabric list --output json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			list, err := c.DescribeFabrics(cmd.Context())
			if err != nil {
				return fmt.Errorf("fabrics: %w", err)
			}
			return a.print(list, func(w io.Writer) {
				t := &table{head: []string{"FABRIC", "LOCATIONS"}}
				for _, f := range list {
					t.add(f.Name, whereText(f))
				}
				t.print(w)
			})
		},
	})
}

// whereText is where a fabric lives, in words.
func whereText(f client.FabricInfo) string {
	if len(f.Locations) == 0 {
		return "all"
	}
	if f.Everywhere && !f.System {
		return strings.Join(f.Locations, ", ") + " and future locations"
	}
	return strings.Join(f.Locations, ", ")
}

func (a *app) fabricCreateCommand() *cobra.Command {
	var places []string
	var everywhere bool
	var edition int
	c := a.withClientFlags(&cobra.Command{
		Use:     "create FABRIC",
		Short:   "Create a fabric",
		Long:    "Create a fabric, which is a separate database. It is stored at the named locations and nowhere else; without --locations\nin all current ones, and with --everywhere also in those that join later.",
		Example: "  selvedge fabric create shop\n  selvedge fabric create europe --locations fra,syd --edition 2",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			places, err := chosenLocations(places, everywhere)
			if err = cmp.Or(err, checkEditionFlag(cmd, edition)); err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.CreateFabricWith(cmd.Context(), args[0], client.FabricOptions{Locations: places, Edition: edition}); err != nil {
				return fmt.Errorf("fabric %s: %w", args[0], err)
			}
			return a.print(map[string]any{"name": args[0], "locations": notNil(places)}, func(w io.Writer) {
				fmt.Fprintf(w, "fabric %s is created; --fabric %s makes commands use it\n", args[0], args[0])
				if len(places) != 1 || everywhere {
					fmt.Fprintf(w, "other locations join it in a moment: selvedge fabric locations %s shows who has\n", args[0])
				}
			})
		},
	})
	c.Flags().StringSliceVar(&places, "locations", nil, "locations that store it (default: all)")
	c.Flags().IntVar(&edition, "edition", 0, "the edition, which chooses its defaults (default: that of _system)")
	c.Flags().BoolVar(&everywhere, "everywhere", false, everywhereHelp)
	return c
}

const everywhereHelp = "store it at all locations, future ones included"

func chosenLocations(names []string, everywhere bool) ([]string, error) {
	if !everywhere {
		return names, nil
	}
	if len(names) > 0 {
		return nil, usagef("give either --everywhere or names of locations")
	}
	return []string{client.AllLocations}, nil
}

func notNil(list []string) []string {
	if list == nil {
		return []string{}
	}
	return list
}

func (a *app) fabricDropCommand() *cobra.Command {
	var sure confirmation
	return sure.flag(a.withClientFlags(&cobra.Command{
		Use:     "drop FABRIC",
		Short:   "Remove a fabric and all its data, at all locations",
		Long:    "Remove a fabric and all its data, at all locations. At a terminal it asks first; --yes skips the question.",
		Example: "  selvedge fabric drop shop --yes",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := sure.ask(cmd.Context(), a, "Drop the fabric "+args[0]+" and all its data, at all locations?"); err != nil {
				return fmt.Errorf("fabric %s: %w", args[0], err)
			}
			if err := c.DropFabric(cmd.Context(), args[0]); err != nil {
				return fmt.Errorf("fabric %s: %w", args[0], err)
			}
			return a.done(map[string]any{"dropped": args[0]}, "fabric %s is dropped", args[0])
		},
	}))
}

func (a *app) fabricLocationsCommand() *cobra.Command {
	var force, everywhere bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "locations FABRIC [LOCATION...]",
		Short: "Show or choose in which locations a fabric lives",
		Long: "Show the locations that store a fabric, or set them to the named ones. Added locations copy the fabric.\n" +
			"Removed ones hand over their writes and then delete their copies. One that cannot hand over stays, and the error says\n" +
			"what would be lost; --force removes it anyway.",
		Example: "  selvedge fabric locations shop\n  selvedge fabric locations shop --everywhere\n  selvedge fabric locations shop fra syd tok",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			names, err := chosenLocations(args[1:], everywhere)
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if len(names) > 0 {
				set := c.SetFabricLocations
				if force {
					set = c.ForceFabricLocations
				}
				if err := set(cmd.Context(), args[0], names); err != nil {
					return fmt.Errorf("fabric %s: %w", args[0], err)
				}
				return a.print(map[string]any{"name": args[0], "locations": names}, func(w io.Writer) {
					where := strings.Join(names, ", ")
					if where == client.AllLocations {
						where = "all locations, future ones included"
					}
					fmt.Fprintf(w, "fabric %s lives in %s; selvedge status --fabric %s shows how far they are\n", args[0], where, args[0])
				})
			}
			list, err := c.DescribeFabrics(cmd.Context())
			if err != nil {
				return fmt.Errorf("fabric %s: %w", args[0], err)
			}
			for _, f := range list {
				if f.Name == args[0] {
					return a.print(f, func(w io.Writer) { fmt.Fprintln(w, whereText(f)) })
				}
			}
			return advise(fmt.Errorf("there is no fabric %q at %s", args[0], c.URL()), "selvedge fabric list lists what there is")
		},
	})
	c.Flags().BoolVar(&force, "force", false, "remove locations that cannot hand over; writes that only they have are lost")
	c.Flags().BoolVar(&everywhere, "everywhere", false, everywhereHelp)
	return c
}
