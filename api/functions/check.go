package functions

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/rows"
)

// A function is user code that the database runs on request, on a schedule, or for each message of a stream. Deploying it stores a version of
// its code and options. This file validates such a request.

// Normalize returns the version that Deploy would store for a user. It checks neither the code, nor that the roles, secrets and stream exist.
func (d DeployRequest) Normalize(c *api.Call, user string) (Deployment, error) {
	if err := d.checkOptions(c); err != nil {
		return Deployment{}, err
	}
	return d.version(user), nil
}

// check validates a deployment and the objects that it refers to, and fills in its defaults.
func (f Verbs) check(ctx context.Context, c *api.Call, d *DeployRequest) error {
	if err := d.checkOptions(c); err != nil {
		return err
	}
	if err := program.CheckSource(d.Language, d.Source, d.SourceMap); err != nil {
		return err
	}
	// Tickets lists the roles for which the function may issue short-lived access tokens.
	for _, role := range slices.Concat(d.Roles, d.Tickets) {
		if err := f.service.CheckRoleExists(c, role); err != nil {
			return err
		}
	}
	return cmp.Or(f.checkStream(ctx, c, d), trigger.CheckStreams(c.Fabric, d.Name), CheckSecrets(ctx, c, d.Secrets))
}

// checkOptions validates the parts of a deployment that need no other object to exist, and fills in its defaults.
func (d *DeployRequest) checkOptions(c *api.Call) error {
	if err := api.CheckName("function", d.Name, false); err != nil {
		return err
	}
	if len(d.Name) > maxFunctionNameBytes {
		return api.Fail(api.BadName, "the name of a function has at most %d bytes, not %d", maxFunctionNameBytes, len(d.Name)).
			WithHelp("Choose a shorter name.")
	}
	if err := checkLanguage(d); err != nil {
		return err
	}
	if d.Attempts == 0 {
		d.Attempts = defaultAttempts
	}
	if d.Attempts < 1 || d.Attempts > maxFunctionAttempts {
		return api.Fail(api.BadParameter, "attempts is %d, want 1 to %d", d.Attempts, maxFunctionAttempts)
	}
	return cmp.Or(
		checkAction(d),
		d.checkModules(),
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
		return api.Fail(api.BadParameter, "language is %s: want js for JavaScript, ts for TypeScript, or wasm for WebAssembly", errcode.Quote(d.Language))
	}
	return err
}

// checkStream checks that the stream that triggers the function exists, and that the name of its dead-letter stream is usable.
func (f Verbs) checkStream(ctx context.Context, c *api.Call, d *DeployRequest) error {
	deadLetters := d.Name + trigger.FaultsSuffix
	if coll, ok := c.Fabric.FindStream(deadLetters); ok && coll.Stream == nil || deadLetters == d.Stream {
		return api.Fail(api.BadParameter, "messages that the function cannot handle go to the stream %s, and another collection has this name: choose another name for the function", errcode.Quote(deadLetters))
	}
	if d.Stream != "" && d.Schedule == "" && !api.StreamsOf(f.service).Exists(c, d.Stream) {
		if active, err := function.Find(ctx, c.Fabric, d.Name); err == nil && active.Stream == d.Stream && active.StreamName(c.Fabric) != d.Stream {
			return nil // its stream has lost the plain name in a merge
		}
		if collection, isChangeStream := rows.PublisherOf(d.Stream); isChangeStream && c.CheckExists(collection) == nil {
			return api.Fail(api.BadParameter, "the collection %s does not publish its changes: set `events` of the collection to true (selvedge collection events %s), then deploy again", errcode.Quote(collection), collection)
		}
		if c.CheckExists(d.Stream) == nil {
			return api.Fail(api.CollectionNotFound, "there is no stream %s, only a collection of that name: its changes are the stream %s", errcode.Quote(d.Stream), errcode.Quote(d.Stream+":events")).
				WithReason(errcode.ReasonNoStream)
		}
		return errcode.NoStream(d.Stream)
	}
	return nil
}

func (d *DeployRequest) checkLimits() error {
	limits := ratelimit.Limits(d.Limits)
	if limits != (ratelimit.Limits{}) && !d.Public {
		return api.Fail(api.BadParameter, "limits apply to the public address of a function: set public, or limit its callers with PUT /subject-limits")
	}
	return limits.Check()
}

// checkSchedule validates a schedule, and sets the function's trigger to the
// stream that receives the schedule's ticks.
func checkSchedule(c *api.Call, d *DeployRequest) error {
	if d.ScheduleIn != "" && (d.Schedule == "" || !slices.Contains([]string{function.Once, function.InRegions, function.Auto}, d.ScheduleIn)) {
		return api.Fail(api.BadParameter, "scheduleIn is %s: want once, regions or auto, together with a schedule", errcode.Quote(d.ScheduleIn))
	}
	if d.ScheduleIn == function.Auto {
		d.ScheduleIn = ""
	}
	if d.Schedule == "" {
		return nil
	}
	if d.Stream != "" && d.Stream != d.Name+trigger.ScheduleSuffix {
		return api.Fail(api.BadParameter, "a function has a stream or a schedule, not both: deploy another one for the schedule")
	}
	if _, err := schedule.Parse(d.Schedule); err != nil {
		return api.Fail(api.BadParameter, "%v", err)
	}
	d.Stream = d.Name + trigger.ScheduleSuffix
	if coll, ok := c.Fabric.FindStream(d.Stream); ok && (coll.Stream == nil || coll.Local) {
		return api.Fail(api.BadParameter, "the scheduled runs of the function go to the stream %s, and another collection has this name: choose another name for the function", errcode.Quote(d.Stream))
	}
	return nil
}
