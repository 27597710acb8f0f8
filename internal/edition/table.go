package edition

// The rows of the table. Their numbers are neither stored nor sent.
const (
	StrictFunctions Default = iota
	PipelineLanguage
	PipelineIdle
	PipelineLate
	PrivateSubscriptions
	ScheduleSplit
	PipelineShards
	MigrationSplit
	CopiedRows
	LateActions
	MigrationInPlace
	MigrationRows
	PipelineRestart
	PipelinePositions
	TriggerBacklog
	StrictTypes
	RollbackSchema
	AtomicTruncation
	FileCopies
	CSVHeader
	ImportParameters
	QueryOptions
	CollectionProperties
	PromiseWithdrawal
	WriteConcern
	DisjointGraphs
	DropCollection
	ScriptCollections
	KeyValueExpiry
	StreamBody
	EventTime
	IssuerProvider
	FabricUsers
	TenantLocations
	NewFabrics
	SearchLanguage
	ShardKeys
	ShardOrder
	RegionDrops
	ImportedShards
	StrongRedis
)

var table = [...]Row{
	StrictFunctions: {Name: "strict-functions", Since: 2, Stored: true,
		Before:  "a function logs an unhandled rejection or an unsupported locale option, and commits",
		After:   "an unhandled rejection or an unsupported locale option fails the call of a function",
		Instead: "`strict: false`, `--strict=false`"},
	PipelineLanguage: {Name: "pipeline-language", Since: 2, Stored: true,
		Before:  "a pipeline that names no language has language 1",
		After:   "a pipeline that names no language has language 2",
		Instead: "`@App:language('1')`"},
	PipelineIdle: {Name: "pipeline-idle", Since: 2, Stored: true,
		Before:  "time goes on as soon as the input of a pipeline pauses, so the next events can be late",
		After:   "a pipeline waits 10 seconds for an input that pauses, if its events can have times of their own",
		Instead: "`@App:idle('0 sec')`"},
	PipelineLate: {Name: "pipeline-late", Since: 2, Stored: true,
		Before:  "a pipeline without `@App:late` drops late events",
		After:   "a pipeline without `@App:late` keeps late events as faults",
		Instead: "`@App:onLate('drop')`"},
	PrivateSubscriptions: {Name: "private-subscriptions", Since: 2, Stored: true,
		Before:  "every reader of a stream can take the messages of a new subscription",
		After:   "only its creator and administrators of the stream can take the messages of a new subscription",
		Instead: "`private: false`, `--private=false`"},
	ScheduleSplit: {Name: "schedule-split", Since: 2, Stored: true,
		Before:  "a schedule without `scheduleIn` runs in each region or shard if it needs several, with a warning",
		After:   "a schedule without `scheduleIn` runs once, and fails if it writes several regions or shards",
		Instead: "`scheduleIn: regions`, or `auto` for the earlier behaviour"},
	PipelineShards: {Name: "pipeline-shards", Since: 2, Stored: true,
		Before:  "a pipeline that updates a sharded table runs in each shard, with a warning",
		After:   "a new pipeline that updates a sharded table reaches all shards, or is refused",
		Instead: "`@App:placement('key')`"},
	MigrationSplit: {Name: "migration-split", Since: 2,
		Before:  "a migration without `runIn` that loops over several regions or shards runs in each, with a warning",
		After:   "a migration without `runIn` is refused if it would run in each region or shard",
		Instead: "`runIn: regions`"},
	CopiedRows: {Name: "copied-rows", Since: 2,
		Before:  "a migration's copies of the rows that the old version removes stay, with a warning",
		After:   "a deploy refuses removals from a collection that its migration copies, and stops if it finds earlier ones",
		Instead: "`allowDestructive`, for the earlier ones"},
	LateActions: {Name: "late-actions", Since: 2,
		Before:  "an action that outlasts a deploy writes rows in their old form, which are migrated afterwards or listed as `unmigrated`",
		After:   "an action that outlasts a deploy cannot write the collections that the deploy has migrated",
		Instead: "call it again"},
	MigrationInPlace: {Name: "migration-in-place", Since: 2,
		Before:  "a migration that changes rows in place, or cannot follow the writes of the old version, warns",
		After:   "a migration that would change rows in place, or could not follow the writes of the old version, is refused",
		Instead: "a new field, or `writes: pause`"},
	MigrationRows: {Name: "migration-rows", Since: 2,
		Before:  "trials guess whether a migration in JavaScript without `runIn` treats each row by itself",
		After:   "a migration that reads more than its own row, or a script without `runIn: regions`, is refused if the old version may write its collections",
		Instead: "`runIn: regions`, or `writes: pause`; `allowDestructive` for time series and materialized queries"},
	PipelineRestart: {Name: "pipeline-restart", Since: 2,
		Before:  "a deployment that drops the windows or totals of a pipeline warns",
		After:   "a deployment that would drop the windows or totals of a pipeline is refused",
		Instead: "`restart: true`"},
	PipelinePositions: {Name: "pipeline-positions", Since: 2,
		Before:  "a pipeline with several inputs that has lost its subscription resumes without an unreachable location, and warns that it can repeat output",
		After:   "a pipeline with several inputs that has lost its subscription resumes only when all locations answer",
		Instead: "evict the location"},
	TriggerBacklog: {Name: "trigger-backlog", Since: 2,
		Before:  "a deployment or rollback that drops the unhandled messages of a function warns",
		After:   "a deployment or rollback that would drop the unhandled messages of a function is refused",
		Instead: "`dropBacklog: true`, `--drop-backlog`"},
	StrictTypes: {Name: "strict-types", Since: 2, Stored: true,
		Before:  "the generated types of a project accept undeclared fields, streams and public functions",
		After:   "the generated types of a project refuse undeclared fields and names, in functions and in the client",
		Instead: "`additionalProperties: true` in the schema; `name as string`"},
	RollbackSchema: {Name: "rollback-schema", Since: 2,
		Before:  "a rollback to a schema that rejects stored rows warns",
		After:   "a rollback to a schema that rejects stored rows is refused",
		Instead: "`allowDestructive: true`, `--allow-destructive`"},
	AtomicTruncation: {Name: "atomic-truncation", Since: 2,
		Before:  "a truncation that takes several transactions, shards or regions warns",
		After:   "a truncation that needs several transactions, shards or regions is refused",
		Instead: "`?atomic=false`, `--atomic=false`"},
	FileCopies: {Name: "file-copies", Since: 2,
		Before:  "a copy of a document is stored without the bytes of its files, with a warning",
		After:   "a copy of a document that lacks the bytes of its files is refused",
		Instead: "leave out `_files`, or store the files in the same transaction"},
	CSVHeader: {Name: "csv-header", Since: 2,
		Before:  "an import skips lines above the guessed header that could be rows, with a warning",
		After:   "an import is refused if lines above the guessed header could be rows",
		Instead: "`skipLines=N`, `--skip-lines N`"},
	ImportParameters: {Name: "import-parameters", Since: 2,
		Before:  "an import ignores unknown parameters and a second `null`, with a warning",
		After:   "an import with an unknown parameter or a second `null` is refused",
		Instead: "leave it out"},
	QueryOptions: {Name: "query-options", Since: 2,
		Before:  "a query ignores a member of `OPTIONS` that it cannot follow, with a warning",
		After:   "a query with a member of `OPTIONS` that it cannot follow fails",
		Instead: "correct or remove it"},
	CollectionProperties: {Name: "collection-properties", Since: 2,
		Before:  "a misspelt or misplaced property of a collection is ignored, with a warning",
		After:   "a misspelt or misplaced property of a collection is refused",
		Instead: "correct or remove it"},
	PromiseWithdrawal: {Name: "promise-withdrawal", Since: 2,
		Before:  "a list in `invariants` withdraws the constraints that it omits, with a warning",
		After:   "a list in `invariants` that omits a constraint is refused, unless it is empty",
		Instead: "`baseInvariants`"},
	WriteConcern: {Name: "write-concern", Since: 2,
		Before:  "`writeConcern` and `minReplicationFactor` above 1 are ignored, with a warning",
		After:   "`writeConcern` and `minReplicationFactor` above 1 are refused",
		Instead: "the header `Selvedge-Durability`"},
	DisjointGraphs: {Name: "disjoint-graphs", Since: 2,
		Before:  "`isDisjoint` is ignored, with a warning",
		After:   "`isDisjoint` is refused",
		Instead: "a check on the edge collection"},
	DropCollection: {Name: "drop-collection", Since: 2,
		Before:  "the removal of an edge definition ignores `dropCollection`, with a warning",
		After:   "the removal of an edge definition with `dropCollection` is refused",
		Instead: "`dropCollections`"},
	ScriptCollections: {Name: "script-collections", Since: 2,
		Before:  "a script may write to a collection that its `collections` omits, with a warning",
		After:   "a script fails if it writes to a collection that its `collections` omits",
		Instead: "`allowImplicit: true`"},
	KeyValueExpiry: {Name: "key-value-expiry", Since: 2,
		Before:  "`expireAt` in a collection without expiration is only stored, with a warning",
		After:   "`expireAt` in a collection without expiration is refused",
		Instead: "create the collection with `expiration=true`"},
	StreamBody: {Name: "stream-body", Since: 2,
		Before:  "the change of a stream ignores a body, with a warning",
		After:   "the change of a stream with a body is refused",
		Instead: "leave it out"},
	EventTime: {Name: "event-time", Since: 2,
		Before:  "a producer's message with an unreadable `eventTime` is published without it, with a warning",
		After:   "a producer's message with an unreadable `eventTime` is refused",
		Instead: "Unix milliseconds, or RFC 3339"},
	IssuerProvider: {Name: "issuer-provider", Since: 2,
		Before:  "an issuer at the address of a known provider may lack `provider`, with a warning",
		After:   "an issuer at the address of a known provider is refused without `provider`",
		Instead: "`provider`, and `require` for other claims"},
	FabricUsers: {Name: "fabric-users", Since: 2,
		Before:  "the `users` of a new fabric are created with all permissions, with a warning",
		After:   "a new fabric with `users` that have passwords is refused",
		Instead: "`POST /user` with `roles`"},
	TenantLocations: {Name: "tenant-locations", Since: 2,
		Before:  "a new tenant's `dcList` that omits a location is ignored, with a warning",
		After:   "a new tenant with a `dcList` that omits a location is refused",
		Instead: "the `dcList` of each fabric"},
	NewFabrics: {Name: "new-fabrics", Since: 2,
		Before:  "new fabrics and tenants have edition 1",
		After:   "new fabrics and tenants have the edition of the `_system` that creates them",
		Instead: "`edition: 1`, `--edition 1`"},
	SearchLanguage: {Name: "search-language", Since: 2, Stored: true,
		Before:  "`search` without `searchLanguage` finds only documents with all words, and knows no other forms of a word than English plurals",
		After:   "`search` has the language `en`: it stems, and documents with some of the words follow those with all",
		Instead: "an `inverted` index without `language` under `indexes`"},
	ShardKeys: {Name: "shard-keys", Since: 2, Stored: true,
		Before:  "a new collection that is sharded by a field takes any key, and an event warns if two locations put one into two shards",
		After:   "a new collection that is sharded by a field takes generated keys, and keys that begin with the field's value",
		Instead: "`keys: any` in the placement, `--keys any`"},
	ShardOrder: {Name: "shard-order", Since: 2, Stored: true,
		Before:  "`SORT` by the `_key` of a new sharded collection orders by shard first, with a warning",
		After:   "`SORT` by the `_key` of a new sharded collection orders by the key without its shard",
		Instead: "`SORT d._id`"},
	RegionDrops: {Name: "region-drops", Since: 2,
		Before:  "a region is dropped although rows at a silent location may refer to it, and an event warns",
		After:   "a region is not dropped while rows at a silent location may refer to it",
		Instead: "`force=true`, `--force`"},
	ImportedShards: {Name: "imported-shards", Since: 2,
		Before:  "an import keeps the shard of another layout as a part of the key, with a warning",
		After:   "an import drops the shard of another layout from keys, edges and references",
		Instead: "`POST /document`"},
	StrongRedis: {Name: "strong-redis", Since: 2,
		Before:  "the first write to a Redis database creates one that merges, so two locations can take one lock or pop one element. A command whose home is unreachable fails at once",
		After:   "the first write to a Redis database creates a strong one. On the Redis port, a command waits up to 30 s for its home",
		Instead: "create the collection, such as `redis0`, before its first write"},
}
