package errcode

// Code names an error. It is part of the public interface and never changes its meaning. Further numbers and texts may
// be added.
type Code string

// Row is one entry of the error catalogue.
type Row struct {
	Code   Code
	Status int // HTTP status
	Num    int // errorNum in a reply; several codes can share one
	// Text is the first half of the message and names what failed; Fail adds the cause. Help is the caller's next
	// action.
	Text, Help string
	// Retry is the number of seconds after which a client should try again; 0 means never.
	Retry int
}

// The codes of the catalogue.
const (
	BadParameter       Code = "bad-parameter"
	BadJSON            Code = "bad-json"
	BadDocument        Code = "bad-document"
	BadKey             Code = "bad-key"
	BadEdge            Code = "bad-edge"
	BadName            Code = "bad-name"
	BadBatch           Code = "bad-batch"
	Unauthorized       Code = "unauthorized"
	PasswordLimit      Code = "password-limit"
	Forbidden          Code = "forbidden"
	OnlyInSystem       Code = "only-in-system"
	RouteNotFound      Code = "route-not-found"
	MethodNotAllowed   Code = "method-not-allowed"
	FabricNotFound     Code = "fabric-not-found"
	FabricExists       Code = "fabric-exists"
	CollectionNotFound Code = "collection-not-found"
	CollectionExists   Code = "collection-exists"
	CollectionType     Code = "collection-type"
	DocumentNotFound   Code = "document-not-found"
	KeyNotFound        Code = "key-not-found"
	DuplicateKey       Code = "duplicate-key"
	UniqueViolated     Code = "unique-violated"
	RevisionConflict   Code = "revision-conflict"
	WriteConflict      Code = "write-conflict"
	IndexNotFound      Code = "index-not-found"
	IndexBuilding      Code = "index-building"
	UniqueNeedsLocal   Code = "unique-needs-local"
	NotExpressible     Code = "not-expressible"
	CRDTUnchangeable   Code = "crdt-unchangeable"
	RenameRefused      Code = "rename-refused"
	DocumentTooLarge   Code = "document-too-large"
	BadFile            Code = "bad-file"
	BodyTooLarge       Code = "body-too-large"
	HistoryGone        Code = "history-gone"
	DeadlineExceeded   Code = "deadline-exceeded"
	Overloaded         Code = "overloaded"
	ReadOnly           Code = "read-only"
	ShuttingDown       Code = "shutting-down"
	Misdirected        Code = "misdirected"
	DevOnly            Code = "dev-only"
	NotAvailable       Code = "not-available"
	UserNotFound       Code = "user-not-found"
	UserExists         Code = "user-exists"
	EmailExists        Code = "email-exists"
	APIKeyNotFound     Code = "api-key-not-found"
	APIKeyExists       Code = "api-key-exists"
	BadKeyID           Code = "bad-key-id"
	RoleNotFound       Code = "role-not-found"
	RoleInUse          Code = "role-in-use"
	TenantNotFound     Code = "tenant-not-found"
	TenantExists       Code = "tenant-exists"
	LocationNotFound   Code = "location-not-found"
	MachineNotFound    Code = "machine-not-found"
	Refused            Code = "refused"
	IdempotencyReused  Code = "idempotency-key-reused"
	SchemaViolated     Code = "schema-violated"
	SchemaInvalid      Code = "schema-invalid"
	ReferenceMissing   Code = "reference-missing"
	StillReferenced    Code = "still-referenced"
	InvariantBroken    Code = "invariant-broken"
	UpgradeNeeded      Code = "upgrade-needed"
	HomeUnreachable    Code = "home-unreachable"   // the one location that may write a document or value does not answer
	DeputyUnreachable  Code = "deputy-unreachable" // with failover, no other location confirms the answer
	OutOfBounds        Code = "out-of-bounds"
	RightsUnreachable  Code = "rights-unreachable" // rights are a location's escrow share of a bounded counter
	TenantLimit        Code = "tenant-limit"
	CallerLimit        Code = "caller-limit"
	PlanNotFound       Code = "plan-not-found"
	PlanInUse          Code = "plan-in-use"
	Internal           Code = "internal"

	ProviderUnreachable Code = "provider-unreachable"
	IssuerNotFound      Code = "issuer-not-found"
)

// The codes of queries, cursors, saved queries (query workers), transactions and jobs.
const (
	QueryFailed           Code = "query-failed"
	QueryKilled           Code = "query-killed"
	QueryParse            Code = "query-parse"
	QueryEmpty            Code = "query-empty"
	QueryNumber           Code = "query-number-range"
	QueryGeo              Code = "query-geo-value"
	QueryVariable         Code = "query-variable-name"
	QueryRedeclared       Code = "query-variable-redeclared"
	QueryUnknownVariable  Code = "query-variable-unknown"
	QueryTooManyParts     Code = "query-too-many-collections" // the parts are collections
	QueryNesting          Code = "query-nesting"
	QueryUnknownFunction  Code = "query-function-unknown"
	QueryArgumentNumber   Code = "query-function-arguments"
	QueryArgumentType     Code = "query-function-argument-type"
	QueryRegex            Code = "query-regex"
	QueryBindInvalid      Code = "query-bind-invalid"
	QueryBindMissing      Code = "query-bind-missing"
	QueryBindUndeclared   Code = "query-bind-undeclared"
	QueryBindType         Code = "query-bind-type"
	QueryArithmetic       Code = "query-arithmetic"
	QueryDivision         Code = "query-division-by-zero"
	QueryArrayExpected    Code = "query-array-expected"
	QueryCollectionUsed   Code = "query-collection-used"
	QueryFulltextMissing  Code = "query-fulltext-index-missing"
	QueryGeoMissing       Code = "query-geo-index-missing"
	QueryDate             Code = "query-date"
	QueryAggregate        Code = "query-aggregate"
	QueryNotConstant      Code = "query-not-constant"
	QueryAccessAfterWrite Code = "query-access-after-modification"
	QueryForcedIndex      Code = "query-forced-index"
	QueryNotFound         Code = "query-not-found"
	QueryAssertion        Code = "query-assertion"
	ResourceLimit         Code = "resource-limit"
	QueueFull             Code = "query-queue-full"
	CursorNotFound        Code = "cursor-not-found"
	CursorBusy            Code = "cursor-busy"
	TooManyOpen           Code = "too-many-open"
	QueryWorkerNotFound   Code = "query-worker-not-found"
	QueryWorkerExists     Code = "query-worker-exists"
	TransactionCollection Code = "transaction-collection-undeclared"
	TransactionOperation  Code = "transaction-operation"
	TransactionAborted    Code = "transaction-aborted"
	TransactionNotFound   Code = "transaction-not-found"
	TransactionBusy       Code = "transaction-busy"
	TransactionTooLarge   Code = "transaction-too-large"
	JobNotFound           Code = "job-not-found"
)

// The codes of increasing fields, whose value may only rise. NotRaised refuses a write that does not raise it. Sealed refuses
// a write after the field was sealed, that is, closed to further writes. PromisePending means that some location does not know
// yet that the field is declared as increasing.
const (
	NotRaised      Code = "not-raised"
	Sealed         Code = "sealed"
	PromisePending Code = "promise-pending"
)

// CollectionReadOnly is the code of writes to a collection with the option readOnly.
const CollectionReadOnly Code = "collection-read-only"

// DerivedRows is the code of writes to the rows of a materialized query.
const DerivedRows Code = "derived-rows"

// IncompleteRows is the code of reads of a materialized query that has failed, or has left something out.
const IncompleteRows Code = "incomplete-rows"

// The codes of stream processing jobs (pipelines), and of `selvedge apply`, which deploys an application's schema and code.
const (
	PipelineNotFound Code = "pipeline-not-found"
	PipelineInvalid  Code = "pipeline-invalid"
	PipelineRestarts Code = "pipeline-restarts"

	ApplicationLocked Code = "application-locked"
	MigrationFailed   Code = "migration-failed"
	LateRows          Code = "late-rows"
	DeployNotFound    Code = "deploy-not-found"
	DeploySuperseded  Code = "deploy-superseded"
	BlobNotFound      Code = "blob-not-found"
)

// The codes of files.
const (
	FileNotFound        Code = "file-not-found"
	FileTooLarge        Code = "file-too-large"
	FileType            Code = "file-type"
	FileChanged         Code = "file-changed"
	UploadOffset        Code = "upload-offset"
	RangeNotSatisfiable Code = "range-not-satisfiable"
)

// The codes of functions.
const (
	FunctionNotFound Code = "function-not-found"
	FunctionInvalid  Code = "function-invalid"
	FunctionFailed   Code = "function-failed"
	FunctionError    Code = "function-error"
	SecretNotFound   Code = "secret-not-found"
)

// The codes of streams.
const (
	SubscriptionNotFound Code = "subscription-not-found"
	SubscriptionInUse    Code = "subscription-in-use"
	MessageNotHeld       Code = "message-not-held"
)

// The codes of graphs. An orphan is a vertex collection that is in no edge definition.
const (
	GraphEdge              Code = "graph-edge"
	GraphCollectionReused  Code = "graph-collection-reused"
	GraphCollectionDiffers Code = "graph-collection-differs"
	GraphNameMissing       Code = "graph-name-missing"
	GraphDefinition        Code = "graph-definition"
	ViewNotFound           Code = "view-not-found"
	ViewExists             Code = "view-exists"
	AnalyzerNotFound       Code = "analyzer-not-found"
	AnalyzerExists         Code = "analyzer-exists"
	SearchDefinitionInUse  Code = "search-definition-in-use"

	GraphNotFound             Code = "graph-not-found"
	GraphExists               Code = "graph-exists"
	GraphVertexCollection     Code = "graph-vertex-collection-not-found"
	GraphVertexType           Code = "graph-vertex-collection-type"
	GraphNotOrphan            Code = "graph-not-orphan"
	GraphInDefinition         Code = "graph-collection-in-definition"
	GraphEdgeCollectionUnused Code = "graph-edge-collection-unused"
	GraphOrphanReused         Code = "graph-orphan-reused"
	GraphOrphans              Code = "graph-orphans"
	GraphEdgeType             Code = "graph-edge-collection-type"
	GraphVertexUnused         Code = "graph-vertex-collection-unused"
)

// Catalogue returns every row, in the order of the documentation. The copy belongs to the caller. In the texts, "planet" means all
// locations of an installation, and C8QL is the query language, a dialect of ArangoDB's AQL.
func Catalogue() []Row {
	out := append(append(append(dataRows(), readOnlyRows()...), queryRows()...), regionRows()...)
	out = append(append(append(out, sessionRows()...), graphRows()...), tenantRows()...)
	return append(append(out, fileRows()...), attachedFileRows()...)
}

// dataRows are the errors of data and of every request.
func dataRows() []Row {
	return []Row{
		{BadParameter, 400, 10, "bad parameter", "The message names the parameter, its value and what is allowed. Correct the request.", 0},
		{BadJSON, 400, 600, "the body is not one valid JSON value", "The message gives line and column. Correct the JSON: duplicate members, invalid UTF-8 and more than 100 levels are refused.", 0},
		{BadDocument, 400, 1227, "not a document", "Correct what the message names. A document is a JSON object, whose `_id` and `_rev` are set by the database.", 0},
		{BadKey, 400, 1221, "bad document key", "The message says whether to add, change or leave out `_key`. A key has 1 to 254 bytes of letters, digits and _ - : . @ ( ) + , = ; $ ! * ' %.", 0},
		{BadEdge, 400, 1233, "bad edge", "Give the edge `_from` and `_to`, each as COLLECTION/KEY.", 0},
		{BadName, 400, 1208, "bad name", "Use a letter and then letters, digits, _ and -, 64 bytes at most. Only system collections begin with _.", 0},
		{BadBatch, 400, 30006, "bad batch", "The message gives the index of the operation and the cause. Correct it and send the whole batch again; nothing was written.", 0},
		{Unauthorized, 401, 11, "not authorized", "Send valid credentials: `Authorization: apikey KEY`, `bearer JWT` or Basic. A JWT is valid for 12 hours; sign in again after that.", 0},
		{ProviderUnreachable, 503, 30060, "the provider of accounts does not answer", "Try again in a moment, or sign in with a password or API key. The message has the cause; `sign-in.issuer` in the configuration names the provider.", 5},
		{Forbidden, 403, 11, "forbidden", "The credentials are valid but do not allow this. Ask an administrator of the fabric for a role with the right that the message names, or use credentials of `root`.", 0},
		{OnlyInSystem, 403, 1230, "only possible in _system", "Send the request to /_fabric/_system.", 0},
		{RouteNotFound, 404, 404, "unknown path", "Check the path against [the reference](rest.md).", 0},
		{MethodNotAllowed, 405, 405, "method not allowed on this path", "Use a method that the `Allow` header lists.", 0},
		{FabricNotFound, 404, 1228, "fabric not found", "Check the name and the tenant of the credentials. A fabric is available only at its own locations; GET /database lists the fabrics at this one.", 0},
		{FabricExists, 409, 1207, "duplicate name", "Choose another name, or use the fabric that exists.", 0},
		{CollectionNotFound, 404, 1203, "collection or view not found", "Check the name and the fabric, or create it: a collection with POST /collection, a stream with POST /streams/NAME. One that was created at another location may still be on its way.", 0},
		{CollectionExists, 409, 1207, "duplicate name", "Choose another name, or use the collection that exists.", 0},
		{CollectionType, 400, 1218, "wrong type of collection", "Use a collection of the kind that the operation needs: documents, edges (type 3), key-values, or a stream. In C8QL, a name with a hyphen must be enclosed in backticks.", 0},
		{DocumentNotFound, 404, 1202, "document not found", "Check the key. A document that was written at another location may still be on its way: send the session token of the write.", 0},
		{KeyNotFound, 404, 101000, "key not found", "Check the key; the entry may have expired.", 0},
		{DuplicateKey, 409, 1210, "unique constraint violated", "Choose another key, or replace the document with `overwrite=true`.", 0},
		{UniqueViolated, 409, 1210, "unique constraint violated", "Another document has these values in a unique index. Change the values, or update that document.", 0},
		{ReferenceMissing, 409, 30025, "the referenced document does not exist", "The message names the reference and the key. Insert that document first, or both in one transaction if they share a shard or region; or leave the field out.", 0},
		{StillReferenced, 409, 30026, "other documents refer to it", "The message names what refers to it. Remove or change that first; documents of one shard or region can also be changed in the same transaction.", 0},
		{RevisionConflict, 412, 1200, "conflict", "The document has changed since it was read. Read it again, and repeat the write with its new `_rev`.", 0},
		{WriteConflict, 409, 1200, "write-write conflict", "Concurrent writes changed the same data, and nothing was written. Repeat the request.", 1},
		{IndexNotFound, 404, 1212, "index not found", "GET /index?collection=C lists the indexes of a collection.", 0},
		{IndexBuilding, 503, 30014, "the index is being built", "Wait until GET /index/ID shows `isBuilding` false; `progress` shows how much has been built. Queries that do not need the index run without it.", 1},
		{UniqueNeedsLocal, 400, 400, "attribute unique is not allowed for global collections", "Declare a unique key instead: `selvedge collection promise add C --unique FIELD`, or `invariants.unique` in the properties. It holds across locations. An index with `unique` needs a collection with `isLocal`. A materialized query cannot have a unique index.", 0},
		{NotExpressible, 400, 30002, "the change does not fit the declared type", "The field is declared as counter, set, max, min or multi. The message says which changes that type accepts.", 0},
		{CRDTUnchangeable, 400, 30003, "a declaration can be added but not changed or removed", "Declare a new field with the type you want, and copy the values.", 0},
		{RenameRefused, 400, 30007, "collections cannot be renamed", "Locations identify collections by name. Create a new collection and import the documents into it.", 0},
		{DocumentTooLarge, 413, 1216, "document too large", "Split the document, or raise `limits.document` in the configuration (default 4 MiB).", 0},
		{BodyTooLarge, 413, 413, "request body too large", "Send the data in several requests; the message gives the limit.", 0},
		{HistoryGone, 410, 30010, "the change history before this token is gone", "Get a new token with `since=now`, read the collections, and then follow the feed from that token.", 0},
		{DeadlineExceeded, 504, 30004, "deadline exceeded", "The message says what the request was waiting for. A write may have been committed: repeat it only if it had an `Idempotency-Key` or is safe to repeat. `Selvedge-Deadline` allows more time.", 0},
		{Overloaded, 503, 30001, "overloaded", "Repeat the request after the time in `Retry-After`.", 1},
		{ReadOnly, 503, 1004, "this location takes no writes now", "The message gives the cause, such as the clock, the disk, an unfinished copy or an eviction. Try again later or use another location; GET /health/ready reports when this one is ready.", 5},
		{ShuttingDown, 503, 30, "shutting down", "Use another location, or repeat the request when this one has restarted.", 1},
		{Misdirected, 421, 421, "this host name is not served here", "Use localhost, an IP address, or one of these with api- in front; or add the name to `http.hosts` in the configuration.", 0},
		{DevOnly, 403, 30008, "only possible in dev", "Use `selvedge dev` to emulate links. Links between real locations depend on the actual network.", 0},
		{NotAvailable, 501, 9, "not available in this version", "The message names an alternative, if there is one.", 0},
		{PasswordLimit, 429, 30049, "too many wrong passwords", "Wait for the time in `Retry-After`, then use the right password. This limit never applies to API keys.", 1},
		{UserNotFound, 404, 1703, "user not found", "Check the name; GET /user lists the users of the tenant.", 0},
		{UserExists, 409, 1702, "duplicate user", "Choose another name, or change the user with PATCH /user/NAME.", 0},
		{EmailExists, 409, 100012, "duplicate e-mail address", "Use another address. Each belongs to one user of the planet, and addresses are case-insensitive.", 0},
		{APIKeyNotFound, 404, 100015, "API key not found", "Check the id; GET /key lists the API keys of the tenant.", 0},
		{APIKeyExists, 409, 100020, "duplicate API key id", "Choose another id, or delete the key that has it.", 0},
		{BadKeyID, 400, 100020, "bad API key id", "Use a letter or _, then letters, digits, _ and -, 100 characters at most.", 0},
		{RoleNotFound, 404, 30044, "role not found", "Check the name; GET /role lists the roles of the fabric.", 0},
		{RoleInUse, 409, 30045, "the role is in use", "The message says who has the role. Remove it from them with PUT /user/NAME/roles or PUT /apikey/ID/roles first.", 0},
		{LocationNotFound, 404, 102024, "location not found", "GET /datacenter/all lists the locations.", 0},
		{Refused, 403, 30011, "refused", "The message names the rule that forbids this, and what it protects.", 0},
		{IdempotencyReused, 422, 30012, "the idempotency key belongs to another request", "Nothing was written. Repeat a request unchanged, and use a new key for each new request.", 0},
		{HomeUnreachable, 503, 30020, "home unreachable", "The message names the location that owns this document or value. Nothing was written. Try again when the location is reachable; if it is gone for good, evict it with `selvedge location evict`.", 5},
		{DeputyUnreachable, 503, 30091, "no deputy is reachable", "Nothing was written. In a fabric with failover, an answer that relies on a constraint needs one of the locations that the message names. Ask another location, or try again later; `selvedge fabric failover NAME` shows who is away.", 5},
		{OutOfBounds, 409, 30028, "a counter would leave its bounds", "The message shows the value and the bound, which is set by min or max in the crdt declaration. Nothing was written. Change the counter by less, or retry when it is further from the bound.", 0},
		{RightsUnreachable, 503, 30029, "the right to change a counter is elsewhere", "Nothing was written. The locations that the message names hold escrow of the counter, or may have changed it, and did not answer. Try again when they are reachable, or change the counter by less.", 5},
		{SchemaViolated, 400, 1620, "schema validation failed", "The message says where the document violates the schema of the collection. Correct the document; GET /collection/C shows the schema.", 0},
		{SchemaInvalid, 400, 1621, "the schema is not valid", "Correct what the message names. A schema is {\"rule\": JSON SCHEMA, \"level\": ..., \"message\": ...}; null removes it.", 0},
		{InvariantBroken, 409, 30022, "an invariant of the collection is broken", "The message names the invariant and the document. Nothing was written. Correct the values; GET /collection/C/properties shows what is declared.", 0},
		{UpgradeNeeded, 409, 30021, "a location runs an older version", "Upgrade every location of the fabric and wait until all are up. Then repeat the request.", 0},
		{NotRaised, 409, 30041, "an increasing field is not raised", "`present` holds the current value. Write a greater value, or leave the field out.", 0},
		{Sealed, 409, 30042, "the field is sealed", "`present` holds the value currently in effect. GET /document/C/KEY/seal shows whether it is final.", 0},
		{PromisePending, 503, 30043, "the declaration is not known everywhere yet", "Repeat the request when every location has been reached.", 1},
		{Internal, 500, 4, "internal error", "This is a failure in the database itself. The log of the location has the cause under the request id; please report it.", 0},
	}
}

// readOnlyRows are the errors of collections that take no writes.
func readOnlyRows() []Row {
	return []Row{
		{DerivedRows, 400, 30064, "the rows of a materialized query cannot be written", "Write to the collections that the query reads, and the rows are updated automatically. GET /collection/NAME shows the query.", 0},
		{CollectionReadOnly, 409, 30190, "the collection is read-only", "If the collection was copied, write to the copy. Otherwise run selvedge collection read-only NAME --off.", 0},
	}
}

// fileRows are the errors of imported files.
func fileRows() []Row {
	return []Row{
		{BadFile, 400, 30083, "the file cannot be imported", "The message names the cause. Correct the file, or set the option that the message names.", 0},
	}
}

// queryRows are the errors of the query language; their numbers are distinct, and match those of other databases that speak AQL.
func queryRows() []Row {
	return []Row{
		{QueryKilled, 410, 1500, "query killed", "The query was killed, its cursor closed, or its client disconnected. Run it again if it is still needed.", 0},
		{QueryParse, 400, 1501, "syntax error", "The message gives line and column, what was expected, and the line with a caret. Correct the query there.", 0},
		{QueryEmpty, 400, 1502, "the query is empty", "Put the text of the query into `query`.", 0},
		{QueryNumber, 400, 1504, "number out of range", "Use a number in the range that the operation accepts. LIMIT takes no negative numbers.", 0},
		{QueryGeo, 400, 1505, "bad geo value", "Use [longitude, latitude] or GeoJSON.", 0},
		{QueryVariable, 400, 1510, "bad variable name", "Use a letter or _, then letters, digits and _.", 0},
		{QueryRedeclared, 400, 1511, "variable declared twice", "Give the second variable another name.", 0},
		{QueryUnknownVariable, 400, 1512, "unknown variable", "Declare it with FOR or LET before it is used, or correct its name. To use it after COLLECT, keep it as a group, in AGGREGATE or with INTO.", 0},
		{QueryTooManyParts, 400, 1522, "too many collections", "Split the query: each query can use at most 256 collections.", 0},
		{QueryNesting, 400, 1524, "the query is nested too deeply", "Split the expression or the subqueries, for example with LET. Send large arrays and objects as bind parameters.", 0},
		{QueryUnknownFunction, 400, 1540, "unknown function", "Correct the name; the message suggests a similar one, and GET /query/functions lists all.", 0},
		{QueryArgumentNumber, 400, 1541, "wrong number of arguments", "The message shows the signature of the function.", 0},
		{QueryArgumentType, 400, 1542, "wrong type of argument", "Convert the argument, for example with TO_NUMBER or TO_STRING, or correct it.", 0},
		{QueryRegex, 400, 1543, "bad regular expression", "Correct the pattern; the message says what is wrong with it.", 0},
		{QueryBindInvalid, 400, 1550, "bad bind parameters", "Send `bindVars` as an object of names and values. The name of a collection parameter begins with @.", 0},
		{QueryBindMissing, 400, 1551, "no value for a bind parameter", "Add a value for the parameter to `bindVars`.", 0},
		{QueryBindUndeclared, 400, 1552, "bind parameter not used in the query", "Remove the value from `bindVars`, or use the parameter in the query.", 0},
		{QueryBindType, 400, 1553, "wrong type of bind parameter", "Use a value of the type that the message names; a collection parameter takes the name of a collection.", 0},
		{QueryArithmetic, 400, 1561, "arithmetic on a non-numeric value", "Convert the operands with TO_NUMBER, or filter out non-numeric values.", 0},
		{QueryDivision, 400, 1562, "division by zero", "Check the divisor before the division.", 0},
		{QueryArrayExpected, 400, 1563, "array expected", "Use an array, or wrap the value in [ ].", 0},
		{QueryCollectionUsed, 400, 1568, "a collection is used as a value", "Loop over the collection with FOR ... IN to use its documents.", 0},
		{QueryGeoMissing, 404, 1570, "no geo index", "Create a geo index on the collection; NEAR() and WITHIN() need one.", 0},
		{QueryFulltextMissing, 404, 1571, "no fulltext index", "Create an inverted index for SEARCH, or a fulltext index on the attribute for FULLTEXT().", 0},
		{QueryDate, 400, 1572, "bad date", "Use an ISO 8601 text or Unix milliseconds.", 0},
		{QueryAggregate, 400, 1574, "bad aggregate", "Use calls of aggregate functions in AGGREGATE, such as SUM(x.n).", 0},
		{QueryNotConstant, 400, 1575, "not a constant", "Correct or remove what the message names. Options and depths must be constants or bind parameters.", 0},
		{QueryForcedIndex, 400, 1577, "a forced index cannot be used", "Remove `forceIndexHint`, or name an index that fits the conditions of the loop.", 0},
		{QueryAccessAfterWrite, 400, 1579, "access after data-modification", "Read the collection before the query changes it, or use two queries in a transaction.", 0},
		{QueryNotFound, 404, 1591, "no such running query", "The query may have ended. GET /query/current lists those that run at this location.", 0},
		{QueryAssertion, 400, 1593, "assertion failed", "A condition of ASSERT or WARN in the query did not hold; the message comes from the query.", 0},
		{ResourceLimit, 400, 32, "resource limit exceeded", "The message names the limit to stay within. If it is the memory of a query, read less or raise `memoryLimit` up to what the configuration allows.", 0},
		{QueueFull, 503, 21003, "too many queries run", "Repeat the query after the time in `Retry-After`.", 1},
		{QueryFailed, 400, 1599, "the query failed", "`errorNum` is the number that AQL databases use for this error, and the message gives the cause.", 0},
		{LateRows, 409, 30240, "rows of an earlier version of the application are still being migrated, and may show their old form", "Repeat the query when GET /application no longer lists the collection under `unmigrated`.", 0},
		{IncompleteRows, 409, 30170, "the materialized query fails on some documents, so its rows are incomplete or out of date", "GET /collection/NAME names the cause in `upkeep`. Correct those documents, or the query.", 0},
	}
}

// sessionRows are the errors of state that lasts across requests, such as cursors and subscriptions, and of pipelines, functions and tenants.
func sessionRows() []Row {
	return []Row{
		{CursorNotFound, 404, 1600, "cursor not found", "The cursor was read to its end, has expired, or belongs to another user, fabric or location. Run the query again; `ttl` keeps cursors longer.", 0},
		{CursorBusy, 409, 1601, "cursor is busy", "Another request is reading the cursor. Try again when that request has finished.", 1},
		{TooManyOpen, 429, 30013, "too many are open", "Close some of what the message names: read or delete cursors, commit or abort transactions, fetch or delete jobs.", 1},
		{QueryWorkerNotFound, 404, 404, "query worker not found", "Check the name; GET /restql/user lists the query workers.", 0},
		{QueryWorkerExists, 409, 1207, "duplicate name", "Choose another name, or change the query worker with PUT.", 0},
		{TransactionCollection, 400, 1652, "collection not declared for this transaction", "Name the collection under `write` or `exclusive` when the transaction begins.", 0},
		{TransactionOperation, 400, 1653, "not possible inside a transaction", "Transactions read and write documents. Change collections, indexes, graphs, fabrics and users outside of them.", 0},
		{TransactionAborted, 410, 1654, "the transaction can only be aborted", "An operation failed halfway. Abort the transaction and begin a new one.", 0},
		{TransactionNotFound, 404, 1655, "transaction not found", "The transaction was committed, aborted or idle for too long, or belongs to another user, fabric or location. Begin a new one.", 0},
		{TransactionBusy, 409, 18, "the transaction is in use", "Send the requests of a transaction one after another.", 1},
		{TransactionTooLarge, 413, 32, "the transaction writes too much", "Write less in one transaction, or raise `maxTransactionSize`. The configuration sets the upper limit.", 0},
		{SubscriptionNotFound, 404, 30061, "subscription not found", "Check the name; GET /streams/S/backlog lists the subscriptions of a stream at this location.", 0},
		{SubscriptionInUse, 412, 30062, "the subscription is in use", "Close its consumers first. A subscription of the type shared or key-shared takes several consumers.", 1},
		{MessageNotHeld, 409, 30063, "the consumer does not have the message", "The message has already been acknowledged, or will be delivered again. Receive it again, or give consumers more time with `ackTimeout` or `lease`.", 0},
		{PipelineNotFound, 404, 30080, "pipeline not found", "Check the name and the fabric; GET /pipelines lists the pipelines.", 0},
		{PipelineInvalid, 400, 30081, "the program of the pipeline is wrong", "The message gives the line, the column and what was expected there.", 0},
		{PipelineRestarts, 409, 30082, "windows and totals of the pipeline would be reset", "Deploy it with `restart` set to true to discard the contents of its windows and totals, or leave its windows, GROUP BY and totals unchanged.", 0},
		{FunctionNotFound, 404, 30070, "function not found", "Check the name and the fabric; GET /functions lists the functions.", 0},
		{FunctionInvalid, 400, 30071, "the function cannot be loaded", "The message gives the cause, line and column. Correct the code and deploy it again; the previous version stays in use.", 0},
		{FunctionFailed, 422, 30072, "the function failed", "The message comes from the function, with line and column. Nothing was written. GET /functions/NAME/logs shows what it has logged.", 0},
		{FunctionError, 400, 30074, "the function has refused the call", "The function chose the status (400 to 599) and the message; `functionError` has its code and data.", 0},
		{SecretNotFound, 404, 30073, "secret not found", "PUT /secrets/NAME sets a secret; GET /secrets lists the secrets of the fabric.", 0},
		{TenantNotFound, 404, 1228, "tenant not found", "Check the name; GET /tenants lists the tenants.", 0},
		{ApplicationLocked, 409, 30140, "another apply holds the lock of the fabric", "Apply again when the other apply has ended. If that apply was killed, its lock expires after 15 seconds.", 0},
		{MigrationFailed, 400, 30141, "migration failed", "The failed batch wrote nothing, and earlier batches are kept. Correct the migration and apply again: it continues with that batch.", 0},
		{DeployNotFound, 404, 30142, "deploy not found", "Check the number; GET /application/deploys lists the deploys that the fabric keeps.", 0},
		{DeploySuperseded, 409, 30143, "a later deploy has finished", "Nothing was changed. Check that your version should replace that deploy, and then run the command again.", 0},
		{BlobNotFound, 409, 30144, "the definition refers to content that the fabric lacks", "Send the content in place of its hash.", 0},
		{TenantExists, 409, 1207, "duplicate tenant", "Choose another name, or change the tenant with PATCH /tenant/NAME.", 0},
		{JobNotFound, 404, 404, "job not found", "The job was fetched, deleted or has expired, or belongs to another user. Send the request again if its result is needed.", 0},
	}
}

// attachedFileRows are the errors of the files of documents.
func attachedFileRows() []Row {
	return []Row{
		{FileNotFound, 404, 30220, "file not found", "The member `_files` of the document lists its files. A link ends when its file is replaced.", 0},
		{FileTooLarge, 413, 30221, "file too large", "Send a smaller file, or raise the limit that the message names.", 0},
		{FileType, 415, 30222, "the collection does not take this type of file", "Check `Content-Type`, or add the type to the property `files.types` of the collection.", 0},
		{FileChanged, 412, 30223, "the precondition on the file does not hold", "Read the file again, and repeat the request with its new `ETag`.", 0},
		{UploadOffset, 409, 30224, "the piece leaves a gap in the upload", "Continue at the byte that `offset` names.", 0},
		{RangeNotSatisfiable, 416, 30225, "the range is outside the file", "Ask for a range that begins before the end of the file.", 0},
	}
}

// tenantRows are the errors of limits, plans (named sets of tenant limits), token issuers and machines.
func tenantRows() []Row {
	return []Row{
		{TenantLimit, 429, 30046, "the tenant is at a limit", "The message names the limit and what was used. Try again after the time in `Retry-After`, use less (for `stored-bytes` remove documents), or ask the operator of the planet for a higher limit.", 10},
		{CallerLimit, 429, 30089, "the end user or public function is at a limit", "The message names the limit. Try again after the time in `Retry-After`; for `streams`, first close a feed, cursor or transaction. An administrator can raise the limit with PUT /subject-limits, or in the `limits` of the function.", 1},
		{PlanNotFound, 404, 30047, "plan not found", "Check the name; GET /plans lists the plans.", 0},
		{IssuerNotFound, 404, 30069, "token issuer not found", "Check the name; GET /issuers lists the issuers of the fabric.", 0},
		{PlanInUse, 409, 30048, "the plan is in use", "First move the tenants on this plan to another one with PATCH /tenant/NAME.", 0},
		{MachineNotFound, 404, 30090, "machine not found", "GET /machines lists the machines of the location.", 0},
	}
}

// graphRows are the errors of named graphs.
func graphRows() []Row {
	return []Row{
		{GraphEdge, 400, 1906, "the edge does not fit the graph", "Use vertices in `_from` and `_to` whose collections the edge definition names.", 0},
		{GraphCollectionReused, 400, 1920, "edge collection used twice in one graph", "Put all vertex collections of the edge collection into one definition.", 0},
		{GraphCollectionDiffers, 400, 1921, "edge collection defined differently in another graph", "Use the definition that the other graph has, or another edge collection.", 0},
		{GraphNameMissing, 400, 1922, "the graph's name is missing or bad", "Give the graph a name that follows the rules for collection names.", 0},
		{GraphDefinition, 400, 1923, "malformed edge definition", "Send {collection, from: [...], to: [...]} with at least one collection in each list.", 0},
		{ViewNotFound, 404, 1203, "collection or view not found", "Check the name; GET /view lists the views whose collections you may read.", 0},
		{ViewExists, 409, 1207, "duplicate name", "Views and collections share their names. Choose another one, or change the view with PUT /view/NAME/properties.", 0},
		{AnalyzerNotFound, 404, 1202, "analyzer not found", "Check the name; GET /analyzer lists the analyzers, and POST /analyzer creates one.", 0},
		{AnalyzerExists, 409, 1207, "duplicate name", "An analyzer cannot be changed. Choose another name.", 0},
		{SearchDefinitionInUse, 409, 30210, "the index or analyzer is in use", "First change or drop the view or index that uses it. An analyzer can also be dropped with `force=true`.", 0},
		{GraphNotFound, 404, 1924, "graph not found", "Check the name; GET /graph lists the graphs.", 0},
		{GraphExists, 409, 1925, "graph already exists", "Choose another name, or use the graph that exists.", 0},
		{GraphVertexCollection, 404, 1926, "not a vertex collection of the graph", "Add the collection to the graph, or use one that GET /graph/NAME/vertex lists.", 0},
		{GraphVertexType, 400, 1927, "not a document collection", "Use a document collection (type 2) for vertices.", 0},
		{GraphNotOrphan, 400, 1928, "not in the list of orphan collections", "Check the name. If an edge definition uses the collection, remove that first; only orphan collections can be removed on their own.", 0},
		{GraphInDefinition, 400, 1929, "the collection is in an edge definition already", "Nothing needs to be added: the edge definition already makes it part of the graph.", 0},
		{GraphEdgeCollectionUnused, 404, 1930, "edge collection not used in graph", "Use an edge collection that GET /graph/NAME/edge lists, or add an edge definition for this one.", 0},
		{GraphOrphanReused, 400, 1938, "collection used in orphans", "Nothing needs to be added: the collection is already an orphan collection of the graph.", 0},
		{GraphOrphans, 400, 1943, "malformed list of orphan collections", "Send an array of names of collections.", 0},
		{GraphEdgeType, 400, 1944, "not an edge collection", "Use an edge collection (type 3) for edges.", 0},
		{GraphVertexUnused, 400, 1947, "vertex collection not used in graph", "Use a vertex of a collection that the message lists, or add its collection to `from` or `to` of the edge definition.", 0},
	}
}

// rowsByCode indexes the catalogue. It is never changed.
var rowsByCode = indexCatalogue()

func indexCatalogue() map[Code]Row {
	rows := Catalogue()
	index := make(map[Code]Row, len(rows))
	for _, r := range rows {
		index[r.Code] = r
	}
	return index
}

// Lookup returns the row of a code. An unknown code gives the row of Internal, so that
// a mistake in a table cannot cause a panic while serving.
func Lookup(c Code) Row {
	if r, ok := rowsByCode[c]; ok {
		return r
	}
	return Row{Code: Internal, Status: 500, Num: 4, Text: "internal error"}
}
