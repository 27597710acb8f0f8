package fabric

import (
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Some rows may be stored only in certain locations, such as those in the EU. A collection with such rows is "placed": its Placement
// assigns each row to a region, a separate fabric that only the permitted locations hold.
//
// A key such as eu:alice:order1 begins with its region and its data subject, the person whom the row is about. A subject can be moved
// to another region, or erased. A record in SubjectsCollection then says so, and blocks writes of the subject's rows.

// placementCheck checks a local transaction's writes to a placed collection. It refuses a row of another region, and a row of a data
// subject that is moving, has moved or was erased. All writes pass the check, so a mistake in routing cannot store a row outside its
// region.
type placementCheck struct {
	core       *Core     // core.region names the region that this fabric is; empty for an ordinary fabric
	prepared   *Prepared // the transaction
	collection *schema.Collection
}

// applies reports whether there is anything to check. The rows of a materialized view (Derived) have keys of their own.
func (c placementCheck) applies() bool {
	return c.collection.Placement != nil && !c.collection.Derived
}

// document checks a write of a document, and returns the document's full key, which includes its region.
func (c placementCheck) document(w *Write, key string) (string, *Error) {
	if !c.applies() {
		return key, nil
	}
	placement := c.collection.Placement
	switch w.Op {
	case expel, expect, removeOrphanOp, removeExpiredOp: // internal operations that store no data
		return key, nil
	case Insert, Upsert, UpsertPatch, Increment:
		var err error
		if key, err = placement.Key(c.core.region, key, w.Document); err != nil {
			return "", c.fail(BadDocument, err)
		}
		if bad := c.core.checkKey(key); bad != nil {
			return "", bad.in(c.collection.Name, "")
		}
		if bad := c.checkFormerNames(key); bad != nil {
			return "", bad
		}
	}
	target, err := placement.RegionOfKey(key)
	if err != nil && c.core.region != "" {
		return "", c.fail(BadKey, err)
	}
	if bad := c.checkRegion(target); bad != nil {
		return "", bad
	}
	if bad := c.checkSubject(key); bad != nil {
		return "", bad
	}
	return key, c.checkLinks(w.Document)
}

// The write operations with which an erasure removes documents, including those that are hidden from readers.
const (
	Expel        = expel          // removes a document, even if it has expired
	RemoveOrphan = removeOrphanOp // removes a document that is hidden because the target of its foreign key is gone
)

// checkLinks refuses references and edges to a data subject that is moving, moved or erased, because its removal would break them.
func (c placementCheck) checkLinks(doc value.Value) (bad *Error) {
	for _, f := range c.collection.References {
		if key, ok := f.Target(doc); ok && bad == nil {
			bad = c.checkSubject(key)
		}
	}
	for _, end := range [...]string{"_from", "_to"} {
		if c.collection.Type == EdgeCollection && bad == nil {
			id, _ := doc.Get(end)
			_, key, _ := strings.Cut(id.Str(), "/")
			bad = c.checkSubject(key)
		}
	}
	if bad != nil && (bad.Code == SubjectMoved || bad.Code == SubjectErased) {
		return failure(ReferenceMissing, "the document refers to a data subject that has moved or was erased").in(c.collection.Name, "")
	}
	return bad
}

// checkPlacingField refuses a new document that contradicts its key, and a change of the field that determines its region.
func (d *writing) checkPlacingField(next value.Value) *Error {
	placement := d.collection.Placement
	if placement == nil || placement.Field() == "" || d.collection.Derived {
		return nil
	}
	if !d.exists {
		if err := placement.CheckDocument(d.key, next); err != nil {
			return failure(BadDocument, "%v", err)
		}
		return nil
	}
	before, _ := d.value.Get(placement.Field())
	if after, _ := next.Get(placement.Field()); !value.Identical(before, after) {
		return failure(BadDocument, "%s places the document and cannot change: keep its value, or move the data subject", placement.Field())
	}
	return nil
}

// point checks a time-series point that is given as a document.
func (c placementCheck) point(doc value.Value) *Error {
	if !c.applies() {
		return nil
	}
	keys := make([]value.Value, len(c.collection.Series.Keys))
	for i, field := range c.collection.Series.Keys {
		keys[i], _ = doc.Get(field)
	}
	return c.series(keys)
}

// series checks the values that name a series. Any of them may name a data subject.
func (c placementCheck) series(keys []value.Value) *Error {
	if !c.applies() {
		return nil
	}
	var placing value.Value
	fields := c.collection.Series.Keys
	for i, key := range keys[:min(len(keys), len(fields))] {
		if fields[i] == c.collection.Placement.Field() {
			placing = key
		}
		inShard := func() string {
			return subjectOfSeriesField(c.prepared.schema.SubjectOfMessage, c.core.region, c.collection, fields[i], key.Str())
		}
		if bad := c.checkAppend(key.Str(), inShard); bad != nil {
			return bad
		}
	}
	return c.checkPlacingValue(placing)
}

// messages checks the keys of a well-formed batch.
func (c placementCheck) messages(batch []byte) *Error {
	if !c.applies() {
		return nil
	}
	r, m := codec.ReadMessages(batch), codec.Message{}
	for r.Next(&m) {
		key := string(m.Key)
		if bad := c.checkPlacingValue(value.String(key)); bad != nil {
			return bad
		}
		if bad := c.checkAppend(key, func() string { return c.prepared.schema.SubjectOfMessage(c.core.region, key, m.Payload) }); bad != nil {
			return bad
		}
	}
	return nil
}

// checkAppend is checkSubject for a message or a point. Its refusal has the key, by which row rules decide what the caller may learn.
// inShard returns the subject that the key names in a shard; see erasureshards.go.
func (c placementCheck) checkAppend(key string, inShard func() string) *Error {
	bad := c.checkSubject(key)
	if _, exists := c.prepared.schema.Collection(SubjectsCollection); exists && bad == nil && c.collection.Placement.ShardBy != "" {
		if bad = c.checkSubject(inShard()); bad != nil && (bad.Code == SubjectMoving || bad.Code == SubjectMoved) {
			return nil
		}
	}
	if bad != nil && bad.Code != Failed {
		bad.SubjectKey = key
	}
	return bad
}

// checkPlacingValue refuses a row unless v, the value that determines its region, selects this one.
func (c placementCheck) checkPlacingValue(v value.Value) *Error {
	target, err := c.collection.Placement.RegionOfValue(v)
	if err != nil {
		return c.fail(BadArgument, err)
	}
	return c.checkRegion(target)
}

// checkRegion refuses a row unless this fabric is its region. An empty target is any region of the collection.
func (c placementCheck) checkRegion(target string) *Error {
	var e *Error
	switch here := c.core.region; {
	case here == "":
		e = failure(WrongScope, "the rows of this collection are stored in regions, and this write runs outside them")
	case target != "" && target != here:
		e = failure(WrongScope, "the row belongs to region %s, and this write runs in region %s", target, here)
	case !c.collection.Placement.Includes(here):
		e = failure(WrongScope, "the collection is not placed in region %s", here)
	default:
		return nil
	}
	e.Region = target
	return e.in(c.collection.Name, "")
}

// checkFormerNames refuses a data subject that was erased before the collection got more shards. Such an erasure has kept only the hash
// of the former name, so this shard has a copy of its record.
func (c placementCheck) checkFormerNames(key string) *Error {
	here := c.core.region
	for _, count := range c.collection.FormerShards {
		if subject, ok := subjectIn(here, key); ok && !c.prepared.subjects.ignored {
			if bad := c.checkRecord(schema.FormerShard(here, count) + subject[len(here):]); bad != nil {
				return bad
			}
		}
	}
	return nil
}

// checkSubject checks the record of a key's data subject.
func (c placementCheck) checkSubject(key string) *Error {
	p := c.prepared
	subject, ok := subjectIn(c.core.region, key)
	if !ok || p.subjects.ignored || subject == p.subjects.lastAccepted {
		return nil
	}
	return c.checkRecord(subject)
}

// checkRecord counts the record as read, so a concurrent change of it is a conflict.
func (c placementCheck) checkRecord(subject string) *Error {
	p := c.prepared
	records, ok := p.schema.Collection(SubjectsCollection)
	if !ok {
		return nil
	}
	storeKey := c.core.keys.Document(nil, records.Number, region.RecordKey(subject))
	var record []byte
	var err error
	// An interactive transaction (p.reader is set) bypasses its own reader. It checks again at its commit, and must not make this location
	// the record's owner, the only one that may write it.
	if p.reader != nil {
		record, _, err = c.core.db.Get(storeKey)
	} else {
		record, err = c.core.get(p, storeKey)
	}
	if err != nil {
		return c.fail(Failed, err)
	}
	p.Reads = append(p.Reads, guard(storeKey))
	if refusal := subjectRefusal(record); refusal != nil {
		return refusal.in(c.collection.Name, "")
	}
	p.subjects.lastAccepted = subject
	return nil
}

// subjectChecks is what a transaction remembers between its checks of data subjects.
type subjectChecks struct {
	ignored      bool   // Transaction.IgnoreSubjects
	lastAccepted string // the last subject that passed the check, which needs no second lookup
}

func (c placementCheck) fail(code Code, err error) *Error {
	return failure(code, "%v", err).in(c.collection.Name, "").from(err)
}
