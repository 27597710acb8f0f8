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
		{ID: "signIn", Retry: Safe, Right: Public, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "listSignIns", Retry: Safe, Right: Public, Scope: OfPlanet},
		{ID: "startSignIn", Retry: Safe, Right: Public, Scope: OfPlanet},
		{ID: "endSignIn", Retry: Safe, Right: Public, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "signUp", Retry: Safe, Right: Public, Scope: OfPlanet},
		{ID: "confirmSignUp", Retry: Safe, Right: Public, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "listUsers", Retry: Safe, Right: Admin, Scope: OfTenant},
		{ID: "createUser", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUser", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "updateUser", Retry: Safe, Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "replaceUser", Retry: Safe, Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeUser", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "listKeys", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "createKey", Retry: Safe, Right: Admin, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "validateKey", Retry: Safe, Right: Authenticated, Scope: OfTenant, Transaction: TxIgnored},
		{ID: "getKey", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "removeKey", Retry: Safe, Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "listTenants", Retry: Safe, Right: Authenticated, Scope: OfTenant},
	}},
	// Tenants
	{noFabric, []Spec{
		{ID: "createTenant", Retry: Safe, Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "getTenant", Retry: Safe, Right: Planet, Scope: OfPlanet},
		{ID: "updateTenant", Retry: Safe, Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeTenant", Retry: Safe, Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
	}},
	// End users of applications: the trusted identity providers (issuers), and the revocation of tokens
	{fabricData, []Spec{
		{ID: "listIssuers", Retry: Safe, Right: Admin, Scope: OfContent, Class: Reads},
		{ID: "getIssuer", Retry: Safe, Right: Admin, Scope: OfContent, Class: Reads},
		{ID: "setIssuer", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "dropIssuer", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "revokeTickets", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Roles, and short-lived tokens with a subset of the caller's rights (tickets)
	{fabricSettings, []Spec{
		{ID: "listRoles", Retry: Safe, Right: Admin, Scope: OfFabric},
		{ID: "showRole", Retry: Safe, Right: Admin, Scope: OfFabric},
		{ID: "setRole", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeRole", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "createTicket", Retry: Safe, Right: Authenticated, Scope: OfFabric, Audit: AuditAlways},
		{ID: "getUserRoles", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setUserRoles", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "freeUser", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways}, // makes the user unrestricted
		{ID: "getKeyRoles", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setKeyRoles", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "freeKey", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways}, // makes the key unrestricted
	}},
	// Access levels, attributes and tokens of single users and API keys
	{noFabric, []Spec{
		{ID: "listUserFabrics", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "getUserFabricLevel", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setUserFabricLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserFabricLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "listUserLevels", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setUserCollectionLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserCollectionLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUserLevel", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setUserLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUserBilling", Retry: Safe, Right: Root, Scope: OfOwn},
		{ID: "setUserBilling", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearUserBilling", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "getUserAttributes", Retry: Safe, Right: Root, Scope: OfOwn},
		{ID: "setUserAttributes", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeUserAttribute", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "listKeyFabrics", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "getKeyFabricLevel", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setKeyFabricLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyFabricLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "listKeyLevels", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setKeyCollectionLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyCollectionLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getKeyLevel", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "setKeyLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyLevel", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getKeyBilling", Retry: Safe, Right: Root, Scope: OfOwn},
		{ID: "setKeyBilling", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "clearKeyBilling", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "getKeyAttributes", Retry: Safe, Right: Root, Scope: OfOwn},
		{ID: "setKeyAttributes", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "removeKeyAttribute", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "createAccessToken", Retry: Safe, Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
		{ID: "listAccessTokens", Retry: Safe, Right: Root, Scope: OfOwn},
		{ID: "removeAccessToken", Retry: Safe, Right: Root, Scope: OfOwn, WritesSystem: true, Audit: AuditAlways},
	}},
	// Fabrics and their regions: geo-partitions, which only some locations store
	{fabricSettings, []Spec{
		{ID: "listFabrics", Retry: Safe, Right: Authenticated, Scope: OfTenant},
		{ID: "createFabric", Retry: Safe, Right: Admin, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways},
		{ID: "listFabricsInFull", Retry: Safe, Right: Authenticated, Scope: OfTenant},
		{ID: "getFabric", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "setFabricLocations", Retry: Safe, Right: Root, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "listRegions", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "getRegion", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "createRegion", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "updateRegion", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "dropRegion", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "getFabricMetadata", Retry: Safe, Right: Read, Scope: OfFabric},
		{ID: "replaceFabricMetadata", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "updateFabricMetadata", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
		{ID: "dropFabric", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways},
	}},
	// Personal data: moving the rows of one person (data subject) to another region, or erasing them
	{fabricData, []Spec{
		{ID: "moveSubject", Retry: Safe, Right: Write, Scope: OfFabric, Class: Writes, Audit: AuditAlways},
		{ID: "eraseSubject", Retry: Safe, Right: Write, Scope: OfFabric, Class: Writes, FreesStorage: true, Audit: AuditAlways},
		{ID: "listErasures", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads},
	}},
	// Collections
	{fabricData, []Spec{
		{ID: "listCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createCollection", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LongRunning: true},
		{ID: "getCollection", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "dropCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "getCollectionProperties", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "setCollectionProperties", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true},
		{ID: "countDocuments", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "getCollectionFigures", Retry: Safe, Right: Read, Scope: OfCollection, Splits: true, Command: true}, // collection statistics
		{ID: "getCollectionMetadata", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "setCollectionMetadata", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "listUnplacedRows", Retry: Safe, Right: Admin, Scope: OfCollection}, // rows of a regional collection that are in no region
		{ID: "removeUnplacedRows", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "getHomes", Retry: Safe, Right: Read, Scope: OfCollection}, // counts single-writer documents by their owning location
		{ID: "truncateCollection", Retry: Keyed, ClaimsKey: true, Resumable: true, Right: Admin, Scope: OfCollection, Transaction: TxJoined, Audit: AuditAlways, Splits: true, LongRunning: true, Command: true},
		{ID: "refreshCollection", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true}, // a no-op for compatibility
		{ID: "renameCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways},
	}},
	// Documents
	{fabricData, []Spec{
		{ID: "insertDocuments", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "insertDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "replaceDocuments", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "readDocuments", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "updateDocuments", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "removeDocuments", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "getDocument", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "headDocument", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "replaceDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "updateDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "removeDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Command: true},
		{ID: "refuseKey", Retry: Safe, Right: Authenticated, Scope: OfCollection, FineGrainedAccess: true, Transaction: TxJoined}, // rejects a key with a slash
		{ID: "getSeal", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads},
		{ID: "sealField", Retry: Safe, Right: Write, Scope: OfCollection, Class: Writes}, // closes an increasing field to later writes
		{ID: "listEdges", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "writeAtomically", Retry: Keyed, Right: Write, Scope: OfContent, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "getProvenance", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads},
		{ID: "getWhy", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads},                          // the writes behind a document, and those that lost conflicts
		{ID: "getCosts", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads},                        // what each constraint adds to a write
		{ID: "restoreLost", Retry: Keyed, ClaimsKey: true, Right: Write, Scope: OfCollection, Class: Writes}, // repeats a write that lost a conflict
		{ID: "getHome", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads},                         // the location that owns a single-writer document
		{ID: "moveHome", Retry: Safe, Right: Write, Scope: OfCollection, Class: Writes},
		{ID: "getRights", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads}, // the escrow shares of bounded counters
		{ID: "listConflicts", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads},
		{ID: "followChanges", Retry: Safe, Right: Read, Scope: OfContent, Class: Streams, FeedTicket: TicketOfCollection},
		{ID: "followChangesBySocket", Retry: Safe, Right: Read, Scope: OfContent, Class: Streams, FeedTicket: TicketOfCollection},
		// Issues a short-lived credential that only the operations with a FeedTicket accept.
		{ID: "createFeedTicket", Retry: Safe, Right: Read, Scope: OfContent, Unmetered: true},
	}},
	// Key-values
	{fabricData, []Spec{
		{ID: "listKeyValueCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createKeyValueCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true},
		{ID: "dropKeyValueCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "countKeyValues", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "listKeysOfValues", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true},
		{ID: "truncateKeyValues", Retry: Keyed, ClaimsKey: true, Resumable: true, Right: Admin, Scope: OfCollection, Transaction: TxJoined, Audit: AuditAlways, Splits: true, LongRunning: true, Command: true},
		{ID: "setValues", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "getValue", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "headValue", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "removeValue", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Command: true},
		{ID: "getValues", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "removeValues", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Splits: true, Command: true},
		{ID: "countKeyValueGroup", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true, Command: true},
		{ID: "listKeyValueGroups", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true},
		{ID: "groupKeyValues", Retry: Keyed, ClaimsKey: true, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true, Command: true},
	}},
	// Indexes
	{fabricData, []Spec{
		{ID: "listIndexes", Retry: Safe, Right: Read, Scope: OfCollection},
		{ID: "createIndex", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true},
		{ID: "createIndexOfType", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true},
		{ID: "getIndex", Retry: Safe, Right: Read, Scope: OfCollection},
		{ID: "dropIndex", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways},
	}},
	// Time series
	{fabricData, []Spec{
		{ID: "insertPoints", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Splits: true, Command: true},
	}},
	// Import and export
	{fabricData, []Spec{
		{ID: "importLines", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true},
		{ID: "importRows", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true},
		{ID: "exportCollection", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true},
		{ID: "exportQuery", Retry: Safe, Right: Read, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
	}},
	// Queries
	{fabricData, []Spec{
		{ID: "followQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric},
		{ID: "followLongQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric},
		{ID: "followQueryBySocket", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric},
		{ID: "runQuery", Retry: Keyed, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "nextBatch", Retry: Unsafe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "nextBatchByPost", Retry: Unsafe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "repeatBatch", Retry: Safe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "closeCursor", Retry: Safe, Right: Authenticated, Scope: OfOwn, Transaction: TxJoined, Command: true},
		{ID: "runSQL", Retry: Safe, Right: Authenticated, Scope: OfContent},
		{ID: "parseQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, FineGrainedAccess: true, Transaction: TxIgnored},
		{ID: "explainQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "listRunningQueries", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "listSlowQueries", Retry: Safe, Right: Admin, Scope: OfOwn},
		{ID: "clearSlowQueries", Retry: Safe, Right: Admin, Scope: OfFabric, Transaction: TxIgnored, Audit: AuditAlways},
		{ID: "killQuery", Retry: Safe, Right: Admin, Scope: OfOwn, Transaction: TxIgnored, Audit: AuditAlways},
		{ID: "getQueryProperties", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "setQueryProperties", Retry: Safe, Right: Admin, Scope: OfFabric, Transaction: TxIgnored, Audit: AuditAlways},
		{ID: "listRules", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "listFunctions", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "listUserFunctions", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "createUserFunction", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "dropUserFunction", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Saved queries, which the API calls workers. The scope OfWorker is one saved query, pipeline or function.
	{fabricData, []Spec{
		{ID: "saveWorker", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "listWorkers", Retry: Safe, Right: Read, Scope: OfContent},
		{ID: "importWorkers", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "runWorker", Retry: Keyed, Right: Run, Scope: OfWorker, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "nextBatchOfWorker", Retry: Unsafe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true},
		{ID: "getWorker", Retry: Safe, Right: Read, Scope: OfWorker},
		{ID: "updateWorker", Retry: Safe, Right: Admin, Scope: OfWorker, Audit: AuditAlways},
		{ID: "removeWorker", Retry: Safe, Right: Admin, Scope: OfWorker, Audit: AuditAlways},
	}},
	// Declarative configuration of a fabric, as with `selvedge apply`
	{fabricData, []Spec{
		{ID: "getApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries},
		{ID: "pullApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries},
		{ID: "diffApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Audit: AuditAlways, LongRunning: true},
	}},
	// applyApplication needs the data too, but gets it by moving the fabric to the machine that handles the request. It is never
	// forwarded to another location.
	{fabricSettings, []Spec{
		{ID: "applyApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Audit: AuditAlways, LongRunning: true},
	}},
	// Stream processing. The StreamApp operations present the same pipelines in the format of a compatibility API.
	{fabricData, []Spec{
		{ID: "listPipelines", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads},
		{ID: "deployPipeline", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "movePipeline", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "getPipeline", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "dropPipeline", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "retryPipelineFaults", Retry: Keyed, ClaimsKey: true, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "listPipelineDeliveries", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "tryPipeline", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "listStreamApps", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads},
		{ID: "createStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "checkStreamApp", Retry: Safe, Right: Authenticated, Scope: OfFabric, Class: Queries},
		{ID: "listStreamAppSamples", Retry: Safe, Right: Authenticated, Scope: OfFabric},
		{ID: "getStreamApp", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "updateStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "activateStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "askStreamApp", Retry: Safe, Right: Read, Scope: OfWorker, Class: Queries, FineGrainedAccess: true}, // queries a table of a pipeline
		{ID: "dropStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Functions
	{fabricData, []Spec{
		{ID: "listDeployments", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads},
		{ID: "deployFunction", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "getDeployment", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "dropFunction", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "callFunction", Retry: Keyed, Right: Run, Scope: OfWorker, Class: Queries, FineGrainedAccess: true},
		{ID: "tryFunction", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways},
		{ID: "rollBackFunction", Retry: Keyed, ClaimsKey: true, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "listFunctionLogs", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "retryFunctionFaults", Retry: Keyed, ClaimsKey: true, Right: Admin, Scope: OfContent, Audit: AuditAlways},
		{ID: "listFunctionDeliveries", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads},
		{ID: "visitFunction", Retry: Keyed, Right: Public, Scope: OfPlanet, Class: Queries, Audit: AuditNever}, // calls a public function
		{ID: "listSecrets", Retry: Safe, Right: Admin, Scope: OfContent, Class: Reads},
		{ID: "setSecret", Retry: Safe, Right: Admin, Scope: OfContent, Class: Writes, Audit: AuditAlways},
		{ID: "dropSecret", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways},
	}},
	// Static web sites, and the limits of end users (subjects)
	{fabricData, []Spec{
		{ID: "getSite", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads},
		{ID: "putSite", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Writes, Audit: AuditAlways, LongRunning: true},
		{ID: "dropSite", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, LongRunning: true},
		{ID: "getSubjectLimits", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads},
		{ID: "setSubjectLimits", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
	}},
	// Transactions
	{fabricData, []Spec{
		{ID: "beginTransaction", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored, Command: true},
		{ID: "listTransactions", Retry: Safe, Right: Authenticated, Scope: OfOwn},
		{ID: "runScript", Retry: Keyed, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored},
		{ID: "getTransaction", Retry: Safe, Right: Authenticated, Scope: OfOwn},
		{ID: "commitTransaction", Retry: Safe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored, Command: true},
		{ID: "abortTransaction", Retry: Safe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored, Command: true},
	}},
	// Graphs
	{fabricData, []Spec{
		{ID: "listGraphs", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createGraph", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "getGraph", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "dropGraph", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "listVertexCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "addVertexCollection", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "removeVertexCollection", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "listEdgeCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "addEdgeDefinition", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "replaceEdgeDefinition", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "removeEdgeDefinition", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways},
		{ID: "insertVertex", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getVertex", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "updateVertex", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "replaceVertex", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeVertex", Retry: Keyed, Right: Write, Scope: OfContent, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
		{ID: "insertEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "getEdge", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "updateEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "replaceEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined},
		{ID: "removeEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined},
	}},
	// Batches and asynchronous jobs
	{noFabric, []Spec{
		{ID: "runBatch", Retry: Keyed, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Unmetered: true, Transaction: TxIgnored},
		{ID: "listDoneJobs", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true},
		{ID: "listPendingJobs", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true},
		{ID: "getJob", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true},
		{ID: "takeJob", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "cancelJob", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "forgetJobs", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "forgetExpiredJobs", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
		{ID: "forgetJob", Retry: Safe, Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
	}},
	// Streams
	{fabricData, []Spec{
		{ID: "listStreams", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true},
		{ID: "createStream", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LongRunning: true},
		{ID: "getStream", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "keepStream", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways}, // sets retention and compaction
		{ID: "dropStream", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways},
		{ID: "publishMessage", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true, Transaction: TxJoined, FineGrainedAccess: true, Splits: true, Command: true},
		{ID: "publishMessages", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true, Transaction: TxJoined, FineGrainedAccess: true, Splits: true, Command: true},
		{ID: "readMessages", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true},
		{ID: "nameSubscriptions", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "listSubscriptions", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "setSubscription", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "seekSubscription", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "clearBacklog", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "clearBacklogs", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfContent},
		{ID: "pullMessages", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true},
		{ID: "acknowledgeMessages", Retry: Safe, Right: Read, Scope: OfCollection, Class: Writes, FreesStorage: true, Transaction: TxJoined, FineGrainedAccess: true},
		{ID: "extendLease", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true},
		{ID: "removeSubscription", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true},
		{ID: "removeSubscriptions", Retry: Safe, Right: Read, Scope: OfContent},
		{ID: "listGuests", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads},                       // the clients in a room (presence channel)
		{ID: "sayInRoom", Retry: Unsafe, Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true}, // broadcasts to a room
		{ID: "enterRoom", Retry: Safe, Right: Read, Scope: OfCollection, Class: Streams, FeedTicket: TicketOfFabric},
		{ID: "publishBySocket", Retry: Safe, Right: Write, Scope: OfCollection, Class: Streams, PublishOnly: true, FineGrainedAccess: true, Splits: true},
		{ID: "consumeBySocket", Retry: Safe, Right: Read, Scope: OfCollection, Class: Streams, FineGrainedAccess: true},
		{ID: "readBySocket", Retry: Safe, Right: Read, Scope: OfCollection, Class: Streams, FeedTicket: TicketOfFabric, FineGrainedAccess: true},
	}},
	// Locations and the links between them (the mesh), usage, health, machines and backups
	{fabricSettings, []Spec{
		{ID: "getMesh", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "followMesh", Retry: Safe, Right: Authenticated, Scope: OfFabric, Class: Streams, Diagnostic: true},
		{ID: "getSelf", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "getTree", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true}, // the replication tree of a location
		{ID: "listEvents", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "getHistory", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true},
		{ID: "getDigest", Retry: Safe, Right: Read, Scope: OfFabric, Class: Queries},
		{ID: "setLink", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "healLinks", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "setAnchor", Retry: Safe, Right: Root, Scope: OfFabric, Audit: AuditAlways}, // sets the location that decides on membership
		{ID: "evictLocation", Retry: Safe, Right: Root, Scope: OfFabric, Audit: AuditAlways},
		{ID: "evictFromPlanet", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "leaveFabric", Retry: Safe, Right: Root, Scope: OfFabric, Audit: AuditAlways},
		{ID: "getNearest", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "listDatacenters", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getLocalDatacenter", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getDatacenter", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getTenantDatacenters", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "setSpotDatacenter", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored},
		{ID: "listLimits", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getUsage", Retry: Safe, Right: Admin, Scope: OfTenant},
		{ID: "listPlans", Retry: Safe, Right: Planet, Scope: OfPlanet},
		{ID: "setPlan", Retry: Safe, Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "removePlan", Retry: Safe, Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "getVersion", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getEngine", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getStatus", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getAvailability", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getRole", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getTime", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getLive", Retry: Safe, Right: Public, Scope: OfPlanet},
		{ID: "getReady", Retry: Safe, Right: Public, Scope: OfPlanet},
		{ID: "getMetrics", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Metrics: true, Diagnostic: true},
		{ID: "listMachines", Retry: Safe, Right: Planet, Scope: OfPlanet},
		{ID: "addMachine", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "drainMachine", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "removeMachine", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "moveFabric", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "backUp", Retry: Safe, Right: Planet, Scope: OfPlanet, Transaction: TxIgnored, Audit: AuditAlways},
	}},
	// Audit
	{fabricSettings, []Spec{
		{ID: "listAudit", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads},
	}},
	// Others
	{noFabric, []Spec{
		{ID: "useLaterParts", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored}, // unimplemented routes
		{ID: "createStreamPassword", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored},
		{ID: "showPage", Retry: Safe, Right: Public, Scope: OfPlanet},
		{ID: "visitSite", Retry: Safe, Right: Public, Scope: OfPlanet, Class: Reads, Audit: AuditNever},
		{ID: "startJob", Retry: Keyed, Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored},
	}},
}
