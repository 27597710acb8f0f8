package client

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strconv"
)

// Kinds of collections.
const (
	DocumentCollection = 2
	EdgeCollection     = 3
)

// CRDT declares how concurrent writes of one field merge: Type is counter,
// set, max, min or multi.
type CRDT struct {
	Type  string `json:"type"`
	Scale int    `json:"scale,omitempty"`
	// By is, of max and min, the member to compare by.
	By string `json:"by,omitempty"`
	// Min and Max are the bounds that a counter never leaves, as in "0"; empty for none.
	Min json.Number `json:"min,omitempty"`
	Max json.Number `json:"max,omitempty"`
}

// Timeseries says what the points of a time series collection are: Series and Time and Values name fields, spans are
// texts like 5m, 24h and 1mo, and TimeFormat is ms or iso.
type Timeseries struct {
	Series     []string `json:"series,omitempty"`
	Time       string   `json:"time"`
	Values     []string `json:"values"`
	Retention  string   `json:"retention,omitempty"`
	Rollups    []string `json:"rollups,omitempty"`
	TimeFormat string   `json:"timeFormat,omitempty"`
}

// CollectionSpec describes a collection to be made.
type CollectionSpec struct {
	Name string `json:"name"`
	// Type is DocumentCollection (also when zero) or EdgeCollection.
	Type int `json:"type,omitempty"`
	// CRDT is by path, for example "stock" or "totals.visits".
	CRDT map[string]CRDT `json:"crdt,omitempty"`
	// Timeseries makes it a collection of points, not of documents.
	Timeseries  *Timeseries     `json:"timeseries,omitempty"`
	Local       bool            `json:"isLocal,omitempty"`
	System      bool            `json:"isSystem,omitempty"`
	WaitForSync bool            `json:"waitForSync,omitempty"`
	AllowAsync  bool            `json:"allowAsync,omitempty"`
	Events      bool            `json:"events,omitempty"` // each change is published, too: see EventsOf
	KeyOptions  json.RawMessage `json:"keyOptions,omitempty"`
	// Schema is {"rule": JSON SCHEMA, "level": ..., "message": ...}: what documents must look like.
	Schema json.RawMessage `json:"schema,omitempty"`
	// Consistency is the level of reads that do not ask for one: session (also when empty), bounded=500ms or stable.
	Consistency string `json:"consistency,omitempty"`
	// Strong gives each document a home, where alone it is written and read.
	Strong     Home        `json:"strong,omitempty"`
	Invariants *Invariants `json:"invariants,omitempty"`
	// Materialized is a query whose rows the collection holds, kept up to date by each location. Only a name and AcrossRegions go with it.
	Materialized string `json:"materialized,omitempty"`
	// AcrossRegions gives a materialized query one result over all regions, instead of one in each.
	AcrossRegions bool `json:"acrossRegions,omitempty"`
	// Placement is nil unless the rows are stored in regions.
	Placement *Placement  `json:"placement,omitempty"`
	Files     *FileLimits `json:"files,omitempty"`
}

// Collection is a collection as the server describes it.
type Collection struct {
	ID         string          `json:"id"`
	Name       string          `json:"name"`
	Type       int             `json:"type"`
	Model      string          `json:"collectionModel"`
	System     bool            `json:"isSystem"`
	Local      bool            `json:"isLocal"`
	Sync       bool            `json:"waitForSync"`
	Events     bool            `json:"events"`
	ReadOnly   bool            `json:"readOnly,omitempty"`
	Stream     bool            `json:"isStream"` // it holds messages, and no documents
	Count      int64           `json:"count,omitempty"`
	CRDT       map[string]CRDT `json:"crdt,omitempty"`
	Timeseries *Timeseries     `json:"timeseries,omitempty"`
	KeyOptions KeyOptions      `json:"keyOptions"`
	Schema     json.RawMessage `json:"schema,omitempty"` // null for none
	Strong     Home            `json:"strong"`
	// Consistency is the level of reads that do not ask for one; strong only for single documents.
	Consistency string     `json:"consistency"`
	Invariants  Invariants `json:"invariants"`
	Promises    []Promise  `json:"promises,omitempty"` // how far each of the two above is
	// Materialized is the query whose rows the collection holds, empty for a collection with documents of its own.
	Materialized string  `json:"materialized,omitempty"`
	Upkeep       *Upkeep `json:"upkeep,omitempty"` // of a materialized query, at the location that answered
	// AcrossRegions is as in CollectionSpec. PerRegion says that groups, limits and joins end at the border of each region.
	AcrossRegions bool `json:"acrossRegions,omitempty"`
	PerRegion     bool `json:"perRegion,omitempty"`
	// Warnings come with the reply of SetProperties: one for each promise that the change has withdrawn, and for each misspelt property.
	Warnings []string `json:"warnings,omitempty"`
	// Placement is nil unless the rows are stored in regions.
	Placement *Placement  `json:"placement,omitempty"`
	Files     *FileLimits `json:"files,omitempty"`
}

// Upkeep tells how far the rows of a materialized query are.
type Upkeep struct {
	Incremental bool    `json:"incremental"`       // each change of a document is taken in alone; else the query runs again
	Because     string  `json:"because,omitempty"` // why it has to run again
	Complete    bool    `json:"complete"`          // false while the rows are being built
	Progress    float64 `json:"progress"`          // of that, in percent
	Error       string  `json:"error,omitempty"`   // why the rows are not up to date
	LeftOut     string  `json:"leftOut,omitempty"` // documents whose rows cannot be computed or stored
}

// KeyOptions says who gives the keys of new documents.
type KeyOptions struct {
	// UserKeys tells whether an insert may bring a _key of its own.
	UserKeys bool   `json:"allowUserKeys"`
	Type     string `json:"type"`
}

func schemaPath(collection string) string { return "/collection/" + url.PathEscape(collection) }

// Collections lists the collections, the system's own ones if asked.
func (c *Client) Collections(ctx context.Context, system bool) ([]Collection, error) {
	var answer struct {
		Result []Collection `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/collection", repeat: repeatSafe,
		query: url.Values{"excludeSystem": {strconv.FormatBool(!system)}}}, &answer)
	return answer.Result, err
}

// CreateCollection makes a collection.
func (c *Client) CreateCollection(ctx context.Context, spec CollectionSpec) (Collection, error) {
	if err := c.regions.require(ctx, c, spec.Placement != nil); err != nil {
		return Collection{}, err
	}
	if spec.Type == 0 {
		spec.Type = DocumentCollection
	}
	return c.collection(ctx, &call{method: http.MethodPost, path: "/collection", body: spec})
}

// Collection describes one collection.
func (c *Client) Collection(ctx context.Context, name string) (Collection, error) {
	return c.collection(ctx, &call{method: http.MethodGet, path: schemaPath(name), repeat: repeatSafe})
}

// Properties describes one collection with its CRDT declarations.
func (c *Client) Properties(ctx context.Context, name string) (Collection, error) {
	return c.collection(ctx, &call{method: http.MethodGet, path: schemaPath(name) + "/properties", repeat: repeatSafe})
}

// SetProperties changes what may change of a collection: waitForSync,
// allowAsync, hasStream, events, schema, consistency, strong, invariants, and crdt declarations,
// which can be added but never changed. A kind of invariants replaces those of its
// kind: Collection.Warnings names the promises that are withdrawn.
func (c *Client) SetProperties(ctx context.Context, name string, properties map[string]any) (Collection, error) {
	return c.collection(ctx, &call{method: http.MethodPut, path: schemaPath(name) + "/properties",
		body: properties, repeat: repeatSafe})
}

// ForCopy returns a client for one run of `selvedge collection copy`. Its inserts, bulk removals, and changes of properties, metadata
// and indexes fail once the checkpoint of target no longer names that run. Other calls are refused.
func (c *Client) ForCopy(target, run string) *Client {
	other := *c
	other.copyRun = target + "/" + run
	return &other
}

// SetReadOnly makes a collection refuse writes, or take them again. Other locations follow when the change reaches them.
func (c *Client) SetReadOnly(ctx context.Context, name string, readOnly bool) error {
	changed, err := c.SetProperties(ctx, name, map[string]any{"readOnly": readOnly})
	if err == nil && readOnly && !changed.ReadOnly {
		return errors.New("the location has ignored readOnly, because its version is too old: upgrade all locations")
	}
	return err
}

func (c *Client) collection(ctx context.Context, k *call) (Collection, error) {
	var out Collection
	err := c.do(ctx, k, &out)
	return out, err
}

// DropCollection removes a collection with all that is in it.
func (c *Client) DropCollection(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete, path: schemaPath(name)}, nil)
}

// Truncate removes all documents of a collection. It is not sent again when the
// answer was lost: it would take what was written since. Without a
// Config.Deadline it takes as long as the collection requires.
func (c *Client) Truncate(ctx context.Context, name string) error {
	return c.do(ctx, &call{method: http.MethodPut, path: schemaPath(name) + "/truncate"}, nil)
}

// TruncateOptions are the options of TruncateWith, KVTruncateWith and KVGroup.TruncateWith.
type TruncateOptions struct {
	Atomic  bool // fail, and remove nothing, if readers could see only a part of the rows
	InSteps bool // allow that, also in a fabric whose edition makes Atomic the default
}

// TruncateWith is Truncate with options. It returns a warning if readers could see only a part of the rows.
func (c *Client) TruncateWith(ctx context.Context, name string, o TruncateOptions) (warnings []string, err error) {
	return o.send(ctx, c.do, schemaPath(name), call{method: http.MethodPut, path: schemaPath(name) + "/truncate"})
}

// send sends a plain truncation of the collection at a path, or its atomic form.
func (o TruncateOptions) send(ctx context.Context, do func(context.Context, *call, any) error, path string, request call) (warnings []string, err error) {
	if o.Atomic {
		request.method, request.path = http.MethodPut, path+"/truncate-atomically"
	} else if o.InSteps {
		query := url.Values{"atomic": {"false"}}
		maps.Copy(query, request.query)
		request.query = query
	}
	var reply struct{ Warnings []string }
	err = do(ctx, &request, &reply)
	if refusal, ok := errors.AsType[*Error](err); ok && o.Atomic && refusal.Code == "route-not-found" {
		return nil, &Error{Status: http.StatusConflict, Code: "upgrade-needed", Index: -1,
			Message: "nothing was removed: a location or machine runs a version without atomic truncations: finish the upgrade, then repeat the request"}
	}
	return reply.Warnings, err
}

// Count is the exact number of documents at this location.
func (c *Client) Count(ctx context.Context, name string) (int64, error) {
	var answer struct {
		Count int64 `json:"count"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: schemaPath(name) + "/count", repeat: repeatSafe}, &answer)
	return answer.Count, err
}

// Index describes an index, one to be made or one that is there. Type is
// persistent, hash, skiplist, ttl, geo, fulltext, inverted or vector.
type Index struct {
	ID          string   `json:"id,omitempty"`
	Name        string   `json:"name,omitempty"`
	Type        string   `json:"type"`
	Fields      []string `json:"fields"`
	Unique      bool     `json:"unique,omitempty"`
	Sparse      bool     `json:"sparse,omitempty"`
	Deduplicate *bool    `json:"deduplicate,omitempty"`
	// ExpireAfter is in seconds and belongs to ttl indexes, where zero
	// means: at the time that the field says.
	ExpireAfter int64 `json:"expireAfter"`
	// GeoJSON belongs to geo indexes, MinLength to fulltext ones.
	GeoJSON   bool `json:"geoJson,omitempty"`
	MinLength int  `json:"minLength,omitempty"`
	IsNew     bool `json:"isNewlyCreated,omitempty"`
	// Building says that documents from before the index are still being added, so that queries do not use it yet;
	// Progress is how many of them are in it, in percent.
	Building bool    `json:"isBuilding,omitempty"`
	Progress float64 `json:"progress,omitempty"`
	// Analyzer belongs to inverted indexes, Params (metric and dimension) to vector ones.
	Analyzer string         `json:"analyzer,omitempty"`
	Params   map[string]any `json:"params,omitempty"`
	// Options has the other members of an inverted index, such as includeAllFields. In a reply it is the full definition.
	Options map[string]any `json:"options,omitempty"`
}

// MarshalJSON leaves expireAfter out where it does not belong.
func (i Index) MarshalJSON() ([]byte, error) {
	type plain Index
	if i.Type == "ttl" {
		return json.Marshal(plain(i))
	}
	return json.Marshal(struct {
		plain
		ExpireAfter int64 `json:"expireAfter,omitempty"`
	}{plain: plain(i)})
}

// Indexes lists the indexes of a collection.
func (c *Client) Indexes(ctx context.Context, collection string) ([]Index, error) {
	var answer struct {
		Indexes []Index `json:"indexes"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/index", repeat: repeatSafe,
		query: url.Values{"collection": {collection}}}, &answer)
	return answer.Indexes, err
}

// CreateIndex makes an index, or finds it when it is there already.
func (c *Client) CreateIndex(ctx context.Context, collection string, index Index) (Index, error) {
	var out Index
	err := c.do(ctx, &call{method: http.MethodPost, path: "/index", body: index, repeat: repeatSafe,
		query: url.Values{"collection": {collection}}}, &out)
	return out, err
}

// DropIndex removes an index by its name.
func (c *Client) DropIndex(ctx context.Context, collection, name string) error {
	return c.do(ctx, &call{method: http.MethodDelete,
		path: "/index/" + url.PathEscape(collection) + "/" + url.PathEscape(name)}, nil)
}

// CreateFabric makes a database that lives in the given locations, in all
// when none is given.
func (c *Client) CreateFabric(ctx context.Context, name string, locations ...string) error {
	return c.CreateFabricWith(ctx, name, FabricOptions{Locations: locations})
}

// DropFabric removes a database.
func (c *Client) DropFabric(ctx context.Context, name string) error {
	system := c.InFabric(SystemFabric)
	return system.do(ctx, &call{method: http.MethodDelete, path: "/database/" + url.PathEscape(name)}, nil)
}

// Fabrics lists the names of the tenant's databases.
func (c *Client) Fabrics(ctx context.Context) ([]string, error) {
	var answer struct {
		Result []string `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodGet, path: "/database", repeat: repeatSafe}, &answer)
	return answer.Result, err
}
