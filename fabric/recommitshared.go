package fabric

import (
	"context"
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

func markShared(p *Prepared) {
	p.Local = codec.AppendChange(p.Local, codec.Change{Kind: codec.Document, Collection: OwnersCollection, Key: sharedKey,
		Ops: []crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{sharedKey}, Value: value.Bool(true)}}})
}

func isSharedMarker(ch *codec.Change) bool {
	return ch.Kind == codec.Document && ch.Collection == OwnersCollection && ch.Key == sharedKey && len(ch.Ops) == 1
}

// recommitEachDocument commits the documents of a shared commit again, one transaction each. It returns RecommitRefused if one of them was
// refused.
func (r *Recommit) recommitEachDocument(ctx context.Context, old *unsentTransaction) (RecommitOutcome, error) {
	records := map[string][][]byte{} // the client's idempotency records by the document keys that they list
	carried := map[string][][]byte{} // by their last key only, because a stored record makes the documents that it lists count as repeated
	for _, record := range old.clientRecords {
		reader := codec.NewReader("idempotency record", record)
		receipt, _ := readResults(&reader, clock.Stamp{})
		for _, result := range receipt.Results {
			records[result.Key] = append(records[result.Key], record)
		}
		if n := len(receipt.Results); n > 0 {
			last := receipt.Results[n-1].Key
			carried[last] = append(carried[last], record)
		}
	}
	worst := RecommitSkipped
	for i, d := range old.docs {
		single := &unsentTransaction{stamp: old.stamp, idempotencyKey: old.idempotencyKey + "#" + strconv.Itoa(i), seen: old.seen, docs: []*unsentDocument{d}, clientRecords: records[d.key],
			carried: carried[d.key]}
		outcome, err := r.recommitTransaction(ctx, single)
		if err != nil {
			return RecommitSkipped, err
		}
		worst = max(worst, outcome)
	}
	return worst, nil
}
