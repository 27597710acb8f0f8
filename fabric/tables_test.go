package fabric_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// cellsOf builds a write to a state table, the key-value state of a stream consumer. Each cell (entry) is "key=value", or "key"
// for a deletion. The number of cells serves as the table's size in bytes.
func cellsOf(id fabric.TableID, cells ...string) fabric.CellsWrite {
	w := fabric.CellsWrite{Table: id, Changes: state.Changes{Bytes: int64(len(cells))}}
	for _, text := range cells {
		key, content, set := strings.Cut(text, "=")
		cell := state.Cell{Key: []byte(key)}
		if set {
			cell.Value = []byte(content)
		}
		w.Changes.Cells = append(w.Changes.Cells, cell)
	}
	return w
}

func wantCells(t testing.TB, core *fabric.Core, id fabric.TableID, want string) {
	t.Helper()
	v := core.NewView(0)
	defer func() { _ = v.Close() }()
	var got []string
	err := core.Streams().Tables().Reader(v, id).Scan(nil, nil, false, func(key, value []byte) bool {
		got = append(got, fmt.Sprintf("%s=%s", key, value))
		return true
	})
	if err != nil || strings.Join(got, " ") != want {
		t.Errorf("table %q at origin %s has %.80q, want %q: %v", id.Name, core.Self(), got, want, err)
	}
}

// subscriptionWrites returns the writes that declare the subscription "one" and take ownership of its partition under the term
// "t". It also returns the id of the partition's state table.
func subscriptionWrites(coll *fabric.Collection) ([]fabric.Write, fabric.TableID) {
	key := fabric.SubscriptionKey(coll, "sub")
	return []fabric.Write{
		fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, key, value.Object().With("id", value.String("one"))),
		fabric.NewWrite(fabric.Insert, fabric.PartitionsCollection, fabric.PartitionKey("one", "0"), value.Object().With("term", value.String("t"))),
	}, fabric.SubscriptionTable(key, "one", "0")
}

// stepWith returns one processing step: a transaction that stores the partition's position together with changes of its state.
func stepWith(cells ...fabric.CellsWrite) fabric.Transaction {
	return fabric.Transaction{Positions: []fabric.PositionWrite{{Stream: "s", Cells: cells, Partition: &fabric.PartitionWrite{Key: fabric.PartitionKey("one", "0"), Term: "t"}}}}
}

// subscriptionFixture holds two replicas that share a subscription. Replica a owns its partition.
type subscriptionFixture struct {
	a, b   *replica
	stream *fabric.Collection
	key    string
	table  fabric.TableID
}

func newSubscriptionFixture(t testing.TB) *subscriptionFixture {
	s := &subscriptionFixture{a: newReplica(t, "a", 1), b: newReplica(t, "b", 2)}
	s.a.found()
	s.a.mustSchema(fabric.CreateCollection(streamSpec("s", false), nil))
	s.a.mustSchema(fabric.CreateCollection(fabric.PartitionsSpec(1), nil))
	v := s.a.core.NewView(0)
	defer func() { _ = v.Close() }()
	s.stream, _ = v.Collection("s")
	writes, table := subscriptionWrites(s.stream)
	s.key, s.table = writes[0].Key, table
	s.a.must(writes...)
	s.a.join(s.b)
	return s
}

// converge replicates all entries, marks them stable, and runs background maintenance.
func (s *subscriptionFixture) converge() {
	s.a.wall, s.b.wall = s.a.wall+2000, s.b.wall+2000
	agree([]*replica{s.a, s.b})
}

func (r *replica) wantCommit(t fabric.Transaction, want fabric.Code) {
	r.t.Helper()
	if _, err := r.try(t); fabric.CodeOf(err) != want || want == "" && err != nil {
		r.t.Fatalf("%s: %v, want %q", r.name, err, want)
	}
	r.seal()
	r.sync()
}

func TestCellsReplicateWithTheirPartition(t *testing.T) {
	t.Parallel()
	s, local := newSubscriptionFixture(t), fabric.LocalTable("mine")
	s.a.wantCommit(stepWith(cellsOf(s.table, "a=1", "b=2", "c=3", "d=4", "e="), cellsOf(local, "x=1")), "")
	second := cellsOf(s.table, "a", "c=5")
	second.Changes.Ranges = []state.Range{{From: []byte("b"), To: []byte("d")}}
	s.a.wantCommit(stepWith(second), "")
	s.converge()

	refused := stepWith(cellsOf(s.table, "z=1"), cellsOf(local, "z=1"))
	s.b.wantCommit(refused, fabric.PartitionMoved)
	refused.Positions[0].Partition.Term = "earlier"
	s.a.wantCommit(refused, fabric.PartitionMoved)
	s.a.wantCommit(fabric.Transaction{Cells: refused.Positions[0].Cells}, fabric.BadArgument)
	s.a.wantCommit(stepWith(cellsOf(fabric.TableID{}, "z=1")), fabric.BadArgument)

	s.a.crash()
	wantCells(t, s.a.core, s.table, "c=5 d=4 e=")
	wantCells(t, s.b.core, s.table, "c=5 d=4 e=")
	wantCells(t, s.a.core, local, "x=1")
	wantCells(t, s.b.core, local, "")
	before := s.b.digest(s.a.wall).Hash
	if s.a.digest(s.a.wall).Hash != before {
		t.Error("the digests differ")
	}
	s.a.wantCommit(stepWith(cellsOf(s.table, "a", "c=6")), "") // the position and the size stay the same
	if s.a.digest(s.a.wall).Hash == before {
		t.Error("the digest ignores a changed cell")
	}
}

func TestSnapshotsCarryOnlyReplicatedCells(t *testing.T) {
	t.Parallel()
	s := newSubscriptionFixture(t)
	local, scratch := fabric.PositionTable(s.stream, "reader"), s.b.core.Streams().Tables().NewScratch()
	s.a.wantCommit(stepWith(cellsOf(s.table, "old=1"), cellsOf(local, "a=1")), "")
	s.b.wantCommit(fabric.Transaction{Cells: []fabric.CellsWrite{cellsOf(local, "b=1"), cellsOf(scratch, "b=2")}}, "")
	s.converge()
	wantCells(t, s.b.core, scratch, "b=2")
	s.a.wantCommit(stepWith(cellsOf(s.table, "new=1", "old")), "")
	if _, err := fabric.DestroyReplicated(s.b.db, 3); err != nil { // as a restore does
		t.Fatal(err)
	}
	s.b.open()
	s.b.upkeep()
	s.b.take(s.a)
	s.converge()
	wantCells(t, s.b.core, s.table, "new=1")
	wantCells(t, s.b.core, local, "b=1")
	s.b.wantCommit(fabric.Transaction{Cells: []fabric.CellsWrite{{Table: scratch}}}, fabric.Closed)
	v := s.b.core.NewView(0)
	defer func() { _ = v.Close() }()
	if size, err := s.b.core.Streams().Tables().TotalBytes(v); size != 3 || err != nil {
		t.Errorf("the tables have %d bytes, want 3 without the scratch table: %v", size, err)
	}
}

// TestSnapshotChunkSample installs a chunk of format version 2. It also pins the storage keys of cells.
func TestSnapshotChunkSample(t *testing.T) {
	t.Parallel()
	chunk, _ := hex.DecodeString("000102027363001174727308643a313a63335669036f6e653001020f767246b7870ddafaae558086ab906b0176")
	r, id := newReplica(t, "a", 1), fabric.SubscriptionTable("d:1:c3Vi", "one", "0")
	if _, err := fabric.Install(r.db, 3, fabric.SnapshotMark{ID: "sample"}, chunk, true, nil, 1); err != nil {
		t.Fatal(err)
	}
	r.open()
	wantCells(t, r.core, id, "k=v")
	v, tables := r.core.NewView(0), r.core.Streams().Tables()
	defer func() { _ = v.Close() }()
	if size, err := tables.Bytes(v, id); size != 2 || err != nil {
		t.Errorf("%d bytes, %v", size, err)
	}
	chunk[2]++
	if _, err := fabric.Install(r.db, 3, fabric.SnapshotMark{ID: "newer"}, chunk, true, nil, 1); !errors.Is(err, codec.ErrNewer) {
		t.Errorf("version 3: %v", err)
	}
}

func TestStableCellsAreStrippedFromLog(t *testing.T) {
	t.Parallel()
	const size = 100_000
	s := newSubscriptionFixture(t)
	s.a.limits.History = fabric.HistoryLimits{AgeMs: 1 << 40, Bytes: size}
	s.a.crash()
	start, log := s.a.promised.At(1), layout.NewKeys(3).LogSpace(1)
	for range 3 {
		s.a.wantCommit(stepWith(cellsOf(s.table, "k="+strings.Repeat("v", size))), "")
	}
	s.a.crash()
	s.a.learn([]*replica{s.a, s.b})
	if s.a.upkeep(); s.a.bytesInSpace(log) < 3*size {
		t.Fatal("cells that a member lacks have left the log")
	}
	s.a.wall += 10_000
	s.converge()
	for _, r := range []*replica{s.a, s.b} {
		if r.bytesInSpace(log) > size/10 || r.core.Counters().Trimmed > 0 {
			t.Errorf("%s keeps %d bytes of log, and has trimmed its history %d times", r.name, r.bytesInSpace(log), r.core.Counters().Trimmed)
		}
		if _, _, err := r.core.ReadLog(1, start, size); !errors.Is(err, fabric.ErrTrimmed) {
			t.Errorf("%s sends entries without their cells: %v", r.name, err)
		}
	}
	s.a.crash()
	s.a.wantCommit(stepWith(cellsOf(s.table, "k=1")), "")
	s.converge()
	wantCells(t, s.b.core, s.table, "k=1")
}

func TestTablesAreDeletedWithTheirSubscription(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*subscriptionFixture){
		"removed": func(s *subscriptionFixture) {
			s.a.must(fabric.NewWrite(fabric.Remove, fabric.PartitionsCollection, s.key, value.Null()))
		},
		"moved": func(s *subscriptionFixture) {
			s.a.must(write(t, fabric.Update, fabric.PartitionsCollection, s.key, `{"id":"two"}`))
		},
		"stream dropped beside a step": func(s *subscriptionFixture) {
			s.b.mustSchema(fabric.DropCollection("s"))
			s.a.wantCommit(stepWith(cellsOf(s.table, "k=1"), cellsOf(fabric.CollectionTable(s.stream, "x"), "k=1"), cellsOf(fabric.PositionTable(s.stream, "x"), "k=1")), "")
		},
	} {
		s := newSubscriptionFixture(t)
		writes := []fabric.CellsWrite{cellsOf(s.table, "k=1")}
		for i := range 300 { // more tables than one maintenance round visits
			writes = append(writes, cellsOf(fabric.LocalSubscriptionTable(s.key, "one", fmt.Sprint(i)), "k=1"))
		}
		s.a.wantCommit(stepWith(writes...), "")
		end(s)
		all := []*replica{s.a, s.b}
		exchange(all)
		s.a.wantCommit(stepWith(fabric.CellsWrite{Table: s.table}), fabric.PartitionMoved)
		s.b.upkeep()
		wantCells(t, s.b.core, s.table, "k=1") // b does not know yet that all members have seen the subscription end
		s.a.learn(all)
		s.a.upkeep()
		wantCells(t, s.a.core, s.table, "")
		if s.a.digest(s.a.wall).Hash != s.b.digest(s.a.wall).Hash {
			t.Errorf("%s: the digest depends on upkeep", name)
		}
		s.converge()
		for _, r := range all {
			if n := r.bytesInSpace(layout.NewKeys(3).Space(nil, layout.Cells)) + r.bytesInSpace(layout.NewKeys(3).Space(nil, layout.Tables)); n > 0 {
				t.Errorf("%s: %s keeps %d bytes", name, r.name, n)
			}
		}
	}
}

func TestLocalTablesAreListedAndDropped(t *testing.T) {
	t.Parallel()
	s := newSubscriptionFixture(t)
	ofReader, logged := fabric.PositionTable(s.stream, "reader"), s.a.logBytes()
	position := fabric.PositionWrite{Stream: "s", Name: "reader", Data: []byte("p"), Cells: []fabric.CellsWrite{cellsOf(ofReader, "k=1")}}
	for _, name := range []string{"p1", "p2", "p3", "q"} {
		s.a.wantCommit(fabric.Transaction{Positions: []fabric.PositionWrite{position}, Cells: []fabric.CellsWrite{cellsOf(fabric.LocalTable(name), "k=1")}}, "")
	}
	wantCells(t, s.a.core, ofReader, "k=1")
	replaced := cellsOf(fabric.LocalTable("p1"), "n=1")
	replaced.Drop = true
	s.a.wantCommit(fabric.Transaction{Cells: []fabric.CellsWrite{replaced, {Table: fabric.LocalTable("p2"), Drop: true}}}, "")
	s.a.storePosition("s", "reader", 0, nil)
	wantCells(t, s.a.core, ofReader, "")
	wantCells(t, s.a.core, replaced.Table, "n=1")
	v := s.a.core.NewView(0)
	defer func() { _ = v.Close() }()
	var listed []fabric.TableID
	err := s.a.core.Streams().Tables().Each(v, fabric.LocalTable("p"), func(id fabric.TableID, _ int64) bool { listed = append(listed, id); return true })
	if err != nil || !slices.Equal(listed, []fabric.TableID{replaced.Table, fabric.LocalTable("p3")}) || s.a.logBytes() != logged {
		t.Errorf("listed %v, logged %d bytes, %v", listed, s.a.logBytes()-logged, err)
	}
}

// TestInvalidRemoteEntryWritesNoCells puts valid cells before a change that must be refused.
func TestInvalidRemoteEntryWritesNoCells(t *testing.T) {
	t.Parallel()
	s := newSubscriptionFixture(t)
	p, err := s.a.core.Prepare(stepWith(cellsOf(s.table, "k=1")), s.a.wall)
	if err != nil {
		t.Fatal(err)
	}
	stripped, _ := codec.AppendStripped(nil, p.Body, "", 0)
	for name, bad := range map[string][]byte{
		"stripped": stripped,
		"cut off":  codec.AppendChange(nil, codec.Change{Kind: codec.Cells, Data: []byte{9}}),
		"local":    codec.AppendChange(nil, codec.Change{Kind: codec.Cells, Data: codec.AppendCellsHead(nil, codec.CellsHead{Table: []byte("ln\x00\x00x")})}),
	} {
		e := codec.Entry{Prev: s.b.promised.At(1), Body: slices.Concat(p.Body, bad)}
		e.Stamp.Origin, e.Stamp.Time = 1, e.Prev+1
		s.b.core.Begin()
		if err := s.b.core.Apply(&e, s.b.wall); err == nil || !strings.Contains(err.Error(), "cells") {
			t.Errorf("%s: %v", name, err)
		}
		s.b.seal()
		wantCells(t, s.b.core, s.table, "")
	}
}
