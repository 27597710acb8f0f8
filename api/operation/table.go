package operation

// Data table: the operations of the public interface.

// groups tells the request path how to authorise, meter and audit each operation. For example, the row "getDocument" says: the
// caller needs read permission (Right) on the collection that the request names (Scope), and the request counts against the tenant's
// limit on reads (Class). The operation enforces row and field rules, so access to part of the collection is enough
// (FineGrainedAccess). If the request names a transaction, it runs in it (TxJoined).
//
// A group begins with what its operations need of the fabric that the request names: nothing, its settings, or its data too.
//
// The scope OfContent is whatever the request touches, OfOwn what belongs to a user, and OfPlanet the whole installation. The right
// Root belongs to a tenant's root user, and Planet to the root user of the tenant that operates the installation. WritesSystem marks
// a write to the installation's own database of users, roles and fabrics. Spec documents all fields, and package gateway/openapi has
// the HTTP path and a summary for each ID.
var groups = []group{
	// Sign-in, users and API keys
	{noFabric, []Spec{
		{ID: "signIn", Right: Public, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "listSignIns", Right: Public, Scope: OfPlanet},
		{ID: "startSignIn", Right: Public, Scope: OfPlanet},
		{ID: "endSignIn", Right: Public, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "signUp", Right: Public, Scope: OfPlanet},
		{ID: "confirmSignUp", Right: Public, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "listUsers", Right: Admin, Scope: OfTenant},
		{ID: "createUser", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUser", Right: Admin, Scope: OfOwn},
		{ID: "updateUser", Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "replaceUser", Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeUser", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "listKeys", Right: Admin, Scope: OfOwn},
		{ID: "createKey", Right: Admin, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "validateKey", Right: Authenticated, Scope: OfTenant, Transaction: TxIgnored},
		{ID: "getKey", Right: Admin, Scope: OfOwn},
		{ID: "removeKey", Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "listTenants", Right: Authenticated, Scope: OfTenant},
	}},
	// Tenants
	{noFabric, []Spec{
		{ID: "createTenant", Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "getTenant", Right: Planet, Scope: OfPlanet},
		{ID: "updateTenant", Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeTenant", Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
	}},
	// End users of applications: the trusted identity providers (issuers), and the revocation of tokens
	{fabricData, []Spec{
		{ID: "listIssuers", Right: Admin, Scope: OfContent, Class: Reads},
		{ID: "getIssuer", Right: Admin, Scope: OfContent, Class: Reads},
		{ID: "setIssuer", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "dropIssuer", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "revokeTickets", Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Roles, and short-lived tokens with a subset of the caller's rights (tickets)
	{fabricSettings, []Spec{
		{ID: "listRoles", Right: Admin, Scope: OfFabric},
		{ID: "showRole", Right: Admin, Scope: OfFabric},
		{ID: "setRole", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeRole", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "createTicket", Right: Authenticated, Scope: OfFabric, Audit: AuditAlways},
		{ID: "getUserRoles", Right: Admin, Scope: OfOwn},
		{ID: "setUserRoles", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "freeUser", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways}, // makes the user unrestricted
		{ID: "getKeyRoles", Right: Admin, Scope: OfOwn},
		{ID: "setKeyRoles", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "freeKey", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways}, // makes the key unrestricted
	}},
	// Access levels, attributes and tokens of single users and API keys
	{noFabric, []Spec{
		{ID: "listUserFabrics", Right: Admin, Scope: OfOwn},
		{ID: "getUserFabricLevel", Right: Admin, Scope: OfOwn},
		{ID: "setUserFabricLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserFabricLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "listUserLevels", Right: Admin, Scope: OfOwn},
		{ID: "setUserCollectionLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserCollectionLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUserLevel", Right: Admin, Scope: OfOwn},
		{ID: "setUserLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUserBilling", Right: Root, Scope: OfOwn},
		{ID: "setUserBilling", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserBilling", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUserAttributes", Right: Root, Scope: OfOwn},
		{ID: "setUserAttributes", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeUserAttribute", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "listKeyFabrics", Right: Admin, Scope: OfOwn},
		{ID: "getKeyFabricLevel", Right: Admin, Scope: OfOwn},
		{ID: "setKeyFabricLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyFabricLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "listKeyLevels", Right: Admin, Scope: OfOwn},
		{ID: "setKeyCollectionLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyCollectionLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getKeyLevel", Right: Admin, Scope: OfOwn},
		{ID: "setKeyLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyLevel", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getKeyBilling", Right: Root, Scope: OfOwn},
		{ID: "setKeyBilling", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyBilling", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "getKeyAttributes", Right: Root, Scope: OfOwn},
		{ID: "setKeyAttributes", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeKeyAttribute", Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "createAccessToken", Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "listAccessTokens", Right: Root, Scope: OfOwn},
		{ID: "removeAccessToken", Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
	}},
	// Fabrics and their regions: geo-partitions, which only some locations store
	{fabricSettings, []Spec{
		{ID: "listFabrics", Right: Authenticated, Scope: OfTenant},
		{ID: "createFabric", Right: Admin, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "listFabricsInFull", Right: Authenticated, Scope: OfTenant},
		{ID: "getFabric", Right: Authenticated, Scope: OfFabric},
		{ID: "setFabricLocations", Right: Root, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "listRegions", Right: Authenticated, Scope: OfFabric},
		{ID: "getRegion", Right: Authenticated, Scope: OfFabric},
		{ID: "createRegion", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "updateRegion", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "dropRegion", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getFabricMetadata", Right: Read, Scope: OfFabric},
		{ID: "replaceFabricMetadata", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "updateFabricMetadata", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "dropFabric", Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
	}},
	// Personal data: moving the rows of one person (data subject) to another region, or erasing them
	{fabricData, []Spec{
		{ID: "moveSubject", Right: Write, Scope: OfFabric, Class: Writes, Audit: AuditAlways},
		{ID: "eraseSubject", Right: Write, Scope: OfFabric, Class: Writes, FreesStorage: true, Audit: AuditAlways},
		{ID: "listErasures", Right: Admin, Scope: OfFabric, Class: Reads},
	}},
	// Collections
	{fabricData, []Spec{
		{ID: "listCollections", Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createCollection", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "getCollection", Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "dropCollection", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "getCollectionProperties", Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "setCollectionProperties", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "countDocuments", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getCollectionFigures", Right: Read, Scope: OfCollection}, // collection statistics
		{ID: "getCollectionMetadata", Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "setCollectionMetadata", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "listUnplacedRows", Right: Admin, Scope: OfCollection}, // rows of a regional collection that are in no region
		{ID: "removeUnplacedRows", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "getHomes", Right: Read, Scope: OfCollection}, // counts single-writer documents by their owning location
		{ID: "truncateCollection", Right: Admin, Scope: OfCollection, Transaction: TxJoined, Audit: AuditAlways},
		{ID: "refreshCollection", Right: Read, Scope: OfCollection, FineGrainedAccess: true}, // a no-op for compatibility
		{ID: "renameCollection", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
	}},
	// Documents
	{fabricData, []Spec{
		{ID: "insertDocuments", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "insertDocument", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "replaceDocuments", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "readDocuments", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "updateDocuments", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeDocuments", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
		{ID: "getDocument", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "headDocument", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "replaceDocument", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "updateDocument", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeDocument", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
		{ID: "refuseKey", Right: Authenticated, Scope: OfCollection, FineGrainedAccess: true, Transaction: TxJoined}, // rejects a key with a slash
		{ID: "getSeal", Right: Read, Scope: OfCollection, Class: Reads},
		{ID: "sealField", Right: Write, Scope: OfCollection, Class: Writes}, // closes an increasing field to later writes
		{ID: "listEdges", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "writeAtomically", Right: Write, Scope: OfContent, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getProvenance", Right: Read, Scope: OfCollection, Class: Reads},
		{ID: "getWhy", Right: Read, Scope: OfCollection, Class: Reads},        // the writes behind a document, and those that lost conflicts
		{ID: "getCosts", Right: Read, Scope: OfCollection, Class: Reads},      // what each constraint adds to a write
		{ID: "restoreLost", Right: Write, Scope: OfCollection, Class: Writes}, // repeats a write that lost a conflict
		{ID: "getHome", Right: Read, Scope: OfCollection, Class: Reads},       // the location that owns a single-writer document
		{ID: "moveHome", Right: Write, Scope: OfCollection, Class: Writes},
		{ID: "getRights", Right: Read, Scope: OfCollection, Class: Reads}, // the escrow shares of bounded counters
		{ID: "listConflicts", Right: Read, Scope: OfContent, Class: Reads},
		{ID: "followChanges", Right: Read, Scope: OfContent, Class: Streams, FeedTicket: TicketOfCollection},
		{ID: "followChangesBySocket", Right: Read, Scope: OfContent, Class: Streams, FeedTicket: TicketOfCollection},
		// Issues a short-lived credential that only the operations with a FeedTicket accept.
		{ID: "createFeedTicket", Right: Read, Scope: OfContent, Unmetered: true},
	}},
	// Key-values
	{fabricData, []Spec{
		{ID: "listKeyValueCollections", Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createKeyValueCollection", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "dropKeyValueCollection", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "countKeyValues", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "listKeysOfValues", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "truncateKeyValues", Right: Admin, Scope: OfCollection, Transaction: TxJoined, Audit: AuditAlways},
		{ID: "setValues", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getValue", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "headValue", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeValue", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
		{ID: "getValues", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeValues", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
		{ID: "groupKeyValues", Right: Authenticated, Scope: OfCollection, FineGrainedAccess: true},
	}},
	// Indexes
	{fabricData, []Spec{
		{ID: "listIndexes", Right: Read, Scope: OfCollection},
		{ID: "createIndex", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "createIndexOfType", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "getIndex", Right: Read, Scope: OfCollection},
		{ID: "dropIndex", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
	}},
	// Time series
	{fabricData, []Spec{
		{ID: "insertPoints", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true},
	}},
	// Import and export
	{fabricData, []Spec{
		{ID: "importLines", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "importRows", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "exportCollection", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "exportQuery", Right: Read, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
	}},
	// Queries
	{fabricData, []Spec{
		{ID: "followQuery", Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric},
		{ID: "followLongQuery", Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric},
		{ID: "followQueryBySocket", Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric},
		{ID: "runQuery", Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "nextBatch", Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "nextBatchByPost", Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "repeatBatch", Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "closeCursor", Right: Authenticated, Scope: OfOwn, Transaction: TxJoined},
		{ID: "runSQL", Right: Authenticated, Scope: OfContent},
		{ID: "parseQuery", Right: Authenticated, Scope: OfContent, FineGrainedAccess: true, Transaction: TxIgnored},
		{ID: "explainQuery", Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "listRunningQueries", Right: Admin, Scope: OfOwn},
		{ID: "listSlowQueries", Right: Admin, Scope: OfOwn},
		{ID: "clearSlowQueries", Right: Admin, Scope: OfFabric, Transaction: TxIgnored, Audit: AuditAlways},
		{ID: "killQuery", Right: Admin, Scope: OfOwn, Transaction: TxIgnored, Audit: AuditAlways},
		{ID: "getQueryProperties", Right: Authenticated, Scope: OfFabric},
		{ID: "setQueryProperties", Right: Admin, Scope: OfFabric, Transaction: TxIgnored, Audit: AuditAlways},
		{ID: "listRules", Right: Authenticated, Scope: OfFabric},
		{ID: "listFunctions", Right: Authenticated, Scope: OfFabric},
		{ID: "listUserFunctions", Right: Authenticated, Scope: OfFabric},
		{ID: "createUserFunction", Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "dropUserFunction", Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Saved queries, which the API calls workers. The scope OfWorker is one saved query, pipeline or function.
	{fabricData, []Spec{
		{ID: "saveWorker", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "listWorkers", Right: Read, Scope: OfContent},
		{ID: "importWorkers", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "runWorker", Right: Run, Scope: OfWorker, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "nextBatchOfWorker", Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getWorker", Right: Read, Scope: OfWorker},
		{ID: "updateWorker", Right: Admin, Scope: OfWorker, Audit: AuditAlways},
		{ID: "removeWorker", Right: Admin, Scope: OfWorker, Audit: AuditAlways},
	}},
	// Declarative configuration of a fabric, as with `selvedge apply`
	{fabricData, []Spec{
		{ID: "getApplication", Right: Admin, Scope: OfFabric, Class: Queries},
		{ID: "pullApplication", Right: Admin, Scope: OfFabric, Class: Queries},
		{ID: "diffApplication", Right: Admin, Scope: OfFabric, Class: Queries, Audit: AuditAlways},
	}},
	// applyApplication needs the data too, but gets it by moving the fabric to the machine that handles the request. It is never
	// forwarded to another location.
	{fabricSettings, []Spec{
		{ID: "applyApplication", Right: Admin, Scope: OfFabric, Class: Queries, Audit: AuditAlways},
	}},
	// Stream processing. The StreamApp operations present the same pipelines in the format of a compatibility API.
	{fabricData, []Spec{
		{ID: "listPipelines", Right: Read, Scope: OfContent, Class: Reads},
		{ID: "deployPipeline", Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "movePipeline", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "getPipeline", Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "dropPipeline", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "retryPipelineFaults", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "listPipelineDeliveries", Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "tryPipeline", Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "listStreamApps", Right: Read, Scope: OfContent, Class: Reads},
		{ID: "createStreamApp", Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "checkStreamApp", Right: Authenticated, Scope: OfFabric, Class: Queries},
		{ID: "listStreamAppSamples", Right: Authenticated, Scope: OfFabric},
		{ID: "getStreamApp", Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "updateStreamApp", Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "activateStreamApp", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "askStreamApp", Right: Read, Scope: OfWorker, Class: Queries, FineGrainedAccess: true}, // queries a table of a pipeline
		{ID: "dropStreamApp", Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Functions
	{fabricData, []Spec{
		{ID: "listDeployments", Right: Read, Scope: OfContent, Class: Reads},
		{ID: "deployFunction", Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "getDeployment", Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "dropFunction", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "callFunction", Right: Run, Scope: OfWorker, Class: Queries, FineGrainedAccess: true},
		{ID: "tryFunction", Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "rollBackFunction", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "listFunctionLogs", Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "retryFunctionFaults", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "listFunctionDeliveries", Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "visitFunction", Right: Public, Scope: OfPlanet, Class: Queries, Audit: AuditNever}, // calls a public function
		{ID: "listSecrets", Right: Admin, Scope: OfContent, Class: Reads},
		{ID: "setSecret", Right: Admin, Scope: OfContent, Class: Writes, Audit: AuditAlways},
		{ID: "dropSecret", Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Static web sites, and the limits of end users (subjects)
	{fabricData, []Spec{
		{ID: "getSite", Right: Admin, Scope: OfFabric, Class: Reads},
		{ID: "putSite", Right: Admin, Scope: OfFabric, Class: Writes, Audit: AuditAlways},
		{ID: "dropSite", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "getSubjectLimits", Right: Admin, Scope: OfFabric, Class: Reads},
		{ID: "setSubjectLimits", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
	}},
	// Transactions
	{fabricData, []Spec{
		{ID: "beginTransaction", Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored},
		{ID: "listTransactions", Right: Authenticated, Scope: OfOwn},
		{ID: "runScript", Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored},
		{ID: "getTransaction", Right: Authenticated, Scope: OfOwn},
		{ID: "commitTransaction", Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored},
		{ID: "abortTransaction", Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored},
	}},
	// Graphs
	{fabricData, []Spec{
		{ID: "listGraphs", Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createGraph", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "getGraph", Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "dropGraph", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "listVertexCollections", Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "addVertexCollection", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "removeVertexCollection", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "listEdgeCollections", Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "addEdgeDefinition", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "replaceEdgeDefinition", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "removeEdgeDefinition", Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "insertVertex", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getVertex", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "updateVertex", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "replaceVertex", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeVertex", Right: Write, Scope: OfContent, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
		{ID: "insertEdge", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getEdge", Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "updateEdge", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "replaceEdge", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeEdge", Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
	}},
	// Batches and asynchronous jobs
	{noFabric, []Spec{
		{ID: "runBatch", Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Unmetered: true, Transaction: TxIgnored},
		{ID: "listDoneJobs", Right: Authenticated, Scope: OfOwn, Unmetered: true},
		{ID: "listPendingJobs", Right: Authenticated, Scope: OfOwn, Unmetered: true},
		{ID: "getJob", Right: Authenticated, Scope: OfOwn, Unmetered: true},
		{ID: "takeJob", Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "cancelJob", Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "forgetJobs", Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "forgetExpiredJobs", Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "forgetJob", Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
	}},
	// Streams
	{fabricData, []Spec{
		{ID: "listStreams", Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createStream", Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "getStream", Right: Read, Scope: OfCollection},
		{ID: "keepStream", Right: Admin, Scope: OfCollection, Audit: AuditAlways}, // sets retention and compaction
		{ID: "dropStream", Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "publishMessage", Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true, Transaction: TxJoined},
		{ID: "publishMessages", Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true, Transaction: TxJoined},
		{ID: "readMessages", Right: Read, Scope: OfCollection, Class: Reads},
		{ID: "nameSubscriptions", Right: Read, Scope: OfCollection},
		{ID: "listSubscriptions", Right: Read, Scope: OfCollection},
		{ID: "setSubscription", Right: Read, Scope: OfCollection},
		{ID: "seekSubscription", Right: Read, Scope: OfCollection},
		{ID: "clearBacklog", Right: Read, Scope: OfCollection},
		{ID: "clearBacklogs", Right: Read, Scope: OfContent},
		{ID: "pullMessages", Right: Read, Scope: OfCollection, Class: Reads},
		{ID: "acknowledgeMessages", Right: Read, Scope: OfCollection, Class: Writes, FreesStorage: true, Transaction: TxJoined},
		{ID: "extendLease", Right: Read, Scope: OfCollection, Class: Reads},
		{ID: "removeSubscription", Right: Read, Scope: OfCollection},
		{ID: "removeSubscriptions", Right: Read, Scope: OfContent},
		{ID: "listGuests", Right: Read, Scope: OfCollection, Class: Reads},                     // the clients in a room (presence channel)
		{ID: "sayInRoom", Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true}, // broadcasts to a room
		{ID: "enterRoom", Right: Read, Scope: OfCollection, Class: Streams, FeedTicket: TicketOfFabric},
		{ID: "publishBySocket", Right: Write, Scope: OfCollection, Class: Streams, PublishOnly: true},
		{ID: "consumeBySocket", Right: Read, Scope: OfCollection, Class: Streams},
		{ID: "readBySocket", Right: Read, Scope: OfCollection, Class: Streams, FeedTicket: TicketOfFabric},
	}},
	// Locations and the links between them (the mesh), usage, health, machines and backups
	{fabricSettings, []Spec{
		{ID: "getMesh", Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "followMesh", Right: Authenticated, Scope: OfFabric, Class: Streams, Diagnostic: true},
		{ID: "getSelf", Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "getTree", Right: Authenticated, Scope: OfFabric, Diagnostic: true}, // the replication tree of a location
		{ID: "listEvents", Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "getHistory", Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "getDigest", Right: Read, Scope: OfFabric, Class: Queries},
		{ID: "setLink", Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "healLinks", Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "setAnchor", Right: Root, Scope: OfFabric, Audit: AuditAlways}, // sets the location that decides on membership
		{ID: "evictLocation", Right: Root, Scope: OfFabric, Audit: AuditAlways},
		{ID: "evictFromPlanet", Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "leaveFabric", Right: Root, Scope: OfFabric, Audit: AuditAlways},
		{ID: "getNearest", Right: Authenticated, Scope: OfPlanet},
		{ID: "listDatacenters", Right: Authenticated, Scope: OfPlanet},
		{ID: "getLocalDatacenter", Right: Authenticated, Scope: OfPlanet},
		{ID: "getDatacenter", Right: Authenticated, Scope: OfPlanet},
		{ID: "getTenantDatacenters", Right: Authenticated, Scope: OfPlanet},
		{ID: "setSpotDatacenter", Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored},
		{ID: "listLimits", Right: Authenticated, Scope: OfPlanet},
		{ID: "getUsage", Right: Admin, Scope: OfTenant},
		{ID: "listPlans", Right: Planet, Scope: OfPlanet},
		{ID: "setPlan", Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "removePlan", Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "getVersion", Right: Authenticated, Scope: OfPlanet},
		{ID: "getEngine", Right: Authenticated, Scope: OfPlanet},
		{ID: "getStatus", Right: Authenticated, Scope: OfPlanet},
		{ID: "getAvailability", Right: Authenticated, Scope: OfPlanet},
		{ID: "getRole", Right: Authenticated, Scope: OfPlanet},
		{ID: "getTime", Right: Authenticated, Scope: OfPlanet},
		{ID: "getLive", Right: Public, Scope: OfPlanet},
		{ID: "getReady", Right: Public, Scope: OfPlanet},
		{ID: "getMetrics", Right: Authenticated, Scope: OfPlanet, Metrics: true, Diagnostic: true},
		{ID: "listMachines", Right: Planet, Scope: OfPlanet},
		{ID: "addMachine", Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "drainMachine", Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "removeMachine", Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "moveFabric", Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "backUp", Right: Planet, Scope: OfPlanet, Transaction: TxIgnored, Audit: AuditAlways},
	}},
	// Audit
	{fabricSettings, []Spec{
		{ID: "listAudit", Right: Admin, Scope: OfFabric, Class: Reads},
	}},
	// Others
	{noFabric, []Spec{
		{ID: "useLaterParts", Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored}, // unimplemented routes
		{ID: "createStreamPassword", Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored},
		{ID: "showPage", Right: Public, Scope: OfPlanet},
		{ID: "visitSite", Right: Public, Scope: OfPlanet, Class: Reads, Audit: AuditNever},
		{ID: "startJob", Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
	}},
}
