// Package export is a transactional outbox for data that leaves a geographic region. Suppose that orders may be stored only in the
// EU, but a job computes totals from them for all locations. The orders are in a region: a child fabric that only some locations
// store. The totals go to a global collection or stream: one in the parent fabric, which all its locations store.
//
// No transaction spans both fabrics, so the job commits its output rows to an outbox in the region. A Sender commits a batch of
// them to the parent, together with a cursor document that lists them. It removes them from the outbox before it sends the next batch.
//
// A shard sends rows to another shard in the same way. That shard then has a cursor of its own.
//
// # Guarantees
//
//   - Each row takes effect once, because each batch updates the cursor with a linearizable compare-and-swap.
//   - Losing one location for good loses and repeats no row. Where a region has a second location, rows are replicated there
//     before they are sent, and so is the parent's commit before they leave the outbox. A sole member that is cut off goes
//     on sending, but keeps the rows (up to maxUncopiedRows) until a second location of the parent has them.
//   - The rows of one job (Owner) arrive in causal order.
//   - The region's policy on what may leave it applies at the time of sending. A row that it forbids waits with the later rows
//     of its job, and never expires.
//   - A row that the target collection refuses becomes a dead letter in the region. So does a waiting row whose job is dropped.
//
// # Stored documents
//
//	region: _system.exports/KIND:NAME:TIME:RANDOM:NUMBER  Row
//	parent: _system.exportcursors/ID OF THE REGION        Cursor
//
// NAME ends in @SHARD if the row is for a shard.
package export

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// formatVersion is the version of the stored rows and cursors.
const formatVersion = 1

// RegionProperty is the property of an exported message that names its region.
const RegionProperty = "selvedge-region"

// Owner is the job that has produced a row: a user-defined function, or a pipeline (a streaming SQL program).
type Owner struct {
	Kind, Name string

	shard string // the destination of the rows; empty for the parent
}

// The kinds of owners. Each is also the JSON field of a dead letter that holds the owner's name.
const (
	Function = "function"
	Pipeline = "pipeline"
)

func (o Owner) prefix() string {
	if o.shard != "" {
		return o.Kind + ":" + o.Name + "@" + o.shard + ":"
	}
	return o.Kind + ":" + o.Name + ":"
}

func ownerOf(key string) (o Owner) {
	o.Kind, key, _ = strings.Cut(key, ":")
	key, _, _ = strings.Cut(key, ":")
	o.Name, o.shard, _ = strings.Cut(key, "@")
	return o
}

// PipelineOf returns the pipeline that has queued the row with a key, or "" if a function has.
func PipelineOf(key string) string { return nameOf(Pipeline, key) }

// FunctionOf returns the function that has queued the row with a key, or "" if a pipeline has.
func FunctionOf(key string) string { return nameOf(Function, key) }

func nameOf(kind, key string) string {
	if o := ownerOf(key); o.Kind == kind {
		return o.Name
	}
	return ""
}

// Content describes how much rows reveal, which decides whether they may leave the region. The zero value stands for arbitrary data.
type Content struct {
	AggregatesOnly bool     `json:"totals,omitempty"` // the rows hold only counts, sums and averages
	GroupBy        []string `json:"groups,omitempty"` // the grouping fields, each as "collection.field"
	Plain          bool     `json:"plain,omitempty"`  // the rows mean the same whichever shard sends them, so their keys get no prefix
}

// Check returns an error if the region's policy, r.Outside, forbids exporting such rows to target. Forward allows all rows,
// Aggregates allows aggregates that are grouped only by fields in r.Public, and Refuse allows none.
func (c Content) Check(r region.Region, target string) error {
	var advice string
	firstPrivate := slices.IndexFunc(c.GroupBy, func(field string) bool { return !slices.Contains(r.Public, field) })
	switch {
	case r.Releases(region.RowData):
		return nil
	case !c.AggregatesOnly:
		advice = "set the policy forward; under aggregates only a pipeline's count, sum and avg leave, from tumbling or hopping windows of time that are grouped by public fields"
	case !r.Releases(region.AggregateData):
		advice = "set the policy aggregates"
	case firstPrivate >= 0:
		advice = fmt.Sprintf("declare the field %s public: `selvedge region update %s --public %s`", c.GroupBy[firstPrivate], r.Name,
			strings.Join(append(slices.Clip(r.Public), c.GroupBy[firstPrivate]), ","))
	default:
		return nil
	}
	return errcode.Fail(errcode.WrongScope, "region %s has the policy %s, and %s is global: give that a placement, or %s", r.Name, r.Outside, errcode.Quote(target), advice).
		WithHelp("`selvedge region update` changes the policy and the public fields.")
}

// Row is a document or a message for the parent.
type Row struct {
	Version int `json:"version"`
	Content
	Target       string `json:"target"`             // a collection or stream of the parent
	ToCollection bool   `json:"table,omitempty"`    // the target is a collection, not a stream
	Value        string `json:"value"`              // JSON
	Depth        int    `json:"depth,omitempty"`    // length of the chain of jobs that led to the row; limited, so that loops end
	Subject      string `json:"subject,omitempty"`  // the person whom the row is about; erasing that person also removes the row
	Subjects     string `json:"subjects,omitempty"` // like consumer.SubjectsProperty
	Change       Change `json:"change,omitempty"`   // only in a row for a shard
	// Before is null in JSON if the document must not exist, or an object of the values that it must still have. Empty for no condition.
	Before string `json:"before,omitempty"`

	// Only a message has these.
	Key        string `json:"key,omitempty"`
	Properties string `json:"properties,omitempty"` // JSON
	EventTime  int64  `json:"eventTime,omitempty"`
	Due        int64  `json:"due,omitempty"` // the delivery time of a delayed message

	misplaced bool // the target was created again, without the shard for which the row is queued
}

// Change is what a row does to the document with its _key. The zero value inserts or replaces it.
type Change string

// The other changes.
const (
	Patch  Change = "patch" // sets the row's fields
	Remove Change = "remove"
)

// Apply returns a document after the change. Null stands for a missing one.
func (c Change) Apply(doc, row value.Value) value.Value {
	switch {
	case c == "":
		return row
	case c == Remove || doc.IsNull():
		return value.Null()
	}
	for _, m := range row.Members() {
		doc = doc.With(m.Name, m.Value)
	}
	return doc
}

// HasRowsForShards reports whether the outbox of the shard f has rows of an owner that other shards may not have committed yet.
func HasRowsForShards(f *fabric.Fabric, owner Owner) (found bool, err error) {
	v := f.View()
	defer closeView(v)
	prefix := owner.Kind + ":" + owner.Name + "@"
	err = v.Each(reserved.Exports, prefix, false, func(d fabric.Document) bool {
		found = strings.HasPrefix(d.Key, prefix)
		return false
	})
	return found, err
}

// Queue numbers the rows that one transaction adds to the outbox.
type Queue struct {
	owner    Owner
	prefix   string // follows that of the owner
	maxBytes int
	count    int
}

// NewQueue returns a queue for the region f. Its keys include the newest commit timestamp that this location has applied, so they
// sort after the owner's rows from all applied commits. random keeps the keys of concurrent transactions apart.
func NewQueue(f *fabric.Fabric, owner Owner, random uint64) *Queue {
	v := f.View()
	defer closeView(v)
	prefix := fmt.Sprintf("%016x:%016x:", uint64(v.Vector().Newest()), random)
	return &Queue{owner: owner, prefix: prefix, maxBytes: f.Limits().DocumentBytes - deadLetterMargin}
}

// deadLetterMargin leaves room for the JSON fields that are added if the row becomes a dead letter.
const deadLetterMargin = 2 << 10

// Add returns the write that stores a row for the parent.
func (q *Queue) Add(r Row) (fabric.Write, error) { return q.AddFor("", r) }

// AddFor is Add for a row that belongs in a shard, or in the parent if shard is empty.
func (q *Queue) AddFor(shard string, r Row) (fabric.Write, error) {
	owner := q.owner
	owner.shard, r.Version = shard, formatVersion
	doc, size, err := encodeDocument(r)
	if size > q.maxBytes {
		err = errcode.Fail(errcode.DocumentTooLarge, "the row for %s takes %d bytes in the outbox, at most %d are allowed", errcode.Quote(r.Target), size, q.maxBytes).
			WithTitle("row too large").WithHelp("Send fewer or smaller fields out of the region.")
	}
	q.count++
	return fabric.NewWrite(fabric.Insert, reserved.Exports, fmt.Sprintf("%s%s%08x", owner.prefix(), q.prefix, q.count), doc), err
}

func encodeDocument(content any) (doc value.Value, size int, err error) {
	text, err := json.Marshal(content)
	if err == nil {
		doc, err = value.Parse(text, value.Limits{Bytes: len(text)})
	}
	return doc, len(text), err
}

// decode reads a stored row or cursor.
func decode(d *fabric.Document, into any) error {
	stored, _ := value.Lazy(d.Text).Get("version")
	if n, _ := stored.Int64(); n != formatVersion {
		return errcode.Fail(errcode.UpgradeNeeded, "%s has version %d, and this location reads version %d: upgrade it", d.Collection, n, formatVersion)
	}
	return json.Unmarshal(d.Text, into)
}

// closeView only frees memory, so its error does not matter.
func closeView(v *fabric.View) { _ = v.Close() }
