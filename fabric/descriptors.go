package fabric

import (
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// This file has the rules for the descriptors of files, which documents have in blob.Member. See docs/internals/files.md.

// fileCheck applies those rules to one document of a local transaction.
type fileCheck struct {
	core *Core
	p    *Prepared
	d    *writing
}

// CheckAcceptsFiles refuses a document that has plain data where its descriptors would be.
func CheckAcceptsFiles(doc value.Value) *Error {
	if blob.HasOwnData(doc) {
		return failure(BadDocument, "the document has data of its own in _files, where files are listed: rename that field first")
	}
	return nil
}

// withoutFiles applies Write.KeepFiles to the content of a write.
func (d *writing) withoutFiles(w *Write, content value.Value) value.Value {
	switch {
	case !w.KeepFiles:
		return content
	case !d.exists:
		return blob.WithoutFiles(content, value.Null())
	}
	return blob.WithoutFiles(content, d.value)
}

// resolve returns the document that a write stores, given the result of the plain write.
func (c fileCheck) resolve(w *Write, next value.Value) (value.Value, *Error) {
	old := value.Null()
	if c.d.exists {
		old = c.d.value
	}
	before, had := old.Get(blob.Member)
	if _, has := next.Get(blob.Member); !had && !has || c.p.computed { // a materialized query only shows descriptors
		return next, nil
	}
	c.d.mayHaveFiles, c.d.uncopied = true, append(c.d.uncopied, w.uncopied...)
	if w.admitted || c.p.subjects.ignored {
		return next, nil
	}
	if !blob.ListsFiles(old) && !blob.ListsFiles(next) && (!blob.HasEmptyList(old) || blob.HasOwnData(next)) {
		return blob.ResolveUnlisted(old, next), nil
	}
	if err := CheckAcceptsFiles(old); err != nil {
		return next, err
	}
	next = blob.Resolve(old, next, w.Op == Update || w.Op == UpsertPatch)
	after, _ := next.Get(blob.Member)
	if !after.IsNull() && after.Kind() != value.KindObject {
		return next, failure(BadDocument, "_files lists the files of the document: leave it out to keep them, or set it to null to remove them")
	}
	before = value.Object(before.Members()...) // a lazy value would be scanned for each name
	list, err := c.resolveCopies(before, after)
	if err != nil {
		return next, unreadableBlob(err)
	}
	for _, m := range list.Members() {
		if was, _ := before.Get(m.Name); !value.Identical(was, m.Value) {
			if err := c.checkEntry(m); err != nil {
				return next, err
			}
		}
	}
	if list.Len() > 0 {
		next = next.With(blob.Member, list)
	}
	return next, nil
}

// resolveCopies returns the list with the descriptors of other documents marked as not copied. Such an entry never replaces a file.
// A copied list that names none of the document's own files removes none either.
func (c fileCheck) resolveCopies(before, after value.Value) (value.Value, error) {
	entries, isCopy, namesOwn := slices.Clone(after.Members()), false, false
	for i, m := range entries {
		was, _ := before.Get(m.Name)
		file, isFile := blob.Parse(m.Value)
		if value.Identical(was, m.Value) {
			namesOwn = namesOwn || isFile
			continue
		}
		if isFile {
			r, err := c.record(file.ID)
			if err != nil {
				return after, err
			}
			if r.Owner.Key != "" || strings.HasSuffix(file.ID, c.d.collection.FileOwner(c.d.key).IDSuffix()) {
				namesOwn = true
				continue
			}
			entries[i].Value = file.NotCopied()
			if !hasBytesOf(was, file.SHA256) {
				c.d.uncopied = append(slices.Clip(c.d.uncopied), m)
			}
		} else if !blob.IsNotCopied(m.Value) {
			continue
		}
		isCopy = true
		if _, hadFile := blob.Parse(was); hadFile {
			entries[i].Value = was
		}
	}
	if !isCopy {
		return after, nil
	}
	list := value.Object(entries...)
	for _, m := range before.Members() {
		_, named := list.Get(m.Name)
		if _, isFile := blob.Parse(m.Value); isFile && !named && !namesOwn {
			list = list.With(m.Name, m.Value)
		}
	}
	return list, nil
}

// refuseMovedFiles fails a transaction that copies a document and removes the original, because that would delete the bytes of its files.
func (p *Prepared) refuseMovedFiles() error {
	var copied map[string]bool // by SHA-256
	for _, d := range p.docs {
		if !d.mayHaveFiles || !d.exists || p.subjects.ignored {
			continue
		}
		list, _ := d.value.Get(blob.Member)
		for _, m := range list.Members() {
			if hash, _ := m.Value.Get("sha256"); blob.IsNotCopied(m.Value) {
				if copied == nil {
					copied = map[string]bool{}
				}
				copied[hash.Str()] = true
			}
		}
	}
	for i := 0; copied != nil && i < len(p.docs); i++ {
		d := p.docs[i]
		if d.exists || !d.existed || d.old == nil {
			continue
		}
		for name, file := range blob.All(value.Lazy(codec.RecordText(d.old))) {
			if copied[file.SHA256] {
				return d.failed(failure(BadDocument, "removing the document would delete the file %q, whose bytes its copy lacks: "+
					"upload the file to the copy first, or copy the document without _files", name).in(d.collection.Name, d.key))
			}
		}
	}
	return nil
}

// missingFiles returns the descriptors of other documents that the transaction has copied to a document, unless it has stored their
// bytes or removed their entries since.
func (d *writing) missingFiles() (missing []value.Member) {
	for _, m := range d.uncopied {
		entry, listed := d.value.At(value.Path{blob.Member, m.Name})
		if hash, _ := m.Value.Get("sha256"); d.exists && listed && !hasBytesOf(entry, hash.Str()) {
			missing = append(missing, m)
		}
	}
	return missing
}

func (d *writing) lacksFiles() bool { return len(d.missingFiles()) > 0 }

// LacksFiles reports whether the transaction has copied a document without the bytes of its files.
func (t *Tx) LacksFiles() bool { return slices.ContainsFunc(t.state.docs, (*writing).lacksFiles) }

// ReasonNotCopied is the ConflictRecord.Reason of a file whose bytes a copy lacks. The lost value is the descriptor of the original.
const ReasonNotCopied = "not-copied"

// recordUncopied lists the files that a copy lacks in the conflicts of this location. That report outlasts the reply, and also reaches
// the owner of a trigger. A later edition refuses the copy instead.
func (c fileCheck) recordUncopied() *Error {
	d := c.d
	for _, m := range d.missingFiles() {
		path := value.Path{blob.Member, m.Name}
		entry, _ := d.value.At(path)
		if was, _ := d.oldValue.At(path); !d.changed || blob.IsNotCopied(was) && value.Identical(was, entry) {
			continue
		}
		if !c.p.subjects.ignored && !c.p.computed && c.core.promises.fabric.Edition().Has(edition.FileCopies) {
			return failure(BadDocument, "the copy lacks the bytes of the file %q, which go when the original is removed: "+
				"upload the file to the copy, or copy the document without _files", m.Name).in(d.collection.Name, d.key)
		}
		c.p.putConflict(c.core, &ConflictRecord{Collection: d.collection.Name, Key: d.key, Path: path.String(), Reason: ReasonNotCopied, At: c.p.wallMs,
			Kept: ConflictSide{Value: entry, Present: true}, Lost: ConflictSide{Value: m.Value, Present: true}})
	}
	return nil
}

func hasBytesOf(entry value.Value, hash string) bool {
	file, isFile := blob.Parse(entry)
	return isFile && file.SHA256 == hash
}

// claimUploads clears Record.Unattached of the blobs that the transaction attaches.
func (p *Prepared) claimUploads(c *Core) error {
	for _, d := range p.docs { // the records that it appends are not visited
		if !d.mayHaveFiles || !d.exists {
			continue
		}
		name, _ := blob.Collections(d.collection.Local)
		records, inUse := p.schema.Collection(name)
		if !inUse {
			continue
		}
		listed := maps.Collect(blob.All(d.oldValue))
		for name, file := range blob.All(d.value) {
			if listed[name] == file {
				continue
			}
			record, err := c.document(p, records, d.collection.FileOwner(d.key).RecordKey(c.region, file.ID), false)
			if err != nil {
				return unreadableBlob(err)
			}
			if _, waits := record.value.Get(blob.UnattachedMember); waits && record.exists {
				record.value, record.dirty, record.last = record.value.Without(blob.UnattachedMember), true, d.last
			}
		}
	}
	return nil
}

func unreadableBlob(err error) *Error {
	return failure(Failed, "reading the record of a file failed").from(err)
}

// checkEntry checks a new or changed member of the list.
func (c fileCheck) checkEntry(m value.Member) *Error {
	if err := blob.CheckName(m.Name); err != nil {
		return failure(BadDocument, "%v", err)
	}
	switch file, ok := blob.Parse(m.Value); {
	case blob.IsNotCopied(m.Value):
		return nil
	case !ok:
		return failure(BadDocument, "%q in _files is not the descriptor of a file: upload a file, or use another field for data", m.Name)
	case c.d.collection.CRDT.Below(value.Path{blob.Member}):
		return failure(BadDocument, "the collection declares a merge rule for _files, so its documents cannot have files")
	case c.p.reader != nil: // an interactive transaction can go on after a refusal
		return c.checkBlob(file)
	}
	return nil
}

// checkOps checks every descriptor that the log will have, even an unchanged one, because it may win over a concurrent removal.
// It also keeps uploads from adding to a data subject that is moving or gone.
func (c fileCheck) checkOps(ops []crdt.Op) error {
	if c.core.region != "" && c.d.exists && !c.p.subjects.ignored && blob.IsCollection(c.d.collection.Name) {
		records := c.p.subjectRecords(c.core)
		if refusal := subjectRefusal(records.get(blob.SubjectOf(c.d.key))); refusal != nil {
			return refusal
		}
		return records.err
	}
	for i := 0; c.d.mayHaveFiles && i < len(ops); i++ {
		for _, file := range blob.Below(ops[i].Path, ops[i].Value) {
			if err := c.checkBlob(file); err != nil {
				return err.in(c.d.collection.Name, c.d.key)
			}
		}
	}
	return nil
}

func (c fileCheck) checkBlob(file blob.Descriptor) *Error {
	switch r, err := c.record(file.ID); {
	case err != nil:
		return unreadableBlob(err)
	case r.File != file || !r.IsLive():
		refusal := failure(BadDocument, "%v, or changes its descriptor: upload the file again, or leave _files out", ErrFileGone)
		refusal.cause = ErrFileGone
		return refusal
	}
	return nil
}

// record returns the record of one of the document's blobs as the transaction sees it, or an empty one.
func (c fileCheck) record(id string) (blob.Record, error) {
	name, _ := blob.Collections(c.d.collection.Local)
	records, ok := c.p.schema.Collection(name)
	if !ok {
		return blob.Record{}, nil
	}
	dkey := c.core.keys.Document(nil, records.Number, c.d.collection.FileOwner(c.d.key).RecordKey(c.core.region, id))
	if written := c.p.find(dkey); written != nil && written.exists {
		return blob.ParseRecord(value.AppendJSON(nil, written.value))
	}
	c.p.Reads = append(c.p.Reads, guard(dkey))
	stored, err := c.core.get(c.p, dkey)
	if err != nil || stored == nil || codec.RecordHidden(stored) {
		return blob.Record{}, err
	}
	return blob.ParseRecord(codec.RecordText(stored))
}

// wholeDescriptors replaces the operations on the fields of a descriptor by one insert. All its fields then have one stamp, so they
// win or lose together.
func wholeDescriptors(ops []crdt.Op, doc value.Value) []crdt.Op {
	list, _ := doc.Get(blob.Member)
	out := ops[:0]
	for _, op := range ops {
		if len(op.Path) > 2 && op.Path[0] == blob.Member {
			entry, _ := list.Get(op.Path[1])
			if _, ok := blob.Parse(entry); ok || blob.IsNotCopied(entry) {
				if op = (crdt.Op{Kind: crdt.OpInsert, Path: op.Path[:2], Value: entry}); len(out) > 0 && out[len(out)-1].Path.Equal(op.Path) {
					continue
				}
			}
		}
		out = append(out, op)
	}
	return out
}

// joinDescriptorLosses turns the lost fields of each descriptor into one loss. Fields that both sides share are not among the losses,
// so they come from the merged document.
func joinDescriptorLosses(losses []crdt.Loss, doc *crdt.Document, decls crdt.Declarations) []crdt.Loss {
	isField := func(l crdt.Loss) bool { return len(l.Path) == 3 && l.Path[0] == blob.Member }
	if !slices.ContainsFunc(losses, isField) {
		return losses
	}
	joined := map[string]*crdt.Loss{} // by the name of the file
	var wholes []*crdt.Loss
	for _, l := range losses {
		if isField(l) && l.Path[2] == "id" && (blob.IsID(l.Lost.Str()) || blob.IsID(l.Kept.Str())) {
			l.Path, l.KeptMembers, l.Lost = l.Path[:2], l.KeptPresent, doc.Members(l.Path[:2], decls)
			joined[l.Path[1]], wholes = &l, append(wholes, &l)
		}
	}
	losses = slices.DeleteFunc(losses, func(l crdt.Loss) bool {
		if len(l.Path) < 2 || l.Path[0] != blob.Member || joined[l.Path[1]] == nil {
			return false
		}
		switch whole := joined[l.Path[1]]; {
		case isField(l):
			whole.Lost = whole.Lost.With(l.Path[2], l.Lost)
		case l.LostStamp == whole.LostStamp && whole.LostPresent: // the winner was removed since
			whole.Kept, whole.KeptPresent, whole.KeptStamp, whole.KeptMembers = l.Kept, l.KeptPresent, l.KeptStamp, l.KeptMembers
		default:
			return false
		}
		return true
	})
	for _, whole := range wholes {
		if whole.LostPresent {
			losses = append(losses, *whole)
		}
	}
	return losses
}
