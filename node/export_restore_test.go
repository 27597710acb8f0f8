package node

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// UndoCopy puts a fabric in a stopped location's folder into the state between its admission and the arrival of its data.
func UndoCopy(folder, name string) error {
	db, err := EncryptionConfig{}.openKeyed(folder, pebble.Options{})
	if err != nil {
		return err
	}
	regs, err := newRegistry(db).fabrics()
	for _, reg := range regs {
		if reg.Joining = true; reg.Name == name {
			err = errors.Join(reg.clearForJoin(db), newRegistry(db).set(reg))
		}
	}
	return errors.Join(err, db.Close())
}

// Activity reports whether the copy starts runners, as functions and pipelines need, whether it ships a backup, and whether it has a network.
func (c *IsolatedCopy) Activity(ctx context.Context) (runs, ships, dials bool) {
	for _, h := range c.all() {
		runWhenReady(ctx, h, func(context.Context, compute.Env) { runs = true })
	}
	return runs, c.backups.repository != nil, c.env.Net != noNetwork{}
}
