// Package batched divides a query that writes into transactions over consecutive keys of the collection that it loops over, its source.
//
// Guarantees: a batch commits together with the checkpoint of its scope (the fabric, a region or a shard). As for a migration, that is
// a strong document, so each source document is handled once, whichever locations resume the query. Without other writers, a query
// that Analyze accepts leaves what it would leave as one transaction.
//
// Not guaranteed: isolation between batches. A document that is inserted meanwhile may be missed.
package batched

import (
	"cmp"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
)

const jobPrefix = "batched:job:"

// Job is what the first request of a query decides for all later ones. It never expires, because a late repeat would run the query again.
type Job struct {
	ID       string   `json:"id"`
	Owner    string   `json:"owner"`              // the hash of the caller
	Digest   string   `json:"digest"`             // the hash of the id, the caller, the text and the parameters
	Source   string   `json:"source"`             // the name of the collection
	SourceID string   `json:"sourceId"`           // tells it from a later one of that name
	Scopes   []string `json:"scopes"`             // regions or shards; "" is the scope that stores the job
	Location string   `json:"location,omitempty"` // set if the query uses a local collection
	NowMs    int64    `json:"now"`                // the result of DATE_NOW

	// A data subject that moved between two of the scopes would be missed, or handled twice.
	BlocksMoves bool `json:"blocksMoves,omitempty"`
	AwaitsMoves bool `json:"awaitsMoves,omitempty"` // earlier moves may still be under way

	Cancelled bool `json:"cancelled,omitempty"`
}

// The states of a query, and of its part in one scope.
const (
	Running   = "running"
	Done      = "done"
	Cancelled = "cancelled"
)

// Progress counts the committed work of all requests.
type Progress struct {
	State   string `json:"state"`
	Scanned int64  `json:"scanned"` // source documents
	Total   int64  `json:"total"`   // an estimate of Scanned at the end; 0 if unknown
	Written int64  `json:"written"`
	Ignored int64  `json:"ignored"`
}

// Add adds the progress of another scope. The sum of no scopes is Done.
func (p *Progress) Add(scope Progress) {
	p.Scanned, p.Total, p.Written, p.Ignored = p.Scanned+scope.Scanned, p.Total+scope.Total, p.Written+scope.Written, p.Ignored+scope.Ignored
	if p.State == Done || scope.State == Running {
		p.State = scope.State
	}
}

// Checkpoint is the state of a query in one scope. An erasure rewrites it too; see fabric/erasurecheckpoints.go.
type Checkpoint struct {
	Progress
	SourceID string `json:"sourceId,omitempty"` // in this scope
	Next     string `json:"next,omitempty"`     // the key at which the next batch begins
	// Last is the highest key at the time of the first batch. Without that bound, a steady writer could keep the query from ending.
	Last string `json:"last,omitempty"`
	Fits int    `json:"fits,omitempty"` // if a batch has been too large: a number of documents that was not
}

// End sets the final state, and forgets the keys, which may name persons.
func (c *Checkpoint) End(state string) {
	if c.State, c.Next, c.Last = state, "", ""; state == Done {
		c.Total = c.Scanned
	}
}

// LoadJob returns the zero Job for an unknown id.
func LoadJob(tx *fabric.Tx, id string) (j Job, err error) {
	err = applylock.LoadStrong(tx, jobPrefix+id, &j)
	return j, err
}

// Save stores the job.
func (j *Job) Save(tx *fabric.Tx) error { return applylock.SaveStrong(tx, jobPrefix+j.ID, j) }

// LoadCheckpoint returns the job's checkpoint in the scope of tx.
func (j *Job) LoadCheckpoint(tx *fabric.Tx) (c Checkpoint, err error) {
	err = applylock.LoadStrong(tx, fabric.BatchCheckpointPrefix+j.Digest, &c)
	c.State = cmp.Or(c.State, Running)
	return c, err
}

// SaveCheckpoint adds a checkpoint to the transaction that has loaded the previous one.
func (j *Job) SaveCheckpoint(tx *fabric.Tx, c *Checkpoint) error {
	return applylock.SaveStrong(tx, fabric.BatchCheckpointPrefix+j.Digest, c)
}

// RefuseMoves fails while a query is under way in several regions.
func RefuseMoves(f *fabric.Fabric) error {
	return applylock.EachStrong(f, jobPrefix, func(j *Job) error {
		if !j.BlocksMoves {
			return nil
		}
		return errcode.Fail(errcode.ApplicationLocked, "%q has not finished in all regions", j.ID).WithTitle("a batched query is under way").
			WithHelp("Finish or cancel that query, and then move the data subject.")
	})
}
