package fabric

import (
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Timers and retained messages are the attachments of a data subject: documents that move with it, although their collections have no
// placement and their keys do not begin with its name. While both regions have a copy, neither may change it, or a timer could fire twice.

// The key prefixes of the documents by which the id of a timer leads to its region after a move. The timer's key follows.
const (
	TimerArrivedPrefix = "=in:"  // {subject, expireAt}, in the target
	TimerLeftPrefix    = "=out:" // {to: REGION, expireAt}, in the source
)

// HasAttachments reports whether a collection holds timers or retained messages.
func HasAttachments(coll *Collection) bool {
	return coll.Name == timersCollection || coll.Extra[RetainsOption] != ""
}

// SubjectOfAttachment returns the data subject of a timer or a retained message, or "". A timer that was set without one belongs to the
// first that its value names.
func (s Scope) SubjectOfAttachment(coll *Collection, doc value.Value) string {
	if coll.Name != timersCollection {
		subject, _ := subjectIn(s.Region, stringField(doc, "key"))
		return subject
	}
	if subject, ok := subjectIn(s.Region, stringField(doc, "subject")); ok {
		return subject
	}
	content, _ := doc.Get("value")
	return s.firstSubject(content)
}

// firstSubject returns the data subject of the first key or _id in a value.
func (s Scope) firstSubject(v value.Value) (subject string) {
	switch v.Kind() {
	case value.KindString:
		if subject, _ = subjectIn(s.Region, v.Str()); subject == "" {
			_, key, _ := strings.Cut(v.Str(), "/")
			subject, _ = subjectIn(s.Region, key)
		}
	case value.KindArray:
		for items := v.Items(); subject == "" && len(items) > 0; items = items[1:] {
			subject = s.firstSubject(items[0])
		}
	case value.KindObject:
		for members := v.Members(); subject == "" && len(members) > 0; members = members[1:] {
			subject = s.firstSubject(members[0].Value)
		}
	}
	return subject
}

// isFrozen reports whether an attachment may have a copy in another region.
func (r *subjectRecords) isFrozen(coll *Collection, doc value.Value) bool {
	subject := Scope{Region: r.core.region}.SubjectOfAttachment(coll, doc)
	if subject == "" {
		return false
	}
	record := r.get(region.RecordKey(subject))
	return hasFlag(record, "paged") && !hasFlag(record, "removed")
}

// keepsMessages reports whether a subject has moved away and left its messages, which consumers may not have read yet.
func (r *subjectRecords) keepsMessages(hash string) bool {
	return r.state(hash) == SubjectMoved && hasFlag(r.get(hash), "paged")
}

func hasFlag(record []byte, name string) bool {
	if record == nil || codec.RecordHidden(record) {
		return false
	}
	flag, _ := value.Lazy(codec.RecordText(record)).Get(name)
	return flag.Kind() == value.KindBool && flag.Bool()
}

// IsTimerMoving reports whether a timer has to wait for the move of its data subject.
func (v *View) IsTimerMoving(doc value.Value) (bool, error) {
	coll, ok := v.Collection(timersCollection)
	if !ok || v.core.region == "" {
		return false, nil
	}
	records := subjectRecords{core: v.core, reader: v.Ground().Unnoted, schema: v.state.schema}
	frozen := records.isFrozen(coll, doc)
	return frozen, records.err
}

// checkAttachments refuses a transaction that changes an attachment of a moving subject.
func (p *Prepared) checkAttachments(c *Core) error {
	if c.region == "" || p.subjects.ignored {
		return nil
	}
	for _, d := range p.docs {
		if d.collection.Placement != nil || !d.changed || d.lapsed || !HasAttachments(d.collection) {
			continue
		}
		records := p.subjectRecords(c)
		if d.exists && records.isFrozen(d.collection, d.value) || d.existed && records.isFrozen(d.collection, d.oldValue) {
			return movingError()
		}
		if err := records.failure(); err != nil {
			return err
		}
	}
	return nil
}
