package http_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// revisions matches the revision fields, which may differ between two runs of the same writes.
var revisions = regexp.MustCompile(`("_(old)?[rR]ev":)"[^"]*"`)

func itemTexts(t *testing.T, a answer) (texts []string) {
	t.Helper()
	list, err := value.Parse([]byte(a.body), value.DefaultLimits)
	if err != nil || list.Kind() != value.KindArray {
		t.Fatalf("%d %s", a.status, a.body)
	}
	for _, item := range list.Items() {
		texts = append(texts, revisions.ReplaceAllString(item.String(), "$1"))
	}
	return texts
}

// randomItems returns the items of a bulk request. They use few keys and values, so that they collide.
func randomItems(random *rand.Rand, repeatKeys bool) (items []string) {
	for _, key := range random.Perm(16)[:2+random.IntN(12)] {
		if repeatKeys {
			key = random.IntN(8)
		}
		parent := "null"
		if random.IntN(2) == 0 {
			parent = fmt.Sprintf(`"k%d"`, random.IntN(16))
		}
		item := fmt.Sprintf(`{"_key":"k%d","u":%d,"n":%d,"parent":%s}`, key, random.IntN(16), random.IntN(13)-1, parent)
		if random.IntN(20) == 0 {
			item = []string{`7`, `{"_key":"a b"}`, `{"_key":1}`}[random.IntN(3)]
		}
		items = append(items, item)
	}
	return items
}

// A bulk request must yield the same results, documents and events as its items sent one by one. Items with different keys have
// no guaranteed order, so keys repeat in a request only where documents are independent.
func TestBulkCallsAgreeWithSingleWrites(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, spec, refusal string
		repeatKeys          bool
	}{
		{"plain", `"events":true`, "exists already", true},
		{"strong", `"strong":true,"events":true`, "does not exist", true},
		{"check", `"invariants":{"check":["n > 2"]}`, "does not hold", true},
		{"bounds", `"crdt":{"n":{"type":"counter","min":0,"max":10}}`, "out-of-bounds", true},
		{"increasing", `"invariants":{"increasing":["n"]}`, "only a greater", true},
		{"unique", `"events":true,"invariants":{"unique":[["u"]]}`, "has the same value", false},
		{"local", `"isLocal":true`, "has the same value", false},
		{"reference", `"events":true,"invariants":{"reference":{"parent":"c"}}`, "refer to it", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				var limits api.Limits
				if !test.repeatKeys {
					limits.Parallel = 1 // a background commit can send items from a shared commit to single ones, which would then race
				}
				bulk, single := limitedWorld(t, limits), newWorld(t)
				for _, w := range []*world{bulk, single} {
					w.good(200, "POST", base+"/collection", `{"name":"c",`+test.spec+`}`)
					if test.name == "local" {
						w.good(201, "POST", base+"/index/persistent?collection=c", `{"fields":["u"],"unique":true}`)
					}
				}
				random, refusals := rand.New(rand.NewPCG(1, 2)), 0
				for call := range 40 {
					verb := [][2]string{{"POST", ""}, {"POST", "&overwriteMode=update"}, {"POST", "&overwriteMode=ignore"}, {"PATCH", ""}, {"PUT", ""}, {"DELETE", ""}}[random.IntN(6)]
					path, items := base+"/document/c?returnOld=true&returnNew=true"+verb[1], randomItems(random, test.repeatKeys)
					got := itemTexts(t, bulk.call(verb[0], path, "["+strings.Join(items, ",")+"]", "Idempotency-Key", fmt.Sprint(call)))
					for i, item := range items {
						want := itemTexts(t, single.call(verb[0], path, "["+item+"]"))[0]
						if got[i] != want {
							t.Fatalf("call %d, %v %v, item %d:\n%s\nwant\n%s", call, verb, items, i, got[i], want)
						}
						refusals += strings.Count(want, test.refusal)
					}
				}
				if got, want := bulk.contents(test.spec), single.contents(test.spec); got != want || refusals == 0 {
					t.Errorf("after %d refusals with %q:\n%s\nwant\n%s", refusals, test.refusal, got, want)
				}
			})
		})
	}
}

// contents returns the count and documents of c, and the events of each key in order.
func (w *world) contents(spec string) string {
	text := field(w.t, w.good(201, "POST", base+"/cursor", `{"query":"RETURN [LENGTH(c), (FOR d IN c SORT d._key RETURN UNSET(d, '_rev'))]"}`), "result").String()
	if !strings.Contains(spec, "events") {
		return text
	}
	events := slices.Clone(field(w.t, w.good(200, "GET", base+"/streams/c:events/messages?after=earliest&limit=1000", ""), "result").Items())
	slices.SortStableFunc(events, func(a, b value.Value) int {
		return strings.Compare(field(w.t, a, "key").Str(), field(w.t, b, "key").Str())
	})
	for _, event := range events {
		text += "\n" + field(w.t, event, "value").String()
	}
	return text
}

func TestBulkItemsShareCommits(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const n = fabric.ChunkItems + 10
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"parents"}`)
		w.good(202, "POST", base+"/document/parents", `{"_key":"p"}`)
		w.good(200, "POST", base+"/collection", `{"name":"plain"}`)
		w.good(200, "POST", base+"/collection", `{"name":"promised","strong":true,"events":true,"crdt":{"n":{"type":"counter","min":0}},`+
			`"invariants":{"unique":[["value"]],"check":["value >= 0"],"reference":{"parent":"parents"}}}`)
		w.good(200, "POST", base+"/kv/pairs", "")
		items := make([]string, n)
		for i := range items {
			items[i] = fmt.Sprintf(`{"_key":"k%d","value":%d,"n":1,"parent":"p"}`, i, i)
		}
		items[5] = `{"_key":"a b","value":5}`
		body := "[" + strings.Join(items, ",") + "]"
		for _, call := range [][3]string{{"POST", "/document/plain", "plain"}, {"POST", "/document/promised", "promised"}, {"PUT", "/kv/pairs/value", "pairs"}} {
			first := w.call(call[0], base+call[1], body, "Idempotency-Key", call[1])
			if again := w.call(call[0], base+call[1], body, "Idempotency-Key", call[1]); again.body != first.body {
				t.Errorf("%s: the repeat has another answer", call[1])
			}
			w.expectCount(call[2], fmt.Sprint(n-1))
			commits := map[string]bool{}
			for _, rev := range regexp.MustCompile(`"_rev":"([^"]*)"`).FindAllStringSubmatch(first.body, -1) {
				stamp, _, _ := fabric.ParseRev(rev[1])
				commits[stamp.String()] = true
			}
			if len(commits) != 2 {
				t.Errorf("%s: %d commits, want 2", call[1], len(commits))
			}
		}
	})
}

func TestBulkItemsReferToEarlierOnes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c","invariants":{"reference":{"parent":"c"}}}`)
		restricted := w.caller("rows", `{"fabric":["read","write"],"rows":{"c":"d._key != 'hidden'"}}`)
		for chain, header := range [][]string{nil, restricted} {
			items := []string{fmt.Sprintf(`{"_key":"k%d"}`, chain*40)}
			for i := chain*40 + 1; len(items) < 40; i++ {
				items = append(items, fmt.Sprintf(`{"_key":"k%d","parent":"k%d"}`, i, i-1))
			}
			w.call("POST", base+"/document/c", "["+strings.Join(items, ",")+"]", header...)
			w.expectCount("c", fmt.Sprint((chain+1)*40))
		}
		for chain, header := range [][]string{nil, restricted} { // removals need the opposite order
			var keys []string
			for i := chain*40 + 39; len(keys) < 40; i-- {
				keys = append(keys, fmt.Sprintf(`"k%d"`, i))
			}
			w.call("DELETE", base+"/document/c", "["+strings.Join(keys, ",")+"]", header...)
			w.expectCount("c", fmt.Sprint(40-chain*40))
		}
	})
}

// The lookup of an earlier attempt must not make a write wait for the commits of others.
func TestLoneBulkItemDoesNotWaitForOtherCommits(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c","allowAsync":true}`)
		var write sync.WaitGroup
		defer write.Wait()
		defer w.stalledInsert(&write, "c", "a")()
		if a := w.call("POST", base+"/document/c?waitForSync=false", `[{"_key":"b"}]`, "Idempotency-Key", "k"); strings.Contains(a.body, "error") {
			t.Errorf("%d %s", a.status, a.body)
		}
	})
}

// A retry with a single item replays its result from the commit that the items of the first attempt shared (a chunk).
func TestLoneBulkItemIsAnsweredFromItsChunk(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		first := w.call("POST", base+"/document/c", `[{"n":1},{"n":2}]`, "Idempotency-Key", "k")
		again := w.call("POST", base+"/document/c", `[{"n":1}]`, "Idempotency-Key", "k")
		if !strings.HasPrefix(first.body, strings.TrimSuffix(again.body, "]")) {
			t.Errorf("%s, then %s", first.body, again.body)
		}
		w.expectCount("c", "2")
	})
}
