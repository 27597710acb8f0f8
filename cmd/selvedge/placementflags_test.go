package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/client"
)

func TestShardsDefaultTo16(t *testing.T) {
	t.Parallel()
	for flags, want := range map[string]string{"--shard-by f": "in 16 shards by f", "--shard-by f --shards 2": "in 2 shards by f", "--place-by f": "by f", "--shards 2": ""} {
		var placement *client.Placement
		c := &cobra.Command{RunE: func(*cobra.Command, []string) error { return nil }, SilenceErrors: true, SilenceUsage: true}
		addPlacementFlags(c, &placement)
		c.SetArgs(strings.Fields(flags))
		if err := c.Execute(); (err != nil) != (want == "") || describePlacement(placement) != want {
			t.Errorf("%s: %q, %v", flags, describePlacement(placement), err)
		}
	}
}
