package redis

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
)

// watchTTL frees the watch of a connection whose machine has failed.
const watchTTL = 10 * time.Minute

type watch struct {
	fabric *fabric.Fabric
	keys   *fabric.KeyWatch
	bytes  int // see countKeys
}

func (w *watch) Close()                   { w.keys.Close() }
func (w *watch) observed() *fabric.Fabric { return w.fabric }

// Watch adds keys to a watch, or to a new one if the id is empty, and returns its id.
func Watch(ctx context.Context, s *api.Service, c *api.Call, id, collection string, keys []string) (string, error) {
	if err := (&execution{call: c, Batch: Batch{Collection: collection}}).authorize(); err != nil {
		return "", err
	}
	held, w := take[*watch](ctx, s, c, id)
	if held == nil && id != "" {
		return id, nil // it counts as changed
	}
	if held == nil {
		var err error
		w = &watch{fabric: c.Fabric, keys: c.Fabric.Keys().NewWatch()}
		if held, err = s.Connections.Hold(ownerOf(c), w, watchTTL); err != nil {
			w.Close()
			return "", errTooManyLeases()
		}
	}
	if err := w.add(ctx, collection, keys); err != nil {
		held.Drop()
		return "", api.AsError(err)
	}
	held.Return()
	return held.ID, nil
}

func (w *watch) add(ctx context.Context, collection string, keys []string) error {
	if err := countKeys(&w.bytes, keys); err != nil {
		return err
	}
	return w.keys.Add(ctx, collection, keys)
}
