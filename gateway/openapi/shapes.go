package openapi

// description heads the document.
const description = `What a location answers over HTTP. Every path is also answered without /_api, with /_admin in its place, under /_db/NAME in ` +
	`place of /_fabric/NAME, under /_tenant/TENANT/_fabric/NAME, and without a prefix: then the fabric is _system. /gharial is another name of /graph, ` +
	`/explain of /query/explain, /aqlfunction of /c8qlfunction, /apikey of /key. Objects may get further members in later versions.`

// parameter is one that all operations with an identity take.
type parameter struct{ id, in, name, text string }

var common = []parameter{
	{"Session", "header", "Selvedge-Session", "What this client has seen, from an earlier reply: the location answers when it has seen that too."},
	{"Consistency", "header", "Selvedge-Consistency", "session (default), eventual, bounded=500ms, stable or strong."},
	{"Durability", "header", "Selvedge-Durability", "At how many locations a write is on disk before the reply; local when absent."},
	{"Level", "query", "consistency", "The same as Selvedge-Consistency, for clients that cannot set headers."},
	{"Deadline", "header", "Selvedge-Deadline", "How long it may take, as 2s or 500ms; 5s when absent."},
}

// The parameters of operations that can run in a region.
var (
	regionHeader = parameter{"Region", "header", "Selvedge-Region", "The region of the fabric in which the request runs. A regional key makes it unnecessary."}
	regionQuery  = parameter{"RegionInQuery", "query", "region", "The same as Selvedge-Region, for clients that cannot set headers."}
)

// parameterTexts describes parameters of paths and those behind the question mark.
var parameterTexts = map[string]string{
	"collection": "Name of the collection.", "key": "The _key; of a message, its own key.", "view": "Name of the view.",
	"analyzer": "Name of the analyzer.",
	"graph":    "Name of the graph.", "id": "The id that was given.", "name": "The name.",
	"batch": "Number of the batch, from nextBatchId.", "from": "Location where the link begins.", "to": "Location where it ends.", "user": "Name of the user.",
	"tenant": "Name of the tenant.", "location": "Name of the location.", "region": "Name of the region.",
	"limit": "At most so many.", "offset": "So many are left out first.", "order": "asc or desc.", "excludeSystem": "Leaves out collections whose names begin with _.",
	"returnOld": "The reply has the document as it was.", "returnNew": "The reply has the document as it is.", "silent": "The reply has errors alone.",
	"waitForSync": "true answers 201 (removals 200) in place of 202; every write is durable when it is answered.", "ignoreRevs": "false makes _rev in the body a precondition.",
	"keepNull": "false removes members that are null.", "mergeObjects": "false replaces objects in place of merging them.", "overwrite": "Replaces a document that exists.",
	"overwriteMode": "conflict, replace, update, increment or ignore.", "transaction": "all: the items of an array are one transaction.", "onlyget": "true: reads the keys of the body.",
	"groupID": "Only the entries of this group.", "expiration": "Entries end at their expireAt.", "direction": "in, out, or any.", "vertex": "Handle of the vertex.", "rev": "A precondition.",
	"since": "What came after this; see the reference.", "until": "What came before this.", "operation": "The id of an operation.", "at": "A hybrid time.", "interval": "Milliseconds between messages.", "details": "More of it.",
	"onDuplicate": "error, update, replace or ignore.", "complete": "All rows or none.", "primaryKey": "Member that becomes the _key.", "fromPrefix": "Completes _from.",
	"toPrefix": "Completes _to.", "type": "Form of the body: documents, list or auto.", "dropCollections": "Drops collections that no other graph names.",
	"dropCollection": "Drops the collection when no other graph names it.", "stamp": "With the id expired, Unix seconds: the finished jobs that were created before.", "opening": "A first message with the token.",
	"role": "Name of the role.", "plan": "Name of the plan.", "kind": "collection, stream or restql.", "thing": "Its name, or * for all without a level of their own.",
	"attribute": "Name of the attribute; truncate stands for all.", "number": "The id that was given.", "global": "false: a local stream; true: a replicated one. A prefix of the name takes precedence.", "full": "Lists what is out of reach as well, and collections.",
	"field": "Name of the field; the only one that is declared when absent.", "wait": "Of a seal, true: answers when the value is final. Of messages, for how many seconds to wait until one comes.",
	"file": "Name of the file.", "upload": "Names an upload that can be resumed. Choose a new one for each content.", "attach": "false stores the bytes, and leaves it to a later write to attach them.",
	"download": "Makes a browser save the file.", "link": "The credential of a link.", "device": "Random name of the device's queue: 8 to 64 letters, digits, - or _.",
	"after": "earliest, latest, a time, or the id of a message. For documents and key-values, the key before the page.", "subscription": "Name of the subscription.", "room": "Name of the room.", "data": "What others see of the guest, as JSON.", "source": "Name of the source in the program.", "retention": "How long messages are kept, as 12h or 7d.", "force": "Drops it even if it is in use. For a stream, that is the default.", "lease": "Seconds, 30 when absent.", "seconds": "How long messages are kept, in seconds.",
	"command": "Name of a command of Redis.", "ex": "Appends EX and this number of seconds to the command.",
	"all": "Of all fabrics of the tenant.", "acrossRegions": "Adds the sharded and placed collections to a feed of all.", "ticket": "In place of the Authorization header, from createFeedTicket or createTicket.",
}

// writeReplies are the options of all writes of documents.
const (
	writeOptions  = `returnOld?: boolean, returnNew?: boolean, silent?: boolean, waitForSync?: boolean, ignoreRevs?: boolean, rev?: string`
	insertOptions = writeOptions + `, overwrite?: boolean, overwriteMode?: string, transaction?: string`
	updateOptions = writeOptions + `, keepNull?: boolean, mergeObjects?: boolean, transaction?: string`
)

// shapes are named; objects spread into others are among them.
var shapes = map[string]string{
	"Ok": `{error: boolean, code: integer}`,
	"ImportReport": `{error: boolean, created: integer, errors: integer, empty: integer, updated: integer, ignored: integer, rows: integer, undecided?: integer, details?: [string],
		badRows?: [{line: integer, errorNum: integer, errorMessage: string, document?: any}], warnings?: [string],
		detected?: {format: string, compression?: string, encoding?: string, delimiter?: string, decimal?: string, headerLine?: integer,
			linesAboveHeader?: integer, linesAboveRows?: integer, sheet?: string, sheetWidth?: integer, columns?: [{name: string, type: string, ...}], ...}}`,
	"Error": `{error: boolean, code: integer, errorNum: integer, errorCode?: string, errorReason?: string, errorMessage: string, region?: string, urls?: [string], movedTo?: string, errorHelp?: string, repeatable?: boolean, committed?: boolean, functionError?: {code: string, data: any}, ...}`,
	"Done":  `{...Ok, result: boolean}`,
	"Item": `{id?: string, _id?: string, _key?: string, _rev?: string, _oldRev?: string, ignored?: boolean, warnings?: [string], provisional?: boolean, old?: Document, new?: Document, error?: boolean, errorNum?: integer,
		errorCode?: string, errorMessage?: string, code?: integer, index?: integer, present?: any}`,
	"AuditEntry": `{_key: string, time: string, location: string, operation?: string, outcome: string, status: integer, tenant?: string, user?: string, key?: string,
		ticket?: boolean, subject?: string, of?: string, fabric?: string, collection?: string, name?: string, address?: string, count?: integer, last?: string, expireAt: integer}`,
	"Stream":      `{_key: string, topic: string, db: string, tenant: string, local: boolean, type: integer, retention: string, compact: boolean, placement?: Placement}`,
	"Placement":   `{by?: string, here?: [string], shardBy?: string, shards?: integer, keys?: string}`,
	"Publication": `{value?: any, payload?: string, key?: string | number, properties?: <string>, eventTime?: integer, due?: integer}`,
	"Message":     `{id: string, publishedAt: string, value?: any, payload?: string, key?: string, properties?: <string>, eventTime?: integer, due?: integer, failed?: integer}`,
	"Subscription": `{name: string, type: string, ackTimeout: integer, retryDelay: integer, attempts: integer, deadLetter?: string, private?: boolean, worker?: boolean, consumers: integer, backlog: integer,
		skipped: integer, scope: string, slices?: [{name: string, home: string, backlog: integer, waits?: string}]}`,
	"Increase":   `{...Ok, field: string, sealed: string | null, final: boolean, value: any}`,
	"Document":   `{_id?: string, _key?: string, _rev?: string, ...}`,
	"Written":    `{_id?: string, _key?: string, _rev?: string, _oldRev?: string, warnings?: [string], provisional?: boolean, old?: Document, new?: Document, error?: boolean, code?: integer}`,
	"CRDT":       `<{type: string, scale?: integer, by?: any, min?: number, max?: number, ...}>`,
	"TimeSeries": `{series: [string], time: string, values: [string], retention?: string, rollups?: [string], timeFormat?: string}`,
	"Collection": `{id: string, name: string, type: integer, status: integer, statusString: string, isSystem: boolean, isLocal: boolean, isSpot: boolean,
		hasStream: boolean, isStream: boolean, events: boolean, allowAsync: boolean, cacheEnabled: boolean, collectionModel: string, crdt: CRDT, globallyUniqueId: string, objectId: string,
		keyOptions: {allowUserKeys: boolean, type: string, offset?: integer, increment?: integer, lastValue?: integer, ...}, searchEnabled: boolean, waitForSync: boolean, schema: any, consistency: string, timeseries?: TimeSeries,
		strong: Strong, strongConsistency: boolean, invariants: Invariants, promises: [Promise], materialized?: string, acrossRegions?: boolean, perRegion?: boolean, readOnly?: boolean, files?: {maxSize?: integer, types?: [string], public?: {sizes?: any, originals?: boolean, names?: [string], maxAge?: integer}}, blobs?: boolean, upkeep?: Upkeep, placement?: Placement}`,
	"Upkeep":          `{incremental: boolean, because?: string, complete: boolean, progress: number, error?: string, leftOut?: string}`,
	"Strong":          `boolean | {home: string}`,
	"Invariants":      `{unique?: [[string]], check?: [string], reference?: <string | {collection: string, onConflict?: string}>, increasing?: [string], acrossRegions?: boolean}`,
	"Promise":         `{name: string, state: string, since?: integer, progress?: integer, perRegion?: boolean, conflictsWith?: string, brokenBy?: {count: integer, keys: [string]}, regions?: {pending: [string], broken: [string]}}`,
	"Cost":            `{promise: string, cost: string, collection?: string, location?: string, milliseconds?: number, down?: number, up?: number}`,
	"CollectionReply": `{...Collection, ...Ok, warnings?: [string]}`,
	"Figures": `{documents?: integer, indexes?: {count: integer}, points?: integer, series?: integer, chunks?: integer, chunkPoints?: integer,
		chunkBytes?: integer, rollupBytes?: integer, arrivedBatches?: integer, arrivedBytes?: integer, otherBytes?: integer}`,
	"Index": `{id: string, name: string, type: string, fields: [string], unique: boolean, sparse: boolean, deduplicate?: boolean, selectivityEstimate?: number,
		expireAfter?: number, geoJson?: boolean, minLength?: integer, bestIndexedLevel?: integer, worstIndexedLevel?: integer, maxNumCoverCells?: integer,
		isBuilding?: boolean, progress?: number, analyzer?: string, params?: {...}, options?: {...}, includeAllFields?: boolean, trackListPositions?: boolean,
		language?: string, synonyms?: [[string]], searchField?: boolean, features?: [string], cache?: boolean, primaryKeyCache?: boolean, consolidationPolicy?: {...}, primarySort?: {...},
		storedValues?: any, optimizeTopK?: [any], cleanupIntervalStep?: number, commitIntervalMsec?: number, consolidationIntervalMsec?: number,
		parallelism?: number, writebufferActive?: number, writebufferIdle?: number, writebufferSizeMax?: number, writeBufferActive?: number,
		writeBufferIdle?: number, writeBufferSizeMax?: number}`,
	"IndexReply": `{...Index, ...Ok, isNewlyCreated: boolean}`,
	"NewIndex": `{type?: string, fields?: [string | {...}], name?: string, unique?: boolean, sparse?: boolean, deduplicate?: boolean, expireAfter?: number, geoJson?: boolean,
		minLength?: integer, analyzer?: string, params?: {...}, options?: {...}, ...}`,
	"Stats": `{writesExecuted: integer, writesIgnored: integer, scannedFull: integer, scannedIndex: integer, filtered: integer, httpRequests: integer,
		executionTime: number, peakMemoryUsage: integer, cursorsCreated: integer, cursorsRearmed: integer, spilledBytes?: integer, fullCount?: integer, nodes?: [{...}]}`,
	"Warning": `{code: integer, message: string}`,
	"Cursor": `{...Ok, result: [any], hasMore: boolean, id?: string, nextBatchId?: string, count?: integer, cached: boolean,
		extra: {stats: Stats, warnings: [Warning], profile?: <number>, profileText?: string, plan?: any}}`,
	"Query": `{query: string, bindVars?: {...}, batchSize?: integer, count?: boolean, ttl?: number, stream?: boolean, partial?: boolean, memoryLimit?: integer,
		options?: {...}, ...}`,
	"Plan": `{nodes: [{...}], rules: [string], collections: [{name: string, type: string}], variables: [{...}], estimatedCost: number,
		estimatedNrItems: number, isModificationQuery: boolean, regions?: [string]}`,
	"Explanation": `{...Ok, plan?: Plan, plans?: [Plan], text: string, warnings: [Warning], stats: {rulesExecuted: integer, rulesSkipped: integer, plansCreated: integer,
		peakMemoryUsage: integer, executionTime: number}, cacheable?: boolean, regions?: [string], costs?: [Cost], upkeep?: {incremental: boolean, because?: string}}`,
	"RunningQuery": `{id: string, database: string, user: string, query: string, bindVars: {...}, started: string, runTime: number, state: string, stream: boolean,
		modificationQuery: boolean, peakMemoryUsage: integer, spilledBytes?: integer, exitCode?: integer, warnings?: integer}`,
	"QueryProperties": `{...Ok, enabled: boolean, trackSlowQueries: boolean, trackBindVars: boolean, maxSlowQueries: integer, slowQueryThreshold: number,
		slowStreamingQueryThreshold: number, maxQueryStringLength: integer}`,
	"Function":          `{name: string, signature: string, summary: string, kind: string, deterministic: boolean, example: string, doc: string, family: string}`,
	"Worker":            `{_key: string, name: string, value: string, parameter?: {...}, type: string, fabric: string, tenant: string, userid: string}`,
	"StreamApps":        `{...Ok, streamApps: [{name: string, definition: string, isActive: boolean, regions: [string], waits?: string}], warnings?: [string]}`,
	"ApplicationObject": `{kind: string, name: string}`,
	"ApplicationChange": `{action: string, kind: string, name: string, details: [string], destructive?: string}`,
	"ApplicationDeploy": `{number: integer, version: string, startedAt: integer, endedAt?: integer, user: string, location: string, outcome: string, failure?: {code: string, step?: string, message: string}, changeCount: integer, migrations?: [string], rollbackTo?: integer, restorable: boolean}`,
	"RollbackReport":    `{to: integer, kept: [{kind: string, name: string, reason: string}], warnings: [string]}`,

	"Pipeline": `{name: string, text: string, user: string, deployed: string, active: boolean, reads: string, writes: [string], placement: string, regional: boolean, faultStream: string, faultMessages: integer, missed: integer, waits: string,
		events: integer, rows: integer, late: integer, faults: integer, backlog: integer, locations: [string], warnings: [string], created: [string], connections: [WorkerConnection],
		slices: [{name: string, home: string, backlog: integer, waits: string, events: integer, rows: integer, faults: integer, bytes: integer, watermark: integer,
		stateLost: boolean, heldBy?: {stream: string, location: string}}], bytes: integer, watermark: integer, stateLost: boolean, heldBy?: {stream: string, location: string}}`,
	"WorkerConnection": `{use: string, kind: string, name: string, count: integer, backlog: integer}`,
	"Deployment": `{name: string, version: string, deployed: string, user: string, roles?: [string], stream?: string, attempts?: integer, schedule?: string, scheduleIn?: string, hosts?: [string], secrets?: [string], public?: boolean, path?: string, language?: string, ...FunctionOptions,
		figures?: {calls: integer, failed: integer, refused?: integer, failing: boolean, waits?: string, faultMessages: integer, ms: number, backlog: integer, delayed?: integer, timers?: integer, connections: [WorkerConnection],
			slices: [{name: string, home: string, backlog: integer, delayed?: integer, waits?: string}]}}`,

	"FunctionOptions": `{strict?: boolean, action?: boolean, runAs?: string, tickets?: [string], limits?: {requestsPerSecond?: integer, queryMillisPerSecond?: integer, streams?: integer}}`,

	"FunctionTrial": `{result?: any, error: string, logs: [{level: string, text: string}], writes: [{method: string, arguments: [any]}], omitted: integer, ms: number}`,
	"PipelineTrial": `{reads: string, writes: [string], rows: [{into: string, collection: boolean, eventTime: integer, value: {...}}], faults: [{message: integer, error: string}],
		late: integer, omitted: integer, warnings: [string]}`,
	"FaultRetry":      `{retried: integer, failed: integer, skipped: integer, unmarked?: integer, until?: string}`,
	"RequestDelivery": `{at: string, id: string, attempt: integer, method: string, server: string, ms: integer, status?: integer, error?: string}`,
	"FunctionLog":     `{number: integer, at: string, function?: string, version: string, level: string, text: string, region?: string}`,

	"Edges": `{collection: string, from: [string], to: [string]}`,
	"Graph": `{_id: string, _key: string, _rev: string, name: string, edgeDefinitions: [Edges], orphanCollections: [string], isSmart: boolean,
		numberOfShards: integer, replicationFactor: integer, minReplicationFactor: integer}`,
	"GraphReply": `{...Ok, graph: Graph, warnings?: [string]}`,
	"Vertex":     `{...Ok, vertex: Document, old?: Document, new?: Document}`,
	"Edge":       `{...Ok, edge: Document, old?: Document, new?: Document}`,
	"Removed":    `{...Ok, removed: boolean, old?: Document}`,
	"KeyValue":   `{_id?: string, _key: string, _rev?: string, value: any, expireAt?: integer, groupID?: any, _files?: any}`,
	"Datacenter": `{_key: string, name: string, host: string, local: boolean, status: integer, spot_region: boolean, locationInfo: Place, tags: {...Place, api: string}}`,
	"Place":      `{city: string, countrycode: string, countryname: string, latitude: number, longitude: number, url: string}`,
	"Fabric": `{name: string, id: string, edition?: integer, path: string, isSystem: boolean, sharding: string, replicationFactor: integer, writeConcern: integer,
		options: {name: string, tenant: string, dcList: string, everywhere: boolean, spotDc: string, associated_regions: [string], clusters: [string], metadata: {...},
		realTime: boolean, dynamo_local_tables: boolean, status: integer}}`,
	"Location": `{name: string, incarnation: string, url: string, latitude: number, longitude: number, state: string, copying: boolean, clockOffsetMs: number, ...}`,
	"Link":     `{from: string, to: string, state: string, oneWayMs: number, rttMs: number, lag: {entries: integer, bytes: integer, ms: number}, ...}`,
	"Mesh":     `{location: string, incarnation: string, anchor: string, locations: [Location], joining: [string], links: [Link], vector: <string>, stable: <string>, watermark: string, failover?: {afterMs: integer, state: string, reason: string, absent: [string], blocked: string, ...}, ...}`,
	"Failover": `{region: string, afterMs: integer, state: string, reason: string, absent: [string], blocked: string, seenFrom: string, anchor: string, voters: [string],
		members: [{name: string, state: string, deputies: [string], silentMs?: integer, rejoinAt?: string}]}`,
	"Self": `{location: string, incarnation: string, version: string, uptimeMs: integer, ready: boolean, reasons: [string], warnings?: [string], readOnly: string, clockOffsetMs: number,
		clockTrusted: boolean, memoryBytes: integer, storage: {diskBytes: integer, freeBytes: integer, memtableBytes: integer, cacheBytes: integer, tables: integer,
		debtBytes: integer}, vector: <string>, stable: <string>, watermark: string, waits: [{origin: string, entry: string, reason: string, forMs: integer,
		entries: integer, pulling: string}], peers: [{name: string, connected: boolean, rttMs: number, offsetMs: number, silentMs: integer, waitingEntries: integer,
		waitingBytes: integer}], machines?: [Machine]}`,
	"ReplicaSet": `{name: string, state: string, url: string, draining: boolean, detail: string, freeBytes: integer, diskBytes: integer, busy: number,
		machines: [{...Machine, address: string}], scopes: [{tenant: string, fabric: string, bytes: integer, passive: boolean,
		move?: {to: string, copiedBytes: integer, waitsFor: string}, moveError?: string}]}`,
	"Machine":     `{name: string, state: string, detail: string, version: string, voter: boolean, behind: integer, freeBytes: integer, fabrics?: [string], busy?: number, set?: string}`,
	"Event":       `{number: integer, at: string, level: string, kind: string, location: string, tenant?: string, text: string}`,
	"Health":      `{live: boolean, ready: boolean, reasons: [string], warnings?: [string], readOnly: string, testDisk?: string}`,
	"Side":        `{value?: any, rev: string, location: string, partial?: boolean}`,
	"Conflict":    `{collection: string, key: string, path: any, kept: Side, lost: Side, reason: string, at: any, original?: string}`,
	"Transaction": `{...Ok, result: {id: string, status: string}}`,
	"User":        `{user: string, tenant: string, email: string, displayName: string, active: boolean, suspended?: boolean, extra: {...}}`,
	"UserReply":   `{...User, ...Ok}`,
	"Key":         `{keyid: string, tenant: string, user: string, active: boolean}`,
	"Tenant":      `{tenant: string, email: string, displayName: string, plan: string, active: boolean, status: string, rootSuspended?: boolean, createdAt?: integer, contact: {...}, metadata: {...}, extra: {...}}`,
	"TenantReply": `{...Tenant, ...Ok, result: Tenant, warnings?: [string]}`,
	"AccessToken": `{id: integer, name: string, valid_until: integer, created_at: integer, fingerprint: string, active: boolean}`,
	"TenantPlan":  `{name: string, limits: <integer>}`,
	"Role":        `{name: string, ...RoleRules}`,
	"RoleRules":   `{fabric?: [string], collections?: <[string]>, workers?: <[string]>, fields?: <{hide?: [string], change?: [string]}>, rows?: <string>, memberships?: <{collection: string, where: <any>, select: string}>, topics?: <[string]>, operations?: {deny?: [string]}}`,
}
