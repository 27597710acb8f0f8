package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/stream"
)

// FunctionRunner runs the code of functions.
type FunctionRunner = program.Runner

// Functions has the verbs of functions: code in JavaScript that is stored in a fabric, and runs at its locations.
type Functions struct{ service *Service }

// FunctionsOf returns the verbs of functions of a location.
func FunctionsOf(s *Service) Functions { return Functions{s} }

// Deployment is a version of a function.
type Deployment = function.Function

// functionRuntime is what the functions of all fabrics of a location share.
type functionRuntime struct {
	runner FunctionRunner
	sender *requests.Sender
	close  func()
	logs   sync.Map // of *trigger.Log, by Call.area
	log    *slog.Logger
	random env.Rand

	actions action.Registry
}

func newFunctionRuntime(cfg *Config) *functionRuntime {
	r := &functionRuntime{runner: cfg.Functions, close: func() {}, log: cfg.Log, random: cfg.Env.Rand, sender: requests.NewSender(cfg.Networks, cfg.Proxy, cfg.Env.Clock)}
	if r.runner == nil {
		pool := sandbox.NewPool(cfg.Env.Clock, quickjs.DefaultLimits())
		r.runner, r.close = pool, pool.Close
	}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	return r
}

// Run runs the triggers of one fabric until the context ends.
func (f Functions) Run(ctx context.Context, env compute.Env) {
	trigger.Run(ctx, env, f.service.functions.logOf(env.Tenant+"/"+env.Name))
}

// DeployRequest is a function to be deployed. The caller needs the right admin of the fabric, and so may give the function any rights in
// it: those of the roles, or all when Roles is nil.
type DeployRequest struct {
	Name, Source string
	Language     string // of the source: js, ts for TypeScript, or wasm for a module in base64; empty for js
	Roles        []string
	Stream       string   // the stream that triggers it; empty for none
	Attempts     int      // attempts per message; 0 for the default
	Schedule     string   // in the syntax of package schedule; empty for none
	Hosts        []string // the hosts to which it may send requests
	Secrets      []string // the secrets that it may read
	Public       bool     // it answers requests without credentials
	Strict       bool     // unsupported locale options and unhandled rejections fail the call
	Action       bool     // it is not one transaction
	RunAsCaller  bool     // it has the rights of its caller
	Tickets      []string // the roles for which it may issue tickets
	Limits       function.Limits
	SourceMap    string // of a bundle
}

// version returns the version that a checked request deploys for a user.
func (d *DeployRequest) version(user string) Deployment {
	fn := Deployment{Name: d.Name, User: user, Roles: d.Roles, Stream: d.Stream, Schedule: d.Schedule, Hosts: d.Hosts, Secrets: d.Secrets, Language: d.Language, Public: d.Public,
		Strict: d.Strict, Action: d.Action, RunAsCaller: d.RunAsCaller, Tickets: d.Tickets, Limits: d.Limits, MapDigest: function.DigestMap(d.SourceMap)}
	if d.Stream != "" {
		fn.Attempts = d.Attempts
	}
	fn.Version = fn.VersionID(d.Source)
	return fn
}

const (
	defaultAttempts     = 5
	maxFunctionAttempts = 100
	maxFunctionName     = 45 // keeps the names of its subscription and fault stream within 64 bytes
)

// Deploy stores a version of a function and uses it from then on. Code that cannot be loaded is refused.
func (f Functions) Deploy(ctx context.Context, c *Call, d DeployRequest) (Deployment, error) {
	if err := administers(c); err != nil {
		return Deployment{}, err
	}
	if err := f.check(ctx, c, &d); err != nil {
		return Deployment{}, err
	}
	fn := d.version(c.Identity.User)
	code, _, err := f.load(ctx, c, &fn, &d)
	if err == nil && fn.NeedsApplications() {
		err = orNil(c.Fabric.Require(ctx, feature.Applications))
	}
	if err != nil {
		return fn, err
	}
	if err := prepareFunction(ctx, c, &d); err != nil {
		return fn, err
	}
	fn.Deployed = f.service.Now()
	seen, err := function.Deploy(ctx, c.Fabric, &fn, &code)
	if err != nil {
		return fn, functionError(err, d.Name)
	}
	c.saw(seen)
	return fn, f.subscribe(ctx, c, &fn)
}

// subscribe declares the subscriptions of a function, so that it gets all messages that are published from now on.
func (f Functions) subscribe(ctx context.Context, c *Call, fn *Deployment) error {
	return trigger.Declare(ctx, f.service.RunnerEnv(c.Tenant, c.FabricName, c.Fabric, nil), fn) // declaring consumes nothing
}

// administers refuses callers who do not administer the fabric.
func administers(c *Call) error {
	if !c.Rights.Fabric().Has(policy.Admin) {
		return Fail(Forbidden, "the right to admin the fabric %s is missing", quote(c.FabricName))
	}
	return nil
}

// Normalize returns the version that a user would get from Deploy. It runs no code, and does not ask whether the roles, the
// secrets and the stream exist.
func (d DeployRequest) Normalize(c *Call, user string) (Deployment, error) {
	if err := d.checkOptions(c); err != nil {
		return Deployment{}, err
	}
	return d.version(user), nil
}

// CheckCode makes the checks of Normalize, and compiles and loads the code. It changes nothing.
func (f Functions) CheckCode(ctx context.Context, c *Call, d DeployRequest) error {
	if err := cmp.Or(administers(c), d.checkOptions(c)); err != nil {
		return err
	}
	fn := d.version(c.Identity.User)
	_, _, err := f.load(ctx, c, &fn, &d)
	return err
}

// check validates a deployment and the objects that it refers to, and fills in its defaults.
func (f Functions) check(ctx context.Context, c *Call, d *DeployRequest) error {
	if err := d.checkOptions(c); err != nil {
		return err
	}
	for _, role := range slices.Concat(d.Roles, d.Tickets) {
		if _, err := f.service.access.Role(c.Tenant, c.FabricName, role); err != nil {
			return AsError(err)
		}
	}
	return cmp.Or(f.checkStream(c, d), trigger.CheckStreams(c.Fabric, d.Name), checkSecrets(ctx, c, d))
}

// checkOptions validates the parts of a deployment that need no other object to exist, and fills in its defaults.
func (d *DeployRequest) checkOptions(c *Call) error {
	if err := checkName("function", d.Name, false); err != nil {
		return err
	}
	if len(d.Name) > maxFunctionName {
		return Fail(BadName, "the name of a function has at most %d bytes, not %d", maxFunctionName, len(d.Name))
	}
	if err := checkLanguage(d); err != nil {
		return err
	}
	if err := program.CheckSource(d.Language, d.Source, d.SourceMap); err != nil {
		return err
	}
	if d.Attempts == 0 {
		d.Attempts = defaultAttempts
	}
	if d.Attempts < 1 || d.Attempts > maxFunctionAttempts {
		return Fail(BadParameter, "attempts is %d, want 1 to %d", d.Attempts, maxFunctionAttempts)
	}
	return cmp.Or(
		checkAction(d),
		d.checkRights(),
		checkHosts(c, d),
		d.checkLimits(),
		checkSchedule(c, d),
	)
}

// checkLanguage validates and normalizes the language of a deployment, and decodes a module.
func checkLanguage(d *DeployRequest) (err error) {
	switch d.Language {
	case "js":
		d.Language = ""
	case function.WebAssembly:
		d.Source, err = program.DecodeModule(d.Source)
	case "", function.TypeScript:
	default:
		return Fail(BadParameter, "language is %s: want js for JavaScript, ts for TypeScript, or wasm for WebAssembly", quote(d.Language))
	}
	return err
}

// checkStream refuses streams that a function cannot handle.
func (f Functions) checkStream(c *Call, d *DeployRequest) error {
	faults := d.Name + trigger.FaultsSuffix
	if coll, ok := c.Fabric.Collection(faults); ok && coll.Stream == nil || faults == d.Stream {
		return Fail(BadParameter, "messages that the function cannot handle go to the stream %s, and another collection has this name: choose another name for the function", quote(faults))
	}
	if d.Stream != "" && d.Schedule == "" && !StreamsOf(f.service).Exists(c, d.Stream) {
		if publisher, changes := rows.PublisherOf(d.Stream); changes && c.known(publisher) == nil {
			return Fail(BadParameter, "the collection %s does not publish its changes: set `events` of the collection to true (selvedge collection events %s), then deploy again", quote(publisher), publisher)
		}
		if c.known(d.Stream) == nil {
			return Fail(CollectionNotFound, "there is no stream %s, but a collection: its changes are the stream %s", quote(d.Stream), quote(d.Stream+":events"))
		}
		return Fail(CollectionNotFound, "there is no stream %s", quote(d.Stream))
	}
	return nil
}

// prepareFunction creates the streams and collections that the function needs. It fails while a location runs a version without the features they use.
func prepareFunction(ctx context.Context, c *Call, d *DeployRequest) error {
	if schedule.IsExtended(d.Schedule) {
		if err := c.Fabric.Require(ctx, feature.TimeZones); err != nil {
			return AsError(err)
		}
	}
	if len(d.Tickets) > 0 {
		if err := enduser.PrepareRevocations(ctx, c.Fabric); err != nil {
			return AsError(err)
		}
	}
	var ownStreams []string
	if d.Schedule != "" {
		ownStreams = append(ownStreams, d.Stream)
		if err := reserved.Ensure(ctx, c.Fabric, reserved.Schedules); err != nil {
			return AsError(err)
		}
	}
	if len(d.Hosts) > 0 {
		ownStreams = append(ownStreams, d.Name+trigger.RequestsSuffix)
	}
	timers := usesTimers(d)
	if timers {
		ownStreams = append(ownStreams, d.Name+trigger.TimersSuffix)
	}
	if len(d.Secrets) > 0 || timers || d.Language == function.WebAssembly {
		if err := c.Fabric.Require(ctx, feature.Functions); err != nil {
			return AsError(err)
		}
	}
	if timers {
		if err := function.MakeTimers(ctx, c.Fabric); err != nil {
			return AsError(err)
		}
	}
	for _, name := range ownStreams {
		err := stream.Ensure(ctx, c.Fabric, name, false)
		if err == nil && name != d.Name+trigger.ScheduleSuffix {
			err = stream.AddSources(ctx, c.Fabric, name, trigger.Sources(d.Name)...)
		}
		if err != nil {
			return AsError(err)
		}
	}
	if coll, ok := c.Fabric.Collection(d.Stream); len(ownStreams) > 0 || ok && !coll.Local {
		return orNil(reserved.Ensure(ctx, c.Fabric, reserved.Slices))
	}
	return nil
}

// load compiles and loads a deployment. Code that cannot be loaded is refused.
func (f Functions) load(ctx context.Context, c *Call, fn *Deployment, d *DeployRequest) (code function.Code, p program.Program, err error) {
	if code, err = program.Compile(ctx, f.service.functions.runner, c.Tenant, fn, d.Source); err != nil {
		return code, p, invalidFunction(err, d.Name)
	}
	code.SourceMap = d.SourceMap
	p = program.New(c.Tenant, c.FabricName, fn, func(context.Context) (function.Code, error) { return code, nil })
	if _, err = p.Run(ctx, f.service.functions.runner, nil, loadOnlyHost{}); err != nil {
		err = invalidFunction(err, d.Name)
	}
	return code, p, err
}

// loadOnlyHost is the host of a module that is loaded and not called.
type loadOnlyHost struct{}

func (loadOnlyHost) Ask(string, []byte) []byte { return nil }
func (loadOnlyHost) Alive()                    {}

// List returns the functions of the fabric that the caller may read, by name.
func (f Functions) List(_ context.Context, c *Call) ([]Deployment, error) {
	all, err := function.All(c.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	c.saw(c.Fabric.Seen())
	return slices.DeleteFunc(all, func(fn Deployment) bool { return !readsWorker(c, fn.Name) }), nil
}

// Get returns a version of a function with its code, and the list of its versions. The default is the version in use.
func (f Functions) Get(ctx context.Context, c *Call, name, version string) (found Deployment, code function.Code, versions []Deployment, err error) {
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
		versions, err = function.History(c.Fabric, name)
	}
	if err != nil {
		return found, function.Code{}, nil, functionError(err, name)
	}
	c.saw(c.Fabric.Seen())
	return found, code, versions, nil
}

// RollBack rolls a function back to a version. The default is the one before the version in use.
func (f Functions) RollBack(ctx context.Context, c *Call, name, version string) (Deployment, error) {
	if err := administers(c); err != nil {
		return Deployment{}, err
	}
	found, seen, err := function.RollBack(ctx, c.Fabric, name, version, f.service.Now())
	if errors.Is(err, function.ErrVersion) && version != "" {
		return found, versionNotFound("%s has no version %s", quote(name), quote(version))
	}
	if err != nil {
		return found, functionError(err, name)
	}
	c.saw(seen)
	return found, f.subscribe(ctx, c, &found)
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
	return nil
}

// versionNotFound is the error of a missing version of a function that exists. Its code is that of a missing function, which clients rely on.
func versionNotFound(format string, args ...any) error {
	e := Fail(FunctionNotFound, "")
	e.Message = fmt.Sprintf(format, args...)
	return e.WithHelp("GET /functions/NAME lists the versions.")
}

// functionError translates an error of a function into one of the catalogue.
func functionError(err error, name string) error {
	var thrown *quickjs.Error
	switch {
	case errors.Is(err, function.ErrNotFound):
		return Fail(FunctionNotFound, "%s", quote(name))
	case errors.Is(err, function.ErrNoEarlierVersion):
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
	case thrown.Reply != nil:
		return reply.Error(name, thrown).WithCause(err)
	}
	e := Fail(FunctionFailed, "%s: %s", name, thrown.Error())
	if thrown.Reason == quickjs.Canceled {
		e = Fail(DeadlineExceeded, "the function %s was stopped; Selvedge-Deadline gives it more time", quote(name))
	} else if entry := errcode.Lookup(Code(thrown.Code)); entry.Retry > 0 || entry.Code == WrongScope { // the caller can repeat or redirect the call
		e = Fail(entry.Code, "%s: %s", name, thrown.Error())
	}
	e.MovedTo = thrown.MovedTo
	return e.WithCause(err)
}

// invalidFunction is the error of code that cannot be loaded.
func invalidFunction(err error, name string) error {
	var thrown *quickjs.Error
	if errors.As(err, &thrown) && thrown.Reason != quickjs.Canceled {
		return Fail(FunctionInvalid, "%s", thrown.Error())
	}
	return functionError(err, name)
}
