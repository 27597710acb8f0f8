package client

import (
	"errors"
	"io"
	"net/http"
	"path"
	"strings"
	"testing"
)

func TestKVGroup(t *testing.T) {
	t.Parallel()
	replies := map[string]string{
		"GET groups?limit=5&offset=0":                     `{"result":["7"]}`,
		"GET count?groupID=7":                             `{"count":1}`,
		"GET keys?groupID=7&limit=5&offset=0":             `{"result":["a"]}`,
		"POST values?groupID=7&limit=5&offset=0{}":        `{"result":[{"_key":"a","groupID":7}]}`,
		`PUT groupID?{"newGroupID":"h","oldGroupID":"7"}`: `{}`,
		"DELETE groups?groupID=7":                         `{}`,
	}
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		request := r.Method + " " + path.Base(r.URL.Path) + "?" + r.URL.RawQuery + strings.TrimSpace(string(body))
		if replies[request] == "" {
			t.Errorf("unexpected request %s", request)
		}
		answer(w, 200, replies[request])
	})
	ctx, g := t.Context(), c.KVGroup("c", "7")
	groups, groupsErr := c.KVGroups(ctx, "c", 0, 5)
	n, countErr := g.Count(ctx)
	keys, keysErr := g.Keys(ctx, 0, 5)
	pairs, err := g.Values(ctx, 0, 5)
	if err = errors.Join(groupsErr, countErr, keysErr, err, g.Rename(ctx, "h"), g.Truncate(ctx)); err != nil {
		t.Fatal(err)
	}
	if groups[0] != "7" || n != 1 || keys[0] != "a" || pairs[0].GroupID != "7" {
		t.Errorf("groups %v, count %d, keys %v, entries %v", groups, n, keys, pairs)
	}
	if c.KVGroup("c", "").Truncate(ctx) == nil {
		t.Error("a group without a name is accepted")
	}
}
