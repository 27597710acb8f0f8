package command

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	verbs "github.com/selvedge-db/selvedge/api/redis"
)

// RedisEventFlags reads or changes the setting of keyspace events. Its result is the setting.
type RedisEventFlags struct {
	Set   bool
	Flags string
}

// Name implements Command.
func (RedisEventFlags) Name() string { return "redis-event-flags" }

// Address implements Command. The verb authorises and audits a change, which is safe to repeat.
func (RedisEventFlags) Address() Address { return RedisStatus{}.Address() }

// Run implements Command.
func (r RedisEventFlags) Run(ctx context.Context, _ *api.Service, c *api.Call) (string, error) {
	if r.Set {
		if err := verbs.SetEventFlags(ctx, c, r.Flags); err != nil {
			return "", err
		}
	}
	return verbs.EventFlags(ctx, c)
}

// Code implements Command.
func (r RedisEventFlags) Code(c *Coder) RedisEventFlags {
	c.Bools(&r.Set)
	c.String(&r.Flags)
	return r
}

// CodeResult implements Command.
func (RedisEventFlags) CodeResult(c *Coder, flags *string) { c.String(flags) }
