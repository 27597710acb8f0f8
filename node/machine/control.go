package machine

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// The paths of the control requests between the machines of a location. All but copyPath are answered with the machine's status report.
const (
	reportPath = "/report"
	joinPath   = "/join"   // a joinRequest, to the leader
	drainPath  = "/drain"  // true drains the machine, and false ends that
	stopPath   = "/end"    // stops the machine; the parameter kind names one of Config.FatalErrors, and the body is its text
	copyPath   = "/copy"   // streams a full copy of the store
	purgePath  = "/purge"  // a PurgeRequest, which removes deleted data from the machine's files
	goAwayPath = "/goaway" // the ID of a stopping member; the reply waits for the requests that were forwarded to it
)

type joinRequest struct {
	Member replicated.Member `json:"member"`
	Group  uint64            `json:"group"`         // the Raft group to which the machine's data belongs; 0 for none
	Set    string            `json:"set,omitempty"` // as in About
}

func controlHandler(cfg *Config, s *state, members *Membership, sets *Sets, fail func(error)) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(reportPath, controlCall(s, func(context.Context, any) error { return nil }))
	mux.Handle(joinPath, controlCall(s, members.admit))
	mux.Handle(purgePath, controlCall(s, s.purge))
	mux.Handle(drainPath, controlCall(s, func(_ context.Context, drained bool) error {
		s.update(func(v *view) { v.drained = drained })
		return nil
	}))
	mux.Handle(goAwayPath, controlCall(s, sets.handleGoAway))
	mux.HandleFunc(stopPath, func(w http.ResponseWriter, hr *http.Request) {
		controlCall(s, func(_ context.Context, text string) error {
			s.update(func(v *view) { v.stopping = true })
			fail(receivedFatalError(cfg.FatalErrors, hr.URL.Query().Get("kind"), text))
			return nil
		})(w, hr)
	})
	mux.HandleFunc(copyPath, func(w http.ResponseWriter, _ *http.Request) {
		if err := s.load().stores.sendCopy(copyWriter{w, cfg.Env.Clock}); err != nil {
			cfg.Log.Warn("the copy for another machine has failed", "error", err) // the receiver notices, because the last frame is missing
		}
	})
	return mux
}

// FatalError is an error after which all machines stop. Kind identifies it in control requests, so it must not change.
type FatalError struct {
	Kind string
	Err  error
}

// receivedFatalError returns the error that another machine has named. One of 0.4.0 sends no kind, so there the text has to match.
func receivedFatalError(known []FatalError, kind, text string) error {
	for _, fatal := range known {
		if fatal.Kind == kind || kind == "" && fatal.Err.Error() == text {
			return fatal.Err
		}
	}
	return errors.New(text)
}

func controlCall[T any](s *state, do func(context.Context, T) error) http.HandlerFunc {
	return func(w http.ResponseWriter, hr *http.Request) {
		var request T
		err := json.NewDecoder(hr.Body).Decode(&request)
		if err == nil {
			err = do(hr.Context(), request)
		}
		switch {
		case errors.As(err, new(Refusal)):
			http.Error(w, err.Error(), http.StatusConflict)
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		default:
			_ = json.NewEncoder(w).Encode(s.report()) // the caller notices a broken reply
		}
	}
}

// copyStallTimeout ends a copy whose receiver hangs, because the sender holds a snapshot for it.
const copyStallTimeout = time.Minute

type copyWriter struct {
	to    http.ResponseWriter
	clock env.Clock
}

func (w copyWriter) Write(data []byte) (int, error) {
	if err := http.NewResponseController(w.to).SetWriteDeadline(time.UnixMilli(w.clock.WallMs()).Add(copyStallTimeout)); err != nil {
		return 0, err
	}
	return w.to.Write(data)
}
