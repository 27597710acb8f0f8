package http

import (
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) listCollections() error {
	exclude, err := q.query.flag("excludeSystem", false)
	if err != nil {
		return err
	}
	all, err := q.server.service.Collections(q.ctx, &q.call, !exclude)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, func(c *api.CollectionInfo) value.Value { return value.Object(command.PropertiesOf(c)...) }))
}

func (q *request) getCollection() error {
	c, err := q.server.service.Collection(q.ctx, &q.call, q.path.at(1))
	return q.collection(c, err)
}

func (q *request) dropCollection() error {
	c, err := q.server.service.DropCollection(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("id", c.ID), str("name", c.Name))
}

func (q *request) countDocuments() error {
	n, err := run(q, command.Count{Collection: q.path.at(1)})
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(n.Properties, member("count", value.Int(n.Count)))...)
}

func (q *request) getCollectionFigures() error {
	n, err := run(q, command.Count{Collection: q.path.at(1), Figures: true})
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(n.Properties, member("count", value.Int(n.Count)), member("figures", figures(n.Count, n.Indexes, n.Points)))...)
}

func (q *request) getCollectionMetadata() error {
	c, err := q.server.service.Collection(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, c.Metadata)
}

func (q *request) setCollectionMetadata() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	if body.Kind() != value.KindObject {
		return api.Fail(api.BadParameter, "the body is %s, want an object", body.Kind())
	}
	c, err := q.server.service.SetProperties(q.ctx, &q.call, q.path.at(1), api.PropertiesChange{Metadata: &body})
	return q.collection(c, err)
}

func (q *request) truncateCollection() error {
	properties, err := q.truncate(command.Truncate{Collection: q.path.at(1)})
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, properties...)
}

// atomicTruncation ends the path of an atomic truncation. It is no parameter, which older versions would ignore, and no operation of
// its own, which the roles that deny truncations would allow.
const atomicTruncation = "truncate-atomically"

// truncate runs the form of a truncation that the path names.
func (q *request) truncate(t command.Truncate) (command.Properties, error) {
	if q.path.at(2) == atomicTruncation {
		return run(q, command.TruncateAtomically(t))
	}
	if atomic, _ := q.query.flag("atomic", false); atomic {
		return nil, api.Fail(api.BadParameter, "the parameter atomic can only be false: send PUT to the path that ends in /%s", atomicTruncation)
	}
	if atomic, err := q.query.flag("atomic", true); err == nil {
		t.InSteps = !atomic
	}
	return run(q, t)
}

// refreshCollection answers what clients call to have counts and indexes current, which they are at all times.
func (q *request) refreshCollection() error {
	c, err := q.server.service.Collection(q.ctx, &q.call, q.path.at(1))
	return q.collection(c, err, member("result", value.Bool(true)))
}

func (q *request) renameCollection() error {
	if !api.IsStaged(q.path.at(1)) {
		return q.server.service.Rename(q.ctx, &q.call, q.path.at(1))
	}
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	to, replace := f.want("name"), f.flag("replace", false)
	if f.err != nil {
		return f.err
	}
	return q.collection(api.PublishStaged(q.ctx, q.server.service, &q.call, q.path.at(1), to, replace))
}

// collection answers a collection flat, as the reference does.
func (q *request) collection(c api.CollectionInfo, err error, more ...value.Member) error {
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(command.PropertiesOf(&c), more...)...)
}

func figures(n int64, indexes int, p *api.PointFigures) value.Value {
	if p != nil {
		return value.Object(member("points", value.Int(n)), member("series", value.Int(int64(p.Series))), member("chunks", value.Int(int64(p.Chunks))),
			member("chunkPoints", value.Int(p.Points)), member("chunkBytes", value.Int(p.ChunkBytes)), member("rollupBytes", value.Int(p.RollupBytes)),
			member("arrivedBatches", value.Int(int64(p.Batches))), member("arrivedBytes", value.Int(p.ArrivedBytes)), member("otherBytes", value.Int(p.OtherBytes)))
	}
	return value.Object(member("documents", value.Int(n)),
		member("indexes", value.Object(member("count", value.Int(int64(indexes))))))
}

// decodeCollection reads the body of POST /collection.
func decodeCollection(body value.Value) (api.CollectionRequest, error) {
	f := object(body)
	r := api.CollectionRequest{Name: f.want("name"), Type: uint8(f.integer("type", 2, 0, 255)), Local: f.flag("isLocal", false),
		System: f.flag("isSystem", false), WaitForSync: f.flag("waitForSync", false), AllowAsync: f.flag("allowAsync", false),
		Stream: f.flag("stream", false) || f.flag("hasStream", false), Events: f.flag("events", false), KeyOptions: f.sub("keyOptions"), CRDT: f.sub("crdt"), TimeSeries: f.sub("timeseries")}
	r.Schema, _ = body.Get("schema")
	r.Files, _ = body.Get("files")
	r.RestoreSchema = f.flag("restoreSchema", false)
	r.AcrossRegions = f.flag("acrossRegions", false)
	r.Consistency, r.Materialized, r.Placement = f.text("consistency"), f.text("materialized"), f.placement()
	for _, m := range body.Members() { // what changes how documents are kept is not passed over for a capital letter
		for _, name := range []string{"timeseries", "crdt", "schema", "strong", "invariants", "materialized"} {
			if m.Name != name && strings.EqualFold(m.Name, name) {
				f.fail("%q is not known: want %s", m.Name, name)
			}
		}
	}
	var named bool
	r.Promises, named = f.promises()
	synced := f.flagOr("waitForSync")
	r.Unsynced = named && synced != nil && !*synced
	f.withoutComputed()
	return r, f.err
}

// withoutComputed refuses to compute values on writing.
func (f *fields) withoutComputed() {
	if v, _ := f.of.Get("computedValues"); v.Len() > 0 && f.err == nil {
		f.err = api.Fail(api.NotAvailable, "computedValues: compute them in the query or program that writes")
	}
}

func (q *request) createCollection() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	r, err := decodeCollection(body)
	if err != nil {
		return err
	}
	warnings, err := q.reviewProperties(body, creationWarnings(body))
	if err != nil {
		return err
	}
	r.DefaultKeys(q.call.Fabric.Edition())
	c, err := q.server.service.CreateCollection(q.ctx, &q.call, r)
	return q.collection(c, err, warningsMember(warnings)...)
}

// decodeProperties reads the body of PUT /collection/C/properties.
func decodeProperties(body value.Value) (api.PropertiesChange, error) {
	f := object(body)
	p := api.PropertiesChange{WaitForSync: f.flagOr("waitForSync"), AllowAsync: f.flagOr("allowAsync"), Stream: f.flagOr("hasStream"), Events: f.flagOr("events"), CRDT: f.sub("crdt"),
		TimeSeries: f.sub("timeseries"), KeyOptions: f.sub("keyOptions"), Local: f.flagOr("isLocal"), System: f.flagOr("isSystem"), Placement: f.placement(),
		ReadOnly: f.flagOr("readOnly")}
	if p.Stream == nil {
		p.Stream = f.flagOr("stream")
	}
	if v, ok := body.Get("schema"); ok {
		p.Schema, p.RestoreSchema = &v, f.flag("restoreSchema", false)
	}
	if v, ok := body.Get("files"); ok {
		p.Files = &v
	}
	if _, ok := body.Get("consistency"); ok { // null takes it away
		text := f.text("consistency")
		p.Consistency = &text
	}
	if _, ok := body.Get("materialized"); ok {
		text := f.want("materialized")
		p.Materialized = &text
	}
	if _, ok := body.Get("acrossRegions"); ok {
		p.AcrossRegions = new(f.flag("acrossRegions", false))
	}
	if _, ok := f.find("type", value.KindNumber); ok {
		kind := f.integer("type", 0, 0, 255)
		p.Type = &kind
	}
	var named bool
	if p.Promises, named = f.promises(); !named {
		p.WaitForSync = nil // they send it with everything
	}
	f.withoutComputed()
	return p, f.err
}

func (q *request) setCollectionProperties() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	p, err := decodeProperties(body)
	if err != nil {
		return err
	}
	if p.Materialized != nil || p.AcrossRegions != nil {
		if err := q.refuseViewProperties(body); err != nil {
			return err
		}
	}
	ignored, err := q.reviewProperties(body, misspeltProperties(body))
	if err != nil {
		return err
	}
	c, warnings, err := api.SetPropertiesAndWarn(q.ctx, q.server.service, &q.call, q.path.at(1), p)
	return q.collection(c, err, warningsMember(append(warnings, ignored...))...)
}
