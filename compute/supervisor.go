package compute

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
)

// Task is background work for a stored definition, such as that of a function or pipeline.
type Task struct {
	Name    string // unique among the tasks of a supervisor
	Version any    // comparable; a task with another version replaces the running one
	// Run works until the context ends, or returns nil when it is finished. After an error the supervisor restarts it with backoff.
	// Status reports that error until Run calls clearFailure.
	Run func(ctx context.Context, clearFailure func()) error
	// Cleanup, unless nil, removes what the task has stored, once its name and version are no longer listed. The first attempt precedes the
	// start of new tasks. A failed one is repeated until the task is listed again. Cleanup does not run when the supervisor stops.
	Cleanup func(ctx context.Context) error
}

// ErrRestart marks the error of a task as an expected interruption, which is neither logged nor shown as the status.
var ErrRestart = errors.New("the task has to be restarted")

// SupervisorConfig configures a Supervisor.
type SupervisorConfig struct {
	Fabric      *fabric.Fabric
	Definitions string // the collection that defines the tasks; it need not exist yet
	Kind        string // what log lines call a task, such as "pipeline"
	// Tasks lists the tasks that should run. After an error the running tasks stay, and the call is repeated. Calls of Tasks and of
	// Task.Cleanup are never concurrent.
	Tasks   func(ctx context.Context) ([]Task, error)
	Backoff backoff.Policy
	Clock   env.Clock
	Log     *slog.Logger
}

// Supervisor reconciles the running tasks of one fabric with its stored definitions. It does not poll: it lists the tasks when
// a definition or the schema has changed, and other commits do not wake it. It is safe for concurrent use.
type Supervisor struct {
	cfg             SupervisorConfig
	pendingCleanups []removedTask // stopped tasks whose Cleanup has not succeeded yet

	mu      sync.Mutex // guards the map for Status; only the goroutine of Run changes it
	running map[string]*runningTask
}

type runningTask struct {
	Task
	cancel  context.CancelFunc
	done    chan struct{}
	failure atomic.Pointer[error] // nil while the task is healthy
}

type removedTask struct {
	Task
	failures int // failed calls of Cleanup
}

// warnAfterCleanups is the number of failed cleanups after which a warning is logged. The first failures are normal: a task's
// subscription to a stream cannot be deleted until its last consumer has stored its position.
const warnAfterCleanups = 8

// NewSupervisor returns a supervisor that starts with Run.
func NewSupervisor(cfg SupervisorConfig) *Supervisor {
	return &Supervisor{cfg: cfg, running: map[string]*runningTask{}}
}

// Status returns the error that keeps a task from working. It is nil for a healthy task and for an unknown one.
func (s *Supervisor) Status(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.running[name]; t != nil {
		if failure := t.failure.Load(); failure != nil {
			return *failure
		}
	}
	return nil
}

// FirstStatus returns the error of the alphabetically first failing task whose name has the prefix, or nil.
func (s *Supervisor) FirstStatus(prefix string) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := ""
	for name, t := range s.running {
		if failure := t.failure.Load(); failure != nil && strings.HasPrefix(name, prefix) && (err == nil || name < first) {
			first, err = name, *failure
		}
	}
	return err
}

// Run supervises until the context ends, and returns when all tasks have ended.
func (s *Supervisor) Run(ctx context.Context) {
	wake := make(chan struct{}, 1)
	wake <- struct{}{} // for the first listing
	defer s.cfg.Fabric.Observers().Watch(s.cfg.Definitions, wake)()
	// Rows that only certain locations may hold are stored in a separate fabric, a region. Its tasks are defined in the main fabric (the
	// parent), so changes there must wake the supervisor too.
	if s.cfg.Fabric.Scope.Region != "" {
		var watch sync.WaitGroup
		defer watch.Wait()
		watch.Go(func() { scope.WatchParent(ctx, s.cfg.Clock, s.cfg.Fabric, s.cfg.Definitions, wake) })
	}
	defer s.stopExcept(nil)
	retry := s.cfg.Clock.Timer(s.cfg.Backoff.Min)
	defer retry.Stop()
	retry.Stop()
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-retry.C():
		}
		err := s.reconcile(ctx)
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("the "+s.cfg.Kind+"s of a fabric cannot be listed; the location tries again", "error", err)
		}
		if err == nil && len(s.pendingCleanups) == 0 {
			failures = 0
			retry.Stop()
			continue
		}
		failures++
		retry.Reset(s.cfg.Backoff.Delay(failures))
	}
}

// reconcile stops the tasks that are no longer listed, cleans up after them, and starts the new ones.
func (s *Supervisor) reconcile(ctx context.Context) error {
	tasks, err := s.cfg.Tasks(ctx)
	if err != nil {
		return err
	}
	listed := make(map[taskID]bool, len(tasks))
	for _, t := range tasks {
		listed[t.id()] = true
	}
	for _, t := range s.stopExcept(listed) {
		if t.Cleanup != nil {
			s.pendingCleanups = append(s.pendingCleanups, removedTask{Task: t})
		}
	}
	var pending []removedTask
	for _, t := range s.pendingCleanups {
		if !listed[t.id()] && !s.cleanUp(ctx, &t) {
			pending = append(pending, t)
		}
	}
	s.pendingCleanups = pending
	for _, t := range tasks {
		if s.running[t.Name] == nil {
			s.start(ctx, t)
		}
	}
	return nil
}

type taskID struct {
	name    string
	version any
}

func (t Task) id() taskID { return taskID{t.Name, t.Version} }

// stopExcept stops all tasks that are not listed, waits for them, and returns them.
func (s *Supervisor) stopExcept(listed map[taskID]bool) (stopped []Task) {
	for _, t := range s.running {
		if !listed[t.id()] {
			t.cancel()
			stopped = append(stopped, t.Task)
		}
	}
	for _, t := range stopped {
		<-s.running[t.Name].done
		s.mu.Lock()
		delete(s.running, t.Name)
		s.mu.Unlock()
	}
	return stopped
}

// cleanUp runs the cleanup of a task and reports whether it succeeded.
func (s *Supervisor) cleanUp(ctx context.Context, t *removedTask) bool {
	err := t.Cleanup(ctx)
	if err == nil {
		return true
	}
	if t.failures++; t.failures == warnAfterCleanups {
		s.cfg.Log.Warn("the state of a removed "+s.cfg.Kind+" cannot be deleted yet; the location keeps trying", s.cfg.Kind, t.Name, "error", err)
	}
	return false
}

func (s *Supervisor) start(ctx context.Context, task Task) {
	t := &runningTask{Task: task, done: make(chan struct{})}
	ctx, t.cancel = context.WithCancel(ctx)
	s.mu.Lock()
	s.running[t.Name] = t
	s.mu.Unlock()
	clearFailure := func() { t.failure.Store(nil) }
	go func() {
		defer close(t.done)
		Retry(ctx, s.cfg.Clock, s.cfg.Backoff, func(ctx context.Context) error { return t.Run(ctx, clearFailure) }, func(err error) { s.recordFailure(t, err) })
		clearFailure()
	}()
}

// recordFailure makes an error the status of a task, and logs it unless it repeats the last one.
func (s *Supervisor) recordFailure(t *runningTask, err error) {
	if errors.Is(err, ErrRestart) || errcode.From(err).Code == errcode.ShuttingDown {
		return
	}
	if last := t.failure.Swap(&err); last == nil || (*last).Error() != err.Error() {
		s.cfg.Log.Warn("a "+s.cfg.Kind+" has failed and will be restarted", s.cfg.Kind, t.Name, "error", err)
	}
}
