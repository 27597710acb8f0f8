package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/reshard"
)

// addPlacementFlags adds the flags that decide where the rows of a new collection or stream are stored. A region is a named subset of
// the locations: with --place-by area, a row whose area is "eu" is stored only at the locations of the region eu.
// *placement is set when the command runs, and only if one of the flags is given.
func addPlacementFlags(c *cobra.Command, placement **client.Placement) {
	var p client.Placement
	flags := c.Flags()
	flags.StringVar(&p.By, "place-by", "", "store each row in the region that this field names, or under its regional key; _key for a stream")
	flags.StringSliceVar(&p.Here, "place-here", nil, "store each row in the first of these regions that has the receiving location")
	flags.StringVar(&p.ShardBy, "shard-by", "", "spread the rows over --shards by a hash of this field")
	flags.IntVar(&p.Shards, "shards", 0, "the number of shards, from 2 to 64; without it, --shard-by makes 16")
	if !strings.Contains(c.Use, "STREAM") {
		flags.StringVar(&p.Keys, "keys", "", "with --shard-by FIELD: prefixed, if a chosen key must begin with the field's value, or any")
	}
	c.MarkFlagsMutuallyExclusive("place-by", "place-here", "shard-by")
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		switch sharded, counted := flags.Changed("shard-by"), flags.Changed("shards"); {
		case counted && !sharded:
			return usagef("--shards needs --shard-by")
		case p.Keys != "" && !sharded:
			return usagef("--keys needs --shard-by")
		case sharded && !counted:
			p.Shards = reshard.DefaultShards
		}
		if flags.Changed("place-by") || flags.Changed("place-here") || flags.Changed("shard-by") {
			if err := p.Validate(); err != nil {
				return usagef("%v", err)
			}
			*placement = &p
		}
		return run(cmd, args)
	}
}

// describePlacement returns "" for a collection that is not divided among regions.
func describePlacement(p *client.Placement) string {
	switch {
	case p == nil:
		return ""
	case p.By != "":
		return "by " + p.By
	case p.Keys != "":
		return fmt.Sprintf("in %d shards by %s, with %s keys", p.Shards, p.ShardBy, p.Keys)
	case p.ShardBy != "":
		return fmt.Sprintf("in %d shards by %s", p.Shards, p.ShardBy)
	}
	return "where written: " + strings.Join(p.Here, ", ")
}
