package fabric

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/overlay"
)

// Savepoint is a state to which a transaction can roll back. Reads after it stay in the read set. A transaction has one savepoint at a time.
type Savepoint struct {
	tx        *Tx
	changes   overlay.Version
	documents map[*writing]savedDocument // the earlier state of the documents written since the savepoint
	added     map[uint32]int64           // Tx.added: the change in the number of documents, by collection
	streams   txStreams                  // the buffered writes to streams
	points    int                        // len(Tx.points): the number of buffered writes to time series
	kept      int                        // Tx.kept: the bytes of content that the transaction holds
}

type savedDocument struct {
	content writing // the pending write: what the document was and what it becomes
	written *inTx   // the transaction's own view of the document; nil if the transaction had not written it
}

// Savepoint records the state of a transaction. The caller ends it with Release.
func (t *Tx) Savepoint() *Savepoint {
	t.savepoint = &Savepoint{tx: t, changes: t.reader.Version(), added: maps.Clone(t.added), streams: t.streams, points: len(t.points), kept: t.kept}
	t.savepoint.streams.published = slices.Clone(t.streams.published)
	return t.savepoint
}

// save records the state of a document before its first change. It does nothing without a savepoint.
func (s *Savepoint) save(d *writing) {
	if s == nil {
		return
	}
	if s.documents == nil {
		s.documents = map[*writing]savedDocument{}
	}
	if _, saved := s.documents[d]; !saved {
		s.documents[d] = savedDocument{*d, s.tx.written[d]}
	}
}

// Rollback undoes the writes and messages since the savepoint.
func (s *Savepoint) Rollback() {
	t := s.tx
	t.reader.Restore(s.changes)
	for d, saved := range s.documents {
		if *d, t.written[d] = saved.content, saved.written; saved.written == nil {
			delete(t.written, d)
		}
	}
	t.added, t.streams, t.points, t.kept = s.added, s.streams, t.points[:s.points], s.kept
}

// Release ends the savepoint.
func (s *Savepoint) Release() { s.tx.savepoint = nil }
