package compute

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// Users deploy JavaScript functions and pipelines (streaming SQL jobs) to a fabric. Background workers, the runners, feed them messages from
// streams and commit their output. This file declares what the runners need from the rest of the server.

// Database has the operations on one fabric that involve permissions, limits or metering. Package api/functions implements it,
// and its errors are those of package errcode. The runners of functions and pipelines read the fabric directly.
type Database interface {
	consumer.Database
	// Transact runs do in a transaction that is charged to the tenant. It runs do again after a write conflict.
	Transact(ctx context.Context, options TxOptions, do func(context.Context, Tx) error) error
	// CallAction calls options.As, which is an action: a function that runs its own transactions. It acknowledges options.Acks
	// after the call has succeeded. It also calls a function for which Transact has returned ErrOtherScope, exactly once for each message.
	CallAction(ctx context.Context, options TxOptions, call Invocation) error
	// Publish publishes messages in a transaction of their own.
	Publish(ctx context.Context, stream string, messages []consumer.Message) error
	// PublishWith is Publish with writes in the same transaction. It does not repeat the commit after a conflict.
	PublishWith(ctx context.Context, writes []fabric.Write, stream string, messages []consumer.Message) error
	// Unsubscribe removes a subscription. It succeeds if the subscription or its stream does not exist.
	Unsubscribe(ctx context.Context, stream, subscription string) error
	// Backlog counts the unacknowledged messages of a subscription.
	Backlog(ctx context.Context, stream, subscription string) (int64, error)
	// AwaitSecondCopy waits until another location has these commits on disk, unless the fabric has only one location.
	AwaitSecondCopy(ctx context.Context, commits clock.Vector) error
	// CheckStorage fails while the tenant has used up its storage.
	CheckStorage(ctx context.Context) error
	// AcquireCPU waits for a CPU slot of the tenant, for work outside of Transact. end releases the slot; its argument is the CPU time
	// that the caller has already charged through cpuSlot.
	AcquireCPU(ctx context.Context) (cpuSlot rows.Turn, end func(charged time.Duration))
}

// ErrOtherScope is the error of a transaction whose function must commit in another scope than its message. Nothing was written or logged.
var ErrOtherScope = errors.New("the function needs another scope")

// TxOptions configure a transaction.
type TxOptions struct {
	As   *function.Function     // the function whose roles apply; nil for all rights in the fabric
	Acks []stream.LeasedMessage // messages that the commit acknowledges
}

// Tx is a transaction of a Database. It belongs to one goroutine.
type Tx interface {
	// Storage returns the underlying fabric transaction, which checks no permissions.
	Storage() *fabric.Tx
	// Publish publishes messages with the commit.
	Publish(ctx context.Context, stream string, messages []consumer.Message) error
	// RunSinkQuery runs a saved query to which a pipeline sends its output, as the parameters in bind. It refuses a query that a user with
	// limited rights has edited. result has the first rows, separated by commas, and more reports that there are others.
	RunSinkQuery(ctx context.Context, name string, bind value.Value) (result []byte, more bool, err error)
	// CallFunction calls the function TxOptions.As, and records the call in its log.
	CallFunction(ctx context.Context, call Invocation) error
}

// Invocation is one call of a function for a message.
type Invocation struct {
	Message string      // identifies the message in its fabric, at all locations
	Event   []byte      // JSON
	Trigger value.Value // the value that the function sees as its trigger property
	Depth   int         // for the messages that it publishes: the length of the chain of functions and pipelines behind them
	Subject string      // the person whom the message is about, so that their data can be erased on request; may be empty
	// KeySubject is the person whom the key of the message names in a shard, even if it is bare. Subject can then be another one.
	KeySubject string
	Stamp      clock.Stamp // of the commit that has published the message
	Local      bool        // the stream is not replicated, so no other location gets the message
}

// Env holds the dependencies of the runners of one fabric.
type Env struct {
	Fabric     *fabric.Fabric
	Tenant     string
	Name       string // the fabric's name
	Location   string
	DB         Database
	Streams    *partition.Coordinator
	HTTP       *requests.Sender
	Sandbox    program.Runner
	Deliveries *requests.History // this fabric's recent outgoing HTTP requests
	Traffic    *Traffic          // read and write counts of this fabric's pipelines
	Clock      env.Clock
	Rand       env.Rand
	Log        *slog.Logger
	Tracer     *tracing.Tracer // nil while tracing is off

	IsPaused    func(name string) bool // whether a running apply has stopped a trigger or pipeline that it will remove; may be nil
	Alarm       func(text string)      // reports an event to the operator; may be nil
	CheckGrowth func() error           // fails while the tenant stores so much that state must not grow; nil for no limit
}

// Loggable returns the part of a message's error that may go to the server log. If e.Fabric is a region, the store for rows that only certain
// locations may hold, that is only the error code: such rows may be personal data, which could not be erased from the log.
func (e Env) Loggable(err error) any {
	if e.Fabric.Scope.Region != "" {
		return errcode.From(err).Code
	}
	return err
}

// Consumer returns a consumer of a stream of the fabric. See consumer.Consumer for the parameters.
func (e Env) Consumer(stream, subscription, deadLetters string, since int64) consumer.Consumer {
	return consumer.Consumer{Fabric: e.Fabric, Streams: e.Streams, DB: e.DB, Clock: e.Clock, Stream: stream, Subscription: subscription, DeadLetters: deadLetters, Since: since}
}
