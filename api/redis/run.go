// Package redis has the verbs that run the commands of Redis on a collection.
//
// A caller needs the right to read all rows and fields of the collection. To write, it also needs the right to write all of them, and no
// role may deny it a kind of write to documents, because one command can insert, change and remove them. FLUSHDB needs the rights of a
// truncation, and creating a database those of creating a collection.
//
// Watches and waiters are leases on the machine that runs the fabric. One that is lost, as in a move or a failover, counts as triggered.
package redis

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/redis"
	"github.com/selvedge-db/selvedge/value"
)

// Batch is a list of commands that run as one transaction.
type Batch struct {
	Collection string
	Commands   [][]string
	Write      bool   // some command may write
	Watch      string // the id of a watch, which the batch ends; may be empty
	// Pipelined says that the commands need not be atomic together. Run may then stop after any of them, and the caller sends the rest again.
	Pipelined bool
}

// Run returns a reply for each command, or none if a watched key has changed. A command that replies with an error undoes no other.
func Run(ctx context.Context, s *api.Service, c *api.Call, b Batch) ([]redis.Reply, error) {
	x := &execution{ctx: ctx, service: s, call: c, Batch: b}
	if b.Watch != "" {
		held, w := take[*watch](ctx, s, c, b.Watch)
		if held == nil {
			return nil, nil
		}
		defer held.Drop()
		x.watch = w.keys
	}
	return x.run()
}

func (x *execution) run() ([]redis.Reply, error) {
	err := x.execute()
	for x.census.isOpen() {
		if err = x.takeCensus(); err == nil {
			err = x.execute()
		}
	}
	if errors.Is(err, fabric.ErrWatchChanged) {
		return nil, nil
	}
	if err != nil {
		return nil, api.AsError(x.call.RedactError(err))
	}
	x.sendOutbox()
	return x.replies, nil
}

// execution is a batch under way.
type execution struct {
	Batch
	ctx      context.Context
	service  *api.Service
	call     *api.Call
	watch    *fabric.KeyWatch
	pop      *popTry  // nil unless the batch is a try of a blocking command
	census   *census  // nil until a command counts subscribers
	keyspace keyspace // of the last attempt
	replies  []redis.Reply
	outbox   outbox
	events   *eventOutbox // nil outside a write, and while keyspace events are off
	yield    yield
	busy     time.Duration  // spent in the attempts of a write
	oneReply [1]redis.Reply // saves an allocation for a single command
}

func (x *execution) execute() error {
	c := x.call
	if err := x.authorize(); err != nil {
		return err
	}
	if x.usesOnlyChannels() {
		return x.readMissing()
	}
	x.yieldToWaiters()
	coll, exists := c.Fabric.Collection(x.Collection)
	if !exists && redis.IsDatabase(x.Collection) {
		if !x.Write {
			return x.readUncreated()
		}
		if err := x.create(); err != nil {
			return err
		}
	}
	if x.Write {
		return x.writeAfterWaiters()
	}
	return x.read(exists && coll.Promises.Strong())
}

func (x *execution) authorize() error {
	c := x.call
	if err := c.CheckVisible(x.Collection); err != nil {
		return err
	}
	if err := checkOperations(c, "runRedis", "getDocument"); err != nil || !x.Write {
		return err
	}
	if !c.Rights.Collection(x.Collection).WritesAll() {
		return policy.Missing(policy.Write, x.Collection)
	}
	return checkOperations(c, "insertDocument", "updateDocument", "replaceDocument", "removeDocument")
}

func checkOperations(c *api.Call, ids ...string) error {
	for _, id := range ids {
		if !c.Rights.AllowsOperation(id) {
			return api.Fail(api.Forbidden, "a role of the caller denies the operation %s", id)
		}
	}
	return nil
}

func (x *execution) create() error {
	request := api.CollectionRequest{Name: x.Collection}
	if x.call.Has(edition.StrongRedis) {
		request.Promises = api.PromisesRequest{Strong: new(value.Bool(true))}
	} else if strong, err := x.call.Fabric.Keys().WasStrong(x.Collection); err != nil {
		return err
	} else if strong { // a plain one would give a lock to several locations
		return api.Fail(api.BadParameter, "the collection %s was strong and has been dropped: create it again, strong or not", x.Collection)
	}
	err := x.call.Request().DoNested(operation.Find("createCollection"), x.Collection, func() error {
		_, err := x.service.CreateCollection(x.ctx, x.call, request)
		return err
	})
	if _, exists := x.call.Fabric.Collection(x.Collection); err != nil && exists { // a concurrent write has created it
		return nil
	}
	if err != nil && api.AsError(err).Code == api.Forbidden {
		return api.Fail(api.Forbidden, "the collection %s does not exist, and the right to create it is missing: let an administrator create it", x.Collection)
	}
	return err
}

// readUncreated reads a database that does not exist here. In edition 2 it may be a strong one whose creation has yet to arrive.
func (x *execution) readUncreated() error {
	c := x.call
	if !c.Has(edition.StrongRedis) || len(x.keys()) == 0 { // a read without keys asks no home
		return x.readMissing()
	}
	if err := x.service.AwaitCreation(x.ctx, c, x.Collection); err != nil {
		return x.asUnreachableHome(err)
	}
	if coll, exists := c.Fabric.Collection(x.Collection); exists {
		return x.read(coll.Promises.Strong())
	}
	if err := c.ConfirmReads(x.ctx); err != nil {
		return err
	}
	return x.readMissing()
}

// asUnreachableHome turns the timeout of a strong read into the error after which a connection waits on. The reads of edition 1 that
// do not block keep their released error.
func (x *execution) asUnreachableHome(err error) error {
	if api.AsError(err).Code == api.DeadlineExceeded && (x.pop != nil || x.call.Has(edition.StrongRedis)) {
		return api.Fail(api.HomeUnreachable, "nothing was read: the home of a key in %s does not answer", x.Collection).WithCause(err)
	}
	return err
}

// readMissing reads a database that has never been written.
func (x *execution) readMissing() error {
	if x.watch != nil && x.watch.Changed() {
		return fabric.ErrWatchChanged
	}
	x.call.Observe(x.call.Fabric.Seen())
	return x.runCommands(redis.Empty(x.service.Now()))
}

// keys returns the keys that the commands name.
func (x *execution) keys() (out []string) {
	for _, args := range x.Commands {
		if cmd, _ := redis.Check(args); cmd != nil {
			out = append(out, cmd.Keys(args)...)
		}
	}
	return out
}

// documentKeys returns the documents of the keys that the commands name.
func (x *execution) documentKeys() []string {
	keys := x.keys()
	for i, key := range keys {
		keys[i] = string(rediskey.ID{Key: rediskey.DigestOf(key), Type: rediskey.String}.AppendKey(nil))
	}
	return keys
}

func (x *execution) read(strong bool) error {
	c := x.call
	var keys []string
	if strong { // their homes have the newest state
		keys = x.documentKeys()
	}
	if err := x.service.AwaitReadable(x.ctx, c, x.Collection, keys...); err != nil {
		if strong {
			return x.asUnreachableHome(err)
		}
		return err
	}
	if err := c.Fabric.Keys().Read(x.ctx, x.Collection, func(tx *fabric.KeyTx) error { return x.runCommands(tx) }); err != nil {
		return err
	}
	if err := c.ConfirmReads(x.ctx); err != nil {
		return err
	}
	if x.watch != nil && x.watch.Changed() { // afterwards, so that it covers the snapshot
		return fabric.ErrWatchChanged
	}
	c.Observe(c.Fabric.Seen())
	return nil
}

func (x *execution) write(keepHomes bool) error {
	c, work := x.call, x.call.Work()
	if err := c.CheckWriteLevel(x.Collection); err != nil {
		return err
	}
	committed, err := x.collectEvents()
	if err != nil {
		return err
	}
	began := work.Now()
	x.busy = 0
	receipt, err := c.Fabric.Keys().Write(x.ctx, x.Collection, fabric.KeyWrite{Watch: x.watch, KeepHomes: keepHomes, Turn: work.Turn(false), Committed: committed, Run: func(tx *fabric.KeyTx) error {
		defer func(began time.Duration) { x.busy += work.Now() - began }(work.Now())
		if x.events.begin(tx); x.pop != nil {
			return x.pop.attempt(x, tx)
		}
		return x.runCommands(tx)
	}})
	x.events = nil
	work.Exclude(work.Now() - began - x.busy) // the tenant pays for the commands, and not for the wait
	if err != nil {
		return err
	}
	c.ObserveCommit(&receipt)
	if x.keyspace.flushed { // only for the audit log
		return c.Request().DoNested(operation.Find(flushOperation), x.Collection, func() error { return nil })
	}
	return nil
}

// runCommands is one attempt of the transaction.
func (x *execution) runCommands(stored redis.Keyspace) error {
	if x.census != nil {
		x.census.open = nil // this attempt may commit, and the batch must then not run again
	}
	ks := &x.keyspace
	*ks = keyspace{Keyspace: stored, execution: x}
	x.replies, x.outbox = append(x.oneReply[:0], make([]redis.Reply, len(x.Commands))...), outbox{}
	x.yield.isDue = false
	var replyBytes int64
	for i, args := range x.Commands {
		if i == 0 || x.Pipelined {
			x.yield.owed = nil
		}
		if x.replies[i] = x.runCommand(args); x.yield.isDue {
			x.stopBefore(i)
			break
		}
		replyBytes += sizeOf(&x.replies[i])
		if ks.fail(x.service.CheckReadBytes(replyBytes)); ks.Err() != nil {
			break
		}
	}
	return ks.Err()
}

// runCommand runs a command within runCommands. It fails the transaction through x.keyspace.
func (x *execution) runCommand(args []string) redis.Reply {
	cmd, failure := redis.Check(args)
	switch {
	case cmd == nil:
		return failure
	case cmd.Handler == redis.Connection, cmd.Handler == redis.PubSub && cmd.NoScript:
		return redis.Error("ERR '" + cmd.Name + "' needs a connection in the protocol of Redis")
	case cmd.Write && !x.Write:
		return redis.Error("ERR Write commands are not allowed here")
	case cmd.Handler == redis.Script:
		return x.runScript(cmd, args)
	case cmd.Handler == redis.PubSub:
		return x.runOnChannels(cmd, args)
	case x.overtakesWaiters(cmd, args):
		return redis.Reply{}
	}
	x.keyspace.readBytes, x.keyspace.shrinks = 0, cmd.ShrinksStream(args)
	if script := x.keyspace.script; script != nil {
		script.isReading = !cmd.Write
	}
	return x.runWithEvents(cmd, args)
}

// itemBytes is what an item of a reply takes besides its text.
const itemBytes = 16

func sizeOf(r *redis.Reply) int64 {
	size := int64(len(r.Text) + itemBytes)
	for i := range r.Items {
		size += sizeOf(&r.Items[i])
	}
	return size
}
