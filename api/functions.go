package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/compute/typescript"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// FunctionRunner runs functions in JavaScript: in this process (sandbox.Pool), or in one of its own (sandbox.Process).
type FunctionRunner interface {
	Run(ctx context.Context, f *sandbox.Function, event []byte, host quickjs.Host) (quickjs.Result, error)
	// Compile makes JavaScript of a module in TypeScript.
	Compile(ctx context.Context, owner, name, source string) (typescript.Compiled, error)
}

// Functions has the verbs of functions: code in JavaScript that is stored in a fabric, and runs at its locations.
type Functions struct{ service *Service }

// FunctionsOf gives the verbs of functions of a location.
func FunctionsOf(s *Service) Functions { return Functions{s} }

// Deployment is a version of a function.
type Deployment = function.Function

// functionRuns is what a location keeps of functions.
type functionRuns struct {
	runner  FunctionRunner
	sender  *requests.Sender
	close   func()
	logs    functionLogs
	log     *slog.Logger
	random  env.Rand
	changed chan struct{} // holds one element when a function was deployed or dropped here
}

func newFunctionRuns(cfg *Config) *functionRuns {
	r := &functionRuns{runner: cfg.Functions, close: func() {}, log: cfg.Log, random: cfg.Env.Rand, sender: requests.NewSender(cfg.Networks), changed: make(chan struct{}, 1)}
	if r.runner == nil {
		pool := sandbox.NewPool(cfg.Env.Clock, quickjs.DefaultLimits())
		r.runner, r.close = pool, pool.Close
	}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	return r
}

// tell makes Work look at the functions at once.
func (r *functionRuns) tell() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// DeployRequest is a function to be deployed. The caller needs the right admin of the fabric, and so may give the function any rights in
// it: those of the roles, or all when Roles is nil.
type DeployRequest struct {
	Name, Source string
	Language     string // of the source: js, ts for TypeScript, or wasm for a module in base64; empty for js
	Roles        []string
	Stream       string   // whose messages it handles; empty for none
	Attempts     int      // how often it tries a message; 0 for the default
	Schedule     string   // when it runs by itself, as package schedule reads it; empty for never
	Hosts        []string // to which it may send requests
	Secrets      []string // that it may read
	Public       bool     // it answers requests without credentials
}

const (
	defaultAttempts = 5
	mostAttempts    = 100
	nameMost        = 45 // the names of its subscription and of its stream of faults have 64 bytes at most
)

// Deploy stores a version of a function and uses it from then on. Code that cannot be loaded is refused.
func (f Functions) Deploy(ctx context.Context, c *Call, d DeployRequest) (Deployment, error) {
	if err := administers(c); err != nil {
		return Deployment{}, err
	}
	if err := f.check(ctx, c, &d); err != nil {
		return Deployment{}, err
	}
	made := Deployment{Name: d.Name, User: c.Identity.User, Roles: d.Roles, Stream: d.Stream, Schedule: d.Schedule, Hosts: d.Hosts, Secrets: d.Secrets, Language: d.Language, Public: d.Public}
	if d.Stream != "" {
		made.Attempts = d.Attempts
	}
	made.Version = made.Identify(d.Source)
	code, _, err := f.load(ctx, c, &made, &d)
	if err != nil {
		return made, err
	}
	if err := prepareFunction(ctx, c, &d); err != nil {
		return made, err
	}
	made.Deployed = f.service.Now()
	seen, err := function.Deploy(ctx, c.Fabric, &made, &code)
	if err != nil {
		return made, functionError(err, d.Name)
	}
	c.saw(seen)
	return made, f.begin(ctx, c, &made)
}

// begin declares the subscriptions of a function, so that it gets all messages that are published from now on.
func (f Functions) begin(ctx context.Context, c *Call, fn *Deployment) error {
	defer f.service.functions.tell()
	for _, t := range f.triggers(&FunctionFabric{Tenant: c.Tenant, Name: c.FabricName, Fabric: c.Fabric}, fn) {
		if err := t.open(ctx, FromLatest); err != nil {
			return err
		}
	}
	return nil
}

// administers refuses callers who do not administer the fabric.
func administers(c *Call) error {
	if !c.Rights.Fabric().Has(policy.Admin) {
		return Fail(Forbidden, "the right to admin the fabric %s is missing", quote(c.FabricName))
	}
	return nil
}

// check refuses what cannot be deployed, and completes the rest.
func (f Functions) check(ctx context.Context, c *Call, d *DeployRequest) error {
	if err := checkName("function", d.Name, false); err != nil {
		return err
	}
	if len(d.Name) > nameMost {
		return Fail(BadName, "the name of a function has at most %d bytes, not %d", nameMost, len(d.Name))
	}
	if err := cmp.Or(checkLanguage(d), readModule(d)); err != nil {
		return err
	}
	if len(d.Source) == 0 || len(d.Source) > function.SourceBytes && d.Language != function.WebAssembly {
		return Fail(BadParameter, "the code has %d bytes: want 1 to %d", len(d.Source), function.SourceBytes)
	}
	for _, role := range d.Roles {
		if _, err := f.service.access.Role(c.Tenant, c.FabricName, role); err != nil {
			return AsError(err)
		}
	}
	if d.Attempts == 0 {
		d.Attempts = defaultAttempts
	}
	if d.Attempts < 1 || d.Attempts > mostAttempts {
		return Fail(BadParameter, "attempts is %d, want 1 to %d", d.Attempts, mostAttempts)
	}
	return cmp.Or(checkHosts(c, d), checkSchedule(c, d), f.checkStream(c, d), checkSecrets(ctx, c, d))
}

// checkStream refuses streams that a function cannot handle.
func (f Functions) checkStream(c *Call, d *DeployRequest) error {
	faults := d.Name + functionFaults
	if in, ok := c.Fabric.Collection(faults); ok && in.Stream == nil || faults == d.Stream {
		return Fail(BadParameter, "messages that the function cannot handle go to the stream %s, and another collection has this name: choose another name for the function", quote(faults))
	}
	if d.Stream != "" && d.Schedule == "" && !StreamsOf(f.service).Exists(c, d.Stream) {
		if of, changes := rows.PublisherOf(d.Stream); changes && c.known(of) == nil {
			return Fail(BadParameter, "the collection %s does not publish its changes: set `events` of the collection to true (selvedge collection events %s), then deploy again", quote(of), of)
		}
		if c.known(d.Stream) == nil {
			return Fail(CollectionNotFound, "there is no stream %s, but a collection: its changes are the stream %s", quote(d.Stream), quote(d.Stream+":events"))
		}
		return Fail(CollectionNotFound, "there is no stream %s", quote(d.Stream))
	}
	return nil
}

// prepareFunction makes the streams that only the function needs. It fails while a location has a version that does not know what they need.
func prepareFunction(ctx context.Context, c *Call, d *DeployRequest) error {
	var own []string
	if d.Schedule != "" {
		own = append(own, d.Stream)
		if err := function.MakeSchedules(ctx, c.Fabric); err != nil {
			return AsError(err)
		}
	}
	if len(d.Hosts) > 0 {
		own = append(own, d.Name+requestsEnd)
	}
	timers := usesTimers(d)
	if timers {
		own = append(own, d.Name+timersEnd)
	}
	if len(d.Secrets) > 0 || timers || d.Language == function.WebAssembly {
		if err := fabric.AllowFunctions(ctx, c.Fabric); err != nil {
			return AsError(err)
		}
	}
	if timers {
		if err := function.MakeTimers(ctx, c.Fabric); err != nil {
			return AsError(err)
		}
	}
	for _, name := range own {
		err := ensureDeadLetters(ctx, c.Fabric, name, false)
		if err == nil && name != d.Name+scheduleEnd {
			err = addSources(ctx, c.Fabric, name, functionSources(d.Name)...)
		}
		if err != nil {
			return AsError(err)
		}
	}
	if in, ok := c.Fabric.Collection(d.Stream); len(own) > 0 || ok && !in.Local {
		return orNil(fabric.ShareSubscriptions(ctx, c.Fabric))
	}
	return nil
}

// load compiles and loads what is to be deployed. Code that cannot be loaded is refused.
func (f Functions) load(ctx context.Context, c *Call, fn *Deployment, d *DeployRequest) (code function.Code, p program, err error) {
	if code, err = f.compile(ctx, c, d); err != nil {
		return code, p, err
	}
	p = programOf(c, fn, func(context.Context) (function.Code, error) { return code, nil })
	if _, err = p.run(ctx, f.service.functions.runner, nil, loading{}); err != nil {
		err = invalidFunction(err, d.Name)
	}
	return code, p, err
}

// loading is the host of a module that is only loaded.
type loading struct{}

func (loading) Ask(string, []byte) []byte { return nil }
func (loading) Alive()                    {}

// List lists the functions of the fabric by name that the caller may read.
func (f Functions) List(_ context.Context, c *Call) ([]Deployment, error) {
	all, err := function.All(c.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	c.saw(c.Fabric.Seen())
	return slices.DeleteFunc(all, func(fn Deployment) bool { return !readsWorker(c, fn.Name) }), nil
}

// Get gives a function with its code, in the version in use when none is named, and the versions that it has.
func (f Functions) Get(ctx context.Context, c *Call, name, version string) (found Deployment, source string, versions []Deployment, err error) {
	if version == "" {
		found, err = function.Find(ctx, c.Fabric, name)
	} else {
		found, err = function.Version(ctx, c.Fabric, name, version)
	}
	if err == nil {
		var code function.Code
		code, err = found.Code(ctx, c.Fabric)
		if source = code.Text(); found.Language == function.WebAssembly {
			source = "" // the deployer has the module
		}
	}
	if err == nil {
		versions, err = function.History(c.Fabric, name)
	}
	if err != nil {
		return found, "", nil, functionError(err, name)
	}
	c.saw(c.Fabric.Seen())
	return found, source, versions, nil
}

// Return uses another version again: the one before the present one when none is named.
func (f Functions) Return(ctx context.Context, c *Call, name, version string) (Deployment, error) {
	if err := administers(c); err != nil {
		return Deployment{}, err
	}
	found, seen, err := function.Return(ctx, c.Fabric, name, version, f.service.Now())
	if errors.Is(err, function.ErrVersion) && version != "" {
		return found, versionNotFound("%s has no version %s", quote(name), quote(version))
	}
	if err != nil {
		return found, functionError(err, name)
	}
	c.saw(seen)
	return found, f.begin(ctx, c, &found)
}

// Drop removes a function with its versions.
func (f Functions) Drop(ctx context.Context, c *Call, name string) error {
	if err := administers(c); err != nil {
		return err
	}
	seen, err := function.Drop(ctx, c.Fabric, name)
	if err != nil {
		return functionError(err, name)
	}
	c.saw(seen)
	f.service.functions.tell()
	return nil
}

// versionNotFound is the error of a missing version of a function that exists. Its code is that of a missing function, which clients rely on.
func versionNotFound(format string, args ...any) error {
	e := Fail(FunctionNotFound, "")
	e.Message, e.help = fmt.Sprintf(format, args...), "GET /functions/NAME lists the versions."
	return e
}

// functionError gives the error of the catalogue for one of functions.
func functionError(err error, name string) error {
	var thrown *quickjs.Error
	switch {
	case errors.Is(err, function.ErrNotFound):
		return Fail(FunctionNotFound, "%s", quote(name))
	case errors.Is(err, function.ErrFirst):
		return versionNotFound("%s has no version before the one in use", quote(name))
	case errors.Is(err, function.ErrVersion):
		return versionNotFound("%s has no version of this name", quote(name))
	case errors.Is(err, function.ErrFull):
		return Fail(BadParameter, "%v", err)
	case errors.Is(err, sandbox.ErrLost), errors.Is(err, sandbox.ErrStart):
		return Fail(Overloaded, "%v", err)
	case errors.Is(err, sandbox.ErrClosed):
		return Fail(ShuttingDown, "")
	case !errors.As(err, &thrown):
		return AsError(err)
	}
	e := Fail(FunctionFailed, "%s: %s", name, thrown.Error())
	if thrown.Reason == quickjs.Gone {
		e = Fail(DeadlineExceeded, "the function %s was stopped; Selvedge-Deadline gives it more time", quote(name))
	} else if of := row(Code(thrown.Code)); of.Retry > 0 { // the database has no room or lacks a location, which the function did not catch
		e = Fail(of.Code, "%s: %s", name, thrown.Error())
	}
	e.cause = err
	return e
}

// invalidFunction is the error of code that cannot be loaded.
func invalidFunction(err error, name string) error {
	var thrown *quickjs.Error
	if errors.As(err, &thrown) && thrown.Reason != quickjs.Gone {
		return Fail(FunctionInvalid, "%s", thrown.Error())
	}
	return functionError(err, name)
}

// runAs makes the call one of the function, with the function's rights, until it is called.
func (f Functions) runAs(c *Call, fn *Deployment) (back func(), err error) {
	identity, rights := c.Identity, c.Rights
	scope := access.Scope{Fabric: c.FabricName, Roles: fn.Roles, Attributes: value.Object(value.Member{Name: "user", Value: value.String("function " + fn.Name)})}
	c.Identity = access.Identity{Tenant: c.Tenant, User: access.RootUser, Scope: scope.String(), Less: true}
	if c.Rights = nil; fn.Roles != nil {
		c.Rights, err = f.service.access.Rights(c.Identity, c.FabricName)
	}
	c.Rights = sharedRights(c, c.Rights)
	back = func() { c.Identity, c.Rights = identity, rights }
	if err != nil {
		back()
		return nil, fmt.Errorf("roles of the function %s: %w", fn.Name, err)
	}
	return back, nil
}
