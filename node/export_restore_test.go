package node

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// UndoCopy resets a fabric in a stopped location's folder to the state in which its join was accepted but no data has arrived.
func UndoCopy(folder, name string) error {
	db, err := EncryptionConfig{}.Open(folder, pebble.Options{})
	if err != nil {
		return err
	}
	regs, err := registry.New(db).Fabrics()
	for _, reg := range regs {
		if reg.Joining = true; reg.Name == name {
			err = errors.Join(reg.ClearForJoin(db), registry.New(db).Set(reg))
		}
	}
	return errors.Join(err, db.Close())
}

// Activity reports whether the isolated copy would run functions and pipelines, ship a backup, and use the network.
func (c *IsolatedCopy) Activity(ctx context.Context) (runs, ships, dials bool) {
	for _, h := range c.all() {
		runWhenReady(ctx, h, func(context.Context, compute.Env) { runs = true })
	}
	return runs, c.backups.repository != nil, c.env.Net != noNetwork{}
}
