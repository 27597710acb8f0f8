package fabric

import (
	"context"
	"strconv"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// A shared commit holds independent writes of a bulk request (bulk.go). If its location is evicted before the commit is
// replicated, Recommit replays it, and must not refuse all writes because of one. The log record therefore carries a marker in
// its unreplicated part (Prepared.Local): a change of the document _owners/shared.
const sharedKey = "shared"

func markShared(p *Prepared) {
	p.Local = codec.AppendChange(p.Local, codec.Change{Kind: codec.Document, Collection: OwnersCollection, Key: sharedKey,
		Ops: []crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{sharedKey}, Value: value.Bool(true)}}})
}

func isSharedMarker(ch *codec.Change) bool {
	return ch.Kind == codec.Document && ch.Collection == OwnersCollection && ch.Key == sharedKey && len(ch.Ops) == 1
}

// recommitEachDocument commits the documents of a shared commit again, one transaction each. It returns RecommitRefused if one of them was refused.
func (r *Recommit) recommitEachDocument(ctx context.Context, old *unsentTransaction) (RecommitOutcome, error) {
	records := map[string][][]byte{} // the client's idempotency records by the keys that they list
	for _, record := range old.clientRecords {
		reader := codec.NewReader("idempotency record", record)
		receipt, _ := readResults(&reader, clock.Stamp{})
		for _, result := range receipt.Results {
			records[result.Key] = append(records[result.Key], record)
		}
	}
	worst := RecommitSkipped
	for i, d := range old.docs {
		single := &unsentTransaction{stamp: old.stamp, idempotencyKey: old.idempotencyKey + "#" + strconv.Itoa(i), seen: old.seen, docs: []*unsentDocument{d}, clientRecords: records[d.key]}
		outcome, err := r.recommitTransaction(ctx, single)
		if err != nil {
			return RecommitSkipped, err
		}
		worst = max(worst, outcome)
	}
	return worst, nil
}
