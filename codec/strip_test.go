package codec_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// published returns the change that publishes the payloads to a stream.
func published(stream string, payloads ...string) codec.Change {
	batch := codec.AppendMessagesHead(nil, codec.Producer{}, len(payloads))
	for _, p := range payloads {
		batch = codec.AppendMessage(batch, &codec.Message{Payload: []byte(p)})
	}
	return codec.Change{Kind: codec.Messages, Collection: stream, Generation: 1, Data: batch}
}

// mixedBodies generates log entry bodies with documents and messages. The streams s0 to s3 can be stripped one by one;
// stripping replaces a stream's payloads by a short description, without breaking the log's hash chain.
func mixedBodies() *rapid.Generator[[]byte] {
	ops := []crdt.Op{
		{Kind: crdt.OpInsert, Value: value.Object(value.Member{Name: "a", Value: value.Int(1)})},
		{Kind: crdt.OpAssign, Path: value.Path{"a", "b"}, Value: value.String("x")},
		{Kind: crdt.OpDelta, Path: value.Path{"a", "c"}, Number: -300},
		{Kind: crdt.OpUnset, Path: value.Path{"a"}},
		{Kind: crdt.OpAssign, Path: value.Path{"1", "2", "3", "4", "5", "6", "7", "8"}, Value: value.Null()},
		{Kind: crdt.OpCount, Path: value.Path{"a", "d"}, Number: -3, Sides: crdt.Down},
		{Kind: crdt.OpGive, Path: value.Path{"a", "d"}, Number: 7, Sides: crdt.Up, To: 300},
		{Kind: crdt.OpExpire},
	}
	return rapid.Custom(func(t *rapid.T) []byte {
		var changes []codec.Change
		for i := range rapid.IntRange(0, 5).Draw(t, "changes") {
			switch rapid.IntRange(0, 3).Draw(t, "kind") {
			case 0:
				changes = append(changes, codec.Change{Kind: codec.Document, Collection: "docs", Generation: 3, Key: fmt.Sprint(i),
					Ops: rapid.SliceOfN(rapid.SampledFrom(ops), 0, 4).Draw(t, "operations")})
			case 1:
				changes = append(changes, codec.Change{Kind: codec.Mark, Collection: "docs", Generation: 3, Data: []byte("mark")})
			default:
				payloads := rapid.SliceOfN(rapid.StringN(0, 20, 400), 1, 4).Draw(t, "payloads")
				changes = append(changes, published(fmt.Sprint("s", rapid.IntRange(0, 3).Draw(t, "stream")), payloads...))
			}
		}
		return codec.AppendChanges(nil, changes)
	})
}

// drawChainedLog generates a hash-chained log in which some entries are strippable, and its encoded records.
func drawChainedLog(t *rapid.T) (log []codec.Entry, records []codec.LogRecord) {
	at, chain, past := clock.Time(0), uint32(0), codec.Past{}
	for range rapid.IntRange(1, 6).Draw(t, "entries") {
		e := codec.Entry{Prev: at, Body: mixedBodies().Draw(t, "body"), Strippable: rapid.Bool().Draw(t, "strippable")}
		if rapid.Bool().Draw(t, "local") {
			e.Local = codec.AppendChanges(nil, []codec.Change{published("s0", "local")})
		}
		at += clock.TimeOf(rapid.Int64Range(1, 90).Draw(t, "apart"))
		e.Stamp = clock.Stamp{Time: at, Origin: origin}
		hash := codec.BodyHash(e.Body)
		if e.Strippable {
			var err error
			if hash, err = codec.StrippedHash(e.Body); err != nil {
				t.Fatal(err)
			}
		}
		chain = codec.ChainNext(chain, at, hash)
		e.Chain = chain
		log = append(log, e)
		records = append(records, codec.LogRecord{Time: at, Data: codec.AppendLogRecord(nil, &e, past, rapid.Bool().Draw(t, "whole"))})
		past = e.Past()
	}
	return log, records
}

// TestStrippingPayloadsPreservesHashChain strips random streams from random records. The remaining changes and the chain hashes
// stay the same, and any flipped bit is detected.
func TestStrippingPayloadsPreservesHashChain(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		log, records := drawChainedLog(t)
		for i := range records {
			for stream := range 4 {
				if !rapid.Bool().Draw(t, "leaves") {
					continue
				}
				name := fmt.Sprint("s", stream)
				record, stripped, err := codec.StripRecord(records[i].Time, records[i].Data, name, 1)
				if err != nil {
					t.Fatal(err)
				}
				if !stripped && !bytes.Equal(record, records[i].Data) {
					t.Fatal("the record changed although nothing was stripped")
				}
				records[i].Data = record
				if again, twice, err := codec.StripRecord(records[i].Time, record, name, 1); twice || err != nil || !bytes.Equal(again, record) {
					t.Fatalf("stripped twice: %v, %v", twice, err)
				}
			}
		}
		data, err := codec.AppendBatch(nil, origin, 0, records)
		if err != nil {
			t.Fatal(err)
		}
		b, err := codec.DecodeBatch(data, codec.Past{})
		if err != nil || !b.Follows(0) || b.Follows(1) {
			t.Fatalf("the chain does not verify: %v", err)
		}
		for i := range log {
			if b.Entries[i].Chain != log[i].Chain || b.Entries[i].Strippable != log[i].Strippable {
				t.Fatalf("%+v\nbecame\n%+v", log[i], b.Entries[i])
			}
			wantEqualExceptPayloads(t, &log[i], &b.Entries[i])
		}
		at := rapid.IntRange(0, len(data)-1).Draw(t, "byte")
		bad := bytes.Clone(data)
		bad[at] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
		if b, err := codec.DecodeBatch(bad, codec.Past{}); err == nil && b.Origin == origin && b.After == 0 && b.Follows(0) {
			t.Fatalf("byte %d of %x can change undetected", at, data)
		}
	})
}

// wantEqualExceptPayloads compares an entry with its stripped form.
func wantEqualExceptPayloads(t *rapid.T, original, stripped *codec.Entry) {
	before, err := codec.DecodeChanges(original.Body)
	if err != nil {
		t.Fatal(err)
	}
	after, err := codec.DecodeChanges(stripped.Body)
	if err != nil || len(after) != len(before) {
		t.Fatalf("%d changes became %d, %v", len(before), len(after), err)
	}
	for i := range before {
		a, b := before[i], after[i]
		if b.Kind == codec.Stripped && original.Strippable {
			p, err := codec.DecodePayload(b.Data)
			messages, _, _ := codec.CheckMessages(a.Data)
			if err != nil || p.Kind != a.Kind || p.Items != messages || p.Bytes != len(a.Data) {
				t.Fatalf("%d messages of %d bytes are described as %+v, %v", messages, len(a.Data), p, err)
			}
			b.Kind, b.Data = a.Kind, a.Data
		}
		if !sameChange(a, b) {
			t.Fatalf("%+v\nbecame\n%+v", a, b)
		}
	}
}

// Payloads of local streams can always be stripped, because they are not replicated and no chain hash covers them.
func TestLocalPayloadsCanAlwaysBeStripped(t *testing.T) {
	t.Parallel()
	e := codec.Entry{Stamp: clock.Stamp{Time: 9, Origin: origin}, Prev: 5, Body: codec.AppendChanges(nil, []codec.Change{published("s", "for all")}),
		Local: codec.AppendChanges(nil, []codec.Change{published("own", "for here")})}
	data := codec.AppendLogRecord(nil, &e, codec.Past{}, true)
	if _, stripped, err := codec.StripRecord(9, data, "s", 1); stripped || err != nil {
		t.Errorf("a payload was stripped from an entry that is not strippable, %v", err)
	}
	record, stripped, err := codec.StripRecord(9, data, "own", 1)
	if !stripped || err != nil || bytes.Contains(record, []byte("for here")) || !bytes.Contains(record, []byte("for all")) {
		t.Errorf("stripped %v, %v: %q", stripped, err, record)
	}
	if _, stripped, err := codec.StripRecord(9, data, "own", 2); stripped || err != nil {
		t.Errorf("a payload of another generation was stripped, %v", err)
	}
	if _, _, err := codec.StripRecord(9, []byte{0xf0}, "s", 1); !errors.Is(err, codec.ErrNewer) {
		t.Errorf("a record of version 15: %v", err)
	}
}

const earlierBatch = "010300022d7dbfd70080c0e285e3681108017301000b000100077061796c6f6164" +
	"0002240104646f637301016b0101077b2261223a317d08017301000b000100077061796c6f61641ea3a581"

// TestEarlierRecordsVerify reads a batch that an earlier version sent: two transactions that publish to a stream, one of them with a
// document.
func TestEarlierRecordsVerify(t *testing.T) {
	t.Parallel()
	data, err := hex.DecodeString(earlierBatch)
	if err != nil {
		t.Fatal(err)
	}
	b, err := codec.DecodeBatch(data, codec.Past{})
	if err != nil || len(b.Entries) != 2 || !b.Follows(0) || b.Entries[0].Strippable || b.Entries[1].Strippable {
		t.Fatalf("read as %+v, %v", b, err)
	}
	var records []codec.LogRecord
	past := codec.Past{}
	for i := range b.Entries {
		e := &b.Entries[i]
		record := codec.AppendLogRecord(nil, e, past, false)
		if _, stripped, err := codec.StripRecord(e.Stamp.Time, record, "s", 1); stripped || err != nil {
			t.Errorf("a payload was stripped from an old record, %v", err)
		}
		records, past = append(records, codec.LogRecord{Time: e.Stamp.Time, Data: record}), e.Past()
	}
	if again, err := codec.AppendBatch(nil, b.Origin, b.After, records); err != nil || !bytes.Equal(again, data) {
		t.Errorf("%x\nis sent on as\n%x, %v", data, again, err)
	}
}

func TestPayloadRecordsAreChecked(t *testing.T) {
	t.Parallel()
	for name, data := range map[string][]byte{
		"nothing": nil, "cut off": {8, 1, 4, 0, 0}, "more messages than bytes": {8, 5, 4, 0, 0, 0, 0, 0, 0, 0, 0},
		"too long": {8, 1, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0}, "points": {7, 1, 4, 0, 0, 0, 0, 0, 0, 0, 0},
	} {
		if p, err := codec.DecodePayload(data); err == nil {
			t.Errorf("%s was read as %+v", name, p)
		}
	}
}

func FuzzAppendStripped(f *testing.F) {
	f.Add(codec.AppendChanges(nil, []codec.Change{published("s", "a", "b"), published("s", "c"), {Kind: codec.Mark, Collection: "d"}}))
	f.Add([]byte{1, 1, 'c', 1, 1, 'k', 2, 0x11, 1, 'a', 1, '1', 0x91, 1, 1, 'b', 1, '2', 8 | 1<<7, 0, 3, 0, 1, 0})
	f.Add([]byte{9, 1, 's', 1, 0, 11, 8, 1, 4, 0, 0, 0, 0, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, body []byte) {
		stripped, err := codec.AppendStripped(nil, body, "", 0)
		_, unreadable := codec.DecodeChanges(body)
		if err != nil {
			if unreadable == nil {
				t.Fatalf("a body that can be read cannot be stripped: %v", err)
			}
			return
		}
		again, err := codec.AppendStripped(nil, stripped, "", 0)
		if err != nil || !bytes.Equal(again, stripped) {
			t.Fatalf("%x\nstripped twice is\n%x, %v", stripped, again, err)
		}
		if _, err := codec.DecodeChanges(stripped); unreadable == nil && err != nil {
			t.Fatalf("what is left of %x cannot be read: %v", body, err)
		}
		a, _ := codec.StrippedHash(body)
		if b, err := codec.StrippedHash(stripped); a != b || err != nil {
			t.Fatalf("the hash was %x and is %x, %v", a, b, err)
		}
	})
}
