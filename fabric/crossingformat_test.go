package fabric

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// crossingRegion is the region eu with the collection people, whose rows refer to each other.
type crossingRegion struct {
	*Fabric
	t *testing.T
}

func (r crossingRegion) check(_ any, err error) {
	if r.t.Helper(); err != nil {
		r.t.Fatal(err)
	}
}

// agreeingPeers are other regions that have every parent.
type agreeingPeers struct{ *crossingRegion }

func (agreeingPeers) Regions() ([]string, error)           { return []string{"eu", "us"}, nil }
func (agreeingPeers) Policy(string) (region.Policy, error) { return region.Forward, nil }
func (agreeingPeers) Call(_ context.Context, c *spanning.Call) spanning.Reply {
	return spanning.Reply{Items: slices.Repeat([]spanning.Item{{Held: true}}, len(c.Items))}
}

func openCrossingRegion(t *testing.T) (r crossingRegion) {
	f, err := Open(Config{Name: "shop.eu", Scope: Scope{Region: "eu"}, Peers: agreeingPeers{&r}, DB: memory.New(memory.Options{}), Env: env.Real(), Options: Options{Number: 1}})
	r = crossingRegion{f, t}
	r.check(nil, err)
	t.Cleanup(func() { r.check(nil, f.Close()) })
	r.check(nil, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop.eu", Name: "fra"}))
	promises := schema.Promises{Owner: 1, Reference: []schema.Reference{{Field: "boss", Collection: "people"}}}
	r.check(f.CreateCollection(t.Context(), CollectionSpec{Name: "people", Type: DocumentCollection,
		Extra: map[string]string{schema.ExtraPlacement: `{"by":"_key"}`, schema.ExtraPromises: promises.Text()}}, nil))
	r.check(f.CreateCollection(t.Context(), CollectionSpec{Name: "_system.references", Type: DocumentCollection, System: true}, nil))
	return r
}

func (r crossingRegion) write(op WriteOp, collection, key, doc string) {
	r.t.Helper()
	r.check(r.Commit(r.t.Context(), Transaction{Writes: []Write{NewWrite(op, collection, key, value.Lazy([]byte(doc)))}}))
}

func TestReadsReferenceRecordsOfVersion1(t *testing.T) {
	t.Parallel()
	r := openCrossingRegion(t)
	r.write(Insert, "people", "eu:ana", `{}`)
	for key, sample := range map[string]string{
		"1s628553b61735870c216b26e3e4be0afd":     `{"0a us":1,"0b ":0,"withdrawn ap":3}`,
		"1m48fd2242c2da7540ee47ec0d89711b4e:1":   `{"v":"x7"}`,
		"1fdd22710bdbc4430e47a3114fd260c075":     `{"1":4}`,
		"1fdd22710bdbc4430e47a3114fd260c075:d66": `{"2":1}`,
	} {
		r.write(Insert, "_system.references", key, sample)
	}
	p, err := r.Core().Prepare(Transaction{Writes: []Write{
		NewWrite(Remove, "people", "eu:ana", value.Null()), NewWrite(Insert, "people", "eu:cy", value.Object().With("boss", value.String("us:bob"))),
	}}, 0)
	r.check(nil, err)
	if removals := p.crossings.removals; len(removals) != 1 || removals[0].Mark != "x7" || !slices.Equal(removals[0].Scopes, []string{"", "us"}) {
		t.Errorf("the registrations and the mark are read as %+v", removals)
	}
	if fence := p.crossings.references[0].Fence; fence != `{"1":4}{"2":1}` {
		t.Errorf("the fences are read as %s", fence)
	}
	sweep := Crossings{Fabric: r.Fabric}.removeMarks
	if !sweep(t.Context(), 0) || !sweep(t.Context(), math.MaxInt64) || sweep(t.Context(), 0) {
		t.Error("a sweep must keep a new mark, and remove an old one")
	}
}

// Another member may still have such a child, and bring it back by an update.
func TestChildBetweenTwoLooksCounts(t *testing.T) {
	t.Parallel()
	r := openCrossingRegion(t)
	call := SpanningCall{Core: r.Core()}
	defer call.Close()
	const sample = `{"op":36,"collection":"people","scope":"us","placement":{"by":"_key"},"items":[{"key":"us:bob"},{"key":"us:dan"}]}`
	r.check(nil, json.Unmarshal([]byte(sample), &call.Request))
	for more := true; more; more = !call.Done() {
		if call.stage == 2 {
			r.write(Insert, "people", "eu:ana", `{"boss":"us:bob"}`)
			r.write(Remove, "people", "eu:ana", `{}`)
		}
		r.check(r.pipeline.commit(t.Context(), commitOptions{}, call.prepare))
		call.Committed()
	}
	if reply, _ := json.Marshal(call.Reply); string(reply) != `{"items":[{"held":true,"field":"people.boss"},{}]}` {
		t.Errorf("%s", reply)
	}
}

func TestPendingReferenceHasARecheckRepeated(t *testing.T) {
	t.Parallel()
	r := openCrossingRegion(t)
	reply, err := Reservations{r.Fabric}.Serve(t.Context(), &spanning.Recheck("people", "eu", 7).Calls[0].Request)
	if r.check(nil, err); reply.Busy == "" {
		t.Error("the news of a loss is taken, although the activation may have read the parents before it")
	}
}

func TestFormatOfARecheck(t *testing.T) {
	t.Parallel()
	recheck := spanning.Recheck("people", "us", 7).Calls[0].Request
	recheck.Settled = true
	request, _ := json.Marshal(recheck)
	item, _ := json.Marshal(spanning.Item{Erased: true})
	activation := schema.Activation{Rechecked: map[string]uint64{"r": 3}}
	const want = `{"op":38,"collection":"people","id":"","settled":true,"lost":7}{"erased":true}{"active":{},"broken":{},"rechecked":{"r":3}}`
	if got := string(request) + string(item) + activation.Text(); got != want {
		t.Errorf("the formats have changed: %s", got)
	}
}
