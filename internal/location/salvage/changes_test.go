package salvage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestSalvageFileHasTheContentOfEachKindOfChange(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	f, err := fabric.Open(fabric.Config{Name: "test", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	must(err)
	defer func() { _ = f.Close() }()
	must(f.SchemaUpdate(t.Context(), fabric.CreateCollection(fabric.CollectionSpec{Name: "people", Type: fabric.DocumentCollection}, nil)))
	for _, name := range []string{"ana", "bob"} {
		tx, err := f.Begin(fabric.TxOptions{})
		must(err)
		_, err = tx.Write(fabric.NewWrite(fabric.Insert, "people", "eu:"+name, value.Object()))
		must(err)
		tx.ReportOverwrite(fabric.ConflictRecord{Collection: "people", Key: "eu:" + name, Path: "city", Lost: fabric.ConflictSide{Present: true, Value: value.String("city of " + name)}})
		_, err = tx.Commit(t.Context(), fabric.TxCommit{Idempotency: name})
		must(err)
	}
	cells := codec.AppendCell(codec.AppendCellsHead(nil, codec.CellsHead{Table: []byte("t"), Ranges: []codec.CellRange{{From: []byte("a")}}}), nil, []byte("k"), []byte("state"))
	stripped, err := codec.AppendStripped(nil, codec.AppendChange(nil, codec.Change{Kind: codec.Cells, Data: cells}), "", 0)
	must(err)
	others, err := codec.DecodeChanges(stripped)
	must(err)
	others = append(others, codec.Change{Kind: codec.Cells, Data: cells},
		codec.Change{Kind: codec.Member, Data: member.Change{Kind: member.Join, Origin: 2, Name: "syd", Address: "syd:1"}.Append(nil)})

	folder := t.TempDir()
	path := filepath.Join(folder, FilePrefix("t:a.eu:g1")+"1.jsonl")
	want := func(has bool, texts ...string) {
		t.Helper()
		saved, err := os.ReadFile(path)
		must(err)
		for _, text := range texts {
			if strings.Contains(string(saved), text) != has {
				t.Errorf("%s: want %t in\n%s", text, has, saved)
			}
		}
	}
	write := func(hasSubjects bool, extent Extent) {
		t.Helper()
		s := Writer{fs: disk.Real(), Path: path, hasSubjects: hasSubjects}
		must(s.addEntry(f.Core(), clock.Stamp{}, others))
		must(s.Write(f, extent))
	}
	write(false, Extent{NoLog: true, Whole: true})
	want(true, `"collection":"_schema"`, `"value":{"table":"dA==","deleted":[["YQ==",null]],"cells":[["aw==","c3RhdGU="]]}`,
		`"value":{"of":"cells","messages":0,"bytes":`, `"value":{"change":"join",`, `"location":"syd","address":"syd:1"`)

	write(true, Extent{})
	ofBob := []string{`"key":"eu:bob","kind":"conflict","path":"city"`, `"value":"city of bob"`, `"key":"eu:bob","kind":"idempotency","value":{"request":"`, `"created":true`}
	want(true, append(ofBob, "city of ana", `"value":{"omitted":2}`)...)
	must(CleanFiles(disk.Real(), folder, machine.PurgeRequest{FabricID: "t:a.eu:g1", Region: "eu", Subjects: []string{region.RecordKey("eu:ana")}}))
	want(true, ofBob...)
	want(false, "eu:ana", "city of ana", "c3RhdGU=")
}
