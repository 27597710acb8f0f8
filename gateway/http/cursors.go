package http

import (
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

// queryFields reads options of a query, which clients send at the top of the body, under options, or in both places;
// the top counts.
type queryFields struct{ top, options *fields }

func (f *queryFields) flag(name string, absent bool) bool {
	return f.top.flag(name, f.options.flag(name, absent))
}

func (f *queryFields) integer(name string, absent, least, most int64) int64 {
	return f.top.integer(name, f.options.integer(name, absent, least, most), least, most)
}

// seconds reads a duration given in seconds, with a fraction if need be.
func (f *queryFields) seconds(name string) time.Duration {
	n := f.top.floatOr(name)
	if n == nil {
		n = f.options.floatOr(name)
	}
	if n == nil {
		return 0
	}
	const most = 1e9
	if math.IsNaN(*n) || *n < 0 || *n > most {
		f.top.fail("%s is %v, want seconds from 0 to %v", name, *n, float64(most))
		return 0
	}
	return time.Duration(math.Ceil(*n * float64(time.Second))) // what is asked for is never none
}

// level reads a member that is a number or, in older clients, a boolean.
func (f *queryFields) level(name string, most int64) int {
	for _, at := range []*fields{f.top, f.options} {
		v, ok := at.of.Get(name)
		if !ok || v.IsNull() {
			continue
		}
		if v.Kind() == value.KindBool {
			if v.Bool() {
				return 1
			}
			return 0
		}
		return int(at.integer(name, 0, 0, most))
	}
	return 0
}

// err is the first thing that was wrong.
func (f *queryFields) err() error {
	if f.top.err != nil {
		return f.top.err
	}
	return f.options.err
}

// decodeQuery reads the body of a query.
func decodeQuery(body value.Value) (api.QueryRequest, *queryFields, error) {
	top := object(body)
	f := &queryFields{top: top, options: &fields{of: top.sub("options")}}
	r := api.QueryRequest{Text: top.text("query")}
	readQuery(f, &r)
	return r, f, f.err()
}

const defaultMaxWarnings = 10

// decodePlainQuery is decodeQuery for the usual body, without the search for each option. It reports false for any other body.
func decodePlainQuery(body value.Value) (r api.QueryRequest, ok bool) {
	r.BatchSize, r.Options.MaxWarnings = api.QueryBatch, defaultMaxWarnings
	for _, m := range body.Members() {
		switch kind := m.Value.Kind(); {
		case m.Name == "query" && kind == value.KindString:
			r.Text, ok = m.Value.Str(), true
		case m.Name == "bindVars" && kind == value.KindObject:
			r.Bind = m.Value
		case m.Name == "batchSize" && kind == value.KindNumber:
			n, whole := m.Value.Int64()
			if !whole || n < 1 || n > math.MaxInt32 {
				return r, false
			}
			r.BatchSize = int(n)
		case m.Name == "options" && kind == value.KindObject && m.Value.Len() == 0:
		default:
			return r, false
		}
	}
	return r, ok
}

// readQuery reads all of a query but its text.
func readQuery(f *queryFields, r *api.QueryRequest) {
	r.Bind, _ = f.top.of.Get("bindVars")
	if k := r.Bind.Kind(); k != value.KindNull && k != value.KindObject && !(k == value.KindArray && r.Bind.Len() == 0) {
		f.top.fail("bindVars is %s, want an object", k)
	} else if k == value.KindArray { // what some clients make of no parameters
		r.Bind = value.Null()
	}
	r.BatchSize = int(f.integer("batchSize", api.QueryBatch, 1, math.MaxInt32))
	r.TTL = f.seconds("ttl")
	r.Retry = f.flag("allowRetry", false)
	o := &r.Options
	o.Count, o.FullCount, o.Stream = f.flag("count", false), f.flag("fullCount", false), f.flag("stream", false)
	o.Profile, o.Partial = f.level("profile", 4), f.flag("partial", false)
	o.FailOnWarning, o.SkipInaccessible = f.flag("failOnWarning", false), f.flag("skipInaccessibleCollections", false)
	o.MemoryLimit = f.integer("memoryLimit", 0, 0, math.MaxInt64)
	o.MaxRuntime = f.seconds("maxRuntime")
	o.MaxPlans = int(f.integer("maxNumberOfPlans", 0, 0, math.MaxInt32))
	if o.MaxWarnings = int(f.integer("maxWarningCount", defaultMaxWarnings, 0, math.MaxInt32)); o.MaxWarnings == 0 {
		o.MaxWarnings = -1
	}
	optimizer := f.top.sub("optimizer")
	if optimizer.IsNull() {
		optimizer = f.options.sub("optimizer")
	}
	rules := &fields{of: optimizer}
	if o.Rules = rules.texts("rules"); rules.err != nil && f.top.err == nil {
		f.top.err = rules.err
	}
}

// queryOptions are the options of queries that are read, and those of the AQL family that have no meaning here.
var queryOptions = strings.Fields(`query bindVars options batchSize ttl allowRetry count fullCount stream profile failOnWarning partial
	skipInaccessibleCollections memoryLimit maxRuntime maxWarningCount optimizer allPlans maxNumberOfPlans
	cache fillBlockCache forceOneShardAttributeValue intermediateCommitCount intermediateCommitSize maxDNFConditionMembers maxNodesPerCallstack
	maxPlans maxTransactionSize satelliteSyncWait spillOverThresholdMemoryUsage spillOverThresholdNumRows usePlanCache verbosePlans`)

// unknown lists the members that are no options of queries.
func (f *queryFields) unknown() []string {
	var out []string
	for _, at := range []*fields{f.top, f.options} {
		for _, m := range at.of.Members() {
			if !slices.Contains(queryOptions, m.Name) {
				out = append(out, m.Name)
			}
		}
	}
	return out
}

func (q *request) closeCursor() error {
	id := q.path.at(1)
	if _, err := run(q, command.Close{Cursor: id}); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted, str("id", id))
}

func (q *request) runSQL() error { return later("SQL comes later; the cursor takes C8QL") }

func (q *request) runQuery() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	r, ok := decodePlainQuery(body)
	if !ok {
		if r, _, err = decodeQuery(body); err != nil {
			return err
		}
	}
	b, err := run(q, queryCommand(&r))
	return q.batchOf(b, err, http.StatusCreated)
}

func queryCommand(r *api.QueryRequest) command.Query {
	return command.Query{Text: r.Text, Bind: r.Bind, BatchSize: r.BatchSize, TTL: r.TTL, Retry: r.Retry, Options: r.Options}
}

// nextBatch answers /cursor/ID and, with the number of a batch, /cursor/ID/BATCH.
func (q *request) nextBatch() error { return q.batchAfter(q.path.at(1), q.path.at(2)) }

func (q *request) batchAfter(id, number string) error {
	b, err := run(q, command.Next{Cursor: id, Batch: number})
	return q.batchOf(b, err, http.StatusOK)
}

// batchOf answers rows. A cursor whose caller has gone meanwhile is freed.
func (q *request) batchOf(b api.Batch, err error, status int) error {
	if err != nil {
		return err
	}
	q.out = b.AppendJSON(q.out[:0], status)
	err = q.send(status, q.out)
	if cursor := b.Unrepeatable(); cursor != "" && q.isCommand && q.hr.Context().Err() != nil { // otherwise api.Request.Close is yet to come
		q.session.Abandon(cursor)
	}
	return err
}

func (q *request) killQuery() error {
	if err := q.server.service.KillQuery(q.ctx, &q.call, q.path.at(1)); err != nil {
		return err
	}
	return q.ok(http.StatusOK)
}

func (q *request) listRules() error {
	return q.plain(http.StatusOK, each(q.server.service.Rules(), func(r *api.Rule) value.Value {
		return value.Object(str("name", r.Name), str("doc", r.Doc), member("flags", value.Object(member("hidden", value.Bool(false)),
			member("canBeDisabled", value.Bool(true)), member("disabledByDefault", value.Bool(false)))))
	}))
}

func (q *request) listFunctions() error {
	return q.result(http.StatusOK, each(q.server.service.Functions(), func(f *api.Function) value.Value {
		return value.Object(str("name", f.Name), str("kind", f.Family), str("family", f.Family), str("signature", f.Signature), str("summary", f.Doc), str("doc", f.Doc),
			member("deterministic", value.Bool(f.Deterministic)), str("example", f.Example))
	}))
}

// decodeTracking reads the body of PUT /query/properties over what is.
func decodeTracking(body value.Value, t api.Tracking) (api.Tracking, error) {
	f := &queryFields{top: object(body), options: &fields{}}
	t.Enabled, t.Slow, t.BindVars = f.top.flag("enabled", t.Enabled), f.top.flag("trackSlowQueries", t.Slow), f.top.flag("trackBindVars", t.BindVars)
	t.SlowQueries = int(f.top.integer("maxSlowQueries", int64(t.SlowQueries), 0, math.MaxInt32))
	t.SlowText = int(f.top.integer("maxQueryStringLength", int64(t.SlowText), 0, math.MaxInt32))
	if f.top.floatOr("slowQueryThreshold") != nil {
		t.SlowAfter = f.seconds("slowQueryThreshold")
	}
	if f.top.floatOr("slowStreamingQueryThreshold") != nil {
		t.SlowStreamAfter = max(f.seconds("slowStreamingQueryThreshold"), time.Nanosecond)
	}
	return t, f.err()
}

func (q *request) getQueryProperties() error {
	return q.tracking(q.server.service.QueryTracking(q.ctx, &q.call))
}

func (q *request) setQueryProperties() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	t, err := decodeTracking(body, q.server.service.QueryTracking(q.ctx, &q.call))
	if err != nil {
		return err
	}
	if t, err = q.server.service.SetQueryTracking(q.ctx, &q.call, t); err != nil {
		return err
	}
	return q.tracking(t)
}

// tracking answers what is noted of queries.
func (q *request) tracking(t api.Tracking) error {
	after := value.Float(t.SlowAfter.Seconds())
	return q.ok(http.StatusOK, member("enabled", value.Bool(t.Enabled)), member("trackSlowQueries", value.Bool(t.Slow)), member("trackBindVars", value.Bool(t.BindVars)),
		member("maxSlowQueries", value.Int(int64(t.SlowQueries))), member("slowQueryThreshold", after), member("slowStreamingQueryThreshold", value.Float(t.Threshold(true).Seconds())),
		member("maxQueryStringLength", value.Int(int64(t.SlowText))))
}

// runningQuery describes a query in a list.
func runningQuery(i *api.QueryInfo) value.Value {
	_, fabric, _ := strings.Cut(i.Fabric, "/")
	bind := i.Bind
	if bind.IsNull() {
		bind = value.Object()
	}
	out := value.Object(str("id", i.ID), str("database", fabric), str("user", i.User), str("query", i.Text), member("bindVars", bind),
		str("started", time.UnixMilli(i.StartedMs).UTC().Format("2006-01-02T15:04:05Z")), member("runTime", value.Float(i.RunTime)),
		member("peakMemoryUsage", value.Int(i.PeakMemory)), str("state", i.State), member("stream", value.Bool(i.Stream)),
		member("modificationQuery", value.Bool(i.Modifies)))
	if i.Spilled > 0 {
		out = out.With("spilledBytes", value.Int(i.Spilled))
	}
	return out
}

// parseQuery answers POST /query: what a text is, without running it.
func (q *request) parseQuery() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	text := f.text("query")
	if f.err != nil {
		return f.err
	}
	parsed, err := q.server.service.ParseQuery(q.ctx, &q.call, text)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("parsed", value.Bool(true)), member("collections", textArray(parsed.Collections)),
		member("bindVars", textArray(parsed.BindVars)), member("ast", parsed.AST))
}

// explainQuery answers how a query would be carried out.
func (q *request) explainQuery() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	r, f, err := decodeQuery(body)
	if err != nil {
		return err
	}
	r.Unknown = f.unknown()
	all := f.flag("allPlans", false)
	if err := f.err(); err != nil {
		return err
	}
	e, costs, err := q.server.service.Explain(q.ctx, &q.call, &r, all)
	if err != nil {
		return err
	}
	stats := e.Stats
	if len(e.Plans) > 0 && r.Options.Profile > 0 {
		rules, _ := e.Plans[0].Get("rules")
		stats = stats.With("rules", rules)
	}
	upkeep := value.Object(member("incremental", value.Bool(true)))
	if e.RerunReason != "" {
		upkeep = value.Object(member("incremental", value.Bool(false)), str("because", e.RerunReason))
	}
	members := []value.Member{str("text", e.Text), member("stats", stats), member("warnings", warnings(e.Warnings)), member("upkeep", upkeep)}
	if e.Regions != nil {
		members = append(members, member("regions", textArray(e.Regions)))
	}
	if len(costs) > 0 {
		members = append(members, member("costs", costsValue(costs)))
	}
	if all {
		return q.ok(http.StatusOK, append(members, member("plans", value.Array(e.Plans...)))...)
	}
	plan := value.Null()
	if len(e.Plans) > 0 {
		plan = e.Plans[0]
	}
	return q.ok(http.StatusOK, append(members, member("plan", plan), member("cacheable", value.Bool(e.Cacheable)))...)
}

func warnings(list []api.QueryWarning) value.Value {
	out := make([]value.Value, len(list))
	for i, w := range list {
		out[i] = value.Object(member("code", value.Int(int64(w.Number))), str("message", w.Message))
	}
	return value.Array(out...)
}

// exportQuery answers POST /export: all rows of a query that only reads, without _id and _rev.
func (q *request) exportQuery() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	r, _, err := decodeQuery(body)
	if err != nil {
		return err
	}
	rows, err := q.server.service.ExportQuery(q.ctx, &q.call, &r)
	if err != nil {
		return err
	}
	defer rows.Close()
	return q.exportRows(q.ctx, rows)
}
