// Package export carries rows from a region to the global collections and streams of its parent. A region is a child fabric for data
// that only some locations, its members, may store.
//
// The transaction that produces a row stores it in the region's outbox. A Sender writes a batch of rows to the parent, together with a
// cursor that lists them. It removes them from the outbox before it sends the next batch.
//
// # Guarantees
//
//   - Each row takes effect once. The cursor is a strong (linearizable) document, and each batch names the revision that it replaces.
//   - Each of the two commits is at a second location before the other depends on it, so evicting one location loses and repeats nothing.
//   - The rows of one owner (a function or pipeline) arrive in causal order.
//   - The region's export policy at the time of sending decides. A row that it forbids waits with the later rows of its owner, and never expires.
//   - A row that its collection refuses becomes a fault (a dead letter) in the region. So does a waiting row whose owner is dropped.
//
// # Shapes
//
//	region: _system.exports/KIND:NAME:TIME:RANDOM:NUMBER  Row
//	parent: _system.exportcursors/ID OF THE REGION        Cursor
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

// Owner is the function or pipeline that has produced a row.
type Owner struct{ Kind, Name string }

// The kinds of owners. Each is also the JSON field of a fault that holds the owner's name.
const (
	Function = "function"
	Pipeline = "pipeline"
)

func (o Owner) prefix() string { return o.Kind + ":" + o.Name + ":" }

func ownerOf(key string) (o Owner) {
	o.Kind, key, _ = strings.Cut(key, ":")
	o.Name, _, _ = strings.Cut(key, ":")
	return o
}

// Content classifies rows for a region's export policy (region.Region.Outside). The zero value stands for arbitrary data.
type Content struct {
	AggregatesOnly bool     `json:"totals,omitempty"` // the rows hold only counts, sums and averages
	GroupBy        []string `json:"groups,omitempty"` // the grouping fields, each as "collection.field"
}

// Check returns an error if the policy of r forbids exporting such rows to target, a global collection or stream.
func (c Content) Check(r region.Region, target string) error {
	var advice string
	private := slices.IndexFunc(c.GroupBy, func(field string) bool { return !slices.Contains(r.Public, field) })
	switch {
	case r.Outside == region.Forward:
		return nil
	case !c.AggregatesOnly:
		advice = "set the policy forward; under aggregates only a pipeline's count, sum and avg leave, from tumbling or hopping windows of time that are grouped by public fields"
	case r.Outside != region.Aggregates:
		advice = "set the policy aggregates"
	case private >= 0:
		advice = fmt.Sprintf("declare the field %s public: `selvedge region update %s --public %s`", c.GroupBy[private], r.Name,
			strings.Join(append(slices.Clip(r.Public), c.GroupBy[private]), ","))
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
	Target       string `json:"target"`            // a collection or stream of the parent
	ToCollection bool   `json:"table,omitempty"`   // the target is a collection, not a stream
	Value        string `json:"value"`             // JSON
	Depth        int    `json:"depth,omitempty"`   // see consumer.Depth
	Subject      string `json:"subject,omitempty"` // the person whom the row is about; erasing that person also removes the row

	// Only a message has these.
	Key        string `json:"key,omitempty"`
	Properties string `json:"properties,omitempty"` // JSON
	EventTime  int64  `json:"eventTime,omitempty"`
	Due        int64  `json:"due,omitempty"`
}

// Queue numbers the rows that one transaction adds to the outbox.
type Queue struct {
	prefix   string
	maxBytes int
	count    int
}

// NewQueue returns a queue whose rows sort after those of all commits that the region has applied here.
func NewQueue(f *fabric.Fabric, owner Owner, random uint64) *Queue {
	v := f.View()
	defer closeView(v)
	return &Queue{prefix: fmt.Sprintf("%s%016x:%016x:", owner.prefix(), uint64(v.Vector().Newest()), random), maxBytes: f.Limits().DocumentBytes - faultMargin}
}

// faultMargin leaves room for the other JSON fields of a row's fault.
const faultMargin = 2 << 10

// Add returns the write that stores a row.
func (q *Queue) Add(r Row) (fabric.Write, error) {
	r.Version = formatVersion
	doc, size, err := encodeDocument(r)
	if size > q.maxBytes {
		err = errcode.Fail(errcode.DocumentTooLarge, "the row for %s takes %d bytes in the outbox, at most %d are allowed", errcode.Quote(r.Target), size, q.maxBytes)
	}
	q.count++
	return fabric.NewWrite(fabric.Insert, reserved.Exports, fmt.Sprintf("%s%08x", q.prefix, q.count), doc), err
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
