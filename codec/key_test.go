package codec_test

import (
	"encoding/hex"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// Samples of version 1: two concurrent values of a key, one with an increment and an expiry, and a removal by prefix.
const (
	keyBodySample   = "01017200177e565f493239505a634a45514b44536f72516f564c7656010f0501016b000662656174656e81177e565f493239505a634a45514b44536f72516f564c7656010f1f01016b00013503312e358080a2a9eae8018c017e00"
	keyRecordSample = "2224c36ee90000000003e80000000000024b00020000000003e8000000000001000662656174656e0000000003e8000000000002000135010000000003e80000000000020003312e35010000000003e80000000000028080a2a9eae8017b22657870697265734d73223a343030303030303030303030302c226b6579223a226b222c2274797065223a22737472696e67222c2276616c7565223a22362e35227d"
)

func TestRedisKeysKeepTheirFormat(t *testing.T) {
	t.Parallel()
	names := rediskey.Names{Key: "k", Type: rediskey.String}
	var changes []codec.Change
	for _, c := range []rediskey.Change{
		{Names: names, Clear: true, HasValue: true, Value: "beaten"},
		{Names: names, Clear: true, ClearExpiry: true, HasValue: true, Value: "5", Increment: "1.5", ExpiresMs: 4_000_000_000_000},
	} {
		changes = append(changes, codec.Change{Kind: codec.Document, Collection: "r", Key: string(names.ID().AppendKey(nil)), Ops: []crdt.Op{crdt.KeyOp(&c)}})
	}
	body := codec.AppendChanges(nil, append(changes, codec.Change{Kind: codec.KeyRemoval, Collection: "r", Key: "~"}))
	if got := hex.EncodeToString(body); got != keyBodySample {
		t.Errorf("the body is %s", got)
	}
	changes, err := codec.DecodeChanges(body)
	if err != nil {
		t.Fatal(err)
	}
	doc := crdt.New()
	for i, change := range changes[:2] {
		if _, err := doc.Merge(clock.Stamp{Time: clock.TimeOf(1000), Origin: clock.Origin(1 + i)}, nil, change.Ops[0], nil); err != nil {
			t.Fatal(err)
		}
	}
	record := codec.AppendDocument(nil, doc, crdt.Declarations{})
	if doc, err = codec.DecodeDocument(record); err != nil {
		t.Fatal(err)
	}
	if got := hex.EncodeToString(codec.AppendDocument(nil, doc, crdt.Declarations{})); got != keyRecordSample || got != hex.EncodeToString(record) {
		t.Errorf("the record is %s", got)
	}
	if text := string(codec.RecordText(record)); text != `{"expiresMs":4000000000000,"key":"k","type":"string","value":"6.5"}` {
		t.Errorf("it shows %s", text)
	}
}

// Samples of feature.Repairs: two conditional scores with their record, a restart by SET NX, a pop, and a removal by a script.
const (
	keyIntentBodySample   = "01017200017e010f250104017a016d013901017200017e010f250204017a016d02313201017200017e010f250c01016b00017601017200017e010f230804017a016d013901017200017e010f231004017a016d"
	keyIntentRecordSample = "228b9d47630000000003e80000000000022100020000000003e8000000000001030000000003e80000000000020402313200007b226b6579223a227a222c226d656d626572223a226d222c2273636f7265223a392c2274797065223a227a736574227d"
)

func TestIntentsOfRedisCommandsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	member := rediskey.Names{Key: "z", Type: rediskey.SortedSet, Member: "m"}
	written := []rediskey.Change{
		{Names: member, Clear: true, HasValue: true, Value: "9", Condition: rediskey.IfGreater},
		{Names: member, Clear: true, HasValue: true, Value: "12", Condition: rediskey.IfLess},
		{Names: rediskey.Names{Key: "k", Type: rediskey.String}, Clear: true, HasValue: true, Value: "v", Restarts: true, Exclusive: true},
		{Names: member, Clear: true, ClearExpiry: true, Value: "9", Exclusive: true},
		{Names: member, Clear: true, ClearExpiry: true, Decided: true},
	}
	var body []byte
	for _, c := range written {
		body = codec.AppendChange(body, codec.Change{Kind: codec.Document, Collection: "r", Key: "~", Ops: []crdt.Op{crdt.KeyOp(&c)}})
	}
	if got := hex.EncodeToString(body); got != keyIntentBodySample {
		t.Errorf("the body is %s", got)
	}
	changes, err := codec.DecodeChanges(body)
	if err != nil {
		t.Fatal(err)
	}
	for i, change := range changes {
		if got := *change.Ops[0].Key; got != written[i] {
			t.Errorf("%+v is read as %+v", written[i], got)
		}
	}
	doc, record := crdt.New(), []byte(nil)
	for i, change := range changes[:2] {
		if _, err := doc.Merge(clock.Stamp{Time: clock.TimeOf(1000), Origin: clock.Origin(1 + i)}, nil, change.Ops[0], nil); err != nil {
			t.Fatal(err)
		}
		if doc, err = codec.DecodeDocument(codec.AppendDocument(nil, doc, crdt.Declarations{})); err != nil {
			t.Fatal(err)
		}
		record = codec.AppendDocument(nil, doc, crdt.Declarations{})
	}
	if got := hex.EncodeToString(record); got != keyIntentRecordSample || doc.Key().Content().Value != "9" {
		t.Errorf("the record is %s", got)
	}
}

func TestRedisStreamsKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const sample = "01017200017e010f0506016b0673747265616d0176"
	c := rediskey.Change{Names: rediskey.Names{Key: "k", Type: rediskey.Stream, Member: "stream"}, Clear: true, HasValue: true, Value: "v"}
	body := codec.AppendChange(nil, codec.Change{Kind: codec.Document, Collection: "r", Key: "~", Ops: []crdt.Op{crdt.KeyOp(&c)}})
	if changes, err := codec.DecodeChanges(body); err != nil || *changes[0].Ops[0].Key != c || hex.EncodeToString(body) != sample {
		t.Errorf("the body %x is read as %+v, %v", body, changes, err)
	}
	content, _ := c.Replacement()
	if key, text := c.ID().AppendKey(nil), content.AppendJSON(nil); key[rediskey.KeyChars] != 'x' || string(text) != `{"key":"k","member":"stream","type":"stream","value":"v"}` {
		t.Errorf("the document %s is %s", key, text)
	}
}

func TestReplacementOfARedisKeyEqualsItsMerge(t *testing.T) {
	t.Parallel()
	replacements := 0
	for _, names := range []rediskey.Names{{Key: "k\xff", Type: rediskey.String}, {Key: "k", Type: rediskey.Hash, Member: `"`}, {Key: "k", Type: rediskey.Set}} {
		for bits := range 3 << 5 {
			has := func(bit int) bool { return bits>>bit&1 == 1 }
			change := rediskey.Change{Names: names, Clear: has(0), ClearExpiry: has(1), HasValue: has(2), Value: "5", ExpiresMs: []int64{0, 7, rediskey.Never}[bits>>5]}
			if has(3) {
				change.Increment = "1"
			}
			content, ok := change.Replacement()
			if !ok {
				continue
			}
			replacements++
			doc, old := crdt.New(), clock.Stamp{Time: clock.TimeOf(1000), Origin: 2}
			if has(4) {
				doc = crdt.RestoreKey(rediskey.Uniform(rediskey.Content{Names: names, HasValue: true, Value: "old", ExpiresMs: 9}, old), old, false)
			}
			if _, err := doc.Merge(crdt.Pending, nil, crdt.KeyOp(&change), nil); err != nil {
				t.Fatal(err)
			}
			want, offsets := codec.AppendDocumentPending(nil, doc, crdt.Declarations{})
			if got, at := codec.UniformKeyRecord(&content); string(got) != string(want) || len(offsets) != 1 || at != offsets[0] {
				t.Errorf("%+v gives %q with the stamp at %d, want %q and %v", change, got, at, want, offsets)
			}
		}
	}
	if replacements != 12 {
		t.Errorf("%d changes replace their document", replacements)
	}
}

func FuzzDecodeRedisKey(f *testing.F) {
	for _, sample := range []string{keyBodySample, keyRecordSample, keyIntentBodySample, keyIntentRecordSample} {
		data, _ := hex.DecodeString(sample)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if changes, err := codec.DecodeChanges(data); err == nil {
			if _, err := codec.DecodeChanges(codec.AppendChanges(nil, changes)); err != nil {
				t.Fatal(err)
			}
		}
		if doc, err := codec.DecodeDocument(data); err == nil && codec.RecordOfKey(data) {
			if _, err := codec.DecodeDocument(codec.AppendDocument(nil, doc, crdt.Declarations{})); err != nil {
				t.Fatal(err)
			}
		}
	})
}
