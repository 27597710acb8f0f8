package http

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

// longPoll runs poll, a service call that may block for the number of seconds in the query parameter "wait". The request's
// deadline is extended by that time. The wait ends early at shutdown, if the credential is revoked, or if the caller's
// permissions change. After an error the handler must not send the call's result.
func (q *request) longPoll(poll func(ctx context.Context, wait time.Duration) error) error {
	wait, err := q.query.pollTime()
	if err != nil {
		return err
	}
	timeout, err := q.server.service.Timeout(q.header("Selvedge-Deadline"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(q.hr.Context(), wait+timeout)
	defer cancel()
	defer context.AfterFunc(q.server.streams, cancel)() // server.streams ends at shutdown
	// Add the fabric's version vector to the session token. The token must cover the writes that arrive during the poll, or a later
	// read at another location could miss them.
	defer func() { q.call.Observe(q.call.Fabric.Seen()) }()
	if wait == 0 {
		return poll(ctx, 0)
	}
	defer context.AfterFunc(q.api.UntilMove(), cancel)()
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
		return poll(ctx, wait)
	}()
	switch {
	case refusal != nil:
		return refusal
	case err != nil && q.api.Moved() && api.AsError(err).Code == api.DeadlineExceeded:
		// The fabric is moving. The result is empty, as after a shorter wait.
	case err != nil:
		return err
	}
	return q.again(q.hr.Context()) // authenticates the caller again
}

func (s query) pollTime() (time.Duration, error) {
	seconds, err := s.number("wait", 0, 0, 60)
	return time.Duration(seconds) * time.Second, err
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
		if err := api.Reauthenticate(ctx, q.server.service, caller, q.envelope); err != nil && ctx.Err() == nil {
			return err
		}
	}
}
