package http

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// These handlers deploy, call and inspect functions: user code that runs in the database on request, on a schedule, or for each message of
// a stream. Each deployment is a version, and one version is active. The "user functions" at the end of the file are a separate feature:
// they extend the query language.

// functions returns the service that deploys and calls a fabric's server-side functions.
func (q *request) functions() functions.Verbs { return functions.Of(q.server.service) }

// deploymentValue describes a version of a function.
func deploymentValue(f *functions.Deployment) value.Value {
	out := []value.Member{str("name", f.Name), str("version", f.Version), str("deployed", isoTime(f.Deployed)), str("user", f.User)}
	if f.Roles != nil {
		out = append(out, member("roles", textArray(f.Roles)))
	}
	if f.Stream != "" {
		out = append(out, str("stream", f.Stream), member("attempts", value.Int(int64(f.Attempts))))
	}
	if f.Schedule != "" {
		out = append(out, str("schedule", f.Schedule))
	}
	if f.Language != "" {
		out = append(out, str("language", f.Language))
	}
	if len(f.Hosts) > 0 {
		out = append(out, member("hosts", textArray(f.Hosts)))
	}
	if f.Public {
		out = append(out, member("public", value.Bool(true)))
	}
	if len(f.Secrets) > 0 {
		out = append(out, member("secrets", textArray(f.Secrets)))
	}
	return value.Object(append(out, f.ApplicationOptions()...)...)
}

func (q *request) listDeployments() error {
	withMetrics, err := q.query.flag("figures", false)
	if err != nil {
		return err
	}
	backlog, err := q.query.flag("backlog", true)
	if err != nil {
		return err
	}
	withOptions, err := q.query.flag("options", false)
	if err != nil {
		return err
	}
	list, err := q.functions().List(q.ctx, &q.call)
	if err != nil {
		return err
	}
	out := make([]value.Value, len(list))
	for i := range list {
		out[i] = deploymentValue(&list[i])
	}
	if withMetrics {
		stats, err := q.functions().StatsWithRegions(q.ctx, &q.call, list, backlog)
		if err != nil {
			return err
		}
		for i := range out {
			out[i] = out[i].With("figures", functionMetricsValue(&stats[i]))
		}
	}
	if withOptions {
		return q.ok(http.StatusOK, member("result", value.Array(out...)), member("options", textArray(functionOptions())))
	}
	return q.result(http.StatusOK, value.Array(out...))
}

// functionMetricsValue encodes the metrics of a function. The API calls them "figures". Its "slices" are the partitions of the
// subscription through which the function reads its stream.
func functionMetricsValue(f *functions.Stats) value.Value {
	out := value.Object(member("calls", value.Int(int64(f.Calls))), member("failed", value.Int(int64(f.Failed))), member("faultMessages", value.Int(f.FaultMessages)), member("failing", value.Bool(f.Failing)), member("ms", value.Float(float64(f.Time.Microseconds())/1000)),
		member("backlog", value.Int(f.Backlog)), member("slices", each(f.Partitions, functionPartitionValue)), member("connections", each(f.Connections, connectionValue)),
		member("refused", value.Int(int64(f.Refused))), member("delayed", value.Int(f.Delayed)), member("timers", value.Int(f.Timers)))
	if f.BlockedReason != "" {
		out = out.With("waits", value.String(f.BlockedReason))
	}
	return out
}

func functionPartitionValue(p *api.PartitionInfo) value.Value {
	return partitionValue(p).With("delayed", value.Int(p.Delayed))
}

func (q *request) deployFunction() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	d := functions.DeployRequest{Name: q.path.at(1), Source: f.want("code"), Language: f.text("language"), Stream: f.text("stream"), Schedule: f.text("schedule"), ScheduleIn: f.text("scheduleIn"), Attempts: int(f.integer("attempts", 0, 0, 1000)),
		Roles: readNames(f, "roles"), Hosts: readNames(f, "hosts"), Secrets: readNames(f, "secrets"), Public: f.flag("public", false)}
	q.readFunctionOptions(f, &d)
	dropBacklog := f.flag("dropBacklog", !q.call.Has(edition.TriggerBacklog))
	if f.err != nil {
		return f.err
	}
	backlog := q.functions().Backlog(q.ctx, &q.call, d.Name)
	if !dropBacklog {
		if err := backlog.CheckDeploy(&q.call, d); err != nil {
			return err
		}
	}
	deployed, err := q.functions().Deploy(q.ctx, &q.call, d)
	if err != nil {
		return err
	}
	out := deploymentValue(&deployed)
	if deployed.Public {
		out = out.With("path", value.String("/_tenant/"+q.call.Tenant+"/_fabric/"+q.call.FabricName+"/_api/"+publicPrefix+"/"+deployed.Name))
	}
	return q.ok(http.StatusOK, activationMembers(out, &deployed, backlog, slices.Concat(d.Warnings(), q.functions().ScopeWarnings(&q.call, d), q.call.MixedVersionWarnings())...)...)
}

// activationMembers returns the JSON fields of the reply to a deployment or rollback. It warns if the active version no longer reads the
// previous version's stream, which drops the messages that were not handled yet.
func activationMembers(result value.Value, active *functions.Deployment, before functions.Backlog, warnings ...string) []value.Member {
	if before.Messages > 0 && before.Stream != active.Stream {
		warnings = append(warnings, fmt.Sprintf("the trigger of %s has changed, which drops the messages of %q that it had not handled (%d)", active.Name, before.Stream, before.Messages))
	}
	return append([]value.Member{member("result", result)}, warningsMember(warnings)...)
}

// readNames reads an array of names. It returns nil if the member is absent.
func readNames(f *fields, name string) []string {
	list, given := f.find(name, value.KindArray)
	if !given {
		return nil
	}
	out := []string{}
	for _, item := range list.Items() {
		if item.Kind() != value.KindString {
			f.fail("%s: want an array of names", name)
		}
		out = append(out, item.Str())
	}
	return out
}

func (q *request) getDeployment() error {
	f, code, versions, err := q.functions().Get(q.ctx, &q.call, q.path.at(1), q.query.get("version"))
	if err != nil {
		return err
	}
	out := deploymentValue(&f).With("code", value.String(code.Text())).With("versions", each(versions, deploymentValue))
	out = out.With("sources", each(f.Sources(&code), func(file *functions.SourceFile) value.Value {
		return value.Object(member("path", value.String(file.Path)), member("text", value.String(file.Text)))
	}))
	if code.SourceMap != "" {
		out = out.With("sourceMap", value.String(code.SourceMap))
	}
	return q.result(http.StatusOK, out)
}

func (q *request) dropFunction() error {
	if err := q.functions().Drop(q.ctx, &q.call, q.path.at(1)); err != nil {
		return err
	}
	return q.definitionChanged(member("result", value.Bool(true)))
}

// definitionChanged answers a change of a function, pipeline or issuer.
func (q *request) definitionChanged(members ...value.Member) error {
	return q.ok(http.StatusOK, append(members, warningsMember(q.call.MixedVersionWarnings())...)...)
}

// callFunction answers POST /functions/NAME/call. The body may be missing, and then the event is empty.
func (q *request) callFunction() error {
	event, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	q.call.Detach = q.detach
	result, err := q.functions().Call(q.ctx, &q.call, q.path.at(1), value.AppendJSON(nil, event))
	if q.warnOfCopy(q.call.LacksFiles); err != nil { // an action can fail after a commit
		return err
	}
	return q.send(http.StatusOK, result)
}

func (q *request) rollBackFunction() error {
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	f := object(body)
	version, dropBacklog := f.text("version"), f.flag("dropBacklog", !q.call.Has(edition.TriggerBacklog))
	timersOf, _ := f.find("timersOf", value.KindArray)
	if f.err != nil {
		return f.err
	}
	backlog := q.functions().Backlog(q.ctx, &q.call, q.path.at(1))
	if !dropBacklog {
		if err := backlog.CheckRollBack(q.ctx, &q.call, q.path.at(1), version); err != nil {
			return err
		}
	}
	if err := q.adoptTimers(version, timersOf.Items()); err != nil {
		return err
	}
	active, err := q.functions().RollBack(q.ctx, &q.call, q.path.at(1), version)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, activationMembers(deploymentValue(&active), &active, backlog, q.call.MixedVersionWarnings()...)...)
}

func (q *request) adoptTimers(version string, times []value.Value) error {
	if len(times) == 0 {
		return nil
	}
	if _, _, _, err := q.functions().Get(q.ctx, &q.call, q.path.at(1), version); err != nil {
		return err
	} else if version == "" {
		return api.Fail(api.BadParameter, "timersOf needs version: name the one in use to keep it")
	}
	created := make([]int64, len(times))
	for i, at := range times {
		created[i], _ = at.Int64() // AdoptTimers refuses 0
	}
	return q.functions().AdoptTimers(q.ctx, &q.call, q.path.at(1), created)
}

const maxLogLines = 1000

func (q *request) listFunctionLogs() error {
	return q.listLogs(func(ctx context.Context, c *api.Call, after uint64, limit int, wait time.Duration) ([]functions.LogLine, error) {
		return q.functions().Logs(ctx, c, q.path.at(1), after, limit, wait)
	})
}

func (q *request) listApplicationLogs() error { return q.listLogs(q.functions().AllLogs) }

func (q *request) listLogs(read func(ctx context.Context, c *api.Call, after uint64, limit int, wait time.Duration) ([]functions.LogLine, error)) error {
	after, err := q.query.number("after", 0, 0, 1<<53)
	if err != nil {
		return err
	}
	limit, err := q.query.number("limit", 100, 1, maxLogLines)
	if err != nil {
		return err
	}
	var lines []functions.LogLine
	err = q.longPoll(func(ctx context.Context, wait time.Duration) (err error) {
		lines, err = read(ctx, &q.call, uint64(after), limit, wait)
		return err
	})
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(lines, func(l *functions.LogLine) value.Value {
		out := value.Object(member("number", value.Int(int64(l.Number))), str("at", isoTime(l.At)), str("function", l.Function), str("version", l.Version), str("level", l.Level), str("text", l.Text))
		if l.Region != "" {
			out = out.With("region", value.String(l.Region))
		}
		return out
	}))
}

func (q *request) listSecrets() error {
	list, err := q.functions().Secrets(&q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(list, func(s *functions.Secret) value.Value {
		return value.Object(str("name", s.Name), str("changed", isoTime(s.Changed)), str("user", s.User))
	}))
}

func (q *request) setSecret() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	text := f.want("value")
	if f.err != nil {
		return f.err
	}
	if err := q.functions().SetSecret(q.ctx, &q.call, q.path.at(1), text); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

func (q *request) dropSecret() error {
	if err := q.functions().DropSecret(q.ctx, &q.call, q.path.at(1)); err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Bool(true))
}

// listUserFunctions, createUserFunction and dropUserFunction manage the user-defined functions of queries, for ArangoDB drivers.
func (q *request) listUserFunctions() error {
	list, err := q.functions().QueryFunctions(&q.call, q.query.get("namespace"))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(list, func(f *functions.QueryFunction) value.Value {
		return value.Object(str("name", f.Name), str("code", f.Code), member("isDeterministic", value.Bool(f.Deterministic)))
	}))
}

func (q *request) createUserFunction() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	function := functions.QueryFunction{Name: f.want("name"), Code: f.want("code"), Deterministic: f.flag("isDeterministic", false)}
	if f.err != nil {
		return f.err
	}
	created, err := q.functions().Register(q.ctx, &q.call, &function)
	if err != nil {
		return err
	}
	status := http.StatusOK
	if created {
		status = http.StatusCreated
	}
	return q.ok(status, member("isNewlyCreated", value.Bool(created)))
}

func (q *request) dropUserFunction() error {
	group, err := q.query.flag("group", false)
	if err != nil {
		return err
	}
	n, err := q.functions().Unregister(q.ctx, &q.call, q.path.at(1), group)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("deletedCount", value.Int(int64(n))))
}
