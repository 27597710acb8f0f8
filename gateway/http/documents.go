package http

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) insertDocument() error  { return q.write(api.OpInsert) }
func (q *request) replaceDocument() error { return q.write(api.OpReplace) }
func (q *request) updateDocument() error  { return q.write(api.OpUpdate) }
func (q *request) removeDocument() error  { return q.write(api.OpRemove) }

// refuseKey answers a path that is too long.
func (q *request) refuseKey() error {
	return api.Fail(api.BadKey, "%s: a key has no slash", quote(strings.Join(q.path.seg[2:q.path.n], "/")))
}

// getDocument answers a document, with the preconditions of HTTP.
func (q *request) getDocument() error {
	doc, err := run(q, command.Get{Collection: q.path.at(1), Key: q.path.at(2)})
	if err != nil {
		return err
	}
	return q.document(&doc)
}

// readDocuments answers PUT /document/C?onlyget=true with an array of keys.
func (q *request) readDocuments() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	keys, err := keysToRead(body, q.path.at(1))
	if err = cmp.Or(err, q.refuseReadRevisions(body)); err != nil {
		return err
	}
	found, err := run(q, command.GetMany{Collection: q.path.at(1), Keys: keys})
	if err != nil {
		return err
	}
	q.out = appendLookups(q.out[:0], found)
	return q.send(http.StatusOK, q.out)
}

func appendLookups(out []byte, found []command.Lookup) []byte {
	out = append(out, '[')
	for i := range found {
		if e := found[i].Err; e != nil {
			out = e.AppendItem(comma(out))
		} else {
			out = found[i].Document.AppendServed(comma(out))
		}
	}
	return append(out, ']')
}

// keysToRead decodes an array of keys, handles or documents.
func keysToRead(body value.Value, collection string) ([]string, error) {
	keys := make([]string, 0, body.Len())
	if body.Kind() != value.KindArray {
		return nil, api.Fail(api.BadParameter, "the body is %s, want an array of keys", body.Kind())
	}
	for i, item := range body.Items() {
		key := item.Str()
		if item.Kind() == value.KindObject {
			k, _ := item.Get("_key")
			key = k.Str()
		}
		if key == "" {
			return nil, api.Fail(api.BadParameter, "item %d: want a key or a document with _key", i)
		}
		keys = append(keys, strings.TrimPrefix(key, collection+"/"))
	}
	return keys, nil
}

// writeOptions reads the options of a write from the query and the headers.
func (q *request) writeOptions(op api.Op) (api.WriteOptions, error) {
	o := api.DefaultWriteOptions()
	o.KeepNull = op != api.OpUpdate || !q.mergePatch()
	if q.query == "" {
		return o, q.preconditions(op, &o)
	}
	over := o.Overwrite
	overwrite, wait := false, false
	err := q.query.flags(flagPlace{"returnOld", &o.ReturnOld}, flagPlace{"returnNew", &o.ReturnNew}, flagPlace{"silent", &o.Silent},
		flagPlace{"keepNull", &o.KeepNull}, flagPlace{"mergeObjects", &o.MergeObjects}, flagPlace{"ignoreRevs", &o.IgnoreRevs},
		flagPlace{"overwrite", &overwrite}, flagPlace{"waitForSync", &wait})
	if err != nil {
		return o, err
	}
	if overwrite {
		over = api.OverwriteReplace
	}
	if o.Overwrite, err = overwriteMode(q.query.get("overwriteMode"), over); err != nil {
		return o, err
	}
	if err := refuseVersionAttribute(q.query.choice("versionAttribute"), op, &o); err != nil {
		return o, err
	}
	if o.Sync, err = q.sync(); err != nil {
		return o, err
	}
	o.IfRev = unquote(q.query.get("rev"))
	return o, q.preconditions(op, &o)
}

func overwriteMode(mode string, absent api.Overwrite) (api.Overwrite, error) {
	switch mode {
	case "":
		return absent, nil
	case "conflict":
		return api.OverwriteConflict, nil
	case "replace":
		return api.OverwriteReplace, nil
	case "update":
		return api.OverwriteUpdate, nil
	case "increment":
		return api.OverwriteIncrement, nil
	case "ignore":
		return api.OverwriteIgnore, nil
	}
	return absent, api.Fail(api.BadParameter, "overwriteMode=%s: want conflict, replace, update, increment or ignore", quote(mode))
}

// mergePatch tells whether the body is a patch of RFC 7396, in which null removes a member.
func (q *request) mergePatch() bool {
	kind, _, _ := strings.Cut(q.header("Content-Type"), ";")
	return strings.EqualFold(strings.TrimSpace(kind), "application/merge-patch+json")
}

// sync reads waitForSync, which has three answers.
func (q *request) sync() (api.Sync, error) {
	if q.query.get("waitForSync") == "" {
		return api.SyncDefault, nil
	}
	wait, err := q.query.flag("waitForSync", false)
	switch {
	case err != nil:
		return api.SyncDefault, err
	case wait:
		return api.SyncTrue, nil
	}
	return api.SyncFalse, nil
}

// written is the status of a write: 202, or with waitForSync 201, 200 for a
// removal.
func written(op api.Op, sync api.Sync) int {
	if sync != api.SyncTrue {
		return http.StatusAccepted
	}
	if op == api.OpRemove {
		return http.StatusOK
	}
	return http.StatusCreated
}

// write does one write, or one per element of an array.
func (q *request) write(op api.Op) error {
	collection, key := q.path.at(1), q.path.at(2)
	if collection == "" {
		collection = q.query.get("collection")
	}
	o, err := q.writeOptions(op)
	if err != nil {
		return err
	}
	var doc value.Value
	if op != api.OpRemove || key == "" {
		if doc, err = q.json(); err != nil {
			return err
		}
	}
	if key == "" && doc.Kind() == value.KindArray {
		if err := q.unconditional(); err != nil {
			return err
		}
		return q.writeMany(command.WriteMany{Op: op, Collection: collection, Items: doc.Items(), Options: o})
	}
	if key == "" && op == api.OpRemove {
		return api.Fail(api.BadParameter, "the body is %s, want an array of keys or documents", doc.Kind())
	}
	reply, err := run(q, command.Write{Op: op, Collection: collection, Key: key, Document: doc, Options: o})
	if err != nil {
		return err
	}
	vals := [2]string{`"` + reply.Rev + `"`}
	h := q.w.Header()
	h["Etag"] = vals[0:1:1]
	if op == api.OpInsert && reply.Key != "" {
		tenant, _ := q.caller()
		vals[1] = "/_tenant/" + url.PathEscape(tenant) + "/_fabric/" + url.PathEscape(cmp.Or(q.path.fabric, api.SystemFabric)) + "/_api/document/" +
			url.PathEscape(collection) + "/" + url.PathEscape(reply.Key)
		h["Location"] = vals[1:2:2]
	}
	if q.warnOfCopy(reply.LacksFiles); o.Silent {
		return q.send(written(op, o.Sync), append(q.out[:0], "{}"...))
	}
	q.out = reply.AppendJSON(q.out[:0])
	return q.send(written(op, o.Sync), q.out)
}

// writeMany answers an array with one item per element.
func (q *request) writeMany(cmd command.WriteMany) error {
	switch t := q.query.get("transaction"); t {
	case "", "item":
	case "all":
		cmd.Atomic = true
	default:
		return api.Fail(api.BadParameter, "transaction=%s: want all or item", quote(t))
	}
	done, err := q.runWriteMany(cmd)
	if err != nil {
		return err
	}
	return q.items(written(cmd.Op, cmd.Options.Sync), done, cmd.Options.Silent)
}

// items answers the outcome of a bulk call, with the numbers of the errors in
// a header as the reference has it.
func (q *request) items(status int, done []api.Item, silent bool) error {
	var nums []int
	out := append(q.out[:0], '[')
	for i := range done {
		q.warnOfCopy(done[i].Reply.LacksFiles)
		if e := done[i].Err; e != nil {
			nums = append(nums, e.Num)
			out = e.AppendItem(comma(out))
		} else if !silent {
			out = done[i].Reply.AppendJSON(comma(out))
		}
	}
	out = append(out, ']')
	if silent && len(nums) == 0 {
		out = append(out[:0], "{}"...)
	}
	q.out = out
	q.errorCodes(nums)
	return q.send(status, out)
}

// warnOfCopy uses a header, because a silent write and the call of a function have no place for a warning in their bodies.
func (q *request) warnOfCopy(lacksFiles bool) {
	if lacksFiles {
		q.w.Header().Add(warningHeader, api.LacksFilesWarning)
	}
}

// errorCodes tells in the headers which errors the items of a bulk call had, and how many each: its status does not.
func (q *request) errorCodes(nums []int) {
	var counts [][2]int // number and count; few differ
	for _, num := range nums {
		counts = tally(counts, num)
	}
	q.errorCounts(counts)
}

// errorCounts is errorCodes for pairs of an error number and its count.
func (q *request) errorCounts(counts [][2]int) {
	if len(counts) == 0 {
		return
	}
	text := []byte("{")
	for i, n := range counts {
		if i > 0 {
			text = append(text, ',')
		}
		text = strconv.AppendInt(append(text, '"'), int64(n[0]), 10)
		text = strconv.AppendInt(append(text, `":`...), int64(n[1]), 10)
	}
	q.w.Header()["X-C8-Error-Codes"] = []string{string(append(text, '}'))}
}

// comma parts an element from the one before.
func comma(out []byte) []byte {
	if out[len(out)-1] == '[' {
		return out
	}
	return append(out, ',')
}

func tally(nums [][2]int, num int) [][2]int {
	for i := range nums {
		if nums[i][0] == num {
			nums[i][1]++
			return nums
		}
	}
	return append(nums, [2]int{num, 1})
}

// The headers with preconditions, in canonical form. Each takes *, one entity
// tag or several with commas between. A tag is a _rev; quotes may be missing,
// as in what some clients send.
const (
	ifMatch     = "If-Match"
	ifNoneMatch = "If-None-Match"
)

// weak begins an entity tag that names no exact text, as proxies make of one when they compress.
const weak = "W/"

// strong gives the revision that an entity tag of If-Match names. That header compares strongly (RFC 9110, 13.1.1): a weak
// tag stays as it is, which is no revision.
func strong(tag string) string {
	if strings.HasPrefix(tag, weak) {
		return tag
	}
	return unquote(tag)
}

// unquote takes the quotes of an entity tag away, and the mark of a weak one.
func unquote(tag string) string {
	tag = strings.TrimPrefix(tag, weak)
	if len(tag) >= 2 && tag[0] == '"' && tag[len(tag)-1] == '"' {
		return tag[1 : len(tag)-1]
	}
	return tag
}

// matches tells whether a precondition is there and names a revision; a * names
// whatever exists.
func (q *request) matches(header, rev string) (given, matched bool) {
	named := unquote
	if header == ifMatch {
		named = strong
	}
	for _, line := range q.hr.Header[header] {
		for tag := range strings.SplitSeq(line, ",") {
			if tag = strings.TrimSpace(tag); tag != "" {
				given, matched = true, matched || tag == "*" || named(tag) == rev
			}
		}
	}
	return given, matched
}

// only gives the one tag that a write takes, * included; nothing when the
// header is missing.
func (q *request) only(header string) (string, error) {
	tags := strings.TrimSpace(strings.Join(q.hr.Header[header], ","))
	if strings.Contains(tags, ",") {
		return "", api.Fail(api.BadParameter, "%s: a write takes one entity tag, not several", header)
	}
	return tags, nil
}

// preconditions reads those of the write of one document. A write whose
// precondition could never hold is refused.
func (q *request) preconditions(op api.Op, o *api.WriteOptions) error {
	match, err := q.only(ifMatch)
	if err != nil {
		return err
	}
	none, err := q.only(ifNoneMatch)
	switch {
	case err != nil:
		return err
	case none != "" && (none != "*" || op != api.OpInsert || o.Overwrite != api.OverwriteConflict || match != ""):
		return api.Fail(api.BadParameter, "%s on a write: it takes * alone, on an insert that does not overwrite", ifNoneMatch)
	case op == api.OpInsert && (match == "*" || match+o.IfRev != "" && (o.Overwrite == api.OverwriteConflict || o.Overwrite == api.OverwriteIgnore)):
		return api.Fail(api.BadParameter, "%s or rev on an insert: it takes a _rev, with overwriteMode replace or update", ifMatch)
	case match != "" && match != "*": // what is changed or removed must exist anyway
		o.IfRev = strong(match)
	}
	o.MustBeNew = none == "*"
	return nil
}

// unconditional refuses preconditions on calls that write many documents.
func (q *request) unconditional() error {
	if q.query.choice("rev") != "" {
		return api.Fail(api.BadParameter, "the parameter rev is for one document; here items may have _rev or rev")
	}
	for _, header := range [...]string{ifMatch, ifNoneMatch} {
		if len(q.hr.Header[header]) > 0 {
			return api.Fail(api.BadParameter, "%s is for one document; here items may have _rev or rev", header)
		}
	}
	return nil
}

// document answers one document, with the preconditions of HTTP.
func (q *request) document(doc *api.Document) error {
	answered, err := q.preconditioned(doc)
	if answered || err != nil {
		return err
	}
	q.out = doc.AppendServed(q.out[:0])
	h := q.w.Header()
	if q.hr.Method == http.MethodHead {
		h["Content-Length"] = []string{strconv.Itoa(len(q.out))}
	}
	return q.send(http.StatusOK, q.out)
}

// preconditioned checks the preconditions of a read and sets the entity tag; answered says that the reader has it all.
func (q *request) preconditioned(doc *api.Document) (answered bool, err error) {
	rev := doc.Rev()
	tag := []string{`"` + rev + `"`}
	if want := unquote(q.query.choice("rev")); want != "" && want != rev {
		return false, preconditionFailed(doc)
	}
	if given, matched := q.matches(ifMatch, rev); given && !matched {
		return false, preconditionFailed(doc)
	}
	if _, matched := q.matches(ifNoneMatch, rev); matched {
		if err := q.confirm(); err != nil {
			return false, err
		}
		q.headers()["Etag"] = tag
		q.status = http.StatusNotModified
		q.w.WriteHeader(http.StatusNotModified)
		return true, nil
	}
	q.w.Header()["Etag"] = tag
	return false, nil
}

// preconditionFailed tells which revision a document has.
func preconditionFailed(doc *api.Document) error {
	rev := doc.Rev()
	e := api.Fail(api.RevisionConflict, "the document has revision %s", rev)
	e.ID, e.Key, e.Rev = doc.ID(), doc.Key, rev
	return e
}
