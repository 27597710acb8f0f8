package fabric

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// The samples are the four kinds of documents in UniqueValuesCollection, for the value "c" of one key.
func TestReadsUniqueReservationsOfVersion1(t *testing.T) {
	t.Parallel()
	check := func(_ any, err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	f, err := Open(Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: Options{Number: 1}})
	check(nil, err)
	defer func() { check(nil, f.Close()) }()
	check(nil, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
	const collection, token = "_system.uniquevalues", "ba7816bf8f01cfea414140de5dae2223"
	check(f.CreateCollection(t.Context(), CollectionSpec{Name: collection, Type: DocumentCollection, System: true}, nil))
	for key, sample := range map[string]string{
		"10a:":          `{"term":[7,1,3,2,["ff"]]}`,
		"10a:as2of2":    `{"1":6,"2":7}`,
		"10a:fba78":     `{"1":4}`,
		"10a:r" + token: `{"in":["s1of2"],"n":5}`,
	} {
		check(f.Commit(t.Context(), Transaction{Writes: []Write{NewWrite(Insert, collection, key, value.Lazy([]byte(sample)))}}))
	}
	key, core := &schema.SpanningKey{ID: "0a", Secret: "ab", Shards: []string{"s1of2", "s2of2"}}, f.Core()
	records, err := openReservations(core, core.begin(0, false))
	check(nil, err)

	call := &SpanningCall{Request: &spanning.Request{Op: spanning.Read, Scope: "s2of2", Items: []spanning.Item{{Token: token}}}}
	r := registrar{uniqueStage: uniqueStage{SpanningCall: call, reservationRecords: records, key: key}}
	check(nil, r.answer())
	if want := (spanning.Term{Number: 7, Progress: spanning.Progress{Phase: spanning.Checking, Duplicates: 2, Tokens: []string{"ff"}}}); !reflect.DeepEqual(r.term, want) {
		t.Errorf("the term is %+v, want %+v", r.term, want)
	}
	if !reflect.DeepEqual(call.Reply.Items, []spanning.Item{{Scopes: []string{"s1of2"}}}) {
		t.Errorf("the reservation is read as %+v", call.Reply)
	}

	check(nil, constraintCheck{Core: core, p: records.p}.needReservation(nil, key, []byte("c"), false))
	if need := records.p.reservations.values[0]; need.Adopted != 7 || need.Fence != `{"1":4}` {
		t.Errorf("the adoption and the fence are read as %+v", need)
	}
}
