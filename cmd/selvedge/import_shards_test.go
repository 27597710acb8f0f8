package main

import (
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func TestImportDropsOldShards(t *testing.T) {
	t.Parallel()
	sharded := &client.Placement{ShardBy: "_key", Shards: 3}
	for _, c := range []struct {
		placement      *client.Placement
		document, want string
	}{
		{sharded, `{"_key":"s1of2:ann","friend":"s1of2:ann"}`, `{"_key":"ann","friend":"s1of2:ann"}`},
		{sharded, `{"n":1.50, "_key": "s1of3:ann"}`, `{"_key":"ann","n":1.50}`},
		{sharded, `{"_key":"s2of3:s1of3:ann"}`, `{"_key":"s2of3:s1of3:ann"}`},
		{sharded, `{"_key":"s2of3:s1of2:ann"}`, `{"_key":"s2of3:s1of2:ann"}`},
		{sharded, `{"n":1}`, `{"n":1}`},
		{nil, `{"_key":"s1of2:ann"}`, `{"_key":"s1of2:ann"}`},
	} {
		if got := withoutOldShard([]byte(c.document), c.placement); string(got) != c.want {
			t.Errorf("%s becomes %s, want %s", c.document, got, c.want)
		}
	}
}
