package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// Document is the result of a read.
type Document = api.Document

// WriteReply is the result of a write.
type WriteReply = api.WriteReply

// Get reads one document or key-value.
type Get struct {
	Collection, Key string
	KeyValue        bool // the collection must hold key-values
}

// Name implements Command.
func (Get) Name() string { return "get" }

// Address implements Command.
func (g Get) Address() Address {
	a := Address{Operation: "getDocument", Target: api.Target{Collection: g.Collection, Key: g.Key}}
	if g.KeyValue {
		a.Operation = "getValue"
	}
	return a
}

// Run implements Command.
func (g Get) Run(ctx context.Context, s *api.Service, c *api.Call) (api.Document, error) {
	if g.KeyValue {
		return s.KVGet(ctx, c, g.Collection, g.Key)
	}
	return s.Read(ctx, c, g.Collection, g.Key)
}

// Code implements Command.
func (g Get) Code(c *Coder) Get {
	c.Strings(&g.Collection, &g.Key)
	c.Bools(&g.KeyValue)
	return g
}

// CodeResult implements Command.
func (Get) CodeResult(c *Coder, d *api.Document) { codeDocument(c, d) }

func codeDocument(c *Coder, d *api.Document) {
	c.Strings(&d.Collection, &d.Key)
	Int(c, &d.Stamp.Time)
	Int(c, &d.Stamp.Origin)
	Int(c, &d.Hash)
	c.Bytes(&d.Text)
}

// Op is the kind of a write.
type Op = api.Op

// The kinds of writes.
const (
	Insert  = api.OpInsert
	Update  = api.OpUpdate
	Replace = api.OpReplace
	Remove  = api.OpRemove
)

// DefaultWriteOptions returns the options of a client that gives none.
func DefaultWriteOptions() api.WriteOptions { return api.DefaultWriteOptions() }

// Write writes one document.
type Write struct {
	Op         Op
	Collection string
	Key        string // empty for an insert, or if the document has the key
	Document   value.Value
	Options    api.WriteOptions
	KeyValue   bool // removes a key-value; WriteValues sets them
}

// Name implements Command.
func (Write) Name() string { return "write" }

// Address implements Command.
func (w Write) Address() Address {
	a := Address{Operation: "insertDocuments", Target: api.Target{Collection: w.Collection, Key: w.Key, Body: w.Document}, Brief: true}
	switch {
	case w.KeyValue:
		a.Operation = "removeValue"
	case w.Op == Remove:
		a.Operation = "removeDocument"
	case w.Op == Update && w.Key == "":
		a.Operation = "updateDocuments"
	case w.Op == Update:
		a.Operation = "updateDocument"
	case w.Op == Replace && w.Key == "":
		a.Operation = "replaceDocuments"
	case w.Op == Replace:
		a.Operation = "replaceDocument"
	}
	return a
}

// Run implements Command.
func (w Write) Run(ctx context.Context, s *api.Service, c *api.Call) (api.WriteReply, error) {
	if w.KeyValue && w.Op != Remove {
		return api.WriteReply{}, api.Fail(api.BadParameter, "the command Write only removes key-values: set them with WriteValues")
	}
	if w.KeyValue {
		return s.KVDelete(ctx, c, w.Collection, w.Key, &w.Options)
	}
	return s.Write(ctx, c, w.Op, w.Collection, w.Key, w.Document, &w.Options)
}

// Code implements Command.
func (w Write) Code(c *Coder) Write {
	Int(c, &w.Op)
	c.Strings(&w.Collection, &w.Key)
	c.Value(&w.Document)
	c.Bools(&w.KeyValue)
	codeWriteOptions(c, &w.Options)
	return w
}

// CodeResult implements Command.
func (Write) CodeResult(c *Coder, r *api.WriteReply) { codeWriteReply(c, r) }

func codeWriteOptions(c *Coder, o *api.WriteOptions) {
	c.Bools(&o.ReturnOld, &o.ReturnNew, &o.Silent, &o.KeepNull, &o.MergeObjects, &o.IgnoreRevs, &o.MustBeNew)
	Int(c, &o.Overwrite)
	Int(c, &o.Sync)
	c.String(&o.IfRev)
}

func codeWriteReply(c *Coder, r *api.WriteReply) {
	c.Strings(&r.Collection, &r.Key, &r.Rev, &r.OldRev, &r.Message)
	c.Bytes(&r.Old)
	c.Bytes(&r.New)
	c.Bools(&r.Created, &r.Ignored, &r.Provisional, &r.NeverExpires, &r.LacksFiles) // older versions ignore the last
}
