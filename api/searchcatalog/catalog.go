// Package searchcatalog manages the search views and custom analyzers of a fabric, and parses the definitions of search indexes.
//
// Guarantees: a view is stored only after its indexes are built, and an index goes only after the last view that uses it. A caller
// sees a view only with the right to read all its collections. Changes at one location run one at a time. Of concurrent changes at two
// locations one wins as a whole; if that leaves a view without an index, Maintain builds it again.
package searchcatalog

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// The limits bound the work of a change, which reads all definitions.
const (
	maxDefinitions     = 256 // views, and also analyzers
	maxLinks           = 64
	maxDefinitionBytes = 256 << 10
)

// Config describes one request.
type Config struct {
	Fabric     *fabric.Fabric
	FabricName string
	Location   string
	Rights     *policy.Rights // nil for all rights
	// Lock excludes the other changes of this fabric's catalog at this location.
	Lock func(context.Context) (unlock func(), err error)
	// Build creates an index unless it exists, and waits for it here and in all reachable regions.
	Build     func(ctx context.Context, collection string, spec fabric.IndexSpec) error
	CheckName func(kind, name string) error
	// CheckUnread fails if a materialized query reads the view.
	CheckUnread func(view string) error
	IsLocation  func(name string) bool
	// Observe adds what the fabric has committed to the caller's session.
	Observe func()
}

// Catalog has the verbs for one request.
type Catalog struct{ cfg Config }

// New returns the catalog as the caller of a request sees it.
func New(cfg Config) *Catalog { return &Catalog{cfg} }

func invalid(format string, args ...any) error {
	return errcode.Fail(errcode.BadParameter, format, args...)
}

func member(object value.Value, name string) value.Value {
	v, _ := object.Get(name)
	return v
}

func checkSize(definition value.Value) error {
	if size := len(value.AppendJSON(nil, definition)); size > maxDefinitionBytes {
		return invalid("the definition has %d bytes: the limit is %d", size, maxDefinitionBytes)
	}
	return nil
}

// checkMembers refuses anything but an object with some of the known members.
func checkMembers(what string, object value.Value, known ...string) error {
	if object.Kind() != value.KindObject {
		return invalid("%s is %s, want an object", what, object.Kind())
	}
	for _, m := range object.Members() {
		if !slices.Contains(known, m.Name) {
			return invalid("%s has no member %.64q: want one of %v", what, m.Name, known)
		}
	}
	return nil
}

func (c *Catalog) mayRead(collection string) bool {
	return c.cfg.Rights == nil || c.cfg.Rights.Collection(collection).Right().Has(policy.Read)
}

func (c *Catalog) exists(collection string) bool {
	_, ok := c.cfg.Fabric.Collection(collection)
	return ok
}

// get reads a document of a system collection, which need not exist.
func (c *Catalog) get(ctx context.Context, collection, key string) (doc value.Value, found bool, err error) {
	if !c.exists(collection) {
		return doc, false, nil
	}
	defer c.cfg.Observe()
	d, found, err := c.cfg.Fabric.Get(ctx, collection, key)
	if err != nil || !found {
		return doc, false, err
	}
	return value.Lazy(slices.Clone(d.Text)), true, nil
}

// all returns the documents of a system collection with their keys, in order.
func (c *Catalog) all(ctx context.Context, collection string) (docs []value.Member, err error) {
	if !c.exists(collection) {
		return nil, nil
	}
	defer c.cfg.Observe()
	snapshot := c.cfg.Fabric.View()
	defer func() { _ = snapshot.Close() }() // it was only read
	err = snapshot.Each(collection, "", false, func(d fabric.Document) bool {
		docs = append(docs, value.Member{Name: d.Key, Value: value.Lazy(slices.Clone(d.Text))})
		return true
	})
	if err != nil {
		return nil, err
	}
	return docs, c.cfg.Fabric.Settle(ctx, snapshot.Number())
}

// commit writes to one system collection.
func (c *Catalog) commit(ctx context.Context, writes ...fabric.Write) error {
	if err := reserved.Ensure(ctx, c.cfg.Fabric, writes[0].Collection); err != nil {
		return err
	}
	defer c.cfg.Observe()
	// The outcome must be certain, because it decides which indexes are dropped next.
	_, err := c.cfg.Fabric.Commit(ctx, fabric.Transaction{Writes: writes, Certain: true})
	return err
}

func removal(collection, key string) fabric.Write {
	return fabric.NewWrite(fabric.Remove, collection, key, value.Null())
}

func (c *Catalog) locked(ctx context.Context, do func() error) error {
	unlock, err := c.cfg.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	return do()
}
