package functions

import (
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
)

// RunLateRows migrates the rows that earlier versions write at this location, in one scope, until the context ends.
func (f Verbs) RunLateRows(ctx context.Context, e compute.Env) {
	// idleFactor bounds the work of passes that find nothing, as during a deploy, whose markers wake them. A pass that has waited
	// for another location is long without being work, hence maxIdle.
	const idleFactor, maxIdle = 10, time.Second
	wake := make(chan struct{}, 1)
	defer e.Fabric.Observers().Watch(fabric.LateWritesCollection, wake)()
	defer e.Fabric.Observers().Watch(fabric.LocalLateWritesCollection, wake)()
	verbs, lastFailure := f.service.ForRunners(e.Tenant, e.Name, e.Fabric), ""
	pass := func(ctx context.Context) error {
		began, runner := e.Clock.Monotonic(), Migrations{Service: f.service, Call: verbs.Call("")}.runner(nil)
		runner.DB = admittedDatabase{runner.DB.(*migrationDatabase), verbs}
		rows, err := runner.MigrateOwn(ctx)
		if rows == 0 && err == nil {
			_ = env.Sleep(ctx, e.Clock, min(idleFactor*(e.Clock.Monotonic()-began), maxIdle)) // the loop checks the context
		}
		return err
	}
	for {
		compute.Retry(ctx, e.Clock, backoff.Policy{Min: 50 * time.Millisecond, Max: 2 * time.Second}, pass, func(err error) {
			code := string(api.AsError(err).Code) // the message may quote a row
			if !errors.Is(err, migration.ErrNotYet) && e.Fabric.WritesRefused() == nil && code != lastFailure {
				lastFailure = code
				e.Log.Warn("the rows of an earlier version are not migrated yet; the location tries again", "code", code)
			}
		})
		select {
		case <-wake:
		case <-ctx.Done():
			return
		}
	}
}

// admittedDatabase runs each transaction as a request of its own, within the tenant's limits.
type admittedDatabase struct {
	*migrationDatabase
	verbs *api.RunnerVerbs
}

func (d admittedDatabase) Transact(ctx context.Context, do func(migration.Tx) error) error {
	return d.verbs.Admit(ctx, compute.TxOptions{}, func(ctx context.Context, c *api.Call, _ stream.Acks) error {
		return (&migrationDatabase{Migrations{Service: d.Service, Call: c}, d.scripts}).Transact(ctx, do)
	})
}

func (d admittedDatabase) SynchronizeReachable(ctx context.Context) (absent []member.Member, err error) {
	err = d.verbs.Admit(ctx, compute.TxOptions{}, func(ctx context.Context, c *api.Call, _ stream.Acks) (err error) {
		absent, err = api.SynchronizeReachable(ctx, d.Service, c)
		return err
	})
	return absent, err
}

// MigrateOwn does now what RunLateRows would do in the fabric.
func (m Migrations) MigrateOwn(ctx context.Context) error {
	_, err := m.runner(nil).MigrateOwn(ctx)
	return err
}

// Reports returns the late rows that were skipped in a region, or in the fabric if the name is empty.
func (m Migrations) Reports(ctx context.Context, regionName string) ([]migration.Report, error) {
	if regionName == "" {
		return migration.Reports(m.Call.Fabric)
	}
	p, err := m.runner(nil).DB.RunIn(ctx, regionName, &migration.Task{Report: true})
	return p.Reports, err
}
