package fabric

import (
	"bytes"
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// When a person (a data subject, as in the GDPR) asks to be erased, their data must be found wherever it is. It lives in a region, a
// child fabric that only some locations store, under keys that begin with the subject's name, such as "eu:ana". But the database
// also copies it into timers, error reports and the like. This file finds both kinds. It also serves the cleanup after a subject has
// moved to another region. Package cluster/subject drives both procedures.

// The system collections that can hold data of a subject.
const (
	timersCollection  = "_timers"
	exportsCollection = "_system.exports"  // output of a region that waits to be written to its parent fabric
	repliesCollection = "_functionreplies" // the results of idempotent function calls
)

// Erasure deletes the data of some subjects from a region. It knows them by the hashes of their names, because the names must be
// erased too.
//
// An erasure begins with a marker in SubjectsCollection that makes writes to the subject fail. Replicated commits then remove its
// documents; see Removals. Each location deletes everything else by itself, without a log entry: Sweep deletes messages, time-series
// points and reports of write conflicts at once, and Purge later deletes tombstones and old log entries too. The checksums by which
// locations compare their data do not depend on how far each has got.
type Erasure struct {
	Subjects []string // the hashes of their names (region.RecordKey)
	Now      bool     // truncate the log at once, without waiting for its retention to pass
	Records  []RecordEraser
	// KeepsUnclear lets a purge finish although data under a bare key may be a subject's. A restore cannot wait for that to expire.
	KeepsUnclear bool
	// AbandonedBefore returns the time before which a stream's messages are those of a dropped pipeline, in Unix milliseconds. The purge
	// deletes such a message if it may hold a subject, instead of waiting for it. It may be nil.
	AbandonedBefore func(stream string) int64
	// IsUnlisted reports whether a message is a pipeline's, and may have values of subjects that it does not list. It may be nil.
	IsUnlisted func(stream string, properties, payload []byte) bool
	// SparesShared makes Removals leave the timers and exports that SharedSearch.OfSecond finds.
	SparesShared bool
}

// RecordEraser lets an erasure rewrite the unreplicated state that a stream consumer has stored with RecordWrite. Only the consumer
// knows its format.
type RecordEraser struct {
	Prefix string // the key prefix of the records
	// Erase returns a record without the data of the subjects.
	Erase func(data []byte, subjects *SubjectSet) ([]byte, error)
}

// SubjectSet tests whether data belongs to one of an erasure's subjects. Its methods return the hash of that subject's name, or "".
// It is not safe for concurrent use.
type SubjectSet struct {
	region                string
	records               map[string]bool
	lastSubject, lastHash string // keys mostly come in order, so one subject is hashed once

	isErased func(hash string) bool // tells erased subjects from moved ones; if nil, all count as erased

	followsBareKeys bool     // see InShard
	unclear         []string // see TakeUnclear
}

// SubjectSet returns the erasure's subjects as a set for the named region.
func (e Erasure) SubjectSet(regionName string) *SubjectSet {
	s := &SubjectSet{region: regionName, records: make(map[string]bool, len(e.Subjects))}
	for _, hash := range e.Subjects {
		s.records[hash] = true
	}
	return s
}

// OfKey finds the subject of a key.
func (s *SubjectSet) OfKey(key string) string {
	subject, ok := subjectIn(s.region, key)
	if ok && subject != s.lastSubject {
		s.lastSubject, s.lastHash = strings.Clone(subject), region.RecordKey(subject)
	}
	if !ok || !s.records[s.lastHash] {
		return ""
	}
	return s.lastHash
}

// OfDocumentKey is like OfKey, but also accepts the key of a retained message (as in MQTT), which is stored as a document under an
// escaped form of its message key, and the keys of blobs and chunks.
func (s *SubjectSet) OfDocumentKey(key string) string {
	if hash := blob.SubjectOf(key); s.records[hash] {
		return hash
	}
	return s.OfKey(Scope{Region: s.region}.UnescapedKey(key))
}

// UnescapedKey returns the data subject, as "region:name", if the key is that of a retained message's document, and otherwise the
// key. Such a key is percent-encoded with "=" in place of "%", so "=3A" is a colon; ":" stands for a slash.
func (s Scope) UnescapedKey(key string) string {
	if rest, ok := strings.CutPrefix(key, s.Region); ok && strings.HasPrefix(rest, "=3A") {
		name, _, _ := strings.Cut(rest[len("=3A"):], "=3A")
		name, _ = url.PathUnescape(strings.ReplaceAll(strings.ReplaceAll(name, ":", "/"), "=", "%"))
		return s.Region + ":" + name
	}
	return key
}

// NamedIn finds a subject whose name occurs in JSON or prose.
func (s *SubjectSet) NamedIn(text []byte) string {
	const maxName = 1024
	prefix := []byte(s.region + ":")
	for from := 0; ; {
		at := bytes.Index(text[from:], prefix)
		if at < 0 {
			return ""
		}
		at += from
		if from = at + len(prefix); endsInWord(text[:at]) {
			continue // west-eu:ana is not eu:ana
		}
		// The end of the name is unknown. Try the rest of the JSON string, its first word, and that word without final punctuation.
		quoted := upToAny(text[at:min(len(text), at+maxName)], `"\`)
		word := upToAny(quoted, " \t\r\n/?&]}")
		for _, name := range [][]byte{quoted, word, bytes.TrimRight(word, ").,;!'")} {
			if hash := s.OfKey(string(name)); hash != "" {
				return hash
			}
		}
	}
}

// endsInWord reports whether a text ends with a character of a region's name that is not part of an escape such as \n.
func endsInWord(text []byte) bool {
	before := bytes.TrimRight(text[max(len(text)-len(`\u0000`), 0):], "abcdefghijklmnopqrstuvwxyz0123456789-")
	word := min(len(text), len(`\u0000`)) - len(before)
	escape := bytes.HasSuffix(before, []byte(`\`)) && (word == 1 || word == len("u0000") && text[len(text)-word] == 'u')
	return word > 0 && !escape
}

func upToAny(text []byte, ends string) []byte {
	if at := bytes.IndexAny(text, ends); at >= 0 {
		return text[:at]
	}
	return text
}

// OfCopy finds the subject of something that the database has derived, such as an error record or a conflict. If the key
// belongs to any subject, only the key counts; otherwise the texts are searched for a name.
func (s *SubjectSet) OfCopy(key string, texts ...[]byte) string {
	hash := s.OfDocumentKey(key)
	if _, hasSubject := subjectIn(s.region, key); hasSubject {
		return hash
	}
	for i := 0; hash == "" && i < len(texts); i++ {
		hash = s.NamedIn(texts[i])
	}
	return hash
}

// ofDocument finds the subject of a document. record is its stored encoding, which may be one that reads skip (RecordHidden), such
// as a tombstone.
func (s *SubjectSet) ofDocument(coll *schema.Collection, key string, record []byte) string {
	switch {
	case coll.Extra[RetainsOption] != "" && !codec.RecordHidden(record): // the collection holds the retained messages of a stream
		messageKey, _ := value.Lazy(codec.RecordText(record)).Get("key")
		return cmp.Or(s.OfKey(messageKey.Str()), s.OfShardKey(messageKey.Str()))
	case coll.Extra[RetainsOption] != "":
		return cmp.Or(s.OfDocumentKey(key), s.OfShardRetained(coll.Name, key))
	case (coll.Name == timersCollection || coll.Name == exportsCollection) && !codec.RecordHidden(record):
		subject, _ := value.Lazy(codec.RecordText(record)).Get("subject")
		return cmp.Or(s.OfCopy(subject.Str(), codec.RecordText(record)), s.ofErased(SecondSubject(s.region, subject.Str())))
	case coll.Name == OwnersCollection:
		// Locations ask each other here for shares of a bounded counter. Such a request contains the key of the counter's document.
		return s.NamedIn(record)
	case coll.Name == LateWritesCollection:
		return s.NamedIn(record)
	case blob.IsCollection(coll.Name): // the key decides
	case coll.Derived || coll.System && coll.Placement == nil: // a materialized query, or a system collection that is not geo-partitioned
		return ""
	}
	return s.OfDocumentKey(key)
}

func holdsResults(collection string) bool {
	return collection == repliesCollection || collection == devicesCollection
}

// isStaleReply reports whether a document holds the result of a function call that was stored at or before the given time. A
// result may hold any subject's data.
func isStaleReply(coll *schema.Collection, record []byte, before clock.Time) bool {
	if !holdsResults(coll.Name) || codec.RecordHidden(record) {
		return false
	}
	stamp, _ := codec.RecordRev(record)
	_, hasResult := value.Lazy(codec.RecordText(record)).Get("result")
	return hasResult && stamp.Time <= before
}

// errStopScan ends a scan early.
var errStopScan = errors.New("the scan has found enough")

// Removals returns up to limit writes that remove what is left of the subjects' documents, retained messages and timers. With e.Now,
// they also drop the cached results of earlier idempotent function calls. It reads all documents but blobs and chunks, which
// package cluster/subject removes. The caller commits the writes with
// IgnoreSubjects, because the subjects' markers would refuse them.
func (e Erasure) Removals(v *View, limit int) ([]Write, error) {
	return e.removals(v, limit, func(*schema.Collection) bool { return true })
}

// UnplacedRemovals is like Removals, but skips the geo-partitioned collections (those with a Placement), and so reads far less. It
// still finds timers, for example.
func (e Erasure) UnplacedRemovals(v *View, limit int) ([]Write, error) {
	return e.removals(v, limit, func(coll *schema.Collection) bool { return coll.Placement == nil })
}

func (e Erasure) removals(v *View, limit int, wanted func(*schema.Collection) bool) (writes []Write, err error) {
	set, markers := e.SubjectSet(v.core.region), subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	set.InShard(markers.isErased, !v.state.schema.HasUnclearKeys(v.core.region))
	closedAt := markers.lastChange(e.Subjects) // when the last of the subjects' markers was written
	for _, coll := range v.state.schema.All() {
		if !wanted(coll) || coll.Derived || coll.Name == OwnersCollection || blob.IsCollection(coll.Name) || err != nil { // Derived: the rows of a materialized query
			continue
		}
		// Remove each document of the subjects, even an expired one (expel), unless it is already removed or must outlive a move to
		// another region. A stored function call only loses its result.
		space := v.core.keys.DocumentSpace(coll.Number)
		err = each(v.reader, space, layout.End(space), func(dkey, record []byte) error {
			w := Write{Op: expel, Collection: coll.Name, Key: string(dkey[len(space):])}
			subject := set.ofDocument(coll, w.Key, record)
			if subject == "" && coll.Name == exportsCollection {
				subject, _ = set.sharedSubject(subjectsOfExport(record), &markers)
			}
			switch {
			case (e.Now || coll.Name == devicesCollection) && isStaleReply(coll, record, closedAt): // the results of devices never expire
				w.Op, w.Document = Upsert, value.Lazy(bytes.Clone(codec.RecordText(record))).Without("result")
			case subject == "":
				return nil
			case coll.Name == exportsCollection && markers.hasOthers(listedInExport(record)), e.SparesShared && markers.hasLivingFirst(coll, record):
				return nil // the purge waits until it is sent
			case coll.Name == exportsCollection && markers.state(subject) != SubjectErased,
				coll.Name == timersCollection && markers.state(subject) == SubjectMoved:
				return nil // a move must not lose pending output, or a timer that it has not taken along
			case codec.RecordOrphaned(record): // hidden because the target of its foreign key is missing
				w.Op = removeOrphanOp
			case codec.RecordHidden(record): // already removed
				return nil
			}
			if writes = append(writes, w); len(writes) >= limit {
				return errStopScan
			}
			return nil
		})
	}
	if errors.Is(err, errStopScan) {
		err = nil
	} else if err == nil {
		var narrowed []Write
		narrowed, err = narrowCheckpoints(v, set, &markers)
		writes = append(writes, narrowed[:min(len(narrowed), limit-len(writes))]...)
	}
	return writes, errors.Join(err, markers.err)
}

// HasMessagesOrPoints reports whether a subject has data that only a move in pages takes along: stream messages, time-series
// points, retained messages or timers. The change events of collections do not count. It reads all of the region's geo-partitioned
// streams and time series.
func (e Erasure) HasMessagesOrPoints(v *View) (bool, error) {
	if writes, err := (Erasure{Subjects: e.Subjects}).UnplacedRemovals(v, 1); err != nil || len(writes) > 0 {
		return err == nil, err
	}
	// Do a dry run of the deletion of messages and points, without committing it. If it would change anything, such data exists.
	s := sweep{core: v.core, reader: v.reader, set: e.SubjectSet(v.core.region)}
	s.set.isErased = func(string) bool { return false } // the question comes from a move
	for _, coll := range v.state.schema.All() {
		if coll.Placement == nil || coll.Publisher.Name != "" { // a stream with a Publisher has the change events of a collection
			continue
		}
		scans, err := s.scansOf(coll)
		if err != nil {
			return false, err
		}
		for _, scan := range scans {
			for scan.from != nil {
				if err := scan.round(scan); err != nil || s.changes() > 0 {
					return err == nil, err
				}
			}
		}
	}
	return false, nil
}

// Moved returns those of the subjects that have moved to another region, and are not erased.
func (e Erasure) Moved(v *View) ([]string, error) {
	records := subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	moved := slices.DeleteFunc(slices.Clone(e.Subjects), func(hash string) bool { return records.state(hash) != SubjectMoved })
	return moved, records.err
}

// WithErased returns e extended by all subjects that are marked as erased in a view of the region.
func (e Erasure) WithErased(v *View) (Erasure, error) { return e.withClosed(v, SubjectErased) }

// WithMoved is WithErased for the subjects that have moved away.
func (e Erasure) WithMoved(v *View) (Erasure, error) { return e.withClosed(v, SubjectMoved) }

func (e Erasure) withClosed(v *View, state Code) (Erasure, error) {
	coll, ok := v.state.schema.Collection(SubjectsCollection)
	if !ok {
		return e, nil
	}
	space := v.core.keys.DocumentSpace(coll.Number)
	err := each(v.reader, space, layout.End(space), func(key, record []byte) error {
		if refusal := subjectRefusal(record); refusal != nil && refusal.Code == state {
			e.Subjects = append(e.Subjects, string(key[len(space):]))
		}
		return nil
	})
	return e, err
}
