// Package action answers the host calls of actions: user functions that run several transactions and wait for other servers between them.
// The JavaScript side is action.js of package quickjs.
//
// # Guarantees
//
//   - A conflict repeats one transaction, never the action.
//   - An action that waits has no open transaction.
//   - Requests go to granted hosts and allowed addresses only, and end with their action. A trial (a dry run) sends none.
//   - A Registry bounds the number and the memory of the actions of each tenant, and runs calls with the same id one after another.
package action

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"sync"
	"time"
	"uuid"

	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// ID returns the id of a call: a UUID of version 8 that is a hash of the parts.
func ID(parts ...string) string {
	sum := sha256.Sum256([]byte(unicode15.Sprintf("%q", parts)))
	sum[6], sum[8] = sum[6]&0x0f|0x80, sum[8]&0x3f|0x80
	return uuid.UUID(sum[:16]).String()
}

// Config describes one call of an action.
type Config struct {
	Tenant, ID string
	Hosts      []string // the hosts that fetch may contact
	Sender     *requests.Sender
	Clock      env.Clock
	Transact   Transact
	Reply      Reply // nil if the reply cannot stream
	// Wait releases the tenant's CPU slot while it runs a blocking function.
	Wait func(context.Context, func())
	// RecordFetch is set only in a dry run (trial). It receives the arguments of each fetch, which then fails. In a dry run, timers fire without delay.
	RecordFetch func(arguments []byte) error
	// BeforeFetch, unless nil, returns when a request may leave. Its error stops the action, so that the code cannot take it for the receiver's.
	BeforeFetch func(context.Context) error
}

// Call is a running action. Its methods belong to one goroutine.
type Call struct {
	config        Config
	registry      *Registry
	span          *tracing.Span // nil unless the call is traced
	ctx           context.Context
	cancel        context.CancelCauseFunc
	done          chan struct{}
	reservedBytes int // guarded by registry.mu
	instanceBytes int // the JavaScript instance's share of reservedBytes
	transactions  Transactions

	replying   bool            // the head of the reply is sent
	clientGone <-chan struct{} // nil before that, and once the code knows of the disconnect

	fetchCount      int // requests so far, for MaxFetches
	pending         map[int]pendingFetch
	connectionSlots chan struct{} // a semaphore for the requests in flight
	fetchResults    chan fetchResult
	senders         sync.WaitGroup
}

// Context ends when the code of the action must stop.
func (c *Call) Context() context.Context { return c.ctx }

// InTransaction reports whether the action has an open transaction.
func (c *Call) InTransaction() bool { return c.transactions.IsOpen() }

// Close rolls back an open transaction, cancels pending requests, and removes the call from its Registry.
func (c *Call) Close() {
	c.cancel(nil)
	c.transactions.Rollback()
	c.senders.Wait()
	c.registry.remove(c)
}

// Finish rolls back any open transaction. It returns err, the error of the JavaScript code, or the reason if the action was stopped.
func (c *Call) Finish(err error) error {
	c.transactions.Rollback()
	cause := context.Cause(c.ctx)
	switch {
	case errors.Is(cause, errMemory):
		return &quickjs.Error{Reason: quickjs.Memory, Message: cause.Error()}
	case errors.Is(cause, errHeldBack):
		return errcode.From(cause)
	case err == nil || cause == nil:
		return err
	}
	fetchDetail := ""
	for _, p := range c.pending {
		fetchDetail = max(fetchDetail, " while fetch waited for "+p.host)
	}
	return errcode.Fail(errcode.DeadlineExceeded, "the action was stopped%s: its deadline has passed, or the location has cancelled it", fetchDetail)
}

// Ask handles a host call, a request from the JavaScript code to Go; see quickjs.Host.
func (c *Call) Ask(method string, arguments []byte) []byte {
	answer, err := c.dispatch(method, arguments)
	if err != nil {
		e := errcode.From(err)
		return (&quickjs.Failure{Message: e.Message, Code: string(e.Code), Num: e.Num, MovedTo: e.MovedTo}).Answer()
	}
	return answer
}

// hostCallArgs is the union of the arguments of the host calls that dispatch decodes.
type hostCallArgs struct {
	requests.Fetch
	ID           int
	Bytes        int
	Head         json.RawMessage
	Milliseconds *int32 // nil for a wait without a timer
}

func (c *Call) dispatch(method string, arguments []byte) ([]byte, error) {
	if err := c.ctx.Err(); err != nil {
		return nil, err
	}
	switch method {
	case quickjs.AskMemory, quickjs.AskAbort, quickjs.AskFetch, quickjs.AskWait, quickjs.AskRead, quickjs.AskReply, quickjs.AskWrite:
	default:
		return c.transactions.Ask(method, arguments)
	}
	var list [1]hostCallArgs
	if json.Unmarshal(arguments, &list) != nil {
		return nil, errcode.Fail(errcode.BadParameter, "the arguments of %s are malformed", method)
	}
	switch p := &list[0]; {
	case method == quickjs.AskMemory:
		growth := max(p.Bytes-c.instanceBytes, 0)
		c.instanceBytes += growth
		return nil, c.reserve(growth)
	case method == quickjs.AskAbort:
		c.cancelFetch(p.ID)
		return nil, nil
	case method == quickjs.AskRead:
		c.demandPart(p.ID)
		return nil, nil
	case c.transactions.IsOpen():
		return nil, errcode.Fail(errcode.BadParameter, "an action cannot send or wait inside a transaction")
	case method == quickjs.AskReply:
		return c.beginReply(p.Head)
	case method == quickjs.AskWrite:
		return c.writeReply(p.Body)
	case method == quickjs.AskWait:
		return c.wait(p.Milliseconds)
	default:
		if err := c.fetch(p.ID, p.Fetch, len(arguments)); err != nil {
			return json.Marshal(fetchResult{Error: err.Error()})
		}
		return nil, nil
	}
}

// wait returns the next result of a fetch, the disconnect of the client, or nil after the timeout.
func (c *Call) wait(milliseconds *int32) ([]byte, error) {
	if c.config.RecordFetch != nil {
		return nil, nil
	}
	var due <-chan time.Time
	if milliseconds != nil {
		timer := c.config.Clock.Timer(time.Duration(*milliseconds) * time.Millisecond)
		defer timer.Stop()
		due = timer.C()
	}
	var next *fetchResult
	var answer []byte
	c.config.Wait(c.ctx, func() {
		select {
		case o := <-c.fetchResults:
			next = &o
		case <-c.clientGone:
			c.clientGone, answer = nil, []byte(disconnected)
		case <-due:
		case <-c.ctx.Done():
		}
	})
	if next == nil || c.ctx.Err() != nil {
		return answer, c.ctx.Err()
	}
	if !next.More {
		c.cancelFetch(next.ID)
	}
	return json.Marshal(next)
}

// reserve charges memory to the call. If that exceeds a limit, it stops the action.
func (c *Call) reserve(bytes int) error {
	if !c.registry.reserve(c, bytes) {
		c.cancel(errMemory)
		return errMemory
	}
	return nil
}
