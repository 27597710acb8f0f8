package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// costCommand shows the coordination that a write needs for each constraint (promise). "Rights" are a location's escrow share of a bounded counter.
func (a *app) costCommand() *cobra.Command {
	return a.withClientFlags(&cobra.Command{
		Use:   "cost COLLECTION/KEY",
		Short: "Show what a write of a document costs now",
		Long: "Show what each constraint of the collection costs when the document is written at the location at --url now: nothing but\n" +
			"local work, a round trip to the location that decides, or local work until this location's escrow runs out.",
		Example: "  selvedge cost places/p1",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			collection, key, err := documentName(args[0])
			if err != nil {
				return err
			}
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			costs, err := c.Costs(cmd.Context(), collection, key)
			if err != nil {
				return fmt.Errorf("cost of %s: %w", args[0], err)
			}
			return a.print(costs, func(w io.Writer) { writeCosts(w, costs) })
		},
	})
}

func writeCosts(w io.Writer, costs []client.Cost) {
	if len(costs) == 0 {
		fmt.Fprintln(w, "local: the collection promises nothing that needs another location")
		return
	}
	t := &table{head: []string{"PROMISE", "COST"}}
	for _, c := range costs {
		promise := c.Promise
		if c.Collection != "" {
			promise = c.Collection + ": " + promise
		}
		t.add(promise, c.Cost)
	}
	t.print(w)
}
