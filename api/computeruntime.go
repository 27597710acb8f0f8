package api

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/udf"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/lua"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// FunctionRunner runs the code of functions.
type FunctionRunner = program.Runner

// ComputeRuntime is what all user code at a location shares: deployed functions, and pipelines (streaming SQL programs).
type ComputeRuntime struct {
	Runner  FunctionRunner
	Scripts *lua.Scripts
	Sender  *requests.Sender
	Clock   env.Clock
	Rand    env.Rand
	Logger  *slog.Logger
	Actions action.Registry
	// Pipelines maps each *fabric.Fabric to its running *pipelinerunner.Runner, so that API methods can query its status.
	Pipelines sync.Map

	logs  sync.Map // *trigger.Log by "tenant/fabric"
	close func()

	DeployLocks    compute.DeployLocks
	RunningActions compute.RunningActions
	Results        RecentResults
	secrets        resultSecrets
}

func newComputeRuntime(cfg *Config) *ComputeRuntime {
	r := &ComputeRuntime{Runner: cfg.Functions, Sender: requests.NewSender(cfg.Networks, cfg.Proxy, cfg.Env), Clock: cfg.Env.Clock, Rand: cfg.Env.Rand,
		Logger: cfg.Log, close: func() {}}
	if r.Runner == nil {
		pool := sandbox.NewPool(cfg.Env.Clock, quickjs.DefaultLimits())
		r.Runner, r.close = pool, pool.Close
	}
	if r.Logger == nil {
		r.Logger = slog.New(slog.DiscardHandler)
	}
	r.Scripts = lua.New(cfg.ScriptCommand, cfg.Env, r.Logger)
	return r
}

// Log returns the log and the counters of a fabric's functions and pipelines.
func (r *ComputeRuntime) Log(tenant, fabric string) *trigger.Log {
	key := tenant + "/" + fabric
	log, ok := r.logs.Load(key)
	if !ok {
		log, _ = r.logs.LoadOrStore(key, &trigger.Log{})
	}
	return log.(*trigger.Log)
}

// forget deletes the log and the cached scripts of a fabric that was dropped or has left this machine.
func (r *ComputeRuntime) forget(tenant, fabric string) {
	r.logs.Delete(tenant + "/" + fabric)
	r.Scripts.Forget(tenant + "/" + fabric)
}

// scriptsOf returns the user-defined functions of a query, or nil if its text lacks the "::" that their names contain.
func scriptsOf(s *Service, c *Call, text string) query.Scripts {
	if !strings.Contains(text, "::") {
		return nil
	}
	return udf.NewResolver(udf.Config{Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric, Rights: c.Rights, Nested: c.InFunction,
		Runner: s.Compute.Runner, Log: s.Compute.Log(c.Tenant, c.FabricName), Clock: s.clock})
}

// RunAs makes c run as root, limited to fn.Roles if set, until restore is called. With fn.RunAsCaller, c keeps its identity.
func (s *Service) RunAs(c *Call, fn *function.Function) (restore func(), err error) {
	admitted := c.admittedBefore
	if c.request == nil || admitted == 0 { // it has no caller that Readmit could admit again
		c.noteVersion()
	}
	if fn.RunAsCaller { // the function may have waited for other services since its caller's permissions were checked
		return func() {}, s.CheckRightsUnchanged(c)
	}
	identity, rights := c.Identity, c.Rights
	scope := access.Scope{Fabric: parentName(c.FabricName), Roles: fn.Roles, Attributes: value.Object(value.Member{Name: "user", Value: value.String(policy.FunctionPrefix + fn.Name)})}
	c.Identity = access.Identity{Tenant: c.Tenant, User: access.RootUser, Scope: scope.String(), Less: true, Before: identity.Before} // Less marks a restricted identity
	if c.Rights = nil; fn.Roles != nil {
		if c.Rights, err = s.access.RightsIn(c.Identity, c.FabricName, parentOf(c.Fabric)); err == nil {
			err = s.states.bindMemberships(c)
		}
	}
	c.Rights = effectiveRights(s, c, c.Rights)
	restore = func() { c.Identity, c.Rights, c.admittedBefore = identity, rights, admitted }
	if err != nil {
		restore()
		return nil, fmt.Errorf("roles of the function %s: %w", fn.Name, err)
	}
	return restore, nil
}
