package redis

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/redis"
)

const (
	// argumentBytes is the memory that a queued argument takes besides its text.
	argumentBytes = 16
	// releaseTimeout bounds the attempt to end a watch or a waiter, which expires otherwise.
	releaseTimeout = time.Second
)

// watch is the state of WATCH.
type watch struct {
	id   string
	lost bool // some key is not watched, so EXEC must not run
}

func controlsTransaction(name string) bool {
	return name == "exec" || name == "discard" || name == "multi" || name == "watch" || name == "quit" || name == "reset"
}

func (c *conn) multi() redis.Reply {
	if c.transaction != nil {
		return redis.Error("ERR MULTI calls can not be nested")
	}
	c.transaction = new(batch)
	return redis.OK()
}

func (c *conn) queue(cmd *redis.Command, args []string, size int) {
	t := c.transaction
	switch name := cmd.Name; {
	case name == "select" || name == "auth" || name == "hello" || name == "wait" || isSubscription(name) || setsEventFlags(args):
		c.refuse(redis.Error("ERR Command not allowed inside a transaction: send '" + name + "' before MULTI or after EXEC"))
	case t.bytes+size+argumentBytes*len(args) > c.login.maxBytes:
		c.refuse(redis.Error("ERR the transaction is too large: send fewer commands between MULTI and EXEC"))
	default:
		t.add(cmd, args, size+argumentBytes*len(args))
		c.reply(redis.Status("QUEUED"))
	}
}

func (c *conn) discard() redis.Reply {
	if c.transaction == nil {
		return redis.Error("ERR DISCARD without MULTI")
	}
	c.transaction = nil
	return c.unwatch()
}

// exec commits the commands that use keys, and then answers the others.
func (c *conn) exec() redis.Reply {
	t := c.transaction
	if t == nil {
		return redis.Error("ERR EXEC without MULTI")
	}
	c.transaction = nil
	defer c.unwatch()
	if t.refused {
		return redis.Error("EXECABORT Transaction discarded because of previous errors.")
	}
	if c.watch.lost {
		return redis.Reply{Kind: redis.KindNullArray}
	}
	request := command.Redis{Collection: c.collection, Watch: c.watch.id}
	for _, args := range t.commands {
		t.bytes -= argumentBytes * len(args)
		if cmd, _ := check(args); usesKeys(cmd) {
			request.Commands, request.Write = append(request.Commands, args), request.Write || cmd.Write
		}
	}
	if request.Commands == nil { // an empty result would mean that a watched key has changed
		request.Commands = [][]string{{"ping"}}
	}
	committed, err := c.runBatch(request, t.bytes)
	if err != nil {
		return errorReply(err)
	}
	if c.watch.id = ""; len(committed) == 0 {
		return redis.Reply{Kind: redis.KindNullArray}
	}
	replies := make([]redis.Reply, len(t.commands))
	for i, args := range t.commands {
		if cmd, _ := check(args); usesKeys(cmd) {
			replies[i], committed = committed[0], committed[1:]
		} else {
			replies[i] = c.answer(cmd, args)
		}
	}
	return redis.Array(replies...)
}

func (c *conn) watchKeys(keys []string) redis.Reply {
	if c.transaction != nil {
		return redis.Error("ERR WATCH inside MULTI is not allowed")
	}
	id, err := run(c, command.RedisWatch{Collection: c.collection, ID: c.watch.id, Keys: keys}, bytesOf(keys))
	if err != nil {
		c.watch.lost = true
		return errorReply(err)
	}
	c.watch.id = id
	return redis.OK()
}

func bytesOf(args []string) (n int) {
	for _, arg := range args {
		n += len(arg)
	}
	return n
}

func (c *conn) unwatch() redis.Reply {
	c.release(c.watch.id)
	c.watch = watch{}
	return redis.OK()
}

// dropWatch precedes a change of the caller, who owns the watch.
func (c *conn) dropWatch() {
	c.release(c.watch.id)
	c.watch = watch{lost: c.watch.lost || c.watch.id != ""}
}

// release ends a watch or a waiter. The id may be empty.
func (c *conn) release(id string) {
	if id == "" || !c.login.accepted {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, releaseTimeout)
	defer cancel()
	_, _ = dispatch.Run(ctx, c.session, command.RedisConnect{Release: id})
}
