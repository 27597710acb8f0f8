package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Some rows must stay in one part of the world. A fabric keeps them in a region, such as "eu": a child fabric that only some of
// its locations store. A collection whose rows are divided among regions is called placed.
//
// A key such as eu:ana:order1 begins with its region. Its prefix eu:ana names the person whom the row is about (the data subject,
// as in the GDPR). A subject's rows are erased or moved to another region together, after a marker has blocked writes to the prefix.

// SubjectsCollection holds a region's markers for the subjects that are moving, have moved or were erased.
const SubjectsCollection = "_system.subjects"

// The failures that concern regions.
const (
	WrongScope    Code = "wrong-scope" // the row belongs to a region, and this fabric is not that region
	SubjectMoving Code = "subject-moving"
	SubjectMoved  Code = "subject-moved"
	SubjectErased Code = "subject-erased"
)

// Scope says which region a fabric is. It is zero for a fabric that is not a region.
type Scope struct {
	Region string
	// Parent returns this machine's copy of the parent fabric, which may be a read-only replica, or nil while there is none.
	Parent func() *Fabric
	// Delay is shared by the shards of one parent on this machine. It may be nil.
	Delay *GroupDelay
}

// HasSubjectMarkers reports whether a data subject of this region has ever been moved or erased. If not, CheckSubject refuses no key.
func (f *Fabric) HasSubjectMarkers() bool {
	_, exists := f.Schema().Collection(SubjectsCollection)
	return exists
}

// CheckSubject fails if v, a view of the region, shows that the data subject of a key is moving, has moved or was erased.
func (s Scope) CheckSubject(v *View, key string) error {
	subject, ok := subjectIn(s.Region, key)
	markers, exists := v.state.schema.Collection(SubjectsCollection)
	if !ok || !exists {
		return nil
	}
	reader := v.reader
	// Keep the marker out of the transaction's read set. One location at a time owns a marker, and the commit might otherwise have to
	// acquire it from there.
	if v.tx != nil {
		reader = v.tx.reader.Base()
	}
	record, _, err := reader.Get(v.core.keys.Document(nil, markers.Number, region.RecordKey(subject)))
	if err != nil {
		return err
	}
	if refusal := subjectRefusal(record); refusal != nil {
		return refusal
	}
	return nil
}

// subjectIn returns the data subject of a key of the region.
func subjectIn(regionName, key string) (subject string, ok bool) {
	if of, _ := region.OfKey(key); of != regionName {
		return "", false
	}
	return region.SubjectOf(key)
}

// subjectRefusal returns the error that a subject's stored marker calls for, or nil if the subject's data may be used.
func subjectRefusal(record []byte) *Error {
	if record == nil || codec.RecordHidden(record) { // no marker, or a deleted one
		return nil
	}
	doc := value.Lazy(codec.RecordText(record))
	state, _ := doc.Get("state")
	to, _ := doc.Get("to")
	switch {
	case state.Str() == region.Moving:
		return movingError()
	case state.Str() != region.Closed: // neither erased nor moved away
		return nil
	case to.Str() == "":
		return failure(SubjectErased, "the data subject was erased")
	}
	e := failure(SubjectMoved, "the data subject has moved")
	e.MovedTo = to.Str()
	return e
}

func movingError() *Error {
	return failure(SubjectMoving, "the data subject is moving to another region")
}

// checkNewPlacement checks a new collection's placement, the rule that assigns its rows to regions, against its other options.
// declarations has the CRDT types by field.
func checkNewPlacement(spec *CollectionSpec, declarations map[string]value.Value) error {
	text := spec.Extra[schema.ExtraPlacement]
	if text == "" || spec.Extra[schema.ExtraMaterialized] != "" {
		return nil
	}
	p, err := region.ParsePlacement([]byte(text))
	if err != nil {
		return failure(BadArgument, "%v", err).in(spec.Name, "")
	}
	options, _ := value.Parse([]byte(spec.Extra[schema.ExtraKeyOptions]), value.DefaultLimits) // absent options give the defaults
	field, refusal := p.Field(), ""
	_, merged := declarations[field]
	switch {
	case spec.Local:
		refusal = "a local collection stays at one location, so it cannot have a placement"
	case schema.ParseKeyOptions(options).Type == schema.NumberedKeys:
		refusal = "a placed collection cannot have numbered keys, because its keys begin with their region"
	case field == "": // no field selects the region, so the remaining rules do not apply
	case field == region.KeyField && spec.Extra[schema.ExtraGeneratesKeys] != "":
		refusal = "a collection that is placed by _key must allow user keys"
	case merged:
		refusal = "the placing field never changes, so it cannot have a merge type"
	case spec.Series != nil && !slices.Contains(spec.Series.Keys, field):
		refusal = "a time series is placed by one of the fields that name its series"
	case (spec.Stream != nil || spec.Model == keyValueModel) && field != region.KeyField:
		refusal = "the placing field of key-values and of streams is _key"
	}
	if refusal != "" {
		return failure(BadArgument, "%s", refusal).in(spec.Name, "")
	}
	return nil
}
