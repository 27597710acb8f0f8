package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
)

func (a *app) usageCommand() *cobra.Command {
	var span, tenant string
	c := a.withClientFlags(&cobra.Command{
		Use:   "usage",
		Short: "Show what a tenant used at a location",
		Long: "Show what the tenant used at the location at --url: requests by kind, processor time, bytes of requests and answers, and the\n" +
			"peaks of open resources and storage. Its limits are set by limits.tenant in the configuration.",
		Example: "  selvedge usage --span day",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			used, err := c.Usage(cmd.Context(), tenant, span)
			if err != nil {
				return fmt.Errorf("usage: %w", err)
			}
			return a.print(used, func(w io.Writer) {
				t := &table{head: []string{"USED AT " + used.Location, "LAST " + used.Span}}
				for _, name := range slices.Sorted(maps.Keys(used.Total)) {
					t.add(name, strconv.FormatFloat(used.Total[name], 'f', 0, 64))
				}
				t.print(w)
			})
		},
	})
	c.Flags().StringVar(&span, "span", "hour", "hour, day or month")
	c.Flags().StringVar(&tenant, "of", "", "tenant to show, for the planet's operator (default: your own)")
	return c
}
