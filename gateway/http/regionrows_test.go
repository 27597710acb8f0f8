package http_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

// newRowsWorld has placed collections of each kind. Its clients use the outsider.
func newRowsWorld(t *testing.T, options ...option) *regionWorld {
	w := newRegionWorld(t, options...)
	w.good(200, "POST", base+"/collection", `{"name":"c","placement":{"by":"r"}}`)
	w.good(200, "POST", base+"/kv/k", `{"placement":{"shardBy":"_key","shards":2}}`)
	w.good(200, "POST", base+"/collection", `{"name":"p","placement":{"by":"r"},"timeseries":{"series":["r"],"time":"t","values":["v"]}}`)
	w.use(w.outsider)
	return w
}

// rowSteps are requests, each with a pattern for its status and reply.
var rowSteps = [][2]string{
	{`POST /document/c?returnNew=true [{"_key":"a","r":"eu","A":1,"error":true,"n":9007199254740993,"o":{"x":"<é>"}},7,{"_key":"b","r":"us"}]`, `^202.*eu:a.*errorNum.*us:b`},
	{`POST /document?collection=c&silent=true&waitForSync=true [{"_key":"a","r":"eu"},{"_key":"c","r":"us"}]`, `^201 \[{"error":true,"errorNum":1210[^}]*}\]`},
	{`PUT /document/c?onlyget=true ["us:b","eu:none","nowhere","c/eu:a"]`, `us:b.*1202.*errorNum.*9007199254740993`},
	{`PATCH /document/c?keepNull=false&mergeObjects=false&returnOld=true&returnNew=true [{"_key":"eu:a","n":null,"o":{"y":1}}]`, `"old":.*true,"o":{"y":1}`},
	{`PUT /document/c?ignoreRevs=false [{"_key":"us:b","r":"us","_rev":"x"},{"_key":"eu:a","r":"eu"}]`, `errorNum.*_oldRev`},
	{`POST /document/c?transaction=all [{"r":"eu"},{"r":"us"}]`, `wrong-scope","index":1`},
	{`POST /document/c?transaction=all [{"_key":"d","r":"eu"},{"_key":"a","r":"eu"}]`, `^409.*"index":1`},
	{`POST /document/c?transaction=all&overwriteMode=ignore [{"_key":"a","r":"eu"}]`, `"ignored":true`},
	{`DELETE /document/c ["us:c","eu:d"]`, `us:c.*1202`},
	{`POST /document/c 7`, `^400.*bad-parameter`},
	{`POST /document/c []`, `^202 \[\]`},
	{`PUT /kv/k/value [{"_key":"a","value":1,"expireAt":9},{"_key":"b"},{"_key":"c","value":3,"groupID":"g"}]`, `warnings.*value is missing.*:c"`},
	{`PUT /kv/k/value [{"_key":"a"},{"_key":"b"}]`, `^400.*"result"`},
	{`POST /kv/k/values ["c","b","a"]`, `"value":3.*"value":1`},
	{`POST /kv/k/values?groupID=g ["a","c"]`, `\[{[^}]*"value":3}\]`},
	{`POST /kv/c/values ["eu:a"]`, `not a key-value`},
	{`DELETE /kv/k/values ["a","b"]`, `^202.*:a".*key-not-found`},
	{`DELETE /kv/k/value/c `, `^202.*:c"`},
	{`POST /timeseries/p [{"r":"eu","t":[1,2],"v":[1,2]},{"r":"us","t":[1],"v":[1]}]`, `"points":3`},
	{`POST /timeseries/p [{"r":"eu","t":[3],"v":[1]},{"r":"us","t":"x"}]`, `took effect in eu.*"index":1.*inDoubt`},
	{`POST /import?collection=p&type=list [{"r":"eu","t":7,"v":1},{"r":"us","t":7,"v":1}]`, `"created":2`},
	{`POST /import?collection=c&type=list&onDuplicate=ignore [{"_key":"a","r":"eu"},{"_key":"e","r":"us"}]`, `"created":1.*"ignored":1`},
	{`POST /import?collection=c&type=list&onDuplicate=ignore&complete=true [{"_key":"a","r":"eu"},{"_key":"f","r":"eu"}]`, `"created":1.*"ignored":1`},
	{`POST /import?collection=c&type=list&onDuplicate=update [{"_key":"a","r":"eu","n":1}]`, `"updated":1`},
	{`POST /import?collection=c&type=list&overwrite=true [{"_key":"a","r":"eu"}]`, `"created":1`},
	{`PUT /document/c?onlyget=true ["us:b"]`, `1202`},
}

func TestPartsGiveTheSameRepliesByEveryWay(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		local, commands := newRowsWorld(t), newRowsWorld(t)
		local.use(local.member)
		revisions := regexp.MustCompile(`(ev":"|revision )[^" ]+`)
		for _, step := range rowSteps {
			words := strings.SplitN(step[0], " ", 3)
			var replies []string
			for _, w := range []*regionWorld{local, commands} {
				got := w.sendUnchecked(words[0], base+words[1], words[2])
				replies = append(replies, fmt.Sprintf("%d %s %s", got.Code, revisions.ReplaceAllString(got.Body.String(), "$1"), got.Header().Get("X-C8-Error-Codes")))
			}
			if replies = slices.Compact(replies); len(replies) > 1 || !regexp.MustCompile(step[1]).MatchString(replies[0]) {
				t.Errorf("%s: want %s\n%s", step[0], step[1], strings.Join(replies, "\n"))
			}
		}
	})
}

func TestRepeatedPartsWriteOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRowsWorld(t)
		for range 2 {
			w.good(202, "POST", base+"/document/c", `[{"r":"eu"},{"r":"us","n":1.50}]`, "Idempotency-Key", "bulk")
			w.expectReply(`"created":2`, `POST /import?collection=c&type=list [{"r":"eu"},{"r":"us"}]`, "Idempotency-Key", "import")
		}
		w.expectReply(`"count":4`, "GET /collection/c/count")
	})
}

func TestPartsShareTheLimitOnBytes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRowsWorld(t, withLimits(api.Limits{BodyBytes: 1000}))
		w.use(w.member)
		for _, name := range []string{"eu", "us"} {
			w.good(202, "POST", base+"/document/c", fmt.Sprintf(`{"_key":"a","r":%q,"text":%q}`, name, strings.Repeat("x", 800)))
		}
		w.expectReply("xxx", `PUT /document/c?onlyget=true ["eu:a","eu:a"]`)
		w.expectReply("more than 2000 bytes", `PUT /document/c?onlyget=true ["eu:a","eu:a","us:a"]`)
	})
}

func TestRefusedKeyValuesAreAudited(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRowsWorld(t)
		w.use(w.member)
		w.good(200, "POST", base+"/kv/global", "")
		bob := w.caller("bob", `{"fabric":["read","write"],"rows":{"k":"d.value == 1","global":"d.value == 1"}}`)
		for _, name := range []string{"global", "k"} {
			w.expectReply(`"code":403`, "PUT /kv/"+name+`/value {"_key":"a","value":2}`, bob...)
			w.good(202, "PUT", base+"/kv/"+name+"/value", `[{"_key":"a","value":2},{"_key":"a","value":1}]`, bob...)
		}
		if got := w.auditEntries("operation=setValues"); len(got) != 3 || strings.Contains(fmt.Sprint(got), " x") {
			t.Errorf("want one entry for each refused request, and one for the part: %q", got)
		}
	})
}

func TestImportEmptiesNoRegionWithoutTheRight(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRowsWorld(t)
		w.good(202, "POST", base+"/document/c", `{"r":"us"}`)
		const overwrite = `POST /import?collection=c&type=list&overwrite=true [{"r":"eu"},{"r":"eu"}]`
		w.expectReply(`"code":403`, overwrite, w.caller("bob", `{"fabric":["read","write"]}`)...)
		w.setPolicy("eu", region.Aggregates)
		w.expectReply("outside-region", overwrite)
		w.expectReply(`"count":1`, "GET /collection/c/count")
	})
}

func TestStrongReadOfNoKeys(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		if got := w.sendUnchecked("PUT", base+"/document/c?onlyget=true", "[]", "Selvedge-Consistency", "strong"); got.Code != 200 {
			t.Errorf("%d %s", got.Code, got.Body)
		}
	})
}
