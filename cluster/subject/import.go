package subject

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file is the target's side of a move. The target stores how far it has come in the transaction of each page, so a page that is
// repeated, or lost with an evicted member, is imported once. Until the last page the new name counts as moving, and queries hide it.

// abandonAfter is how long the target keeps a partial copy without a further page. Its source may have been dropped or restored.
const abandonAfter = time.Hour

// Import returns the transaction that imports a page or refuses the subject. Later calls return nothing until all members have that
// transaction, and then the answer. If the commit fails and RefusalReason gives a reason, the caller sets o.Refusal and calls Import again.
func (s *State) Import(o *Offer) (*fabric.Transaction, *Answer, error) {
	r, err := s.record(region.RecordKey(o.To))
	if err != nil || !s.Stable.Covers(r.stamp) { // wait until all members have the record's latest write
		return nil, nil, err
	}
	if r.Partial && r.State == region.Closed && !r.Removed { // the unique values of the discarded pages would refuse the next move
		return nil, nil, nil
	}
	if r.rev != "" && !r.isArriving() { // the offer is already decided
		return nil, &Answer{Imported: r.Arrived, Refusal: r.Refusal, Copied: r.Received}, nil
	}
	progress, err := s.task(r.hash)
	switch {
	case err != nil:
		return nil, nil, err
	case o.Refusal != "":
		return s.refuse(r, o.To, o.Refusal), nil, nil
	case o.After != progress.After:
		return nil, &Answer{More: true, After: progress.After, Copied: r.Received}, nil
	}
	page := pageImport{State: s, copied: r.Received, messages: map[string][][]byte{}}
	for i := range o.Documents {
		if err := page.add(&o.Documents[i], r.Partial); errors.As(err, new(obstacle)) {
			return s.refuse(r, o.To, err.Error()), nil, nil
		} else if err != nil {
			return nil, nil, err
		}
	}
	if r.Received = page.copied; o.Last != "" {
		if !r.Partial {
			page.writes = append(page.writes, s.noteMove(o))
		}
		r.State, r.Partial, r.Paged, r.Earlier = region.Moving, true, true, []Link{o.From}
		r.NeedsSweep = r.Received.HasPoints
		return page.transaction(r, put(activePrefix+r.hash, task{Name: o.To, After: o.Last})), nil, nil
	}
	if r.Partial {
		page.writes = append(page.writes, put(activePrefix+r.hash, task{}))
	}
	r.State, r.Partial, r.Paged, r.NeedsSweep = "", false, false, false
	r.Arrived, r.Links = true, []Link{o.From}
	r.Earlier, r.FromFirst = append(slices.Clip(o.Earlier), o.From), o.FromFirst
	return page.transaction(r, s.noteMove(o)), nil, nil
}

func (r *record) isArriving() bool { return r.Partial && r.State == region.Moving }

// refuse closes a new name, which also erases the pages that were imported under it.
func (s *State) refuse(r *record, name, reason string) *fabric.Transaction {
	r.State, r.ClosedMs, r.Refusal, r.Earlier = region.Closed, s.wallMs, reason, nil
	return r.transaction(put(activePrefix+r.hash, task{Name: name}))
}

// pageImport collects the writes of one page.
type pageImport struct {
	*State
	copied   Copied
	writes   []fabric.Write
	points   []fabric.PointsWrite
	messages map[string][][]byte // by stream
}

func (p *pageImport) transaction(r *record, progress fabric.Write) *fabric.Transaction {
	t := r.transaction(append(p.writes, progress)...)
	t.Points = p.points
	for _, stream := range slices.Sorted(maps.Keys(p.messages)) {
		t.Messages = append(t.Messages, movedMessages(stream, p.messages[stream]))
	}
	return t
}

// add adds the writes of one row. With mayExist, an earlier page may have brought it as a parent.
func (p *pageImport) add(d *Document, mayExist bool) error {
	if d.Chunk != nil {
		p.addChunk(d.Chunk)
		return nil
	}
	c, ok := p.view.Collection(d.Collection)
	isAttachment := d.Kind == kindTimer || d.Kind == kindRetained // each region creates their collections by itself
	if !ok || isAttachment && !fabric.HasAttachments(c) || !isAttachment && (c.Generation != d.Generation || c.Placement == nil) {
		return obstaclef("region %s does not have the collection %s", p.region, d.Collection)
	}
	switch d.Kind {
	case kindPoints:
		return p.addPoints(c, d)
	case kindMessage:
		p.messages[c.Name] = append(p.messages[c.Name], d.Text)
		p.copied.Rows, p.copied.NeedsHandover = p.copied.Rows+1, true
		return nil
	}
	doc, err := value.Parse(d.Text, value.DefaultLimits)
	switch {
	case err != nil:
		return obstaclef("a document of %s is too large or too deep", c.Name)
	case isAttachment:
		p.addAttachment(d, doc)
		return nil
	case mayExist:
		if _, found, err := p.view.Get(c.Name, d.Key); found || err != nil {
			return err
		}
	}
	w := fabric.NewWrite(fabric.Insert, c.Name, d.Key, p.withLocalHome(c, doc))
	if c.GeneratesKeys {
		w.Key, w.Fresh = "", d.Key // use the moved key as the generated one
	}
	p.writes, p.copied.Rows = append(p.writes, w), p.copied.Rows+1
	for _, field := range d.Sealed {
		p.writes = append(p.writes, fabric.NewWrite(fabric.SealField, c.Name, d.Key, value.Object().With("field", value.String(field))))
	}
	return nil
}

func (p *pageImport) addAttachment(d *Document, doc value.Value) {
	p.writes = append(p.writes, fabric.NewWrite(fabric.Upsert, d.Collection, d.Key, doc))
	if d.Kind == kindTimer {
		if p.copied.NeedsHandover = true; strings.HasPrefix(d.Key, fabric.TimerArrivedPrefix) {
			return
		}
		p.writes = append(p.writes, fabric.NewWrite(fabric.Upsert, d.Collection, fabric.TimerArrivedPrefix+d.Key, doc.Without("value")))
	}
	p.copied.Rows++
}

func (p *pageImport) addPoints(c *fabric.Collection, d *Document) error {
	keys, err := value.Parse([]byte(d.Key), value.DefaultLimits)
	if err != nil || c.Series == nil {
		return obstaclef("%s is another kind of collection in region %s", c.Name, p.region)
	}
	columns, err := points.DecodeBlock(keys.Items(), d.Text, len(c.Series.Values))
	if err != nil {
		return obstaclef("the points of %s have other fields in region %s", c.Name, p.region)
	}
	p.points = append(p.points, fabric.PointsWrite{Collection: c.Name, Series: []fabric.Columns{columns}})
	p.copied.Rows, p.copied.HasPoints = p.copied.Rows+len(columns.Times), true
	return nil
}

// withLocalHome handles collections in which a field of each document names its home, the only location that may write it. If that
// location is no member of the target region, it sets the field to this location.
func (s *State) withLocalHome(c *fabric.Collection, doc value.Value) value.Value {
	homeIsField := !slices.Contains([]string{"", schema.HomeDocument, schema.HomeCollection}, c.Promises.Home)
	if !homeIsField {
		return doc
	}
	path, _, err := schema.FieldPath(c.Promises.Home)
	home, _ := doc.At(path)
	if _, isMember := s.members.ByName(home.Str()); isMember || err != nil {
		return doc
	}
	self, _ := s.members.ByOrigin(s.self)
	return value.MergePatch(doc, patchAt(path, value.String(self.Name)), true, true)
}

// patchAt returns the patch that sets one field.
func patchAt(path value.Path, v value.Value) value.Value {
	for _, name := range slices.Backward(path) {
		v = value.Object(value.Member{Name: name, Value: v})
	}
	return v
}
