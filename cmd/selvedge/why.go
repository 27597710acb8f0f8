package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

// whyCommand shows the provenance of a document: the writes behind its fields, and those that lost to concurrent writes.
func (a *app) whyCommand() *cobra.Command {
	var restore string
	c := a.withClientFlags(&cobra.Command{
		Use:   "why COLLECTION/KEY",
		Short: "Show which writes a document comes from, and which lost",
		Long: "Show which writes the current value of a document comes from, with location and time, and which writes lost to\n" +
			"concurrent ones. --restore writes a lost value again: the field that it wrote, or the whole document.",
		Example: "  selvedge why places/p1\n  selvedge why places/p1 --output json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			collection, key, err := documentName(args[0])
			if err != nil {
				return err
			}
			sessionless := restore == "" // a lookup needs no session token
			c, err := a.connect(sessionless)
			if err != nil {
				return err
			}
			if restore != "" {
				meta, err := c.Restore(cmd.Context(), collection, key, restore)
				if err != nil {
					return fmt.Errorf("why %s: %w", args[0], err)
				}
				return a.print(meta, func(w io.Writer) { fmt.Fprintf(w, "the lost value of %s is restored\n", args[0]) })
			}
			why, err := c.Why(cmd.Context(), collection, key)
			if err != nil {
				return fmt.Errorf("why %s: %w", args[0], err)
			}
			return a.print(why, func(w io.Writer) { writeWhy(w, &why) })
		},
	})
	c.Flags().StringVar(&restore, "restore", "", "write this lost value again; the command without this flag lists them")
	return c
}

func writeWhy(w io.Writer, why *client.Why) {
	if why.Rev == "" {
		fmt.Fprintf(w, "%s was removed\n", why.ID)
	}
	t := &table{head: []string{"FIELDS", "WRITTEN AT", "TIME"}}
	for _, s := range why.Writes {
		t.add(short(fieldList(s.Paths), 60), s.Location, s.At)
	}
	// Settled lists the fields whose writes are older than the retained log, so their location and time are no longer known.
	if len(why.Settled) > 0 {
		t.add(short(fieldList(why.Settled), 60), "(no longer known)", "")
	}
	t.print(w)
	if len(why.Lost) == 0 {
		fmt.Fprintln(w, "no write lost")
		return
	}
	fmt.Fprintln(w)
	t = &table{head: []string{"LOST", "FIELD", "FROM", "FOUND", "TO RESTORE IT"}}
	for _, l := range why.Lost {
		field := l.Path
		if field == "" {
			field = "(document)"
		}
		// A conflict has two sides, the write that was kept and the one that lost; sideText shows the value of one.
		t.add(short(sideText(l.Lost), 40), field, l.Lost.Location, whenText(l.At), "--restore "+l.Restore)
	}
	t.print(w)
}

func fieldList(paths [][]string) string {
	names := make([]string, len(paths))
	for i, p := range paths {
		if names[i] = strings.Join(p, "."); len(p) == 0 {
			names[i] = "(document)"
		}
	}
	return strings.Join(names, ", ")
}
