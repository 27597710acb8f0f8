package http_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

const groupedPairs = `[{"_key":"a","value":"eu","groupID":"g"},{"_key":"b","value":"eu","groupID":"h"},{"_key":"c","value":"us","groupID":"h"},
	{"_key":"d","value":"us"},{"_key":"e","value":"us","groupID":7},{"_key":"f","value":"eu","groupID":"x;y"}]`

var regionalPairs = strings.NewReplacer(`"_key":"c`, `"_key":"us:c`, `"_key":"`, `"_key":"eu:`).Replace(groupedPairs)

// expectKV compares a member of the reply to GET /kv/c/PATH with JSON text.
func (w *world) expectKV(path, member, want string, header ...string) {
	w.t.Helper()
	if got := field(w.t, w.good(200, "GET", base+"/kv/c/"+path, "", header...), member).String(); got != want {
		w.t.Errorf("%s: %s, want %s", path, got, want)
	}
}

func TestKeyValueGroups(t *testing.T) {
	t.Parallel()
	for name, body := range map[string]string{"global": `{}`, "strong": `{"strongConsistency":true}`,
		"placed": `{"placement":{"by":"_key"}}`, "sharded": `{"placement":{"shardBy":"_key","shards":2}}`} {
		for _, outside := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", outside ", outside), func(t *testing.T) {
				testnet.Run(t, func(t *testing.T) {
					w := newRegionWorld(t)
					w.good(200, "POST", base+"/kv/c?group=true", body)
					pairs := groupedPairs
					if name == "placed" {
						pairs = regionalPairs
					}
					keys := pluck(t, w.good(202, "PUT", base+"/kv/c/value", pairs), "_key")
					if outside {
						w.use(w.outsider)
					}
					w.good(200, "PUT", base+"/kv/c/truncate?groupID=x;y", "")
					w.expectKV("count", "count", "5")
					h := slices.Sorted(slices.Values(keys[1:3]))
					w.expectKV("count?groupID=h", "count", "2")
					w.expectKV("count?groupID=7", "count", "1")
					w.expectKV("keys?groupID=h", "result", textsOf(h))
					w.expectKV("keys?groupID=h&offset=1&order=desc", "result", textsOf(h[:1]))
					w.expectKV("groups", "result", `["7","g","h"]`)
					w.expectKV("groups?order=desc&offset=1&limit=1", "result", `["g"]`)
					w.expectKV("groups?after=7&limit=1", "result", `["g"]`)
					for _, asked := range []string{"", textsOf(keys)} {
						got := field(t, w.good(200, "POST", base+"/kv/c/values?groupID=g", asked), "result")
						if !slices.Equal(pluck(t, got, "_key"), keys[:1]) {
							t.Errorf("values of g among %q: %s", asked, got)
						}
					}
					w.good(200, "PUT", base+"/kv/c/groupID", `{"oldGroupID":"h","newGroupID":"i"}`)
					w.expectKV("groups", "result", `["7","g","i"]`)
					w.good(400, "PUT", base+"/kv/c/truncate?groupID=", "")
					w.good(400, "PUT", base+"/kv/c/truncate?groupId=i", "")
					w.good(200, "PUT", base+"/kv/c/truncate?groupID=i", "")
					w.expectKV("count", "count", "3")
					w.good(400, "DELETE", base+"/kv/c/groups", "")
					w.sendAsRoot("DELETE", base+"/kv/c/groups?groupID=g", "")
					w.expectKV("groups", "result", `["7"]`)
				})
			})
		}
	}
}

func TestKeyValueGroupsInTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/kv/c", "")
		w.good(202, "PUT", base+"/kv/c/value", groupedPairs)
		for _, end := range []string{"DELETE", "PUT"} {
			id := field(t, w.good(201, "POST", base+"/transaction/begin", ""), "result.id").Str()
			in := []string{transactionHeader, id}
			w.good(202, "POST", base+"/batch/atomic", `{"operations":[{"op":"kvset","collection":"c","key":"n","value":1,"groupID":"g"}]}`, in...)
			w.good(200, "PUT", base+"/kv/c/truncate?groupID=h", "", in...)
			w.good(200, "PUT", base+"/kv/c/groupID", `{"oldGroupID":"g","newGroupID":"h"}`, in...)
			w.expectKV("keys?groupID=h", "result", `["a","n"]`, in...)
			w.expectKV("keys?groupID=h", "result", `["b","c"]`)
			w.good(200, end, base+"/transaction/"+id, "")
		}
		w.expectKV("keys?groupID=h", "result", `["a","n"]`)
	})
}

func TestKeyValueGroupsUnderRoles(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/kv/c", "")
		w.good(202, "PUT", base+"/kv/c/value", groupedPairs)
		const rename = `{"oldGroupID":"h","newGroupID":"i"}`
		blind := w.caller("blind", `{"collections":{"c":["read","write"]},"fields":{"c":{"hide":["groupID"]}}}`)
		w.expectKV("groups", "result", `[]`, blind...)
		w.expectKV("count?groupID=h", "count", "0", blind...)
		w.good(403, "PUT", base+"/kv/c/groupID", rename, w.caller("bound", `{"collections":{"c":["read","write"]},"rows":{"c":"d.groupID == 'h'"}}`)...)
		us := w.caller("us", `{"collections":{"c":["read","write"]},"rows":{"c":"d.value == 'us'"}}`)
		w.expectKV("groups", "result", `["7","h"]`, us...)
		w.expectKV("count?groupID=h", "count", "1", us...)
		w.good(403, "PUT", base+"/kv/c/truncate?groupID=h", "", us...)
		w.good(200, "PUT", base+"/kv/c/groupID", rename, us...)
		w.expectKV("keys?groupID=h", "result", `["b"]`)
		w.expectKV("keys?groupID=i", "result", `["c"]`)
	})
}

// A count by group would tell an outsider which values a field has.
func TestKeyValueGroupsStayInTheirRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(200, "POST", base+"/kv/c", `{"placement":{"by":"_key"}}`)
		w.good(202, "PUT", base+"/kv/c/value", regionalPairs)
		w.setPolicy("eu", region.Aggregates)
		w.use(w.outsider)
		w.expectKV("count", "count", "6")
		for _, path := range []string{"count?groupID=g", "count?groupID=g&region=eu", "groups"} {
			w.good(421, "GET", base+"/kv/c/"+path, "")
		}
	})
}

func TestKeyValueGroupOfSeveralBatches(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/kv/c", "")
		var pairs []string
		for i := range 2200 {
			pairs = append(pairs, fmt.Sprintf(`{"_key":"k%d","value":1,"groupID":"g%d"}`, i, i%2*i))
		}
		w.good(202, "PUT", base+"/kv/c/value", "["+strings.Join(pairs, ",")+"]")
		w.good(200, "PUT", base+"/kv/c/groupID", `{"oldGroupID":"g0","newGroupID":"h"}`)
		w.expectKV("count?groupID=h", "count", "1100")
		w.expectKV("groups?order=desc&limit=3", "result", `["h","g999","g997"]`)
		w.good(200, "PUT", base+"/kv/c/truncate?groupID=h", "")
		w.expectKV("count", "count", "1100")
	})
}

func textsOf(list []string) string {
	text, _ := json.Marshal(append([]string{}, list...))
	return string(text)
}
