// Package command has the data requests as values, so that they can travel. Each calls a verb of package api, and has one encoding for
// itself and its result. Package dispatch runs them.
//
// A new command needs the methods of Command, and a line in the table of package dispatch that receives commands.
package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
)

// Command is a request of type C whose result has type R.
type Command[C, R any] interface {
	// Name identifies the type on the wire. It never changes.
	Name() string
	Address() Address
	// Run calls the verb, for a caller who is authorised and admitted.
	Run(context.Context, *api.Service, *api.Call) (R, error)
	// Code encodes the command, or returns the decoded one.
	Code(*Coder) C
	CodeResult(*Coder, *R)
}

// Address is what authorises and routes a command.
type Address struct {
	Operation string // an id of package operation
	Resource  string // what the operation's right applies to, unless that is Target.Collection
	Query     string // the text of a query, for the advice after a lost reply
	Target    api.Target
	Level     uint32 // the feature level of the peers that know the command, if that is above feature.Oldest

	NamesStream       bool // as in api.Request, like the next two
	StreamKind        api.StreamKind
	NotFoundIsRefusal bool
	Brief             bool // it ends by itself, so it may notice the end of its context a little late
}

// Splitter is a command that names many rows, which may lie in several regions. Its methods neither read nor write rows.
type Splitter[C, R any] interface {
	// Split must give the same parts for the same command, so that each region recognises a repeat by its idempotency key.
	Split(*api.PlacedRows) ([]Part[C, R], error)
	Merge(*api.PlacedRows, []Part[C, R]) (R, error)
}

// Coordinator is a command about a whole collection. It runs its parts itself, because it also reads the parent fabric.
type Coordinator[C, R any] interface {
	Coordinate(context.Context, *api.PlacedRows, Runner[C, R]) (R, error)
}

// Runner runs parts concurrently, and sets their outcomes.
type Runner[C, R any] func(context.Context, []Part[C, R])

// Sizer is a Splitter whose parts share the limit on the bytes of one result, because all of them are held in memory.
type Sizer[R any] interface {
	ResultBytes(R) int64
}

// Retrier is a Splitter whose parts can fail because of each other. Retry runs some again, and updates their outcomes.
type Retrier[C, R any] interface {
	Retry(ctx context.Context, rows *api.PlacedRows, run Runner[C, R], parts []Part[C, R], keyed bool)
}

// Part is the share of one region in a command, and its outcome.
type Part[C, R any] struct {
	Region    string
	Command   C
	Positions []int // of its items in the whole command
	Wave      int   // it runs after the parts of lower waves, which precede it
	Result    R
	Err       error // if Split sets it, the part does not run
}
