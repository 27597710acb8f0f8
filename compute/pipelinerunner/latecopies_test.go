package pipelinerunner

import (
	"cmp"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// A consumer can hold a request or a fired timer during an erasure, and publish or park it afterwards.
func TestRegionStoresNoLateCopyOfDerivedMessage(t *testing.T) {
	t.Parallel()
	check := func(_ any, err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	ctx := t.Context()
	f, err := fabric.Open(fabric.Config{Name: "eu", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, Scope: fabric.Scope{Region: "eu"}})
	check(f, err)
	defer func() { check(f, f.Close()) }()
	check(f, f.Create(ctx, member.Change{Kind: member.Create, Origin: 1, Fabric: "eu", Name: "fra"}))
	check(f.CreateCollection(ctx, fabric.CollectionSpec{Name: fabric.SubjectsCollection, Type: fabric.DocumentCollection, System: true}, nil))
	closed := fabric.NewWrite(fabric.Insert, fabric.SubjectsCollection, region.RecordKey("eu:ana"), value.Lazy(`{"confirmed":[{"location":"fra"}],"state":"closed"}`))
	waiting := fabric.NewWrite(fabric.Insert, fabric.SubjectsCollection, region.RecordKey("eu:cem"), value.Lazy(`{"state":"closed"}`))
	check(f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{closed, waiting}}))
	timer := function.Timer{Due: 1, Region: "eu"}
	new(function.Function).SetTimer(&timer, 1, 0xabc)
	ana, bob := `["`+region.RecordKey("eu:ana")+`"]`, `["`+region.RecordKey("eu:bob")+`"]`
	for name, c := range map[string]struct {
		key    string
		owners []string
		kept   bool
	}{
		"request":      {owners: []string{"eu:bob", "eu:ana"}},
		"timer":        {key: timer.ID + " eu:ana"},
		"otherRequest": {owners: []string{"eu:anabel"}, kept: true},
		"otherTimer":   {key: timer.ID + " eu:bob", kept: true},
		"allErased":    {owners: []string{"[" + ana + ",[7,[" + ana + "]]]"}},
		"shared":       {owners: []string{"[" + ana + "," + bob + "]"}, kept: true},
		"undecided":    {owners: []string{"[" + ana + ",[7]]"}, kept: true},
		"waiting":      {owners: []string{"eu:bob", "eu:cem"}, kept: true},
		"waitingKey":   {key: "eu:cem", owners: []string{"[[]]", "eu:cem"}, kept: true},
		"waitingAlone": {owners: []string{"eu:cem", fabric.SubjectsEnd}},
		"keyOfOther":   {key: "eu:bob", owners: []string{"eu:bob", "eu:ana"}},
		"prose":        {key: "about eu:ana", kept: true},
	} {
		check(f, stream.Ensure(ctx, f, name, false))
		out := Output{owners: c.owners}
		out.add(name, &codec.Message{Key: []byte(c.key), Properties: out.withSubjects(nextDepthProperties(0))})
		coll, _ := f.Collection(name)
		messages, table, cell := out.Messages(), fabric.PositionTable(coll, "reader"), []byte{fabric.ParkedCopyCells}
		park := fabric.CellsWrite{Table: table, Changes: state.Changes{Cells: []state.Cell{{Key: cell, Value: messages[0].Batch}}}}
		position := fabric.PositionWrite{Stream: name, Name: "reader", Data: []byte{0}, Cells: []fabric.CellsWrite{park}}
		check(f.Commit(ctx, fabric.Transaction{Messages: messages, Positions: []fabric.PositionWrite{position}}))
		v := f.View()
		published, err := v.Estimate(coll)
		_, parked, readErr := f.Streams().Tables().Reader(v, table).Get(cell)
		if check(v, cmp.Or(err, readErr, v.Close())); published == 1 != c.kept || parked != c.kept {
			t.Errorf("%s: %d published, parked is %v", name, published, parked)
		}
	}
}
