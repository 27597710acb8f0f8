package http

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// longPoll runs a verb that waits for as many seconds as the parameter wait says. The deadline of the request begins after that time.
// The wait ends early when the caller loses its credential or its rights change. After an error the handler must not send what the verb got.
func (q *request) longPoll(verb func(ctx context.Context, wait time.Duration) error) error {
	seconds, err := q.query.number("wait", 0, 0, 60)
	if err != nil {
		return err
	}
	wait := time.Duration(seconds) * time.Second
	timeout, err := q.server.service.Timeout(q.header("Selvedge-Deadline"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(q.hr.Context(), wait+timeout)
	defer cancel()
	defer context.AfterFunc(q.server.streams, cancel)()
	if wait == 0 {
		return verb(ctx, 0)
	}
	var refusal error
	var watcher sync.WaitGroup
	caller, changed := api.Call{Identity: q.call.Identity, Rights: q.call.Rights}, q.server.service.UntilRightsChange()
	watcher.Go(func() {
		refusal = q.watchAccess(ctx, changed, &caller)
		cancel()
	})
	err = func() error {
		defer watcher.Wait()
		defer cancel()
		return verb(ctx, wait)
	}()
	switch {
	case refusal != nil:
		return refusal
	case err != nil:
		return err
	}
	return q.again(q.hr.Context())
}

// watchAccess checks the caller after each change of credentials or rights, until the check fails or the context ends.
func (q *request) watchAccess(ctx, changed context.Context, caller *api.Call) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed.Done():
		}
		changed = q.server.service.UntilRightsChange()
		if err := api.Again(ctx, q.server.service, caller, q.envelope); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// reauthenticate checks the caller of a request again that has waited, for another location or for its own body. It refuses a
// credential that was removed or has expired since, and rights that have changed.
func (q *request) reauthenticate() error {
	o := q.operation
	if o == nil || o.Right == openapi.Open || !o.Fabric || q.call.Fabric == nil || q.server.service.Monotonic()-q.started < lookAgain {
		return nil
	}
	return q.again(q.hr.Context())
}
