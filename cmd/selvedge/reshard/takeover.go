package reshard

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

// inheritTimeout is long because the shards can have any number of erasures. A repeat continues where it has ended.
const inheritTimeout = 5 * time.Minute

// takeOver returns when no earlier command can write any more, and this location has all that they have written.
func (c *copier) takeOver(ctx context.Context, previous string) error {
	if err := c.changeOwner(ctx, previous, c.state.metadata()); err != nil {
		return err
	}
	c.owns, c.savedAt = true, time.Now()
	return c.awaitLocations(ctx, c.Target, &c.placement, func(shard *client.Client) (bool, error) {
		err := c.checkRun(ctx, shard, c.state.Run)
		if errors.Is(err, errSuperseded) {
			return false, c.checkOwner(ctx)
		}
		return true, err
	})
}

// changeOwner replaces the checkpoint of the run previous. A command at another location can do that concurrently, so both wait for
// the merge, which chooses one.
func (c *copier) changeOwner(ctx context.Context, previous string, metadata json.RawMessage) error {
	next := checkpointOf(metadata).Run
	if err := c.client.ForCopy(c.Target, previous).SetMetadata(ctx, c.Target, metadata); err != nil {
		return err
	}
	if err := c.awaitLocations(ctx, c.Target, nil, nil); err != nil {
		return err
	}
	return c.checkRun(ctx, c.client, next)
}

// inheritErasures passes on the erasures that began before their location knew of the copy. Later ones reach the target by themselves.
func (c *copier) inheritErasures(ctx context.Context) error {
	if c.source.Placement == nil {
		return nil
	}
	if err := c.awaitLocations(ctx, c.Source, c.source.Placement, nil); err != nil {
		return err
	}
	request := c.state
	request.Inherit = true
	return c.writer.With(client.Levels{Deadline: inheritTimeout}).SetMetadata(ctx, c.Target, request.metadata())
}
