package redis

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/redis"
)

// homeReadTimeout bounds the wait of a write for the state of its keys' homes. The write then asks for the homes themselves.
const homeReadTimeout = 2 * time.Second

// writeOrRefuse runs a batch that may write. If it changes nothing, it leaves the homes of its strong keys where they are.
func (x *execution) writeOrRefuse() error {
	// Only a commit validates a watch, and keeps the order of blocking pops.
	if err := x.write(x.watch == nil && x.pop == nil); !errors.Is(err, fabric.ErrHomeElsewhere) {
		return err
	}
	if answered, err := x.answerAsRead(); answered {
		return err
	}
	return x.write(false)
}

// answerAsRead answers the batch if it changes nothing in the newest state of its keys. That is as linearizable as a strong read.
// It costs a round trip, so it runs only if a refusal is likely. After a failure, the ordinary write gives the usual error.
func (x *execution) answerAsRead() (answered bool, _ error) {
	c := x.call
	try := func() (fabric.KeyTrial, error) {
		return c.Fabric.Keys().Try(x.ctx, x.Collection, func(tx *fabric.KeyTx) error { return x.runCommands(tx) })
	}
	// A lock that was just taken elsewhere is still absent here.
	local, err := try()
	if err != nil || local.Changes && !(local.AllAbsent && slices.ContainsFunc(x.Commands, mayRequireAbsence)) ||
		slices.ContainsFunc(local.Documents, x.hasSilentHome) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(x.ctx, homeReadTimeout)
	defer cancel()
	confirm, err := x.service.AwaitHomes(ctx, c, x.Collection, local.Documents)
	if err != nil {
		return false, nil
	}
	newest, err := try()
	if err != nil || newest.Changes || slices.ContainsFunc(newest.Documents, func(key string) bool {
		_, awaited := slices.BinarySearch(local.Documents, key)
		return !awaited
	}) {
		return false, nil
	}
	c.Observe(c.Fabric.Seen())
	return true, confirm(x.ctx)
}

// hasSilentHome reports whether the home of a key is known not to answer a read.
func (x *execution) hasSilentHome(documentKey string) bool {
	promises := x.call.Fabric.Promises()
	home, err := promises.Home(x.Collection, documentKey)
	return err != nil || slices.Contains(promises.Outage().Silent, home)
}

// mayRequireAbsence reports whether a command can take a lock.
func mayRequireAbsence(args []string) bool {
	cmd, _ := redis.Check(args)
	switch {
	case cmd == nil:
		return false
	case cmd.Name == "set":
		return slices.ContainsFunc(args[3:], func(word string) bool { return strings.EqualFold(word, "nx") })
	}
	return cmd.Handler == redis.Script || strings.HasSuffix(cmd.Name, "nx")
}
