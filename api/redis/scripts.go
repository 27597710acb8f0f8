package redis

import (
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/lua"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/redis"
)

// runScript runs EVAL and its kin, or SCRIPT. A script that is killed fails the whole transaction.
func (x *execution) runScript(cmd *redis.Command, args []string) (result redis.Reply) {
	scripts, owner := x.service.Compute.Scripts, x.call.Tenant+"/"+x.call.FabricName
	var err error
	if cmd.Name != "script" {
		x.keyspace.script = new(scriptReads)
		result, err = scripts.Eval(x.ctx, owner, args, x.runForScript)
		x.keyspace.script = nil
	} else if err = authorizeOn(x.call, x.Collection, strings.EqualFold(args[1], "flush")); err == nil {
		result, err = scripts.Manage(x.ctx, owner, args)
	}
	switch {
	case err == nil, x.keyspace.Err() != nil: // the earlier failure may be why the script went astray
	case errors.Is(err, lua.ErrKilled):
		x.keyspace.fail(api.Fail(api.ResourceLimit, "%v", err))
	default:
		x.keyspace.fail(reply.Translate(err, cmd.Name))
	}
	return result
}

// runForScript answers redis.call.
func (x *execution) runForScript(args []string) redis.Reply {
	if x.keyspace.Err() == nil {
		if result := x.runCommand(args); x.yield.isDue {
			x.keyspace.fail(errWaitersFirst)
		} else if x.keyspace.Err() == nil {
			return result
		}
	}
	return redis.Error("ERR the transaction has failed")
}

func authorizeOn(c *api.Call, collection string, write bool) error {
	return (&execution{call: c, Batch: Batch{Collection: collection, Write: write}}).authorize()
}
