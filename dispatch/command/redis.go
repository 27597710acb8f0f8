package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	verbs "github.com/selvedge-db/selvedge/api/redis"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/redis"
)

// redisAddress audits a database that is not found as a refusal, because it exists for every caller who has a right to it.
func redisAddress(operation, collection string) Address {
	return Address{Operation: operation, Target: api.Target{Collection: collection}, NotFoundIsRefusal: redis.IsDatabase(collection)}
}

// Redis runs commands of Redis as one transaction. Its result has a reply for each, or is empty if a watched key has changed.
// That of a pipeline may have only the first replies.
type Redis verbs.Batch

// Name implements Command.
func (Redis) Name() string { return "redis" }

// Address implements Command.
func (r Redis) Address() Address {
	operation := "readRedis"
	if r.Write {
		operation = "runRedis"
	}
	a := redisAddress(operation, r.Collection)
	a.Brief = true
	return a
}

// Run implements Command.
func (r Redis) Run(ctx context.Context, s *api.Service, c *api.Call) ([]redis.Reply, error) {
	return verbs.Run(ctx, s, c, verbs.Batch(r))
}

// Code implements Command.
func (r Redis) Code(c *Coder) Redis {
	c.Strings(&r.Collection, &r.Watch)
	Slice(c, &r.Commands, codeStrings)
	c.Bools(&r.Write, &r.Pipelined) // 0.4.0 ignores the second flag, and runs all commands
	return r
}

// CodeResult implements Command.
func (Redis) CodeResult(c *Coder, replies *[]redis.Reply) { Slice(c, replies, codeRedisReply) }

func codeStrings(c *Coder, list *[]string) { Slice(c, list, (*Coder).String) }

func codeRedisReply(c *Coder, r *redis.Reply) {
	if c.depth++; c.depth > maxValueDepth && c.decoding {
		c.fail()
	}
	Int(c, &r.Kind)
	c.String(&r.Text)
	Int(c, &r.Int)
	Slice(c, &r.Items, codeRedisReply)
	c.depth--
}

// RedisPop tries a blocking pop, or a blocking read of streams, once. If that finds nothing, the result has a waiter for RedisAwaitPush and the next try.
type RedisPop verbs.Pop

// Name implements Command.
func (RedisPop) Name() string { return "redis-pop" }

// Address implements Command.
func (p RedisPop) Address() Address {
	if cmd, _ := redis.Check(p.Command); cmd != nil && !cmd.Write {
		return redisAddress("readRedis", p.Collection)
	}
	return redisAddress("runRedis", p.Collection)
}

// Run implements Command.
func (p RedisPop) Run(ctx context.Context, s *api.Service, c *api.Call) (verbs.PopResult, error) {
	return verbs.TryPop(ctx, s, c, verbs.Pop(p))
}

// Code implements Command.
func (p RedisPop) Code(c *Coder) RedisPop {
	c.Strings(&p.Collection, &p.Waiter)
	codeStrings(c, &p.Command)
	return p
}

// CodeResult implements Command.
func (RedisPop) CodeResult(c *Coder, r *verbs.PopResult) {
	codeRedisReply(c, &r.Reply)
	c.String(&r.Waiter)
}

// RedisAwaitPush waits for at most a second, and reports whether a RedisPop should be tried again.
type RedisAwaitPush struct {
	Collection, Waiter string
	TimeoutMs          int64
}

// Name implements Command.
func (RedisAwaitPush) Name() string { return "redis-await-push" }

// Address implements Command.
func (a RedisAwaitPush) Address() Address { return redisAddress("awaitRedis", a.Collection) }

// Run implements Command.
func (a RedisAwaitPush) Run(ctx context.Context, s *api.Service, c *api.Call) (bool, error) {
	return verbs.AwaitPush(ctx, s, c, a.Waiter, a.TimeoutMs), nil
}

// Code implements Command.
func (a RedisAwaitPush) Code(c *Coder) RedisAwaitPush {
	c.Strings(&a.Collection, &a.Waiter)
	Int(c, &a.TimeoutMs)
	return a
}

// CodeResult implements Command.
func (RedisAwaitPush) CodeResult(c *Coder, ready *bool) { c.Bools(ready) }

// RedisAwaitCopies waits for at most a second until other locations store the earlier writes. Its result says how many do.
type RedisAwaitCopies struct {
	Collection        string
	Others, TimeoutMs int64
}

// Name implements Command.
func (RedisAwaitCopies) Name() string { return "redis-await-copies" }

// Address implements Command.
func (a RedisAwaitCopies) Address() Address { return redisAddress("awaitRedis", a.Collection) }

// Run implements Command.
func (a RedisAwaitCopies) Run(ctx context.Context, s *api.Service, c *api.Call) (int64, error) {
	return verbs.AwaitCopies(ctx, s, c, a.Collection, a.Others, a.TimeoutMs), nil
}

// Code implements Command.
func (a RedisAwaitCopies) Code(c *Coder) RedisAwaitCopies {
	c.String(&a.Collection)
	Int(c, &a.Others)
	Int(c, &a.TimeoutMs)
	return a
}

// CodeResult implements Command.
func (RedisAwaitCopies) CodeResult(c *Coder, n *int64) { Int(c, n) }

// RedisWatch adds keys to a watch, or to a new one if ID is empty. Its result is the watch's id.
type RedisWatch struct {
	Collection, ID string
	Keys           []string
}

// Name implements Command.
func (RedisWatch) Name() string { return "redis-watch" }

// Address implements Command.
func (w RedisWatch) Address() Address { return redisAddress("readRedis", w.Collection) }

// Run implements Command.
func (w RedisWatch) Run(ctx context.Context, s *api.Service, c *api.Call) (string, error) {
	return verbs.Watch(ctx, s, c, w.ID, w.Collection, w.Keys)
}

// Code implements Command.
func (w RedisWatch) Code(c *Coder) RedisWatch {
	c.Strings(&w.Collection, &w.ID)
	codeStrings(c, &w.Keys)
	return w
}

// CodeResult implements Command.
func (RedisWatch) CodeResult(c *Coder, id *string) { c.String(id) }

// RedisConnect checks the credential and the fabric of a connection, and ends one of its watches or waiters. Its result is the limit on
// the bytes of a command.
type RedisConnect struct {
	Release string // may be empty
}

// Name implements Command.
func (RedisConnect) Name() string { return "redis-connect" }

// Address implements Command.
func (RedisConnect) Address() Address {
	return Address{Operation: "connectRedis", NotFoundIsRefusal: true}
}

// Run implements Command.
func (r RedisConnect) Run(_ context.Context, s *api.Service, c *api.Call) (int64, error) {
	verbs.Release(s, c, r.Release)
	return s.Limits().BodyBytes, nil
}

// Code implements Command.
func (r RedisConnect) Code(c *Coder) RedisConnect {
	c.String(&r.Release)
	return r
}

// CodeResult implements Command.
func (RedisConnect) CodeResult(c *Coder, maxBytes *int64) { Int(c, maxBytes) }

// RedisStatus checks the credential and the fabric of a connection, as RedisConnect does. Its result describes the caller and the fabric.
type RedisStatus struct {
	Databases bool // the result counts their keys
}

// Name implements Command.
func (RedisStatus) Name() string { return "redis-status" }

// Address implements Command.
func (RedisStatus) Address() Address {
	a := RedisConnect{}.Address()
	a.Level = feature.Repairs
	return a
}

// Run implements Command.
func (r RedisStatus) Run(_ context.Context, s *api.Service, c *api.Call) (verbs.Status, error) {
	return verbs.StatusOf(s, c, r.Databases)
}

// Code implements Command.
func (r RedisStatus) Code(c *Coder) RedisStatus {
	c.Bools(&r.Databases)
	return r
}

// CodeResult implements Command.
func (RedisStatus) CodeResult(c *Coder, s *verbs.Status) {
	c.Strings(&s.Tenant, &s.Fabric, &s.Bearer)
	c.Bools(&s.IsAdmin, &s.CountsLocally, &s.WaitsForHomes)
	Int(c, &s.Created)
	Int(c, &s.MaxBytes)
	Int(c, &s.Unreachable)
	Slice(c, &s.Databases, func(c *Coder, d *verbs.DatabaseStatus) {
		for _, n := range []*int64{&d.Number, &d.Keys, &d.Expiring, &d.MeanTTLMs, &d.Bytes} {
			Int(c, n)
		}
	})
}
