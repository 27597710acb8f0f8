// Package definition is the declarative configuration of a fabric: one JSON value with its collections, streams, roles and code.
// A developer sends it to one location, "the location that applies", where package api/apply changes the fabric to match it.
// This package does no I/O. It has the format, and the results of comparing a definition with a fabric.
//
// The struct tags are the one source of Decode and Schema: doc describes a JSON field, enum lists its values, and a field
// without omitempty or omitzero is required.
package definition

import "github.com/selvedge-db/selvedge/value"

// Definition declares an application.
type Definition struct {
	Edition       int                      `json:"edition,omitempty" doc:"The edition, which chooses the defaults. An apply raises the fabric to it. Without it the fabric keeps its own."`
	Failover      string                   `json:"failover,omitempty" doc:"The silence after which a location is evicted, from 30s to 1h, or off. Without it the fabric keeps its setting."`
	Regions       map[string]Region        `json:"regions,omitempty" doc:"Sets of locations that store the rows of placed collections and streams, by name."`
	Collections   map[string]Collection    `json:"collections,omitempty" doc:"Collections by name."`
	Graphs        map[string]Graph         `json:"graphs,omitempty" doc:"Named graphs."`
	Views         map[string]View          `json:"views,omitempty" doc:"Search views by name."`
	Analyzers     map[string]Analyzer      `json:"analyzers,omitempty" doc:"Custom analyzers by name. They cannot change."`
	Streams       map[string]Stream        `json:"streams,omitempty" doc:"Streams by name. COLLECTION:events is the stream of a collection's changes."`
	Roles         map[string]Role          `json:"roles,omitempty" doc:"Roles by name."`
	Queries       map[string]Query         `json:"queries,omitempty" doc:"Saved queries by name."`
	Materialized  map[string]Materialized  `json:"materialized,omitempty" doc:"Materialized queries by name."`
	Functions     map[string]Function      `json:"functions,omitempty" doc:"Functions by name."`
	Modules       map[string]Module        `json:"modules,omitempty" doc:"Code that several functions share, by name. The command line makes it from npm packages."`
	Pipelines     map[string]Pipeline      `json:"pipelines,omitempty" doc:"Pipelines by name."`
	Issuers       map[string]Issuer        `json:"issuers,omitempty" doc:"The providers whose tokens sign end users in."`
	SubjectLimits Limits                   `json:"subjectLimits,omitzero" doc:"The limits of each end user at each location."`
	Secrets       []string                 `json:"secrets,omitempty" doc:"The names of secrets. A definition never has their values."`
	Seed          map[string][]value.Value `json:"seed,omitempty" doc:"Documents with a _key, by collection. Each is inserted once."`
	Migrations    []Migration              `json:"migrations,omitempty" doc:"Data migrations, which run once and in order."`
	Files         map[string][]byte        `json:"files,omitempty" doc:"Static files by path, in base64."`
	Site          Site                     `json:"site,omitzero" doc:"What answers the paths of the site that have no file."`
}

// Site has the options of the static website.
type Site struct {
	Fallback string            `json:"fallback,omitempty" doc:"The file for the routes of a single-page application, such as index.html."`
	Handlers map[string]string `json:"handlers,omitempty" doc:"Public functions by the path at which they are mounted, such as /api."`
}

// Region declares a geo-partition: a set of locations that alone store some rows of the fabric.
type Region struct {
	Locations []string `json:"locations" doc:"The locations that store its rows."`
	Outside   string   `json:"outside,omitempty" enum:"refuse aggregates forward" doc:"What other locations may do with its data; refuse by default."`
	Public    []string `json:"public,omitempty" doc:"The fields by which aggregates that leave it may be grouped, each as COLLECTION.FIELD."`
}

// Placement geo-partitions ("places") a collection or stream: it chooses the Region that stores each row. It has one of By, Here
// and ShardBy. The field that By names holds a region, such as eu, or a key with a region as its prefix, such as eu:ana.
type Placement struct {
	By      string   `json:"by,omitempty" doc:"The field that holds a region or a regional key."`
	Here    []string `json:"here,omitempty" doc:"Regions; a row goes to the first one that has the receiving location."`
	ShardBy string   `json:"shardBy,omitempty" doc:"The field whose hash chooses a shard."`
	Shards  int      `json:"shards,omitempty" doc:"The number of shards, with shardBy."`
	Keys    string   `json:"keys,omitempty" enum:"prefixed any" doc:"Where a field chooses the shard: whether a chosen key must begin with its value, as it must by default in edition 2."`
}

// The types of collections.
const (
	Document   = "document"
	Edge       = "edge"
	KeyValue   = "keyvalue"
	TimeSeries = "timeseries"
)

// FileLimits restricts the uploads to a collection, and says which of its files are public.
type FileLimits struct {
	MaxSize *int64   `json:"maxSize,omitempty" doc:"The size of the largest file, in bytes; 0 allows none."`
	Types   []string `json:"types,omitzero" doc:"The media types that files may have, such as image/*; all by default."`

	Public *PublicFiles `json:"public,omitempty" doc:"What anybody may download without a credential, whatever the roles say."`
}

// PublicFiles declares what a collection publishes of its files.
type PublicFiles struct {
	Sizes     map[string]ImageSize `json:"sizes,omitempty" doc:"The sizes of images, by name. They are upright, and have no metadata."`
	Originals bool                 `json:"originals,omitempty" doc:"Publish the files as they were uploaded, with metadata such as a photo's position."`
	Names     []string             `json:"names,omitzero" doc:"The names of the public files, which may end in *; all by default."`
	MaxAge    *int64               `json:"maxAge,omitempty" doc:"The seconds for which browsers and CDNs may keep a reply; 3600 by default."`
}

// ImageSize is a box into which an image is reduced.
type ImageSize struct {
	Width  *int64 `json:"width,omitempty" doc:"The largest width, from 1 to 4096 pixels."`
	Height *int64 `json:"height,omitempty" doc:"The largest height, from 1 to 4096 pixels."`
	Fit    string `json:"fit,omitempty" enum:"contain cover" doc:"contain, the default, keeps the whole image; cover crops its middle to the proportions of the box."`
}

// Collection declares a collection. Its flag Stream exists for the clients of another service, whose API Selvedge also serves.
type Collection struct {
	Type        string                 `json:"type,omitempty" enum:"document edge keyvalue timeseries" doc:"What it holds; document by default. It cannot change."`
	Local       bool                   `json:"isLocal,omitempty" doc:"It exists only at the location that applies. This cannot change."`
	Placement   *Placement             `json:"placement,omitempty" doc:"Store each row in one region only. This cannot change."`
	Schema      value.Value            `json:"schema,omitzero" doc:"A JSON Schema for its documents, or {rule, level, message}."`
	CRDT        map[string]value.Value `json:"crdt,omitempty" doc:"How fields merge, by path, as in {type: counter, min: 0}. Fields can only be added."`
	Strong      value.Value            `json:"strong,omitzero" doc:"true, or {home: document, collection or a field}: one location at a time writes a document."`
	Invariants  Invariants             `json:"invariants,omitzero" doc:"Constraints that hold across all locations."`
	Events      bool                   `json:"events,omitempty" doc:"Publish each change to the stream NAME:events."`
	Consistency string                 `json:"consistency,omitempty" doc:"The default level of reads: session, bounded=AGE or stable."`
	WaitForSync bool                   `json:"waitForSync,omitempty" doc:"Acknowledge every write only when it is on disk."`
	AllowAsync  bool                   `json:"allowAsync,omitempty" doc:"Let writes ask to be acknowledged before they are on disk."`
	Stream      bool                   `json:"stream,omitempty" doc:"The flag hasStream of the compatible API. Triggers need events instead."`
	Expiration  bool                   `json:"expiration,omitempty" doc:"Entries end at the Unix time in their expireAt. This cannot change."`
	Files       FileLimits             `json:"files,omitzero" doc:"Limits for the files of its documents, and which are public."`
	Blobs       bool                   `json:"blobs,omitempty" doc:"The values of a key-value collection are files. This cannot change."`
	KeyOptions  KeyOptions             `json:"keyOptions,omitzero" doc:"How keys are generated. This cannot change."`
	TimeSeries  value.Value            `json:"timeseries,omitzero" doc:"{series, time, values, rollups, retention, timeFormat} of a time series. It cannot change."`
	Indexes     []Index                `json:"indexes,omitempty" doc:"Its indexes."`
	Search      []string               `json:"search,omitempty" doc:"The fields that collection.search(text) looks in. name^3 gives a field three times the weight."`

	SearchLanguage string     `json:"searchLanguage,omitempty" doc:"The language in which search stems words: a code such as de, or none. In edition 2 it is en by default."`
	SearchSynonyms [][]string `json:"searchSynonyms,omitempty" doc:"Lists of words or phrases that search finds for each other."`
}

// Invariants are the constraints of a collection. Sealing an increasing field, such as the highest bid, closes it to later writes.
type Invariants struct {
	Unique     [][]string             `json:"unique,omitempty" doc:"Unique keys, each a list of fields."`
	Check      []string               `json:"check,omitempty" doc:"Conditions that each document meets."`
	Reference  map[string]value.Value `json:"reference,omitempty" doc:"By field: the collection that it refers to, or {collection, onConflict}."`
	Increasing []string               `json:"increasing,omitempty" doc:"Fields that only grow until they are sealed."`

	AcrossRegions bool `json:"acrossRegions,omitempty" doc:"Makes the unique keys hold across regions, and not within each."`
}

// KeyOptions select the key generator of a collection.
type KeyOptions struct {
	Type          string `json:"type,omitempty" enum:"traditional padded uuid autoincrement" doc:"The generator; traditional by default."`
	AllowUserKeys *bool  `json:"allowUserKeys,omitempty" doc:"Whether an insert may bring its own key; true by default."`
	Offset        int64  `json:"offset,omitempty" doc:"Where autoincrement begins."`
	Increment     int64  `json:"increment,omitempty" doc:"The step of autoincrement."`
}

// Index declares an index.
type Index struct {
	Name        string   `json:"name,omitempty" doc:"By default it is derived from the type and the fields."`
	Type        string   `json:"type,omitempty" enum:"persistent hash skiplist ttl geo fulltext inverted vector" doc:"persistent by default."`
	Fields      []string `json:"fields" doc:"The paths of the indexed fields."`
	Unique      bool     `json:"unique,omitempty" doc:"Only in local collections; others use invariants.unique."`
	Sparse      bool     `json:"sparse,omitempty" doc:"Leave out documents that lack a field."`
	Deduplicate *bool    `json:"deduplicate,omitempty" doc:"Index a repeated array element once; true by default."`
	ExpireAfter int64    `json:"expireAfter,omitempty" doc:"ttl: seconds after the time in the field."`
	GeoJSON     bool     `json:"geoJson,omitempty" doc:"geo: the field has GeoJSON or [longitude, latitude]."`
	MinLength   int64    `json:"minLength,omitempty" doc:"fulltext: the shortest indexed word."`

	Analyzer string                 `json:"analyzer,omitempty" doc:"inverted: the analyzer of its fields; identity by default."`
	Params   map[string]value.Value `json:"params,omitempty" doc:"vector: {metric, dimension}. The metric is cosine, l2 or innerProduct."`
	Options  map[string]value.Value `json:"options,omitempty" doc:"inverted: other members of POST /index, such as includeAllFields, or fields with options of their own."`
}

// View declares a search view.
type View struct {
	Type    string                 `json:"type,omitempty" enum:"search arangosearch search-alias semantic_search" doc:"search by default."`
	Links   map[string]value.Value `json:"links,omitempty" doc:"By collection: {fields, analyzers, includeAllFields}, or for semantic_search {field, size, distanceType}."`
	Indexes []ViewIndex            `json:"indexes,omitempty" doc:"search-alias: one inverted index of each collection."`
	Options map[string]value.Value `json:"options,omitempty" doc:"Tuning options of other systems, which are stored and have no effect."`
}

// ViewIndex names an inverted index.
type ViewIndex struct {
	Collection string `json:"collection" doc:"The collection."`
	Index      string `json:"index" doc:"The name of its index."`
}

// Analyzer declares how texts are split into terms.
type Analyzer struct {
	Type       string                 `json:"type" enum:"identity delimiter stem norm ngram text" doc:"What it does with a text."`
	Properties map[string]value.Value `json:"properties,omitempty" doc:"The options of the type, such as locale."`
	Features   []string               `json:"features,omitempty" doc:"Any of frequency, norm and position."`
}

// Graph declares a named graph.
type Graph struct {
	Edges   []EdgeDefinition `json:"edgeDefinitions,omitempty" doc:"Which edges join which vertices."`
	Orphans []string         `json:"orphanCollections,omitempty" doc:"Vertex collections without edges."`
}

// EdgeDefinition says which vertices the edges of a collection join.
type EdgeDefinition struct {
	Collection string   `json:"collection" doc:"A collection of the type edge."`
	From       []string `json:"from" doc:"The collections where edges begin."`
	To         []string `json:"to" doc:"The collections where edges end."`
}

// Stream declares a stream.
type Stream struct {
	Local         bool                    `json:"local,omitempty" doc:"It exists only at the location that applies. This cannot change."`
	Placement     *Placement              `json:"placement,omitempty" doc:"Store each message in one region only. This cannot change."`
	Retention     string                  `json:"retention,omitempty" doc:"How long messages are kept, as in 7d or 12h; 3d by default."`
	Compact       bool                    `json:"compact,omitempty" doc:"Keep the last message of each key beyond the retention."`
	Subscriptions map[string]Subscription `json:"subscriptions,omitempty" doc:"Its subscriptions by name."`
}

// Subscription declares a subscription.
type Subscription struct {
	Type       string `json:"type,omitempty" enum:"exclusive failover shared key-shared" doc:"How consumers share messages; exclusive by default."`
	Scope      string `json:"scope,omitempty" enum:"local global" doc:"global for all locations; by default it exists only at the one that applies."`
	AckTimeout int64  `json:"ackTimeout,omitempty" doc:"Milliseconds until an unacknowledged message is delivered again."`
	RetryDelay int64  `json:"retryDelay,omitempty" doc:"Milliseconds before the second delivery."`
	Attempts   int    `json:"attempts,omitempty" doc:"Deliveries before a message is dead."`
	DeadLetter string `json:"deadLetter,omitempty" doc:"The stream for dead messages."`
	Private    *bool  `json:"private,omitempty" doc:"Only its creator and administrators may consume. That is the default of edition 2."`
	After      string `json:"after,omitempty" enum:"earliest latest" doc:"Where it begins when it is created; latest by default."`
}

// Role declares a set of permissions. Package access/policy validates its fields.
type Role struct {
	Fabric      value.Value            `json:"fabric,omitzero" doc:"Rights to the whole fabric: read, write, admin."`
	Collections map[string]value.Value `json:"collections,omitempty" doc:"Rights by collection or stream: read, write, admin."`
	Workers     map[string]value.Value `json:"workers,omitempty" doc:"Rights by function, saved query or pipeline, such as run."`
	Fields      map[string]value.Value `json:"fields,omitempty" doc:"By collection: {hide, change}."`
	Rows        map[string]value.Value `json:"rows,omitempty" doc:"By collection: the condition for its documents, as in d.owner == @user."`
	Memberships map[string]value.Value `json:"memberships,omitempty" doc:"Lists for row rules, by name: {collection, where, select}."`
	Topics      value.Value            `json:"topics,omitzero" doc:"Rights by MQTT topic pattern."`
	Operations  value.Value            `json:"operations,omitzero" doc:"{deny: [operations]}."`
}

// Query declares a saved query. C8QL, the query language, is a dialect of AQL.
type Query struct {
	Query      string                 `json:"query" doc:"The text in C8QL."`
	Parameters map[string]value.Value `json:"parameters,omitempty" doc:"Defaults of its bind parameters."`
}

// Materialized declares a materialized query.
type Materialized struct {
	Query   string  `json:"query" doc:"The text in C8QL."`
	Indexes []Index `json:"indexes,omitempty" doc:"Indexes of its rows."`

	AcrossRegions bool `json:"acrossRegions,omitempty" doc:"One result over all regions, instead of one in each. Their policies must allow it."`
}

// Function declares server-side code. The tickets that it may issue are short-lived signed credentials for browsers and devices.
type Function struct {
	Code      string   `json:"code" doc:"The module; base64 for WebAssembly."`
	Language  string   `json:"language,omitempty" enum:"js ts wasm" doc:"js by default."`
	SourceMap string   `json:"sourceMap,omitempty" doc:"The source map of bundled code."`
	Modules   []string `json:"modules,omitempty" doc:"The shared modules that run before bundled code, in this order."`
	Stream    string   `json:"stream,omitempty" doc:"The stream that triggers it; COLLECTION:events for changes."`
	Schedule  string   `json:"schedule,omitempty" doc:"When it runs, instead of a stream."`
	Attempts  int      `json:"attempts,omitempty" doc:"Attempts per message; 5 by default."`
	Roles     []string `json:"roles,omitzero" doc:"The roles that it runs with. Without this member it has all rights in the fabric."`
	RunAs     string   `json:"runAs,omitempty" enum:"caller" doc:"Run with the rights of the caller."`
	Tickets   []string `json:"tickets,omitempty" doc:"The roles for which it may issue tickets."`
	Hosts     []string `json:"hosts,omitempty" doc:"The hosts that it may send requests to."`
	Secrets   []string `json:"secrets,omitempty" doc:"The secrets that it may read."`
	Public    bool     `json:"public,omitempty" doc:"Answer requests without credentials."`
	Limits    Limits   `json:"limits,omitzero" doc:"The limits of a public function at each location."`
	Action    bool     `json:"action,omitempty" doc:"It is not one transaction, and may await fetch."`
	Strict    *bool    `json:"strict,omitempty" doc:"Fail on unhandled rejections and unsupported locale options. That is the default of edition 2."`

	ScheduleIn string `json:"scheduleIn,omitempty" enum:"once regions auto" doc:"Whether the schedule runs once, or in each region and shard. In edition 1 the default is auto: once if it can."`
}

// Module declares code that several functions share.
type Module struct {
	Code      string `json:"code" doc:"A script that leaves its exports in globalThis."`
	SourceMap string `json:"sourceMap,omitempty" doc:"Its source map."`
}

// Limits bound the use of a location. Zero means no limit.
type Limits struct {
	RequestsPerSecond    int `json:"requestsPerSecond,omitempty" doc:"Requests per second."`
	QueryMillisPerSecond int `json:"queryMillisPerSecond,omitempty" doc:"Milliseconds of queries and functions per second."`
	Streams              int `json:"streams,omitempty" doc:"Open streams; of a function, calls in flight."`
}

// Pipeline declares a stream processing job.
type Pipeline struct {
	Program   string   `json:"program" doc:"The text in streaming SQL."`
	Active    *bool    `json:"active,omitempty" doc:"false lets its messages wait."`
	Locations []string `json:"locations,omitempty" doc:"The locations that may run it; all by default."`
}

// Issuer declares a trusted issuer of tokens.
type Issuer struct {
	Issuer        string                         `json:"issuer" doc:"The claim iss of its tokens."`
	Audience      string                         `json:"audience" doc:"The claim aud that tokens must have."`
	JWKSURI       string                         `json:"jwksUri,omitempty" doc:"The address of its keys; found by discovery by default."`
	SubjectPrefix string                         `json:"subjectPrefix,omitempty" doc:"Precedes the claim sub in @user; NAME: by default."`
	Roles         []string                       `json:"roles,omitempty" doc:"The roles of all its users."`
	RoleClaims    map[string]map[string][]string `json:"roleClaims,omitempty" doc:"Further roles, by claim path and value."`
	Attributes    map[string]string              `json:"attributes,omitempty" doc:"The claim path of each attribute."`

	Provider    string                            `json:"provider,omitempty" enum:"auth0 clerk cognito entra firebase keycloak supabase" doc:"Sets safe requirements for the tokens of this provider."`
	Require     map[string]value.Value            `json:"require,omitempty" doc:"What tokens must have, by claim path: a value, a list, {not: VALUES}, {present: true} or {any: true}."`
	RoleRequire map[string]map[string]value.Value `json:"roleRequire,omitempty" doc:"What a token must have to get a role, by role and claim path."`
	TrustEmail  bool                              `json:"trustEmail,omitempty" doc:"Use the claim email even if it is not verified."`
}

// Migration declares a data migration.
type Migration struct {
	Name      string `json:"name" doc:"Identifies it, so that it runs once."`
	Language  string `json:"language" enum:"c8ql js ts" doc:"The language of the code."`
	Code      string `json:"code" doc:"A query, or a module that exports (cursor, db) => next."`
	RunIn     string `json:"runIn,omitempty" enum:"once regions" doc:"Whether a loop over a placed collection runs once, or in each region and shard."`
	Writes    string `json:"writes,omitempty" enum:"pause" doc:"With pause, the old version cannot write the collections that it names, so it may change rows in place."`
	SourceMap string `json:"sourceMap,omitempty" doc:"The source map of bundled code."`
}
