package http_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	. "github.com/selvedge-db/selvedge/gateway/http"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// newShardedLibrary returns a world with the sharded collections a and b and the view both, and a plain store of the same rows.
func newShardedLibrary(t *testing.T) (*regionWorld, rows.Store) {
	plain, sharded, g := newWorld(t), newRegionWorld(t), querytest.NewSearches(1)
	for placement, w := range map[string]*world{"": plain, `,"placement":{"shardBy":"n","shards":2}`: sharded.world} {
		for _, name := range []string{"a", "b"} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"`+placement+`}`)
			w.good(201, "POST", base+"/index?collection="+name, map[string]string{"a": querytest.SearchIndex, "b": querytest.RankedIndex}[name])
			w.good(201, "POST", base+"/index?collection="+name, querytest.SearchVectorIndex)
		}
		w.good(201, "POST", base+"/view", `{"name":"both","type":"arangosearch","links":{"a":`+querytest.SearchLink+`,"b":`+querytest.SearchLink+`}}`)
	}
	for i := range 40 {
		path, doc := base+"/document/"+[]string{"a", "b"}[i%2], g.Document()
		key := field(t, sharded.good(202, "POST", path, doc.With("_key", value.String(fmt.Sprint("k", i))).String()), "_key")
		plain.good(202, "POST", path, doc.With("_key", key).String())
	}
	sharded.converge()
	return sharded, rowset.New(plain.fabric("_system"), rowset.Options{})
}

// compareSearch returns how the result of a search differs from the naive one over a plain store, or "".
func (w *world) compareSearch(plain rows.Store, q querytest.SearchCase, options string) string {
	if start, ok := strings.CutSuffix(q.Text, "RETURN d"); ok {
		q.Text = start + `RETURN UNSET(d, "_rev")`
	}
	bind := value.Object()
	for name, v := range q.Bind {
		bind = bind.With(name, v)
	}
	reply := w.sendUnchecked("POST", base+"/cursor", fmt.Sprintf(`{"query":%s,"bindVars":%s%s}`, value.String(q.Text), bind, options)).Body
	parsed, _ := value.Parse(reply.Bytes(), value.DefaultLimits)
	got, _ := parsed.Get("result")
	if want := querytest.Naive(w.t.Context(), plain, q.Text, q.Bind); want.Err != nil || !value.Equal(got, value.Array(want.Rows...)) {
		return fmt.Sprintf("%s %s%s\n got %.600s\nwant %.600s %v", q.Text, bind, options, reply, value.Array(want.Rows...), want.Err)
	}
	return ""
}

func TestShardsAddUpTheNeighboursOfARareWord(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, _ := newShardedLibrary(t)
		put := func(n int, title string) {
			w.good(202, "POST", base+"/document/a", fmt.Sprintf(`{"n":%d,"title":%q}`, n, title))
		}
		put(0, "gnochi")
		for n := range 49 {
			put(n, "gnocchi")
		}
		for _, want := range []string{"[1]", "[51]"} {
			reply := w.good(201, "POST", base+"/cursor", `{"query":"RETURN LENGTH(FOR d IN a SEARCH MATCHES_TEXT(d, 'gnochi') RETURN 1)"}`)
			if got := field(t, reply, "result").String(); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			put(0, "gnocchi")
		}
	})
}

func TestRandomSearchesOverShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, plain := newShardedLibrary(t)
		var ownStatistics atomic.Bool // the mutant
		w.intercept(scopequery.RowsCall.Method, func(ctx context.Context, in regional.Inbound, serve regional.Handler) ([]byte, error) {
			var r scopequery.RowsRequest
			if json.Unmarshal(in.Body, &r) == nil && r.Search != nil && ownStatistics.Load() {
				r.Search.Statistics = nil
				in.Body, _ = json.Marshal(r)
			}
			return serve(ctx, in)
		})
		g := querytest.NewSearches(2)
		for i := range testsize.Of(300, 10_000) {
			q := []querytest.SearchCase{g.Text("both"), g.Text("both"), g.Text("a"), g.Vector("b")}[i%4]
			w.server = []*Server{w.member, w.member, w.outsider}[i%3]
			if difference := w.compareSearch(plain, q, []string{"", `,"stream":true`, ""}[i%3]); difference != "" {
				t.Fatal(difference)
			}
		}
		for i := range testsize.Of(30, 2000) {
			w.server = []*Server{w.member, w.outsider}[i%2]
			if difference := w.compareSearch(plain, g.Typed("b"), ""); difference != "" {
				t.Fatal(difference)
			}
		}
		w.use(w.outsider)
		for _, text := range []string{
			`FOR d IN both SEARCH d.flag == true FILTER d.n == 3 SORT d._id RETURN [d._id, BM25(d)]`,
			`FOR d IN both SEARCH d.flag == true OPTIONS {collections: ["b"]} SORT d._id RETURN d._id`,
			`FOR x IN a FILTER x.n IN [3] FOR d IN both SEARCH d.flag == x.flag SORT x._id, d._id RETURN d._id`,
			`LET least = MIN(FOR x IN a RETURN x.n) FOR d IN b FILTER d.n >= least SORT APPROX_NEAR_L2(d.v, [1, 1, 1]), d._key LIMIT 99 RETURN d._id`,
			`FOR w IN ["cart", "card", "fixx", "pita"] FOR d IN a SEARCH MATCHES_TEXT(d, w) SORT w, d._id RETURN [w, d._id]`,
			`FOR d IN both SEARCH d.flag == true SORT d._id RETURN HIGHLIGHT(TO_STRING(d.title), "cart")`,
			`FOR h IN (FOR d IN both SEARCH MATCHES_TEXT(d, "cartt") SORT d._id LIMIT 9 RETURN d) RETURN HIGHLIGHT(TO_STRING(h.title), "cartt")`,
			`RETURN [(FOR both IN [1] RETURN both), LENGTH(FOR d IN both RETURN 1)]`,
		} {
			if difference := w.compareSearch(plain, querytest.SearchCase{Text: text}, ""); difference != "" {
				t.Error(difference)
			}
		}
		ownStatistics.Store(true)
		for range 50 {
			if w.compareSearch(plain, g.Text("a"), "") != "" {
				return
			}
		}
		t.Error("no search notices that a shard uses its own statistics")
	})
}

func TestRandomSearchesAtAFollower(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, g := newMachinesWorld(t), querytest.NewSearches(3)
		w.good(200, "POST", base+"/collection", `{"name":"a"}`)
		w.good(201, "POST", base+"/index?collection=a", querytest.SearchIndex)
		w.good(201, "POST", base+"/index?collection=a", querytest.SearchVectorIndex)
		w.good(201, "POST", base+"/view", `{"name":"linked","type":"arangosearch","links":{"a":`+querytest.SearchLink+`}}`)
		f, searches := w.fabric(w.shop), testsize.Of(200, 10_000)
		for i := range searches {
			if key := fmt.Sprint("k", i%31); i%7 == 6 {
				w.call("DELETE", base+"/document/a/"+key, "")
			} else {
				w.good(202, "POST", base+"/document/a?overwriteMode=replace", g.Document().With("_key", value.String(key)).String())
			}
			if i%10 == 9 {
				if err := f.MergeSearch(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			q := []querytest.SearchCase{g.Text("linked"), g.Text("a"), g.Vector("a")}[i%3]
			if difference := w.compareSearch(rowset.New(f, rowset.Options{}), q, ""); difference != "" {
				t.Fatal(difference)
			}
		}
		if answered := int(queryCountsOf(w.server).started); answered < searches/2 {
			t.Errorf("the follower has answered only %d of %d searches itself", answered, searches)
		}
	})
}

func TestSearchAcceptsBareKeys(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.createMenu(inShards)
		w.good(201, "POST", base+"/view", `{"name":"keyed","type":"arangosearch","links":{"dishes":{"fields":{"_key":{},"_id":{},"with":{}}}}}`)
		w.good(202, "PATCH", base+"/document/dishes/k3", `{"with":"k1"}`)
		w.converge()
		for _, w.server = range []*Server{w.member, w.outsider} {
			for _, condition := range []string{`d._key == "k1"`, `"dishes/k2" != d._id`, `d._key NOT IN ["k1", "k4"]`, `["k1"] ANY == d._key`, `d["_key"] == "k1"`, "d.`with` == x._key"} {
				const text = `FOR x IN dishes FILTER x.n == 1 FOR d IN %s %s SORT d.n RETURN d.n`
				if got, want := w.rowsOf(fmt.Sprintf(text, "keyed SEARCH", condition)), w.rowsOf(fmt.Sprintf(text, "dishes FILTER", condition)); got != want || got == "[]" {
					t.Errorf("%s: got %s, want %s", condition, got, want)
				}
			}
		}
		expectParts(t, w.call("POST", base+"/cursor", `{"query":"FOR d IN keyed SEARCH STARTS_WITH(d._key, 'k') RETURN d"}`).body, "sharded collection")
		expectParts(t, w.call("POST", base+"/cursor", `{"query":"FOR f IN ['_key'] FOR d IN keyed SEARCH d[f] == 'k1' RETURN d"}`).body, "sharded collection")
		expectParts(t, w.call("POST", base+"/cursor", `{"query":"FOR d IN keyed SEARCH d[@f] == 'k1' RETURN d.n","bindVars":{"f":"_key"}}`).body, `"result":[1]`)
	})
}

// A transaction finds its shard with its first write, and repeats there what it has searched before.
func TestCommitValidatesEarlierSearchesOfAShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.createMenu(inShards)
		for _, overtaken := range []bool{false, true} {
			id := field(t, w.good(201, "POST", base+"/transaction/begin", `{"collections":{"write":["drinks"]}}`), "result.id").Str()
			w.rowsOf(nearDishes, transactionHeader, id)
			if w.rowsOf(bestDishes, transactionHeader, id); overtaken {
				w.good(202, "POST", base+"/document/dishes", `{"_key":"new","text":"pizza"}`)
			}
			write := w.call("POST", base+"/document/drinks?overwriteMode=replace", `{"_key":"new"}`, transactionHeader, id)
			if commit := w.call("PUT", base+"/transaction/"+id, ""); overtaken && write.status != 409 && commit.status != 409 || !overtaken && commit.status != 200 {
				t.Errorf("overtaken %t: %s %s", overtaken, write.body, commit.body)
			}
		}
	})
}

func TestShardsCannotComputeTermsWithADroppedAnalyzer(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, _ := newShardedLibrary(t)
		w.good(201, "POST", base+"/analyzer", `{"name":"csv","type":"delimiter","properties":{"delimiter":","}}`)
		w.good(200, "POST", base+"/collection", `{"name":"global"}`)
		for _, name := range []string{"a", "global"} {
			w.good(201, "POST", base+"/index?collection="+name, `{"type":"inverted","name":"tags","fields":[{"name":"tags","analyzer":"csv"}]}`)
			w.good(202, "POST", base+"/document/"+name, `{"n":1,"tags":"x,y"}`)
		}
		check := func(want string) {
			for _, terms := range []string{`TOKENS('x', 'csv')[0]`,
				`FIRST(FOR x IN a FILTER x.tags == 'x,y' RETURN TOKENS(x.tags, 'csv')[0])`,
				`MAX(FOR x IN a FILTER x.tags == 'x,y' RETURN TOKENS(x.tags, CONCAT('cs', x.z, 'v'))[0])`} {
				for _, source := range []string{"a", "global"} {
					for _, result := range []string{"1", "BM25(d) > 0 ? 1 : 0"} {
						text := fmt.Sprintf(`LET t = %s FOR d IN %s SEARCH d.tags == t OPTIONS {indexHint: 'tags'} RETURN %s`, terms, source, result)
						if got := w.sendUnchecked("POST", base+"/cursor", `{"query":"`+text+`"}`).Body.String(); !strings.Contains(got, want) {
							t.Errorf("%s: got %.200s, want %s", text, got, want)
						}
					}
				}
			}
		}
		w.use(w.outsider)
		check(`"result":[1]`)
		w.good(200, "DELETE", base+"/analyzer/csv?force=true", "")
		check("if it was dropped, create it again")
	})
}

func TestHighlightFetchesNoWholeHitFromShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, _ := newShardedLibrary(t)
		w.good(202, "POST", base+"/document/a", `{"n":1,"title":"cart","unsearched":"canary"}`)
		w.use(w.outsider)
		w.interceptAll(func(ctx context.Context, method string, in regional.Inbound, serve regional.Handler) ([]byte, error) {
			reply, err := serve(ctx, in)
			if strings.Contains(string(reply), "canary") {
				t.Errorf("%s sends the whole hit", method)
			}
			return reply, err
		})
		reply := w.good(201, "POST", base+"/cursor", `{"query":"FOR d IN a SEARCH d.title == 'cart' SORT d.n LIMIT 50 RETURN HIGHLIGHT(d.title, 'cart')"}`)
		if got := field(t, reply, "result").Items(); len(got) == 0 || !strings.Contains(got[0].Str(), "<mark>") {
			t.Errorf("got %s", got)
		}
	})
}
