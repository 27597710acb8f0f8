// Package functions deploys and runs server-side functions, and manages their secrets. A function is a user's code that runs on a request,
// on a schedule, or for each message of a stream (a trigger). A call is one transaction, unless DeployRequest.Action is set.
//
// The code reaches the database through a host object, as do JavaScript transactions and migrations. The host calls the operations (verbs)
// of package api, so code meets the same permissions and limits as a client. RunnerEnv gives that access to background jobs, such as triggers.
//
// A function can also run in a region, a geo-partition for rows that only some locations may store. Data outside regions is called global.
package functions

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/stream"
)

// Verbs implements the operations on functions: JavaScript, TypeScript or WebAssembly that is stored in a fabric and runs at its locations.
type Verbs struct{ service *api.Service }

// Of returns the function operations of a service.
func Of(s *api.Service) Verbs { return Verbs{s} }

// Deployment is a version of a function.
type Deployment = function.Function

// SourceFile is a file that the author of a function wrote.
type SourceFile = function.SourceFile

// RunTriggers runs the triggers of one fabric until the context ends.
func (f Verbs) RunTriggers(ctx context.Context, env compute.Env) {
	trigger.Run(ctx, env, f.service.Compute.Log(env.Tenant, env.Name))
}

// DeployRequest describes a function to deploy. The caller must administer the fabric, and so may grant the function any
// permissions in it: those of Roles, or all if Roles is nil.
type DeployRequest struct {
	Name, Source string
	Language     string // js (the default), ts for TypeScript, or wasm for a module in base64
	Roles        []string
	Stream       string   // the stream that triggers it; empty for none
	Attempts     int      // attempts per message; 0 for the default
	Schedule     string   // in the syntax of package schedule; empty for none
	ScheduleIn   string   // see function.Function
	Hosts        []string // the hosts to which it may send requests
	Secrets      []string // the secrets that it may read
	Public       bool     // it answers requests without credentials
	Strict       bool     // unsupported locale options and unhandled rejections fail the call
	Action       bool     // it can run several transactions, and wait for other services between them
	RunAsCaller  bool     // it has the rights of its caller
	Tickets      []string // the roles for which it may issue short-lived access tokens
	Limits       function.Limits
	SourceMap    string // the source map, if Source is a bundle

	Modules []*function.Module // the shared modules that run before the bundle
}

// version builds the Deployment of a validated request, with user as its deployer.
func (d *DeployRequest) version(user string) Deployment {
	fn := Deployment{Name: d.Name, User: user, Roles: d.Roles, Stream: d.Stream, Schedule: d.Schedule, Hosts: d.Hosts, Secrets: d.Secrets, Language: d.Language, Public: d.Public,
		ScheduleIn: d.ScheduleIn, Strict: d.Strict, Action: d.Action, RunAsCaller: d.RunAsCaller, Tickets: d.Tickets, Limits: d.Limits, MapDigest: function.DigestMap(d.SourceMap)}
	if d.Stream != "" {
		fn.Attempts = d.Attempts
	}
	fn.Modules = function.Digests(d.Modules)
	fn.Version = fn.VersionID(d.Source)
	return fn
}

const (
	defaultAttempts      = 5
	maxFunctionAttempts  = 100
	maxFunctionNameBytes = 45 // keeps the names of its subscription and dead-letter stream within 64 bytes
)

// Deploy stores a version of a function and uses it from then on. Code that cannot be loaded is refused.
func (f Verbs) Deploy(ctx context.Context, c *api.Call, d DeployRequest) (Deployment, error) {
	if err := c.RequireAdmin(); err != nil {
		return Deployment{}, err
	}
	if err := f.check(ctx, c, &d); err != nil {
		return Deployment{}, err
	}
	if err := checkScopes(c, &d); err != nil {
		return Deployment{}, err
	}
	fn := d.version(c.Identity.User)
	code, _, err := f.load(ctx, c, &fn, &d)
	if err != nil {
		return fn, err
	}
	if err := prepareFunction(ctx, c, &d); err != nil {
		return fn, err
	}
	unlock, err := f.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "function", d.Name)
	if err != nil {
		return fn, api.AsError(err)
	}
	defer changeset.Release(ctx, unlock)
	fn.Deployed = f.service.Now()
	seen, err := function.Deploy(ctx, c.Fabric, &fn, &code)
	if err != nil {
		return fn, reply.Translate(err, d.Name)
	}
	c.Observe(seen) // the caller's session token now covers this commit
	return fn, changeset.Then(ctx, func(ctx context.Context) error { return f.subscribe(ctx, c, &fn) })
}

// subscribe declares the subscriptions of a function, so that it gets all messages that are published from now on.
func (f Verbs) subscribe(ctx context.Context, c *api.Call, fn *Deployment) error {
	if err := trigger.Declare(ctx, CallEnv(f.service, c), fn); err != nil {
		return err
	}
	return errcode.OrNil(function.MarkSubscribed(ctx, c.Fabric, fn))
}

// prepareFunction creates the streams and collections that the function needs.
func prepareFunction(ctx context.Context, c *api.Call, d *DeployRequest) error {
	if len(d.Tickets) > 0 {
		if err := enduser.PrepareRevocations(ctx, c.Fabric); err != nil {
			return api.AsError(err)
		}
	}
	var ownStreams []string
	if d.Schedule != "" {
		ownStreams = append(ownStreams, d.Stream)
		if err := reserved.Ensure(ctx, c.Fabric, reserved.Schedules); err != nil {
			return api.AsError(err)
		}
	}
	if len(d.Hosts) > 0 {
		ownStreams = append(ownStreams, d.Name+trigger.RequestsSuffix)
	}
	timers := usesTimers(d)
	if timers {
		ownStreams = append(ownStreams, d.Name+trigger.TimersSuffix)
	}
	if timers {
		if err := function.EnsureTimerCollections(ctx, c.Fabric); err != nil {
			return api.AsError(err)
		}
	}
	for _, name := range ownStreams {
		err := stream.Ensure(ctx, c.Fabric, name, false)
		// These streams queue the function's outgoing HTTP requests and its timers, which may contain any data. AddSources makes
		// their readers need permission to read both the function and all data.
		if err == nil && name != d.Name+trigger.ScheduleSuffix {
			err = stream.AddSources(ctx, c.Fabric, name, trigger.Sources(d.Name)...)
		}
		if err != nil {
			return api.AsError(err)
		}
	}
	// A subscription that all locations share stores the state of its partitions in the collection reserved.Partitions.
	if coll, ok := c.Fabric.FindStream(d.Stream); len(ownStreams) > 0 || ok && !coll.Local {
		return errcode.OrNil(reserved.Ensure(ctx, c.Fabric, reserved.Partitions))
	}
	return nil
}

// load compiles and loads a deployment. Code that cannot be loaded is refused.
func (f Verbs) load(ctx context.Context, c *api.Call, fn *Deployment, d *DeployRequest) (code function.Code, p program.Program, err error) {
	if code, err = program.Compile(ctx, f.service.Compute.Runner, c.Tenant, fn, d.Source); err != nil {
		return code, p, invalidFunction(err, d.Name)
	}
	code.SourceMap = d.SourceMap
	if len(d.Modules) > 0 {
		code.Modules = func() ([]*function.Module, error) { return d.Modules, nil }
	}
	p = program.New(c.Tenant, c.FabricName, fn, func(context.Context) (function.Code, error) { return code, nil })
	if _, err = p.Run(ctx, f.service.Compute.Runner, nil, loadOnlyHost{}); err != nil {
		err = invalidFunction(err, d.Name)
	}
	return code, p, err
}

// loadOnlyHost is the host of a module that is loaded and not called.
type loadOnlyHost struct{}

func (loadOnlyHost) Ask(string, []byte) []byte { return nil }
func (loadOnlyHost) Alive()                    {}

// List returns the functions that the caller may read, sorted by name. Permissions call a function a worker.
func (f Verbs) List(_ context.Context, c *api.Call) ([]Deployment, error) {
	all, err := function.All(c.Fabric)
	if err != nil {
		return nil, api.AsError(err)
	}
	c.Observe(c.Fabric.Seen())
	return slices.DeleteFunc(all, func(fn Deployment) bool { return !c.MayReadWorker(fn.Name) }), nil
}

// Get returns a version of a function with its code, and the list of its versions. The default is the version in use.
func (f Verbs) Get(ctx context.Context, c *api.Call, name, version string) (found Deployment, code function.Code, versions []Deployment, err error) {
	if version == "" {
		found, err = function.Find(ctx, c.Fabric, name)
	} else {
		found, err = function.Version(ctx, c.Fabric, name, version)
	}
	if err == nil {
		code, err = found.Code(ctx, c.Fabric)
		if found.Language == function.WebAssembly {
			code.Source = "" // the deployer has the module
		}
	}
	if err == nil {
		code, err = code.Standalone()
	}
	if err == nil {
		versions, err = function.History(c.Fabric, name)
	}
	if err != nil {
		return found, function.Code{}, nil, reply.Translate(err, name)
	}
	c.Observe(c.Fabric.Seen())
	return found, code, versions, nil
}

// RollBack rolls a function back to a version. The default is the one before the version in use.
func (f Verbs) RollBack(ctx context.Context, c *api.Call, name, version string) (Deployment, error) {
	if err := c.RequireAdmin(); err != nil {
		return Deployment{}, err
	}
	unlock, err := f.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "function", name)
	if err != nil {
		return Deployment{}, api.AsError(err)
	}
	defer unlock()
	found, seen, err := function.RollBack(ctx, c.Fabric, name, version, f.service.Now())
	if errors.Is(err, function.ErrVersionNotFound) && version != "" {
		return found, reply.VersionNotFound("%s has no version %s", errcode.Quote(name), errcode.Quote(version))
	}
	if err != nil {
		return found, reply.Translate(err, name)
	}
	c.Observe(seen)
	return found, f.subscribe(ctx, c, &found)
}

// AdoptTimers gives a function the timers of others of its name, which a collision beside 0.4.0 has left without a function.
func (f Verbs) AdoptTimers(ctx context.Context, c *api.Call, name string, created []int64) error {
	const maxAdopted = 16 // each has a task that fires its timers
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	if len(created) > maxAdopted || slices.ContainsFunc(created, func(ms int64) bool { return ms <= 0 }) {
		return api.Fail(api.BadParameter, "timersOf: want up to %d times in Unix milliseconds, as the event of the collision lists them", maxAdopted)
	}
	unlock, err := f.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "function", name)
	if err != nil {
		return api.AsError(err)
	}
	defer unlock()
	if err := function.AdoptTimers(ctx, c.Fabric, name, created); err != nil {
		return reply.Translate(err, name)
	}
	return nil
}

// Drop removes a function with its versions.
func (f Verbs) Drop(ctx context.Context, c *api.Call, name string) error {
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	unlock, err := f.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "function", name)
	if err != nil {
		return api.AsError(err)
	}
	defer changeset.Release(ctx, unlock)
	seen, err := function.Drop(ctx, c.Fabric, name)
	if err != nil {
		return reply.Translate(err, name)
	}
	c.Observe(seen)
	_ = env.Sleep(ctx, env.RealClock(), time.Millisecond) // a subscription is named after its time, so the next one must be later
	return nil
}

// invalidFunction is the error of code that cannot be loaded.
func invalidFunction(err error, name string) error {
	var thrown *quickjs.Error
	if errors.As(err, &thrown) && thrown.Reason != quickjs.Canceled {
		e := api.Fail(api.FunctionInvalid, "%s", thrown.Error())
		if thrown.InModules {
			e.Reason = errcode.ReasonModuleFailed
		}
		return e
	}
	return reply.Translate(err, name)
}
