package searchindex

import (
	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/vectors"
	"github.com/selvedge-db/selvedge/store/kv"
)

const maxBacklog = 50_000

// Task says what a round is for.
type Task struct {
	MinPending int    // fewer pending entries are left for later
	Through    uint64 // unless 0, the entries above this serial may stay pending
	Purge      bool   // when none is pending, remove every trace of deleted documents
	ScanLimit  int    // unless 0, the documents that a worker of a build reads in one round
	Workers    int    // above 1, the goroutines that build an inverted index
}

// Round is a bounded piece of upkeep, computed from a snapshot. It is valid until another round or a truncation changes the index.
type Round struct {
	Puts, Deletes []sequencer.Put
	Merged        int   // entries
	Backlog       int   // the entries that stay pending, counted up to maxBacklog
	Documents     int64 // that the build has read
	Built         bool  // the index is complete with this round
	More          bool  // another round may have work
}

// IsBehind reports whether commits should be slowed down. Large documents make small rounds, so fewer of them may be pending.
func (r *Round) IsBehind() bool { return r.Merged > 0 && r.Backlog >= min(maxBacklog, 2*r.Merged) }

// Set implements the writers of inverted and vectors.
func (r *Round) Set(key, value []byte) {
	r.Puts = append(r.Puts, sequencer.Put{Key: key, Value: value})
}

// Delete implements the writers of inverted and vectors.
func (r *Round) Delete(key []byte) { r.Deletes = append(r.Deletes, sequencer.Put{Key: key}) }

// planner computes one round.
type planner struct {
	Index
	reader kv.Reader
	task   Task
	round  *Round
	state  state
	store  inverted.Store
	set    inverted.Set // empty for a vector index
}

// Plan computes the next round. It has no writes if there is nothing to do.
func (x Index) Plan(r kv.Reader, task Task) (round *Round, err error) {
	p := planner{Index: x, reader: r, task: task, round: &Round{}, store: x.segments(r, nil)}
	if p.state, err = x.readState(r); err != nil {
		return nil, err
	}
	stored, err := inverted.Open(p.store, p.state.manifest)
	if err != nil {
		return nil, err
	}
	if p.set, p.round.More, err = stored.Merge(p.store, inverted.Tiered); err != nil {
		return nil, err
	}
	if !x.Ready && !p.state.scanned {
		err = p.scan()
	} else if err = p.mergePending(); err == nil && task.Purge && !p.round.More {
		err = p.purge()
	}
	if err != nil {
		return nil, err
	}
	p.round.Documents, p.round.Built = p.state.documents, !x.Ready && p.state.scanned && p.state.merged >= p.state.overlap
	if p.round.More {
		p.state.manifest = p.set.Save(p.store, stored, p.round)
		p.round.Set(x.space(stateSpace), p.state.encode())
	}
	return p.round, nil
}

func (p *planner) mergePending() (err error) {
	least := 1
	if p.Ready {
		least = max(1, p.task.MinPending)
	}
	p.round.Backlog, err = p.countEntries(p.reader, p.state.merged, least)
	if err != nil || p.round.Backlog < least || p.Ready && p.task.Through != 0 && p.state.merged >= p.task.Through {
		return err
	}
	b, err := p.readBatch(p.reader, pendingSpace, p.state.merged)
	if err != nil {
		return err
	}
	p.state.merged, p.round.Merged, p.round.More = b.last(), len(b.serials), true
	p.round.Deletes = make([]sequencer.Put, 0, len(b.serials))
	for _, serial := range b.serials {
		p.round.Delete(p.entryKey(pendingSpace, serial))
	}
	if p.round.Backlog, err = p.countEntries(p.reader, b.last(), maxBacklog); err != nil {
		return err
	}
	if p.Inverted != nil {
		p.set, err = b.applyTexts(p.set, p.store)
		return err
	}
	changes := make([]vectors.Change, len(b.documents))
	for i, d := range b.documents {
		changes[i] = vectors.Change{Key: d.key, Vector: d.vector, Fresh: d.isNew}
	}
	return p.clusters().Merge(p.reader, changes, p.round)
}

func (p *planner) purge() (err error) {
	if p.Inverted != nil {
		p.set, p.round.More, err = p.set.Merge(p.store, inverted.Expunge)
	} else {
		p.round.More, err = p.clusters().Purge(p.reader, p.round)
	}
	return err
}
