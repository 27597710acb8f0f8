package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

func collectionPlaceCommand(a *app) *cobra.Command {
	var fallback string
	c := a.withClientFlags(&cobra.Command{
		Use:     "place COLLECTION",
		Short:   "Move unplaced documents to their regions",
		Long:    "Move the documents to their regions that a location wrote while it had the collection without a placement.",
		Example: "  selvedge collection place articles",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			done, err := c.PlaceRows(cmd.Context(), args[0], fallback)
			if err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			err = a.print(done, func(w io.Writer) {
				fmt.Fprintf(w, "placed %d, left %d\n", done.Placed, done.Left)
				for _, reason := range plain(done.Reasons) {
					fmt.Fprintln(w, reason)
				}
			})
			if err == nil && done.Left > 0 {
				err = advise(fmt.Errorf("%s still has unplaced documents", args[0]),
					"--in REGION places those that name no region; GET /collection/NAME/unplaced lists the rest, and DELETE removes them")
			}
			return err
		},
	})
	c.Flags().StringVar(&fallback, "in", "", "the region of the documents that name none")
	return c
}
