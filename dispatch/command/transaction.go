package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
)

// Begin opens an interactive transaction, and returns its id.
type Begin api.TransactionRequest

// Name implements Command.
func (Begin) Name() string { return "begin" }

// Address implements Command.
func (b Begin) Address() Address {
	return Address{Operation: "beginTransaction", Target: api.Target{Declared: (*api.TransactionRequest)(&b)}}
}

// Run implements Command.
func (b Begin) Run(ctx context.Context, s *api.Service, c *api.Call) (string, error) {
	return s.BeginTransaction(ctx, c, (*api.TransactionRequest)(&b))
}

// Code implements Command.
func (b Begin) Code(c *Coder) Begin {
	Slice(c, &b.Read, (*Coder).String)
	Slice(c, &b.Write, (*Coder).String)
	Slice(c, &b.Exclusive, (*Coder).String)
	c.Bools(&b.Strict)
	Int(c, &b.LockTimeout)
	Int(c, &b.MaxSize)
	return b
}

// CodeResult implements Command.
func (Begin) CodeResult(c *Coder, id *string) { c.String(id) }

// Commit commits a transaction, and returns its state. It may be repeated, also after a takeover, to learn how the first has ended.
type Commit struct{ Transaction string }

// Name implements Command.
func (Commit) Name() string { return "commit" }

// Address implements Command.
func (co Commit) Address() Address { return leaseAddress("commitTransaction", co.Transaction) }

// Run implements Command.
func (co Commit) Run(ctx context.Context, s *api.Service, c *api.Call) (string, error) {
	return s.CommitTransaction(ctx, c, co.Transaction)
}

// Code implements Command.
func (co Commit) Code(c *Coder) Commit {
	c.String(&co.Transaction)
	return co
}

// CodeResult implements Command.
func (Commit) CodeResult(c *Coder, state *string) { c.String(state) }

// Abort rolls a transaction back, and returns its state.
type Abort struct{ Transaction string }

// Name implements Command.
func (Abort) Name() string { return "abort" }

// Address implements Command.
func (a Abort) Address() Address { return leaseAddress("abortTransaction", a.Transaction) }

// Run implements Command.
func (a Abort) Run(ctx context.Context, s *api.Service, c *api.Call) (string, error) {
	return s.AbortTransaction(ctx, c, a.Transaction)
}

// Code implements Command.
func (a Abort) Code(c *Coder) Abort {
	c.String(&a.Transaction)
	return a
}

// CodeResult implements Command.
func (Abort) CodeResult(c *Coder, state *string) { c.String(state) }

// Operation is one step of an Atomic.
type Operation = api.Operation

// Atomic does all of its operations or none. They must share one region, or be global.
type Atomic struct {
	Operations []Operation
	Sync       api.Sync
}

// Name implements Command.
func (Atomic) Name() string { return "atomic" }

// Address implements Command.
func (a Atomic) Address() Address {
	return Address{Operation: "writeAtomically", Target: api.Target{Operations: a.Operations}}
}

// Run implements Command.
func (a Atomic) Run(ctx context.Context, s *api.Service, c *api.Call) ([]api.WriteReply, error) {
	return s.Batch(ctx, c, a.Operations, a.Sync)
}

// Code implements Command.
func (a Atomic) Code(c *Coder) Atomic {
	Int(c, &a.Sync)
	Slice(c, &a.Operations, func(c *Coder, o *Operation) {
		c.Strings(&o.Kind, &o.Collection, &o.Key, &o.Rev, &o.Handled.Stream, &o.Handled.Subscription, &o.Handled.Lease)
		Slice(c, &o.Handled.IDs, (*Coder).String)
		c.Value(&o.Document)
		codeWriteOptions(c, &o.Options)
		codeMessage(c, &o.Message)
	})
	return a
}

// CodeResult implements Command.
func (Atomic) CodeResult(c *Coder, replies *[]api.WriteReply) { Slice(c, replies, codeWriteReply) }
