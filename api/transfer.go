package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Listing is a part of a collection in key order, as of one moment, read bit
// by bit: however much it is, it takes no more memory than one document. It
// belongs to one goroutine and must be closed.
type Listing struct {
	checkCopy  func() error
	held       HeldResult
	view       *fabric.View   // nil in a transaction
	rights     *policy.Rights // for view
	joined     *joined
	regions    *unionListing // in place of view, for a placed collection
	collection string
	page       Page
}

// List opens a part of a collection. What it shows is durable already.
func (s *Service) List(ctx context.Context, c *Call, collection string, p Page) (*Listing, error) {
	if err := c.open(collection); err != nil {
		return nil, err
	}
	if err := c.may(collection, policy.Read); err != nil {
		return nil, err
	}
	if in, ok := c.Fabric.Collection(collection); ok && in.Stream != nil {
		if err := requireUnrestricted(c, collection); err != nil {
			return nil, err
		}
	}
	if in, ok := c.Fabric.Collection(collection); ok && p.After != "" && (in.Stream != nil || in.Series != nil) {
		return nil, keylessAfterError()
	}
	if in, ok := c.Fabric.Collection(collection); ok && p.After != "" {
		p.After = regional.KeysOf(c.Fabric, collection).Stored(regional.StoredKey(in.Placement, p.After))
	}
	if p.Offset < 0 {
		return nil, Fail(BadParameter, "offset %d: want zero or more", p.Offset)
	}
	if err := s.awaitReadable(ctx, c, collection); err != nil {
		return nil, err
	}
	held := HoldResult(s, c)
	if c.joined != nil {
		_, err := c.joined.find(collection, false)
		return &Listing{held: held, joined: c.joined, collection: collection, page: p, checkCopy: s.oldCopies.checker(c.Fabric)}, err
	}
	v, rights, err := openMigratedView(ctx, s, c, collection)
	if err != nil {
		return nil, err
	}
	if _, ok := v.Collection(collection); !ok {
		shut(v)
		return nil, Fail(CollectionNotFound, "%s", quote(collection))
	}
	if err := c.settle(ctx, v); err != nil {
		shut(v)
		return nil, err
	}
	return &Listing{held: held, rights: rights, view: v, collection: collection, page: p, checkCopy: s.oldCopies.checker(c.Fabric)}, nil
}

// Close lets go of the moment that the listing shows.
func (l *Listing) Close() {
	if l.view != nil {
		shut(l.view)
	}
	if l.regions != nil {
		_ = l.regions.Close() // it was only read
	}
}

// walk visits all documents in the order of the page.
func (l *Listing) walk(visit func(Document) bool) error {
	if l.regions != nil {
		return l.regions.walk(l.page, visit)
	}
	if l.joined != nil {
		return l.joined.walk(l.collection, l.page.Descending, func(d Document) bool { return l.page.beginsAfter(d.Key) || visit(d) })
	}
	return l.view.Each(l.collection, l.page.After, l.page.Descending, func(d Document) bool { return !filterDocument(l.rights, &d) || visit(d) })
}

// Each visits the documents until an error, which it gives as it is. A
// document's text is valid during its visit only.
func (l *Listing) Each(ctx context.Context, visit func(*Document) error) error {
	if l.page.Limit == 0 {
		return nil
	}
	if l.regions != nil {
		l.regions.reader.Use(ctx)
	}
	defer l.held.Guard(ctx)()
	skip, left := l.page.Offset, l.page.Limit
	var failed error
	err := l.walk(func(d Document) bool {
		if failed = cmp.Or(ctx.Err(), l.checkCopy(), l.held.Check(ctx)); failed != nil {
			return false
		}
		if l.page.Group != "" && KVGroupOf(&d) != l.page.Group {
			return true
		}
		if skip > 0 {
			skip--
			return true
		}
		if failed = visit(&d); failed != nil {
			return false
		}
		left--
		return left != 0
	})
	if failed != nil {
		return failed
	}
	return orNil(err)
}

// Edges gives the edges of a vertex. Direction is in, out or any (also when
// empty); the vertex is a handle collection/key.
func (s *Service) Edges(ctx context.Context, c *Call, collection, vertex, direction string) ([]Document, error) {
	if err := c.open(collection); err != nil {
		return nil, err
	}
	if err := c.may(collection, policy.Read); err != nil {
		return nil, err
	}
	if at := strings.IndexByte(vertex, '/'); at <= 0 || at == len(vertex)-1 {
		return nil, Fail(BadParameter, "vertex %s: want a handle collection/key", quote(vertex))
	}
	switch direction {
	case "":
		direction = "any"
	case "in", "out", "any":
	default:
		return nil, Fail(BadParameter, "direction %s: want in, out or any", quote(direction))
	}
	ids := vertexForms(c.Fabric, vertex)
	if rows := s.Scopes.Placed(c, collection); rows != nil && c.joined == nil {
		rows.DelegateWaitsToRegions()
		return s.Scopes.spreadEdges(ctx, c, collection, ids, direction)
	}
	if err := s.awaitReadable(ctx, c, collection); err != nil {
		return nil, err
	}
	if c.joined != nil {
		return c.joined.edges(collection, ids, direction, s.limits.Items)
	}
	v, rights, err := openMigratedView(ctx, s, c, collection)
	if err != nil {
		return nil, err
	}
	defer shut(v)
	got, ok := v.Collection(collection)
	if !ok {
		return nil, Fail(CollectionNotFound, "%s", quote(collection))
	}
	if got.Type != fabric.EdgeCollection {
		return nil, Fail(CollectionType, "%s is not an edge collection", quote(collection))
	}
	var docs []Document
	for _, id := range ids {
		more, err := v.Edges(collection, id, direction, s.limits.Items)
		if err != nil {
			return nil, AsError(err)
		}
		docs = append(docs, more...)
	}
	if len(ids) > 1 { // a loop can have both forms
		slices.SortFunc(docs, func(a, b Document) int { return strings.Compare(a.Key, b.Key) })
		docs = slices.CompactFunc(docs, func(a, b Document) bool { return a.Key == b.Key })
		docs = docs[:min(len(docs), s.limits.Items)]
	}
	seen := docs[:0]
	for i := range docs {
		if filterDocument(rights, &docs[i]) {
			seen = append(seen, docs[i])
		}
	}
	return seen, c.settle(ctx, v)
}

// ImportRequest says how rows become documents.
type ImportRequest struct {
	Collection  string
	Rows        []value.Value
	OnDuplicate string // error (default), update, replace, ignore
	Overwrite   bool   // truncate first; not with Complete
	Complete    bool   // all or nothing
	PrimaryKey  string // the member that becomes _key
	FromPrefix  string // put before a _from or _to without a slash
	ToPrefix    string
	// Batch counts the calls before this one that wrote rows of the same request. Each has idempotency keys of its own.
	Batch  int
	Writer ImportWriter // nil unless the rows go to several regions
	// Warnings gets those of the keys and the truncation, from Import or its Writer.
	Warnings []string
}

// ImportWriter writes the documents of an import, after it has emptied the collection if the request says so.
type ImportWriter func(ctx context.Context, r *ImportRequest, documents []value.Value) ([]Item, error)

// ImportReply counts what became of the rows. Details says, per failed row,
// which and why; Failed has the indexes of those rows, Errs their errors and Nums
// the numbers of those. Undecided are the failed rows that may still be written, or
// would be by a repeat: under the same idempotency key it writes no row twice.
type ImportReply struct {
	Created, Updated, Ignored, Errors, Undecided int
	Details                                      []string
	Failed, Nums                                 []int
	Errs                                         []*Error
	Warnings                                     []string // also set if Import fails
}

const importDetailsMost = 1000

// emptiesFirst refuses what cannot go with emptying the collection, which is a
// commit of its own before those of the rows.
func (r *ImportRequest) emptiesFirst(c *Call) error {
	switch {
	case !r.Overwrite:
		return nil
	case r.Complete:
		return Fail(BadParameter, "overwrite and complete: a collection is emptied before the rows are written, not together with them; "+
			"truncate it first, or leave complete out")
	case c.Idempotency != "":
		return Fail(BadParameter, "overwrite with an Idempotency-Key: a repeat would empty the collection and then write no row again; leave the key out")
	}
	return nil
}

// writeOptions gives the options that OnDuplicate stands for.
func (r *ImportRequest) writeOptions() (WriteOptions, error) {
	o := DefaultWriteOptions()
	switch r.OnDuplicate {
	case "", "error":
	case "update":
		o.Overwrite = OverwriteUpdate
	case "replace":
		o.Overwrite = OverwriteReplace
	case "ignore":
		o.Overwrite = OverwriteIgnore
	default:
		return o, Fail(BadParameter, "onDuplicate %s: want error, update, replace or ignore", quote(r.OnDuplicate))
	}
	return o, nil
}

// CheckImport refuses an import that cannot succeed whatever its rows are, so that no file is received for it. The collection of a dry
// run need not exist.
func CheckImport(s *Service, c *Call, r *ImportRequest, dryRun bool) error {
	if _, err := r.writeOptions(); err != nil {
		return err
	}
	if err := r.emptiesFirst(c); err != nil {
		return err
	}
	if dryRun {
		return c.open(r.Collection)
	}
	return s.bulk(c, r.Collection, len(r.Rows))
}

// PreviewImport gives the documents that Import would try to write. The reply has the rows that make none.
func PreviewImport(r *ImportRequest) (documents []value.Value, reply ImportReply) {
	documents, _ = r.documents(&reply)
	return documents, reply
}

// documents makes the documents of the rows, and gives the index of the row of each. The other rows are failures in the reply.
func (r *ImportRequest) documents(reply *ImportReply) (documents []value.Value, from []int) {
	documents, from = make([]value.Value, 0, len(r.Rows)), make([]int, 0, len(r.Rows))
	for i, row := range r.Rows {
		if doc, err := r.document(row); err != nil {
			reply.fail(i, err)
		} else {
			documents, from = append(documents, doc), append(from, i)
		}
	}
	return documents, from
}

// WaitForClient runs wait, which blocks until the client has sent more. The tenant is not charged for that time.
func WaitForClient(ctx context.Context, c *Call, wait func()) { c.work.Wait(ctx, wait) }

// GiveWay charges the tenant for the long work of a gateway, and lets other tenants have a turn.
func GiveWay(ctx context.Context, c *Call) { c.work.GiveWay(ctx) }

// Import writes rows, each as a transaction of its own unless Complete.
func (s *Service) Import(ctx context.Context, c *Call, r ImportRequest) (ImportReply, error) {
	var reply ImportReply
	if err := CheckImport(s, c, &r, false); err != nil {
		return reply, err
	}
	if key := c.Idempotency; r.Batch > 0 && key != "" {
		c.Idempotency = key + "\n" + strconv.Itoa(r.Batch) // no header holds a line feed, so no client has this key
		defer func() { c.Idempotency = key }()
	}
	if err := c.CheckStorage(); r.Batch > 0 && err != nil { // the first batch was admitted with the request
		return reply, err
	}
	rows, from := r.documents(&reply)
	r.dropOldShards(c, rows)
	if r.Complete && reply.Errors > 0 {
		reply.Errs[0].Index = reply.Failed[0]
		return ImportReply{}, reply.Errs[0]
	}
	items, err := r.write(ctx, s, c, rows)
	if reply.Warnings = r.Warnings; err != nil {
		return reply, err
	}
	for i := range items {
		reply.count(&items[i], from[i])
	}
	return reply, nil
}

func (r *ImportRequest) write(ctx context.Context, s *Service, c *Call, documents []value.Value) ([]Item, error) {
	if r.Writer != nil {
		return r.Writer(ctx, r, documents)
	}
	if r.Overwrite {
		_, warning, err := TruncateAndWarn(ctx, s, c, r.Collection, TruncateOptions{})
		if err != nil {
			return nil, err
		}
		if warning != "" {
			r.Warnings = append(r.Warnings, warning)
		}
	}
	o, _ := r.writeOptions() // CheckImport has tested them
	if r.Complete {
		return s.WriteAll(ctx, c, OpInsert, r.Collection, documents, &o)
	}
	return s.WriteMany(ctx, c, OpInsert, r.Collection, documents, &o)
}

func (r *ImportReply) fail(i int, err *Error) {
	r.Errors++
	if err.Undecided() {
		r.Undecided++
	}
	r.Failed, r.Nums = append(r.Failed, i), append(r.Nums, err.Num)
	r.Errs = append(r.Errs, err)
	if len(r.Details) < importDetailsMost {
		r.Details = append(r.Details, "row "+strconv.Itoa(i+1)+": "+err.Message)
	}
}

func (r *ImportReply) count(item *Item, at int) {
	if item.Reply.LacksFiles && !slices.Contains(r.Warnings, LacksFilesWarning) {
		r.Warnings = append(r.Warnings, LacksFilesWarning)
	}
	switch {
	case item.Err != nil:
		r.fail(at, item.Err)
	case item.Reply.Created:
		r.Created++
	case item.Reply.OldRev != "":
		r.Updated++
	default:
		r.Ignored++
	}
}

// document makes the document of a row.
func (r *ImportRequest) document(row value.Value) (value.Value, *Error) {
	if row.Kind() != value.KindObject {
		return row, Fail(BadDocument, "want an object, not %s", row.Kind())
	}
	if hasFilesAsText(row) {
		return row, Fail(BadDocument, "_files describes files as text, without their bytes: leave that column out, or copy the files with selvedge export and selvedge import")
	}
	if r.PrimaryKey != "" && r.PrimaryKey != "_key" {
		k, ok := row.Get(r.PrimaryKey)
		if !ok {
			return row, Fail(BadKey, "the row has no %s", quote(r.PrimaryKey)).
				WithHelp("Give each row a string or number in that field, or take the key from another field.")
		}
		text := k.Str()
		if k.Kind() == value.KindNumber {
			text = k.Digits()
		}
		if text == "" {
			return row, Fail(BadKey, "%s is %s, want a string or number", quote(r.PrimaryKey), k.Kind()).
				WithHelp("Give each row a string or number in that field, or take the key from another field.")
		}
		row = row.With("_key", value.String(text))
	}
	row = prefixed(row, "_from", r.FromPrefix)
	return prefixed(row, "_to", r.ToPrefix), nil
}

func prefixed(row value.Value, name, prefix string) value.Value {
	if prefix == "" {
		return row
	}
	v, ok := row.Get(name)
	if !ok || v.Kind() != value.KindString || strings.Contains(v.Str(), "/") {
		return row
	}
	return row.With(name, value.String(prefix+"/"+v.Str()))
}

func keylessAfterError() error {
	return Fail(BadParameter, "after takes a key, and points and messages have none: use offset")
}
