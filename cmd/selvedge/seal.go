package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// sealCommand freezes (seals) an increase-only field of a document permanently. The highest bid of an auction is the typical use.
func (a *app) sealCommand() *cobra.Command {
	var wait, show bool
	c := a.withClientFlags(&cobra.Command{
		Use:   "seal COLLECTION/KEY [FIELD]",
		Short: "Freeze an increase-only field, for example to close an auction",
		Long: "Close a field that only increases (collection create --increasing). What was written before the seal counts, at any\n" +
			"location. The result is provisional until every such write has arrived: --wait waits for that. FIELD may be left out\n" +
			"when the collection has one such field.",
		Example: "  selvedge seal lots/vase highest\n  selvedge seal lots/vase --wait\n  selvedge seal lots/vase --show",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			collection, key, err := documentName(args[0])
			if err != nil {
				return err
			}
			sessionless := show // a lookup needs no session token
			c, err := a.connect(sessionless)
			if err != nil {
				return err
			}
			field := ""
			if len(args) > 1 {
				field = args[1]
			}
			call := c.Seal
			if show {
				call = c.Sealing // only reads the state
			}
			state, err := call(cmd.Context(), collection, key, field, wait)
			if err != nil {
				return fmt.Errorf("seal %s: %w", args[0], err)
			}
			return a.print(state, func(w io.Writer) { writeSeal(w, &state) })
		},
	})
	c.Flags().BoolVar(&wait, "wait", false, "wait until the result is final")
	c.Flags().BoolVar(&show, "show", false, "only show the state of the field")
	return c
}

func writeSeal(w io.Writer, s *client.Seal) {
	switch {
	case s.Sealed == "":
		fmt.Fprintf(w, "%s is not sealed, and shows %s\n", s.Field, s.Value)
	case s.Final:
		fmt.Fprintf(w, "%s was sealed at %s, and its final value is %s\n", s.Field, s.Sealed, s.Value)
	default:
		fmt.Fprintf(w, "%s was sealed at %s; provisional: %s\n", s.Field, s.Sealed, s.Value)
	}
}
