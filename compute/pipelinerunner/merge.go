package pipelinerunner

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/catalog"
	"github.com/selvedge-db/selvedge/value"
)

// Documents merge by field. That suits "stopped" and "locations", but the other fields of a definition only fit their own program.
// So each deployment also stores a record of itself, in an array, which merges whole:
//
//	"deployment:HASH": [DEFINITION]
//
// A deployment removes the records that it has seen, so only concurrent ones leave several. The latest wins, and the others count as
// its earlier programs: their sinks get their queued rows, and the state of unchanged queries continues.
const recordPrefix = "deployment:"

// droppedField is the mark of version 0.4.0, which has no catalogue. It is set to Definition.createdAt before a drop removes the document.
// A later concurrent write brings the document back with all its fields, and this one keeps the pipeline dropped.
const droppedField = "dropped"

// DeployedDocument is Document with the record of the deployment.
func (d *Definition) DeployedDocument() value.Value {
	doc := d.Document()
	record := *d
	record.formerSinks = strings.Join(d.sinks(), ",")
	record.setEarlierPrograms(slices.DeleteFunc(d.earlierPrograms(), func(text string) bool { return len(linkedStreams(text)) == 0 }))
	content := record.Document()
	hash := shortHash(content.String())
	if d.starts != "" { // retention reads this field itself, and only a changed field competes in a merge
		doc = doc.With("starts", value.String(base64.StdEncoding.EncodeToString(fabric.JoinInputPositions(d.startPositions(), []byte(hash)))))
	}
	return doc.With(recordPrefix+hash, value.Array(content))
}

func shortHash(text string) string { return fmt.Sprintf("%.12x", sha256.Sum256([]byte(text))) }

// decodeRecords returns the records in a stored definition, the winner first. A pipeline that was created again wins over its predecessor.
func decodeRecords(name string, doc value.Value) (records []Definition) {
	for _, m := range doc.Members() {
		if strings.HasPrefix(m.Name, recordPrefix) {
			for _, content := range m.Value.Items() {
				records = append(records, decodeFields(name, content))
			}
		}
	}
	succession := func(d *Definition) int64 {
		if d.incarnation > 0 { // a document has only one
			return math.MaxInt64
		}
		return d.createdMs()
	}
	slices.SortStableFunc(records, func(a, b Definition) int {
		return cmp.Or(cmp.Compare(succession(&b), succession(&a)), cmp.Compare(b.DeployedAt, a.DeployedAt))
	})
	return records
}

// createdMs returns createdAt, or 0 if it is unknown.
func (d *Definition) createdMs() int64 {
	ms, _ := strconv.ParseInt(d.createdAt, 10, 64)
	return ms
}

// decodeDefinition decodes a stored definition, and resolves concurrent changes.
func decodeDefinition(name string, stored *fabric.Document, entry catalog.Entry) (d Definition, dropped bool) {
	doc := value.Lazy(stored.Text)
	d = decodeFields(name, doc)
	records, winner := decodeRecords(name, doc), &d
	// The latest deployment has no record if an older release made it.
	if slices.ContainsFunc(records, func(r Definition) bool { return r.DeployedAt == d.DeployedAt }) {
		d.adoptWinner(&records[0])
		if len(records) > 1 { // the former sinks of the winner count too
			d.addFormerSinks(records[0].formerSinks)
		}
		winner, records = &records[0], records[1:]
	}
	mark, found := doc.Get(droppedField)
	for i := range records {
		if d.adoptLoser(&records[i]); !found || mark.Str() != records[i].createdAt { // otherwise it is a dropped predecessor
			d.noteCollision(&records[i], winner.startPositions())
		}
	}
	dropped = found && mark.Str() == d.createdAt
	d.adoptCreation(entry)
	return d, dropped
}

func (d *Definition) adoptWinner(winner *Definition) {
	d.Text, d.User, d.DeployedAt, d.Scope = winner.Text, winner.User, winner.DeployedAt, winner.Scope
	d.stream, d.streamKinds, d.createdAt, d.tracedFor = winner.stream, winner.streamKinds, winner.createdAt, winner.tracedFor
	d.joinsKnown, d.incarnation = winner.joinsKnown, winner.incarnation
	d.id = cmp.Or(winner.id, d.id) // the outbox of a loser needs its id
	starts := d.startPositions()   // a resume may have moved them since, or written those of another program
	for _, start := range winner.startPositions() {
		if !slices.ContainsFunc(starts, func(p fabric.InputPosition) bool { return p.StreamID == start.StreamID }) {
			starts = append(starts, start)
		}
	}
	d.starts = encodeStarts(starts)
}

func (d *Definition) addFormerSinks(list string) {
	sinks := slices.Concat(splitList(d.formerSinks), splitList(list))
	slices.Sort(sinks)
	d.formerSinks = strings.Join(slices.Compact(sinks), ",")
}

func (d *Definition) adoptLoser(loser *Definition) {
	d.addFormerSinks(loser.formerSinks)
	if loser.tag() == d.tag() {
		d.setEarlierPrograms(slices.Concat([]string{loser.Text}, d.earlierPrograms(), loser.earlierPrograms()))
	}
}

// markDropped sets droppedField. It needs its own commit, because a transaction replicates only its net effect.
func (d *Definition) markDropped(ctx context.Context, f *fabric.Fabric) error {
	patch := value.Object(value.Member{Name: droppedField, Value: value.String(d.createdAt)}, value.Member{Name: "starts", Value: value.String("")})
	_, err := f.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Update, Collection, d.Name, patch)}})
	if fabric.CodeOf(err) == fabric.NotFound {
		return nil
	}
	return err
}
