package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

// homeCommand is for strong (linearizable) collections, in which each document has a single writing location at a time: its home.
func (a *app) homeCommand() *cobra.Command {
	var newHome string
	c := a.withClientFlags(&cobra.Command{
		Use:   "home COLLECTION/KEY",
		Short: "Show or move the home of a strong document",
		Long: "Show the only location that can write a document of a strong collection. Writes at its home need no other location;\n" +
			"elsewhere they take one round trip, which also moves the home there. --move transfers the home to a location immediately.",
		Example: "  selvedge home accounts/ana\n  selvedge home accounts/ana --move syd",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			collection, key, err := documentName(args[0])
			if err != nil {
				return err
			}
			sessionless := newHome == "" // a lookup needs no session token
			c, err := a.connect(sessionless)
			if err != nil {
				return err
			}
			if newHome != "" {
				if err := c.MoveHome(cmd.Context(), collection, key, newHome); err != nil {
					return fmt.Errorf("home of %s: %w", args[0], err)
				}
			}
			home, err := c.Home(cmd.Context(), collection, key)
			if err != nil {
				return fmt.Errorf("home of %s: %w", args[0], err)
			}
			return a.print(map[string]string{"home": home}, func(w io.Writer) {
				if home == "" {
					home = "(every location writes it: the collection is not strong)"
				}
				fmt.Fprintln(w, home)
			})
		},
	})
	c.Flags().StringVar(&newHome, "move", "", "move the home to this location")
	return c
}
