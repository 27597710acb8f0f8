package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/reshard"
	"github.com/selvedge-db/selvedge/region"
)

func collectionCopyCommand(a *app) *cobra.Command {
	var o reshard.Options
	c := a.withClientFlags(&cobra.Command{
		Use:   "copy OLD NEW",
		Short: "Copy a collection into a sharded one while it takes writes",
		Long: "Shard a collection, or multiply its shards, by copying it into a new one. The command returns when it has caught up with the\n" +
			"writers. Run it again, on any computer, to resume or to catch up again. --finish also compares all rows, makes OLD read-only, and\n" +
			"copies and compares the rest. The application then uses NEW, whose keys begin with their shard.",
		Example: "  selvedge collection copy carts carts2 --shard-by _key --shards 2",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("shards") && (o.Shards < 2 || o.Shards > region.MaxShards) {
				return usagef("--shards %d: want 2 to %d", o.Shards, region.MaxShards)
			}
			c, err := a.connect(false)
			if err != nil {
				return err
			}
			o.Source, o.Target, o.Progress = args[0], args[1], a.err
			r, err := reshard.Copy(cmd.Context(), c, o)
			if err != nil {
				return fmt.Errorf("copy of %s: %w", o.Source, err)
			}
			if r.Finished {
				warnAboutViews(cmd.Context(), c, o.Source, o.Target, a.err)
			}
			return a.print(r, func(w io.Writer) {
				if r.Finished {
					fmt.Fprintf(w, "verified %d rows: %s is read-only, use %s\n", r.Rows, r.Source, r.Target)
				} else {
					fmt.Fprintf(w, "%s has caught up, with %d rows: add --finish when the application can switch\n", r.Target, r.Rows)
				}
			})
		},
	})
	f := c.Flags()
	f.StringVar(&o.ShardBy, "shard-by", "", "the field whose hash chooses the shard; without it, that of NEW or OLD")
	f.IntVar(&o.Shards, "shards", 0, "the number of shards, a multiple of that of OLD; without it, that of NEW or 16")
	f.BoolVar(&o.Finish, "finish", false, "make OLD read-only, copy the rest, and verify the copy")
	f.BoolVar(&o.Repair, "repair", false, "compare all rows first, and undo what others have written to NEW")
	f.BoolVar(&o.AllowUserKeys, "allow-user-keys", false, "let the writers of NEW choose keys, although OLD generates all of its own")
	return c
}

func collectionReadOnlyCommand(a *app) *cobra.Command {
	var off bool
	c := a.withClientFlags(&cobra.Command{
		Use:     "read-only COLLECTION",
		Short:   "Make a collection refuse writes",
		Long:    "Make a collection refuse writes, at each location from when the change arrives there. Documents still expire and can be erased.",
		Example: "  selvedge collection read-only articles\n  selvedge collection read-only articles --off",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.connect(true)
			if err != nil {
				return err
			}
			if err := c.SetReadOnly(cmd.Context(), args[0], !off); err != nil {
				return fmt.Errorf("collection %s: %w", args[0], err)
			}
			format := "%s is read-only"
			if off {
				format = "%s takes writes"
			}
			return a.done(map[string]any{"collection": args[0], "readOnly": !off}, format, args[0])
		},
	})
	c.Flags().BoolVar(&off, "off", false, "take writes again")
	return c
}
