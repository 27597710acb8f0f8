package compute_test

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/export"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// outboxTest tests exports: rows that a region (a child fabric) queues in an outbox and sends to its parent. The region eu has
// one location, and the parent has the collection totals.
type outboxTest struct {
	*testing.T
	parent, eu *fabric.Fabric
	outside    region.Policy // which data may leave the region
}

func (o *outboxTest) must(err error) {
	if o.Helper(); err != nil {
		o.Fatal(err)
	}
}

func (o *outboxTest) openEmpty(in fabric.Scope) *fabric.Fabric {
	f, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}, Scope: in})
	o.must(err)
	o.Cleanup(func() { o.must(f.Close()) })
	return f
}

func (o *outboxTest) open(in fabric.Scope) *fabric.Fabric {
	f := o.openEmpty(in)
	o.must(f.Create(o.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "shop", Name: "fra"}))
	return f
}

func withOutbox(t *testing.T, test func(*outboxTest)) {
	synctest.Test(t, func(t *testing.T) {
		o := &outboxTest{T: t, outside: region.Forward}
		o.parent = o.open(fabric.Scope{})
		o.eu = o.open(fabric.Scope{Region: "eu", Parent: func() *fabric.Fabric { return o.parent }})
		_, err := o.parent.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "totals", Type: fabric.DocumentCollection}, nil)
		o.must(cmp.Or(err, reserved.Ensure(t.Context(), o.eu, reserved.Exports)))
		test(o)
	})
}

func (o *outboxTest) write(f *fabric.Fabric, w fabric.Write) {
	_, err := f.Commit(o.Context(), fabric.Transaction{Writes: []fabric.Write{w}})
	o.must(err)
}

func (o *outboxTest) enqueue(owner string, content export.Content, docs ...string) {
	for i, doc := range docs {
		w, err := export.NewQueue(o.eu, export.Owner{Kind: export.Pipeline, Name: owner}, uint64(100-i)).Add(export.Row{Content: content, Target: "totals", ToCollection: true, Value: doc})
		o.must(err)
		o.write(o.eu, w)
	}
}

func (o *outboxTest) sender() *export.Sender {
	skipAwaitCopy := func(context.Context, clock.Vector) error { return nil }
	return &export.Sender{Fabric: o.eu, ID: "eu1", Location: "fra", Clock: env.RealClock(), AwaitCopy: skipAwaitCopy,
		Region:      func() (region.Region, error) { return region.Region{Name: "eu", Outside: o.outside}, nil },
		OwnerExists: func(owner export.Owner) (bool, error) { return owner.Name != "dropped", nil },
		Send: func(ctx context.Context, b *export.Batch) (export.Position, error) {
			return export.Receive(ctx, o.parent, b, skipAwaitCopy)
		}}
}

// drain runs a new sender, as after a restart, until it has nothing more to send.
func (o *outboxTest) drain() { o.run(o.sender(), 5*time.Second) }

// run runs a sender for a virtual time.
func (o *outboxTest) run(s *export.Sender, d time.Duration) {
	ctx, cancel := context.WithTimeout(o.Context(), d)
	defer cancel()
	s.Run(ctx)
}

func (o *outboxTest) wantRowCount(f *fabric.Fabric, collection string, want int64) {
	o.Helper()
	v := f.View()
	defer func() { _ = v.Close() }()
	coll, _ := v.Collection(collection)
	if n, err := v.Estimate(coll); err != nil || n != want {
		o.Fatalf("%s has %d rows, want %d: %v", collection, n, want, err)
	}
}

// Each row arrives exactly once despite a lost request, a lost reply or a competing sender.
func TestExportSurvivesLostRepliesAndCompetingSenders(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		lost, rows := errcode.Fail(errcode.RegionUnreachable, "lost"), int64(0)
		for _, fault := range []string{"rival", "request", "reply", "rival"} {
			o.enqueue("p", export.Content{}, `{}`, `{}`)
			s := o.sender()
			send, noticed := s.Send, false
			running, stop := context.WithCancel(o.Context())
			s.Send = func(ctx context.Context, b *export.Batch) (_ export.Position, err error) {
				if len(b.Rows) == 0 {
					return send(ctx, b)
				}
				defer func() { noticed = err != nil; stop() }()
				switch fault {
				case "rival":
					o.drain()
				case "reply":
					_, err := send(ctx, b)
					return export.Position{}, cmp.Or[error](err, lost)
				default:
					return export.Position{}, lost
				}
				return send(ctx, b)
			}
			if s.Run(running); !noticed {
				o.Fatal(fault, "is not noticed")
			}
			o.drain()
			rows += 2
			o.wantRowCount(o.parent, "totals", rows)
			o.wantRowCount(o.eu, reserved.Exports, 0)
		}
	})
}

// cutOffSender returns a sender whose batches get no second copy.
func (o *outboxTest) cutOffSender() *export.Sender {
	s := o.sender()
	s.Send = func(ctx context.Context, b *export.Batch) (export.Position, error) {
		return export.Receive(ctx, o.parent, b, func(ctx context.Context, _ clock.Vector) error { <-ctx.Done(); return ctx.Err() })
	}
	return s
}

// A row that only awaits a second copy has arrived, so a retry of its fault would write it twice.
func TestExportMakesNoFaultOfASentRow(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.enqueue("dropped", export.Content{}, `{}`, `{}`)
		o.run(o.cutOffSender(), 5*time.Second)
		o.outside = region.Refuse
		o.enqueue("dropped", export.Content{}, `{}`)
		o.run(o.cutOffSender(), 5*time.Second)
		o.drain()
		o.wantRowCount(o.parent, "totals", 2)
		o.wantRowCount(o.eu, "dropped-faults", 1)
		o.wantRowCount(o.eu, reserved.Exports, 0)
	})
}

func TestExportLimitsTheRowsWithoutASecondCopy(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.enqueue("p", export.Content{}, slices.Repeat([]string{`{}`}, 4001)...)
		o.run(o.cutOffSender(), 10*time.Second)
		o.wantRowCount(o.parent, "totals", 4000)
		o.drain()
		o.wantRowCount(o.parent, "totals", 4001)
		o.wantRowCount(o.eu, reserved.Exports, 0)
	})
}

// A sole member that is cut off goes on sending. If the parent then loses those commits, the rows are sent again.
func TestExportKeepsRowsUntilTheParentHasASecondCopy(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		drainAlone := func() { o.run(o.cutOffSender(), 10*time.Second) }
		for i, owner := range []string{"p", "q", "p"} {
			o.enqueue(owner, export.Content{}, `{}`, `{}`)
			drainAlone()
			o.wantRowCount(o.parent, "totals", int64(2*i+2))
			o.wantRowCount(o.eu, reserved.Exports, int64(2*i+2))
		}
		o.parent = o.open(fabric.Scope{})
		_, err := o.parent.CreateCollection(o.Context(), fabric.CollectionSpec{Name: "totals", Type: fabric.DocumentCollection}, nil)
		o.must(err)
		o.enqueue("p", export.Content{}, `{"_key":"not/valid"}`, `{}`)
		drainAlone()
		o.drain()
		o.wantRowCount(o.parent, "totals", 7)
		o.wantRowCount(o.eu, reserved.Exports, 0)
	})
}

// Rows that the region's policy forbids wait in the outbox until it allows them. The waiting rows of a dropped pipeline, and a
// row that the parent refuses, go to the pipeline's dead-letter stream, NAME-faults.
func TestExportHoldsRowsAndReportsRefusals(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.outside = region.Aggregates
		o.enqueue("dropped", export.Content{}, `{}`, `{}`)
		o.enqueue("raw", export.Content{}, `{"_key":"k","n":1}`, `{"_key":"no key"}`, `{"_key":"k","n":2}`, `{"_key":"k","n":3}`)
		o.enqueue("sums", export.Content{AggregatesOnly: true}, `{}`)
		o.drain()
		o.wantRowCount(o.parent, "totals", 1)
		o.wantRowCount(o.eu, reserved.Exports, 4)
		o.wantRowCount(o.eu, "dropped-faults", 2)
		o.outside = region.Forward
		o.drain()
		o.wantRowCount(o.parent, "totals", 2)
		o.wantRowCount(o.eu, "raw-faults", 1)
		if d, _, _ := o.parent.Get(o.Context(), "totals", "eu:k"); string(d.Text) != `{"n":3}` {
			o.Errorf("the last row is %s", d.Text)
		}
	})
}

// TestExportReadsVersion1 reads rows and a cursor in format version 1. The cursor names another location as the sender, so this
// one also has to take over.
func TestExportReadsVersion1(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		row := value.Lazy([]byte(`{"table":true,"target":"totals","value":"{}","version":1}`))
		o.write(o.eu, fabric.NewWrite(fabric.Insert, reserved.Exports, "pipeline:p:1:1:1", row))
		o.write(o.eu, fabric.NewWrite(fabric.Insert, reserved.Exports, "pipeline:p:1:1:2", row))
		o.must(reserved.Ensure(o.Context(), o.parent, reserved.ExportCursors))
		cursor := `{"keys":["pipeline:p:1:1:1"],"read":"` + o.eu.Seen().String() + `","sender":"lon","version":1}`
		o.write(o.parent, fabric.NewWrite(fabric.Insert, reserved.ExportCursors, "eu1", value.Lazy([]byte(cursor))))
		o.run(o.sender(), 15*time.Second)
		o.wantRowCount(o.parent, "totals", 1)
		o.wantRowCount(o.eu, reserved.Exports, 0)
		var p export.Position
		if err := json.Unmarshal([]byte(`{"Cursor":`+cursor+`,"Rev":"r","Uncopied":true}`), &p); err != nil || !p.Uncopied {
			o.Errorf("the position is %+v, %v", p, err)
		}
	})
}

// TestExportReadsPlainRowsAndRowsForShards reads stored rows of a shard, and the body of a call export.shard.
func TestExportReadsPlainRowsAndRowsForShards(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		const row = `{"plain":true,"table":true,"target":"TARGET","value":"{\"_key\":\"k\"}","version":1}`
		sharded := fabric.CollectionSpec{Name: "parts", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: `{"shardBy":"_key","shards":2}`}}
		_, err := o.parent.CreateCollection(o.Context(), sharded, nil)
		o.must(err)
		for key, target := range map[string]string{"pipeline:p:1:1:1": "totals", "pipeline:p@s2of2:1:1:2": "parts"} {
			o.write(o.eu, fabric.NewWrite(fabric.Insert, reserved.Exports, key, value.Lazy([]byte(strings.Replace(row, "TARGET", target, 1)))))
		}
		var got export.Batch
		s := o.sender()
		toParent := s.Send
		s.Send = func(ctx context.Context, b *export.Batch) (export.Position, error) {
			if b.Shard == "" {
				return toParent(ctx, b)
			}
			got = *b
			got.Cursor.ReadVector = ""
			return b.Position, nil
		}
		o.run(s, 5*time.Second)
		if _, found, err := o.parent.Get(o.Context(), "totals", "k"); !found {
			o.Errorf("the plain row has not kept its key: %v", err)
		}
		var want export.Batch
		o.must(json.Unmarshal([]byte(`{"Region":"eu","ID":"eu1","Shard":"s2of2","Cursor":{"version":1,"keys":["pipeline:p@s2of2:1:1:2"],"sender":"fra"},
			"Rows":[`+strings.Replace(row, "TARGET", "parts", 1)+`]}`), &want))
		if !reflect.DeepEqual(got, want) {
			o.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestExportAppliesStoredChanges(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		for i, rest := range []string{
			`"value":"{\"_key\":\"k\",\"a\":1}"`, `"change":"patch","value":"{\"_key\":\"k\",\"b\":2}"`,
			`"value":"{\"_key\":\"l\"}"`, `"change":"remove","value":"{\"_key\":\"l\"}"`,
			// Another writer came before these three.
			`"change":"patch","before":"{\"a\":0}","value":"{\"_key\":\"k\",\"a\":7}"`, `"before":"null","value":"{\"_key\":\"k\"}"`,
			`"change":"remove","before":"{\"b\":1}","value":"{\"_key\":\"k\"}"`,
			`"before":"{\"a\":1,\"b\":2}","value":"{\"_key\":\"k\",\"a\":1,\"b\":2,\"c\":3}"`,
		} {
			row := `{"plain":true,"table":true,"target":"totals","version":1,` + rest + `}`
			doc, err := value.Parse([]byte(row), value.DefaultLimits)
			o.must(err)
			o.write(o.eu, fabric.NewWrite(fabric.Insert, reserved.Exports, "pipeline:p:1:1:"+string(rune('1'+i)), doc))
		}
		o.run(o.sender(), 5*time.Second)
		o.wantRowCount(o.parent, "totals", 1)
		if d, _, err := o.parent.Get(o.Context(), "totals", "k"); !strings.Contains(string(d.Text), `"a":1,"b":2,"c":3`) {
			o.Errorf("got %s: %v", d.Text, err)
		}
	})
}

// enqueueForShard queues rows for the collection parts.
func (o *outboxTest) enqueueForShard(shard string, rows int) {
	queue := export.NewQueue(o.eu, export.Owner{Kind: export.Pipeline, Name: "p"}, 1)
	for range rows {
		w, err := queue.AddFor(shard, export.Row{Target: "parts", ToCollection: true, Value: `{}`})
		o.must(err)
		o.write(o.eu, w)
	}
}

func (o *outboxTest) createParts(shards string) {
	_, err := o.parent.CreateCollection(o.Context(), fabric.CollectionSpec{Name: "parts", Type: fabric.DocumentCollection,
		Extra: map[string]string{schema.ExtraPlacement: `{"shardBy":"_key","shards":` + shards + `}`}}, nil)
	o.must(err)
}

func TestExportRefusesRowsForFormerShard(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.enqueueForShard("s2of2", 3)
		o.drain()
		o.wantRowCount(o.eu, reserved.Exports, 3) // the target may return with two shards
		o.createParts("3")
		o.drain()
		o.wantRowCount(o.eu, reserved.Exports, 0)
		o.wantRowCount(o.eu, "p-faults", 3)
	})
}

// A row can replicate before the definitions that it needs, so only its writer may refuse it, as long as that is a member.
func TestExportLeavesRefusalsToTheWriter(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.createParts("3")
		o.must(o.eu.AppendMember(o.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "lon"}))
		fra, lon := o.eu, o.copyOfRegion(2)
		o.eu = lon
		o.enqueueForShard("s2of2", 3)
		o.eu = fra
		o.pull(lon, 2)
		s := o.sender()
		o.run(s, time.Minute)
		o.wantRowCount(fra, reserved.Exports, 3)
		o.must(fra.AppendMember(o.Context(), member.Change{Kind: member.Evict, Origin: 2}))
		o.must(fra.AppendMember(o.Context(), member.Change{Kind: member.End, Origin: 2, End: fra.Seen().At(2)}))
		o.run(s, time.Minute)
		o.wantRowCount(fra, reserved.Exports, 0)
		o.wantRowCount(fra, "p-faults", 3)
	})
}

// copyOfRegion returns the replica of a member that has joined.
func (o *outboxTest) copyOfRegion(self clock.Origin) *fabric.Fabric {
	f := o.openEmpty(fabric.Scope{Region: "eu", Parent: func() *fabric.Fabric { return o.parent }})
	s, err := o.eu.OpenSnapshot(o.Context())
	o.must(err)
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		o.must(err)
		o.must(f.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), self))
	}
	o.must(s.Close())
	return f
}

// pull merges the commits of another member into the region.
func (o *outboxTest) pull(from *fabric.Fabric, origin clock.Origin) {
	at := o.eu.Seen().At(origin)
	data, _, err := from.ReadLog(origin, at, 1<<20)
	o.must(err)
	past, err := o.eu.Past(origin, at)
	o.must(err)
	batch, err := codec.DecodeBatch(data, past)
	o.must(err)
	_, err = o.eu.ApplyRemote(batch.Entries)
	o.must(err)
}

// senderWithoutShards returns a sender whose calls to shards fail.
func (o *outboxTest) senderWithoutShards(code errcode.Code) *export.Sender {
	s := o.sender()
	toParent := s.Send
	s.Send = func(ctx context.Context, b *export.Batch) (export.Position, error) {
		if b.Shard == "" {
			return toParent(ctx, b)
		}
		return export.Position{}, errcode.Fail(code, "%s", b.Shard)
	}
	return s
}

func TestExportGivesUpOnDroppedShard(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.createParts("3")
		o.enqueueForShard("s2of2", 3)
		o.enqueueForShard("s2of3", 2)
		o.run(o.senderWithoutShards(errcode.RegionUnreachable), time.Minute)
		o.wantRowCount(o.eu, reserved.Exports, 5)
		s := o.senderWithoutShards(errcode.RegionNotFound)
		o.run(s, time.Minute)
		o.wantRowCount(o.eu, reserved.Exports, 2) // their target still needs its shard, which may be created again
		s.OwnerExists = func(export.Owner) (bool, error) { return false, nil }
		o.run(s, time.Minute)
		o.wantRowCount(o.eu, reserved.Exports, 0)
		o.wantRowCount(o.eu, "p-faults", 5)
	})
}

// The error of a destination explains only the rows that wait for it, and only while it lasts.
func TestExportReportsErrorsByDestination(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.eu = o.open(fabric.Scope{Region: "s1of2", Parent: func() *fabric.Fabric { return o.parent }})
		o.must(reserved.Ensure(o.Context(), o.eu, reserved.Exports))
		o.createParts("2")
		s := o.senderWithoutShards(errcode.RegionUnreachable)
		wantBlocked := func(name string, want bool) {
			o.Helper()
			if err := s.BlockedError(export.Owner{Kind: export.Pipeline, Name: name}); (err != nil) != want {
				o.Errorf("the rows of %s wait for: %v", name, err)
			}
		}
		o.enqueueForShard("s2of2", 1)
		o.enqueue("global", export.Content{}, `{}`)
		o.run(s, 5500*time.Millisecond) // ends between two attempts
		o.enqueue("global", export.Content{}, `{}`)
		wantBlocked("p", true)
		wantBlocked("global", false)

		other := o.sender()
		other.Send = func(_ context.Context, b *export.Batch) (export.Position, error) { return b.Position, nil }
		o.run(other, time.Minute)
		o.run(s, time.Minute)
		o.enqueueForShard("s2of2", 1)
		wantBlocked("p", false)
	})
}

// The sleeps are in virtual time.
func TestExportGoesOnWithoutSilentShard(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		o.createParts("2")
		o.enqueueForShard("s2of2", 2)
		var back atomic.Bool
		var received atomic.Int64
		s := o.sender()
		toParent := s.Send
		s.Send = func(ctx context.Context, b *export.Batch) (export.Position, error) {
			switch {
			case b.Shard == "":
				return toParent(ctx, b)
			case back.Load():
				received.Add(int64(len(b.Rows)))
				return b.Position, nil
			}
			<-ctx.Done()
			return export.Position{}, ctx.Err()
		}
		ctx, cancel := context.WithCancel(o.Context())
		defer synctest.Wait()
		defer cancel()
		go s.Run(ctx)
		for i := range int64(40) {
			o.enqueue("p", export.Content{}, `{}`)
			time.Sleep(2 * time.Second)
			o.wantRowCount(o.parent, "totals", i+1)
		}
		back.Store(true)
		time.Sleep(time.Minute)
		if o.wantRowCount(o.eu, reserved.Exports, 0); received.Load() != 2 {
			o.Errorf("the shard has received %d rows, want 2", received.Load())
		}
	})
}

// A region removes an obsolete subscription only once the drop in the parent is stable, that is, all locations have it.
func TestSweepWaitsForAllMembers(t *testing.T) {
	t.Parallel()
	withOutbox(t, func(o *outboxTest) {
		var removed atomic.Int32
		go func() {
			_ = compute.Env{Fabric: o.eu, Clock: env.RealClock()}.SweepRegion(o.Context(), func() ([]compute.SubscriptionID, error) { return make([]compute.SubscriptionID, 1), nil },
				func(context.Context, compute.SubscriptionID) error { removed.Add(1); return nil })
		}()
		time.Sleep(time.Minute)
		if removed.Load() != 0 {
			o.Fatal("the subscription was removed before the drop was stable")
		}
		o.write(o.parent, fabric.NewWrite(fabric.Insert, "totals", "", value.Object()))
		o.parent.SetWatermark(o.parent.Seen().Newest())
		o.parent.SetStable(o.parent.Seen())
		time.Sleep(time.Minute)
		if removed.Load() != 1 {
			o.Fatal("the subscription was not removed exactly once")
		}
	})
}
