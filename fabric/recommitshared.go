package fabric

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// A location that is cut off keeps accepting writes, and the others may meanwhile remove it from the fabric. It then joins again with a
// fresh copy of the data, and Recommit commits its unreplicated transactions again, as in a rebase. A transaction that now conflicts is
// refused as a whole.
//
// That would be wrong for a shared commit, which batches independent writes of a bulk request (bulk.go). Its log record therefore carries
// a marker in the part that is never replicated (Prepared.Local). The marker is encoded as a change of the document sharedKey in the
// system collection _owners.
const sharedKey = "shared"

func markShared(p *Prepared) { addSalvageMarker(p, sharedKey, value.Bool(true)) }

const itemKey = "item"

// markItem adds a marker with the ItemKey of a write, or of the first write of a shared commit. It does nothing for any other key. The
// hashes in the idempotency records do not suffice, because a repeat of the request may group the items differently.
func markItem(p *Prepared, key string) {
	if _, _, ok := parseItemKey(key); ok {
		addSalvageMarker(p, itemKey, value.String(key))
	}
}

func addSalvageMarker(p *Prepared, key string, v value.Value) {
	p.Local = codec.AppendChange(p.Local, codec.Change{Kind: codec.Document, Collection: OwnersCollection, Key: key,
		Ops: []crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{key}, Value: v}}})
}

func isSalvageMarker(ch *codec.Change, key string) bool {
	return ch.Kind == codec.Document && ch.Collection == OwnersCollection && ch.Key == key && len(ch.Ops) == 1
}

// recommitEachDocument commits the documents of a shared commit again, one transaction each. It returns RecommitRefused if one of them was
// refused.
func (r *Recommit) recommitEachDocument(ctx context.Context, old *unsentTransaction) (RecommitOutcome, error) {
	records := map[string][][]byte{} // the client's idempotency records by the document keys that they list
	for _, record := range old.clientRecords {
		reader := codec.NewReader("idempotency record", record)
		receipt, _ := readResults(&reader, clock.Stamp{})
		for _, result := range receipt.Results {
			records[result.Key] = append(records[result.Key], record)
		}
	}
	items := itemRecords(old)
	if err := r.reportMissedWrites(ctx, old); err != nil {
		return RecommitSkipped, err
	}
	worst, err := r.recommitStreams(ctx, old)
	if err != nil {
		return RecommitSkipped, err
	}
	done := map[string]clock.Stamp{}
	for i, d := range old.docs {
		part := strconv.Itoa(i)
		if d.keyChange() != nil { // a removal by prefix lists fewer documents in each attempt
			part = d.key
		}
		single := &unsentTransaction{stamp: old.stamp, idempotencyKey: old.idempotencyKey + "#" + part, seen: old.seen, unstableMs: old.unstableMs,
			docs: []*unsentDocument{d}, events: old.events, clientRecords: records[d.key]}
		if item, found := items[d.key]; found { // its record is committed with it, so a repeat of the request can come at any time
			single.item, single.carried, single.clientRecords = item.key, [][]byte{item.record}, [][]byte{item.record}
		}
		outcome, err := r.recommitTransaction(ctx, single)
		if err != nil {
			return RecommitSkipped, err
		}
		if worst = max(worst, outcome); outcome == RecommitDone {
			done[d.key] = cmp.Or(r.recommitted[d.documentID], old.stamp)
		}
	}
	if len(items) > 0 {
		return worst, nil
	}
	// The entry has no marker from markItem, as those of 0.4.0. Its records come last, because a stored one makes the documents that it lists count as repeated.
	for i, record := range old.clientRecords {
		if kept := keepResults(record, done, r.Fabric.pipeline.wall()); kept != nil {
			keys := &unsentTransaction{stamp: old.stamp, idempotencyKey: old.idempotencyKey + " record " + strconv.Itoa(i), clientRecords: [][]byte{kept}, carried: [][]byte{kept}}
			if _, err := r.commitOrRefuse(ctx, keys, ""); err != nil {
				return RecommitSkipped, err
			}
		}
	}
	return worst, nil
}

// itemRecord is the single record that an item of a bulk request would have if it had been committed alone.
type itemRecord struct {
	key    string // its ItemKey
	record []byte
}

// itemRecords splits the chunk record of a shared commit, by document key.
func itemRecords(old *unsentTransaction) map[string]itemRecord {
	request, first, marked := parseItemKey(old.item)
	if !marked || len(old.clientRecords) != 1 {
		return nil
	}
	reader := codec.NewReader("idempotency record", old.clientRecords[0])
	receipt, until := readResults(&reader, clock.Stamp{})
	items := make(map[string]itemRecord, len(receipt.Results))
	for _, r := range receipt.Results {
		if len(r.OldRev) < chunkResultPrefixBytes {
			return nil
		}
		prefix := []byte(r.OldRev[:chunkResultPrefixBytes])
		key := ItemKey(request, first-first%ChunkItems+int(binary.BigEndian.Uint16(prefix)))
		_, contentHash, _ := ParseRev(r.Rev)
		record := codec.AppendUvarint(codec.AppendUvarint(idempotencyHash(key), uint64(until)), 1)
		record = append(record, r.flags())
		record = codec.AppendBytes(codec.AppendBytes(record, r.Key), r.OldRev[chunkResultPrefixBytes:])
		record = codec.AppendUint64(codec.AppendUint32(record, contentHash), binary.BigEndian.Uint64(prefix[2:]))
		items[r.Key] = itemRecord{key, record}
	}
	return items
}

// clientHasRepeated reports whether a repeat of a request has stored one of its idempotency records, or has committed the item of a bulk
// request in a chunk. It makes p conflict with a repeat that is committed before it.
func clientHasRepeated(c *Core, p *Prepared, records [][]byte, item string) (bool, error) {
	for _, record := range records {
		key := c.keys.Idempotency(record[:16])
		p.Reads = append(p.Reads, guard(key))
		if data, err := c.get(p, key); data != nil || err != nil {
			return err == nil, err
		}
	}
	if item == "" {
		return false, nil
	}
	outcome, err := findInChunk(c, p, item, make([]Write, 1))
	return outcome.Decided, err
}

// keepResults returns an idempotency record with only the results for the given document keys, whose revisions get the given stamps.
// It returns nil if none remains, or the record has expired. A repeat evaluates the other writes again.
func keepResults(record []byte, stamps map[string]clock.Stamp, nowMs int64) []byte {
	reader := codec.NewReader("idempotency record", record)
	receipt, until := readResults(&reader, clock.Stamp{})
	results := slices.DeleteFunc(receipt.Results, func(r Result) bool { return stamps[r.Key].IsZero() })
	if reader.Err() != nil || len(results) == 0 || until <= nowMs {
		return nil
	}
	out := codec.AppendUvarint(codec.AppendUvarint(slices.Clone(record[:16]), uint64(until)), uint64(len(results)))
	for _, r := range results {
		_, hash, _ := ParseRev(r.Rev)
		// resultUnchanged makes room for a whole revision, whose stamp is not that of the record's commit.
		out = append(out, resultUnchanged|r.flags())
		for _, text := range []string{r.Key, r.OldRev, FormatRev(stamps[r.Key], hash)} {
			out = codec.AppendBytes(out, text)
		}
	}
	return append(out, record[len(record)-reader.Len():]...) // the hash of the request
}
