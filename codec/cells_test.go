package codec_test

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
)

// Samples of released formats: the data of a Cells change, which updates key-value pairs of a state table, and its stripped log record in version 3.
const (
	sampleCells          = "0174070201610262017a0000026b3102760101320101013300"
	sampleStrippedRecord = "3100000000001d08017300000700010003726f77090000000b0a00199cf879f9f8093a84000000000000000000"
)

func describeCells(c *codec.CellsChange) string {
	text := fmt.Sprintf("%s %d", c.Table, c.Bytes)
	for _, r := range c.Ranges {
		text += fmt.Sprintf(" [%s,%s,%t)", r.From, r.To, r.To == nil)
	}
	c.Each([]byte("/"), func(key, value []byte) { text += fmt.Sprintf(" %s=%s,%t", key, value, value == nil) })
	return text
}

func encodeCells(c *codec.CellsChange) []byte {
	data := codec.AppendCellsHead(nil, c.CellsHead)
	var previous []byte
	c.Each(nil, func(key, value []byte) {
		data, previous = codec.AppendCell(data, previous, key, value), bytes.Clone(key)
	})
	return data
}

func TestCellsSample(t *testing.T) {
	t.Parallel()
	data, _ := hex.DecodeString(sampleCells)
	c, err := codec.DecodeCells(data)
	if got := describeCells(&c); err != nil || got != "t 7 [a,b,false) [z,,true) /k1=v,false /k2=,false /k3=,true" || !bytes.Equal(encodeCells(&c), data) {
		t.Errorf("%s, %v", got, err)
	}
}

// A log is a hash chain. Stripping replaces an entry's state table writes, or its messages, with their size and hash. The hash
// of the entry must stay the same, so that the chain still verifies.
func TestStrippedCellsKeepTheChainHash(t *testing.T) {
	t.Parallel()
	data, _ := hex.DecodeString(sampleCells)
	messages := codec.AppendMessage(codec.AppendMessagesHead(nil, codec.Producer{}, 1), &codec.Message{Payload: []byte("row")})
	e := codec.Entry{Stamp: clock.Stamp{Time: 9, Origin: 1}, Strippable: true,
		Body: codec.AppendChanges(nil, []codec.Change{{Kind: codec.Messages, Collection: "s", Data: messages}, {Kind: codec.Cells, Data: data}})}
	whole := codec.AppendLogRecord(nil, &e, codec.Past{}, true)
	record, err := codec.StripCells(9, whole)
	if err != nil || hex.EncodeToString(record) != sampleStrippedRecord || !bytes.Contains(record, messages) || codec.RecordLacksCells(whole) {
		t.Fatalf("record %x, %v", record, err)
	}
	record, _, err = codec.StripRecord(9, record, "s", 0)
	if err != nil || !codec.RecordLacksCells(record) || !codec.RecordIsWhole(record) {
		t.Fatalf("without messages: %x, %v", record, err)
	}
	after, err := codec.DecodeLogRecord(1, 9, record, codec.Past{})
	want, _ := codec.StrippedHash(e.Body)
	if got, _ := codec.StrippedHash(after.Body); err != nil || !after.Strippable || got != want {
		t.Errorf("hash %x, want %x, %v", got, want, err)
	}
}

func FuzzCells(f *testing.F) {
	sample, _ := hex.DecodeString(sampleCells)
	for i := range sample {
		f.Add(sample[:i+1])
	}
	long := bytes.Repeat([]byte("k"), 300) // more than two keys can share
	f.Add(codec.AppendCell(codec.AppendCell(sample, nil, long, nil), nil, long, long))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := codec.DecodeCells(data)
		if err != nil {
			return
		}
		if again, err := codec.DecodeCells(encodeCells(&c)); err != nil || describeCells(&again) != describeCells(&c) {
			t.Errorf("%s became %s, %v", describeCells(&c), describeCells(&again), err)
		}
	})
}
