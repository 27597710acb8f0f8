package redis

import (
	"strings"

	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/redis"
)

// maxPipelineCommands bounds the commands that share a request.
const maxPipelineCommands = 256

// batch is a list of commands for one request.
type batch struct {
	commands [][]string
	bytes    int
	write    bool
	refused  bool // a command could not be queued
}

func (b *batch) add(cmd *redis.Command, args []string, size int) {
	b.commands, b.bytes, b.write = append(b.commands, args), b.bytes+size, b.write || cmd.Write
}

// check is redis.Check with the forms of CONFIG that a connection answers.
func check(args []string) (*redis.Command, redis.Reply) {
	cmd, failure := redis.Check(args)
	if cmd == nil && (getsConfig(args) || setsEventFlags(args)) {
		return &redis.Command{Name: "config", Handler: redis.Connection}, redis.Reply{}
	}
	return cmd, failure
}

// handle runs a command, or queues it.
func (c *conn) handle(args []string, size int) {
	cmd, failure := check(args)
	if c.server.counters.commands.Add(1); cmd != nil {
		c.lastCommand = cmd.Name
	}
	if cmd != nil && c.login.accepted && c.transaction == nil && c.subscriber == nil && isPipelined(cmd, args) {
		if c.pipeline.add(cmd, args, size); len(c.pipeline.commands) == maxPipelineCommands {
			c.runPipeline()
		}
		return
	}
	c.runPipeline()
	switch {
	case strings.EqualFold(args[0], "post") || strings.EqualFold(args[0], "host:"): // a web page can send commands as the body of a request
		c.closing = true
	case cmd == nil:
		c.refuse(failure)
	case !c.login.accepted && !precedesLogin(cmd.Name) && !c.logInAnonymously():
		c.refuse(redis.Error("NOAUTH Authentication required."))
	case c.subscriber != nil && c.answerSubscriber(cmd, args):
	case c.transaction != nil && !controlsTransaction(cmd.Name):
		c.queue(cmd, args, size)
	case isSubscription(cmd.Name):
		c.changeSubscriptions(cmd.Name, args[1:], size)
	case cmd.Waits(args):
		c.reply(c.pop(cmd, args, size))
	case usesKeys(cmd):
		c.reply(c.runAlone(args, size))
	default:
		c.reply(c.answer(cmd, args))
	}
}

// usesKeys reports whether a command runs in a database. The others need no right to one.
func usesKeys(cmd *redis.Command) bool {
	return cmd.Handler == redis.Script || cmd.Handler == redis.PubSub || cmd.Handler == redis.Data && !cmd.Keyless
}

func isPipelined(cmd *redis.Command, args []string) bool {
	return cmd.Handler == redis.Data && !cmd.Waits(args) && usesKeys(cmd)
}

func precedesLogin(name string) bool {
	return name == "auth" || name == "hello" || name == "quit" || name == "reset"
}

// refuse answers a command that has not run. That dooms an open transaction.
func (c *conn) refuse(failure redis.Reply) {
	if c.transaction != nil {
		c.transaction.refused = true
	}
	c.reply(failure)
}

// runPipeline answers the queued commands.
func (c *conn) runPipeline() {
	p := &c.pipeline
	for rest, bytes := p.commands, p.bytes; len(rest) > 0; bytes = 0 {
		rest = rest[c.runSome(rest, p.write, bytes):]
	}
	clear(p.commands)
	*p = batch{commands: p.commands[:0]}
}

// runSome answers the commands of a pipeline up to one that must wait for blocked clients, and returns their number.
func (c *conn) runSome(commands [][]string, write bool, bytes int) (answered int) {
	c.session.Chained = true
	replies, err := c.runBatch(command.Redis{Collection: c.collection, Commands: commands, Write: write, Pipelined: true}, bytes)
	if err == nil {
		for _, reply := range replies {
			c.reply(reply)
		}
		return len(replies)
	}
	for _, args := range commands {
		if len(commands) > 1 && mayBeCausedByOne(errcode.From(err)) {
			c.reply(c.runAlone(args, 0))
		} else {
			c.reply(errorReply(err))
		}
	}
	return len(commands)
}

// mayBeCausedByOne reports whether a failed request has written nothing, and some of its commands could succeed alone.
func mayBeCausedByOne(e *errcode.Error) bool {
	if e.MayHaveWritten() || e.Code == errcode.Unauthorized {
		return false
	}
	switch e.Code {
	case errcode.HomeUnreachable, errcode.ReadOnly, errcode.UpgradeNeeded:
		return true
	}
	return isStorageLimit(e) || e.RetryAfter == 0 && e.Code != errcode.ShuttingDown
}

func isStorageLimit(e *errcode.Error) bool { return e.Reason == errcode.ReasonStoredBytes }

func (c *conn) runAlone(args []string, size int) redis.Reply {
	cmd, _ := check(args)
	collection := c.collection
	if cmd.Handler == redis.PubSub {
		collection = verbs.ChannelCollection()
	}
	replies, err := c.runBatch(command.Redis{Collection: collection, Commands: [][]string{args}, Write: cmd.Write}, size)
	if err != nil {
		return errorReply(err)
	}
	return replies[0]
}

// run passes a command of some bytes to package dispatch. It logs the client out if its credential is no longer valid.
func run[C command.Command[C, R], R any](c *conn, cmd C, bytes int) (R, error) {
	result, err := dispatchChecked(c, cmd, bytes)
	c.logOutIfRefused(err)
	return result, err
}

func dispatchChecked[C command.Command[C, R], R any](c *conn, cmd C, bytes int) (result R, err error) {
	if err = c.checkExpiry(); err == nil {
		c.session.BodyBytes = bytes
		result, err = dispatch.Run(c.ctx, c.session, cmd)
	}
	return result, err
}

func (c *conn) logOutIfRefused(err error) {
	if err != nil && errcode.From(err).Code == errcode.Unauthorized {
		c.closing = c.closing || c.subscriber != nil // a client would not notice that its subscriptions have ended
		c.unsubscribeAll()
		c.logOut()
	}
}

// errorReply gives an error of the catalogue the code by which clients of Redis know it.
func errorReply(err error) redis.Reply {
	e := errcode.From(err)
	_, repeatable := e.Advice()
	code := "ERR"
	switch {
	case e.MayHaveWritten() && repeatable.Bool():
		code = "TRYAGAIN"
	case e.MayHaveWritten():
		return redis.Error("ERR " + e.Error() + "; the command may have taken effect")
	case e.Code == errcode.Unauthorized:
		code = "NOAUTH"
	case e.Code == errcode.CollectionNotFound: // a database exists for every caller who has a right to it
		return redis.Error("NOPERM the caller has no right to this database: " + e.Message)
	case e.Code == errcode.Forbidden, e.Code == errcode.FabricNotFound:
		code = "NOPERM"
	case isStorageLimit(e):
		code = "OOM"
	case e.Code == errcode.ReadOnly, e.Code == errcode.CollectionReadOnly:
		code = "READONLY"
	case e.Code == errcode.HomeUnreachable, e.Code == errcode.ShuttingDown, e.Code == errcode.Overloaded, e.RetryAfter > 0:
		code = "TRYAGAIN"
	}
	text, _, _ := strings.Cut(e.Error(), "; Selvedge-") // this protocol has no such headers
	return redis.Error(code + " " + text)
}
