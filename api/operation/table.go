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
		{ID: "signIn", Retry: Safe, Right: Public, Scope: OfPlanet, Audit: AuditAlways, OnAnySet: true},
		{ID: "listSignIns", Retry: Safe, Right: Public, Scope: OfPlanet, OnAnySet: true},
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
		{ID: "listIssuers", Retry: Safe, Right: Admin, Scope: OfContent, Class: Reads, Regional: InParent},
		{ID: "getIssuer", Retry: Safe, Right: Admin, Scope: OfContent, Class: Reads, Regional: InParent},
		{ID: "setIssuer", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, Regional: InParent},
		{ID: "dropIssuer", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, Regional: InParent},
		{ID: "listRevocations", Retry: Safe, Right: Admin, Scope: OfContent, Class: Reads, Regional: InParent},
		{ID: "revokeTickets", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, Regional: InParent},
	}},
	// Roles, and short-lived tokens with a subset of the caller's rights (tickets)
	{fabricSettings, []Spec{
		{ID: "listRoles", Retry: Safe, Right: Admin, Scope: OfFabric, Regional: InParent},
		{ID: "showRole", Retry: Safe, Right: Admin, Scope: OfFabric, Regional: InParent},
		{ID: "setRole", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "removeRole", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "createTicket", Retry: Safe, Right: Authenticated, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "getUserRoles", Retry: Safe, Right: Admin, Scope: OfOwn, Regional: InParent},
		{ID: "setUserRoles", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "freeUser", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways, Regional: InParent}, // makes the user unrestricted
		{ID: "getKeyRoles", Retry: Safe, Right: Admin, Scope: OfOwn, Regional: InParent},
		{ID: "setKeyRoles", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "freeKey", Retry: Safe, Right: Root, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways, Regional: InParent}, // makes the key unrestricted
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
		{ID: "listFabrics", Retry: Safe, Right: Authenticated, Scope: OfTenant, Regional: InParent},
		{ID: "createFabric", Retry: Safe, Right: Admin, Scope: OfTenant, WritesSystem: true, Audit: AuditAlways, Machine: OnOwnerRecalling, Regional: InParent},
		{ID: "listFabricsInFull", Retry: Safe, Right: Authenticated, Scope: OfTenant, Regional: InParent},
		{ID: "getFabric", Retry: Safe, Right: Authenticated, Scope: OfFabric, Regional: InParent},
		{ID: "setFabricLocations", Retry: Safe, Right: Root, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Machine: OnOwnerRecalling, Regional: InParent},
		{ID: "getFailover", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true, Regional: InParent},
		{ID: "setFailover", Retry: Safe, Right: Root, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "listRegions", Retry: Safe, Right: Authenticated, Scope: OfFabric, Regional: InParent},
		{ID: "getRegion", Retry: Safe, Right: Authenticated, Scope: OfFabric, Regional: InParent},
		{ID: "createRegion", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "updateRegion", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "dropRegion", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "listDroppedErasures", Retry: Safe, Right: Admin, Scope: OfFabric, Regional: InParent},
		{ID: "getFabricMetadata", Retry: Safe, Right: Read, Scope: OfFabric, Regional: InParent},
		{ID: "replaceFabricMetadata", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "updateFabricMetadata", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Regional: InParent},
		{ID: "dropFabric", Retry: Safe, Right: Admin, Scope: OfFabric, WritesSystem: true, Audit: AuditAlways, Machine: OnOwnerRecalling, Regional: InParent},
	}},
	// The edition, which the fabric stores itself
	{fabricData, []Spec{
		{ID: "raiseEdition", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Audit: AuditAlways, Regional: InParent},
	}},
	// Personal data: moving the rows of one person (data subject) to another region, or erasing them
	{fabricData, []Spec{
		{ID: "moveSubject", Retry: Safe, Right: Write, Scope: OfFabric, Class: Writes, Audit: AuditAlways, Regional: ByPath},
		{ID: "eraseSubject", Retry: Safe, Right: Write, Scope: OfFabric, Class: Writes, FreesStorage: true, Audit: AuditAlways, Regional: ByPath},
		{ID: "listErasures", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads, Regional: ByPath},
	}},
	// Collections
	{fabricData, []Spec{
		{ID: "listCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: ByHeaderMetadata},
		{ID: "createCollection", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "getCollection", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Regional: ByHeaderMetadata},
		{ID: "dropCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, Regional: InParent},
		{ID: "getCollectionProperties", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Regional: ByHeaderMetadata},
		{ID: "setCollectionProperties", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "countDocuments", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Machine: OnAnyMachine, Regional: ByHeaderCount},
		{ID: "getCollectionFigures", Retry: Safe, Right: Read, Scope: OfCollection, Splits: true, Command: true, Regional: ByHeader}, // collection statistics
		{ID: "getCollectionMetadata", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Regional: ByHeaderMetadata},
		{ID: "setCollectionMetadata", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, Regional: InParent},
		{ID: "listUnplacedRows", Retry: Safe, Right: Admin, Scope: OfCollection, Regional: InParent}, // rows of a regional collection that are in no region
		{ID: "getUnplacedFile", Retry: Safe, Right: Admin, Scope: OfCollection, LongRunning: true, Regional: InParent},
		{ID: "placeUnplacedRows", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, Regional: InParent},
		{ID: "removeUnplacedRows", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, Regional: InParent},
		{ID: "getHomes", Retry: Safe, Right: Read, Scope: OfCollection, Regional: ByHeader}, // counts single-writer documents by their owning location
		{ID: "truncateCollection", Retry: Keyed, ClaimsKey: true, Resumable: true, Right: Admin, Scope: OfCollection, Transaction: TxJoined, Audit: AuditAlways, Splits: true, LongRunning: true, Command: true, Regional: ByHeader},
		{ID: "refreshCollection", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Regional: ByHeaderMetadata}, // a no-op for compatibility
		{ID: "renameCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, Regional: InParent},
	}},
	// Documents
	{fabricData, []Spec{
		{ID: "insertDocuments", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Regional: ByBody},
		{ID: "insertDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Regional: ByBody},
		{ID: "replaceDocuments", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Regional: ByBody},
		{ID: "readDocuments", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Machine: OnAnyMachine, Regional: ByHeader},
		{ID: "updateDocuments", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Regional: ByBody},
		{ID: "removeDocuments", Retry: Keyed, Stepwise: true, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Splits: true, Command: true, Regional: ByHeader},
		{ID: "getDocument", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Machine: OnAnyMachine, Regional: ByKey},
		{ID: "headDocument", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Machine: OnAnyMachine, Regional: ByKey},
		{ID: "replaceDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Regional: ByKey},
		{ID: "updateDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Regional: ByKey},
		{ID: "removeDocument", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Command: true, Regional: ByKey},
		{ID: "refuseKey", Retry: Safe, Right: Authenticated, Scope: OfCollection, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByHeaderMetadata}, // rejects a key with a slash
		{ID: "getSeal", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, Regional: ByKey},
		{ID: "sealField", Retry: Safe, Right: Write, Scope: OfCollection, Class: Writes, Regional: ByKey}, // closes an increasing field to later writes
		{ID: "listEdges", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, ListsEdges: true, Machine: OnAnyMachine, Regional: ByHeader},
		{ID: "writeAtomically", Retry: Keyed, Right: Write, Scope: OfContent, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Regional: ByBatch},
		// Each entry of a queue is authorised and admitted as its own operation.
		{ID: "runQueue", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Regional: ByHeader},
		{ID: "getProvenance", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, Regional: ByKey},
		{ID: "getWhy", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, Regional: ByKey},                                            // the writes behind a document, and those that lost conflicts
		{ID: "getCosts", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, LocalState: true, Regional: ByKey},                        // what each constraint adds to a write
		{ID: "restoreLost", Retry: Keyed, ClaimsKey: true, Right: Write, Scope: OfCollection, Class: Writes, LocalState: true, Regional: ByKey}, // repeats a write that lost a conflict
		{ID: "getHome", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, Regional: ByKey},                                           // the location that owns a single-writer document
		{ID: "moveHome", Retry: Safe, Right: Write, Scope: OfCollection, Class: Writes, Regional: ByKey},
		{ID: "getRights", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, LocalState: true, Regional: ByKey}, // the escrow shares of bounded counters
		{ID: "listConflicts", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads, FiltersByCollection: true, LocalState: true, Regional: ByHeader},
		{ID: "followChanges", Retry: Safe, Right: Read, Scope: OfContent, Class: Streams, FeedTicket: TicketOfCollection, Spans: true, Regional: ByHeader},
		{ID: "followChangesBySocket", Retry: Safe, Right: Read, Scope: OfContent, Class: Streams, FeedTicket: TicketOfCollection, Spans: true, Regional: ByHeader},
		// Issues a short-lived credential that only the operations with a FeedTicket accept.
		{ID: "createFeedTicket", Retry: Safe, Right: Read, Scope: OfContent, Unmetered: true, Spans: true, Regional: ByHeaderMetadata},
	}},
	// Files
	{fabricData, []Spec{
		{ID: "putFile", Retry: Keyed, Right: Write, Scope: OfCollection, FineGrainedAccess: true, Class: Writes, LongRunning: true, Regional: ByKey},
		{ID: "getUpload", Retry: Safe, Right: Write, Scope: OfCollection, FineGrainedAccess: true, Class: Reads, Regional: ByKey},
		{ID: "getFile", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Class: Reads, LongRunning: true, Regional: ByKey},
		{ID: "headFile", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Class: Reads, Regional: ByKey},
		{ID: "getPublicFile", Retry: Safe, Right: Public, Scope: OfCollection, FineGrainedAccess: true, Class: Reads, LongRunning: true, Audit: AuditNever, Regional: ByKey},
		{ID: "removeFile", Retry: Keyed, Right: Write, Scope: OfCollection, FineGrainedAccess: true, Class: Writes, FreesStorage: true, Regional: ByKey},
		{ID: "createFileLink", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Class: Reads, Regional: ByKey},
	}},
	// Key-values
	{fabricData, []Spec{
		{ID: "listKeyValueCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: ByHeaderMetadata},
		{ID: "createKeyValueCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "dropKeyValueCollection", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, Regional: InParent},
		{ID: "countKeyValues", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Machine: OnAnyMachine, Regional: ByHeaderCount},
		{ID: "listKeysOfValues", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Machine: OnAnyMachine, Regional: ByHeader},
		{ID: "truncateKeyValues", Retry: Keyed, ClaimsKey: true, Resumable: true, Right: Admin, Scope: OfCollection, Transaction: TxJoined, Audit: AuditAlways, Splits: true, LongRunning: true, Command: true, Regional: ByHeader},
		{ID: "setValues", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Regional: ByHeader},
		{ID: "getValue", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Machine: OnAnyMachine, Regional: ByKey},
		{ID: "headValue", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Machine: OnAnyMachine, Regional: ByKey},
		{ID: "removeValue", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Command: true, Regional: ByKey},
		{ID: "getValues", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Command: true, Machine: OnAnyMachine, Regional: ByHeader},
		{ID: "removeValues", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Splits: true, Command: true, Regional: ByHeader},
		{ID: "countKeyValueGroup", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true, Command: true, Regional: ByHeader},
		{ID: "listKeyValueGroups", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true, Regional: ByHeader},
		{ID: "groupKeyValues", Retry: Keyed, ClaimsKey: true, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true, Command: true, Regional: ByHeader},
	}},
	// Redis. The verb checks the right to write and the storage limit, because they depend on the commands.
	{fabricData, []Spec{
		{ID: "runRedis", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfCollection, Class: Writes, FreesStorage: true, Command: true, Regional: InParent},
		{ID: "runRedisByPath", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfCollection, Class: Writes, FreesStorage: true, Command: true, Regional: InParent},
	}},
	// Search views and analyzers
	{fabricData, []Spec{
		{ID: "listViews", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "createView", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "getView", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "getViewProperties", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "replaceView", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "updateView", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "renameView", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "dropView", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "setCollectionSearch", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "queryCollectionView", Retry: Safe, Right: Read, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByQuery},
		{ID: "listAnalyzers", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "createAnalyzer", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "getAnalyzer", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "dropAnalyzer", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
	}},
	// Indexes
	{fabricData, []Spec{
		{ID: "listIndexes", Retry: Safe, Right: Read, Scope: OfCollection, Regional: ByHeaderMetadata},
		{ID: "createIndex", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "createIndexOfType", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "getIndex", Retry: Safe, Right: Read, Scope: OfCollection, Regional: ByHeaderMetadata},
		{ID: "dropIndex", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, Regional: InParent},
	}},
	// Time series
	{fabricData, []Spec{
		{ID: "insertPoints", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Splits: true, Command: true, Regional: ByHeader},
	}},
	// Import and export
	{fabricData, []Spec{
		{ID: "importLines", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true, Regional: ByHeader},
		{ID: "importRows", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, LongRunning: true, Regional: ByHeader},
		{ID: "exportCollection", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Splits: true, Regional: ByHeader},
		{ID: "exportQuery", Retry: Safe, Right: Read, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByQuery},
	}},
	// Queries
	{fabricData, []Spec{
		{ID: "followQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric, Regional: ByLiveQuery},
		{ID: "followLongQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric, Regional: ByLiveQuery},
		{ID: "followQueryBySocket", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Streams, FineGrainedAccess: true, FeedTicket: TicketOfFabric, Regional: ByLiveQuery},
		{ID: "runQuery", Retry: Keyed, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Machine: OnAnyMachineIfShort, Regional: ByQuery},
		{ID: "nextBatch", Retry: Unsafe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Regional: ByHeader},
		{ID: "nextBatchByPost", Retry: Unsafe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Regional: ByHeader},
		{ID: "repeatBatch", Retry: Safe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Regional: ByHeader},
		{ID: "closeCursor", Retry: Safe, Right: Authenticated, Scope: OfOwn, Transaction: TxJoined, Command: true, Regional: ByHeader},
		{ID: "runSQL", Retry: Safe, Right: Authenticated, Scope: OfContent, Regional: ByHeader},
		{ID: "runBatchedQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Regional: ByHeader},
		{ID: "parseQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, FineGrainedAccess: true, Transaction: TxIgnored, Regional: ByHeader},
		{ID: "explainQuery", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByQuery},
		{ID: "listRunningQueries", Retry: Safe, Right: Admin, Scope: OfOwn, LocalState: true, Regional: ByHeader},
		{ID: "listSlowQueries", Retry: Safe, Right: Admin, Scope: OfOwn, LocalState: true, Regional: ByHeader},
		{ID: "clearSlowQueries", Retry: Safe, Right: Admin, Scope: OfFabric, Transaction: TxIgnored, Audit: AuditAlways, LocalState: true, Regional: ByHeader},
		{ID: "killQuery", Retry: Safe, Right: Admin, Scope: OfOwn, Transaction: TxIgnored, Audit: AuditAlways, LocalState: true, Regional: ByHeader},
		{ID: "getQueryProperties", Retry: Safe, Right: Authenticated, Scope: OfFabric, LocalState: true, Regional: ByHeader},
		{ID: "setQueryProperties", Retry: Safe, Right: Admin, Scope: OfFabric, Transaction: TxIgnored, Audit: AuditAlways, LocalState: true, Regional: ByHeader},
		{ID: "listRules", Retry: Safe, Right: Authenticated, Scope: OfFabric, Regional: InParent},
		{ID: "listFunctions", Retry: Safe, Right: Authenticated, Scope: OfFabric, Regional: InParent},
		{ID: "listUserFunctions", Retry: Safe, Right: Authenticated, Scope: OfFabric, Regional: InParent},
		{ID: "createUserFunction", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways, Regional: InParent},
		{ID: "dropUserFunction", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, Regional: InParent},
	}},
	// Saved queries, which the API calls workers. The scope OfWorker is one saved query, pipeline or function.
	{fabricData, []Spec{
		{ID: "saveWorker", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "listWorkers", Retry: Safe, Right: Read, Scope: OfContent, Regional: InParent},
		{ID: "importWorkers", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "runWorker", Retry: Keyed, Right: Run, Scope: OfWorker, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Machine: OnAnyMachineIfShort, Regional: ByQuery},
		{ID: "nextBatchOfWorker", Retry: Unsafe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxJoined, Command: true, Regional: ByHeader},
		{ID: "getWorker", Retry: Safe, Right: Read, Scope: OfWorker, Regional: InParent},
		{ID: "updateWorker", Retry: Safe, Right: Admin, Scope: OfWorker, Audit: AuditAlways, Regional: InParent},
		{ID: "removeWorker", Retry: Safe, Right: Admin, Scope: OfWorker, Audit: AuditAlways, Regional: InParent},
	}},
	// Declarative configuration of a fabric, as with `selvedge apply`
	{fabricData, []Spec{
		{ID: "getApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Regional: InParent},
		{ID: "pullApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Regional: InParent},
		{ID: "listApplicationDeploys", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Regional: InParent},
		{ID: "getApplicationDeploy", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Regional: InParent},
		{ID: "listApplicationLogs", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "diffApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Audit: AuditAlways, LongRunning: true, Regional: InParent},
	}},
	// applyApplication needs the data too, but gets it by moving the fabric to the machine that handles the request. It is never
	// forwarded to another location.
	{fabricSettings, []Spec{
		// It also writes _system, which stores the fabric's roles.
		{ID: "applyApplication", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Queries, Audit: AuditAlways, LongRunning: true, Machine: OnOwnerRecalling, Regional: InParent},
	}},
	// Stream processing. The StreamApp operations present the same pipelines in the format of a compatibility API.
	{fabricData, []Spec{
		{ID: "listPipelines", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "deployPipeline", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways, LocalState: true, Regional: InParent},
		{ID: "movePipeline", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LocalState: true, Regional: InParent},
		{ID: "getPipeline", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "dropPipeline", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LocalState: true, Regional: InParent},
		{ID: "retryPipelineFaults", Retry: Keyed, ClaimsKey: true, Right: Admin, Scope: OfContent, Audit: AuditAlways, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "listPipelineDeliveries", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "tryPipeline", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways, LocalState: true, Regional: ByHeader},
		{ID: "listStreamApps", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads, LocalState: true, Regional: InParent},
		{ID: "createStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways, LocalState: true, Regional: InParent},
		{ID: "checkStreamApp", Retry: Safe, Right: Authenticated, Scope: OfFabric, Class: Queries, LocalState: true, Regional: InParent},
		{ID: "listStreamAppSamples", Retry: Safe, Right: Authenticated, Scope: OfFabric, LocalState: true, Regional: InParent},
		{ID: "getStreamApp", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads, LocalState: true, Regional: InParent},
		{ID: "updateStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways, LocalState: true, Regional: InParent},
		{ID: "activateStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LocalState: true, Regional: InParent},
		{ID: "askStreamApp", Retry: Safe, Right: Read, Scope: OfWorker, Class: Queries, FineGrainedAccess: true, LocalState: true, Regional: ByHeader}, // queries a table of a pipeline
		{ID: "publishToStreamApp", Retry: Keyed, Right: Write, Scope: OfContent, Class: Writes, PublishOnly: true, FineGrainedAccess: true, Regional: InParent},
		{ID: "dropStreamApp", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LocalState: true, Regional: InParent},
	}},
	// Functions
	{fabricData, []Spec{
		{ID: "listDeployments", Retry: Safe, Right: Read, Scope: OfContent, Class: Reads, Spans: true, Regional: ByHeader},
		{ID: "deployFunction", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways, Regional: InParent},
		{ID: "getDeployment", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads, Regional: ByHeader},
		{ID: "dropFunction", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, Regional: InParent},
		{ID: "callFunction", Retry: Keyed, Right: Run, Scope: OfWorker, Class: Queries, FineGrainedAccess: true, RunsCode: true, Regional: ByHeader},
		{ID: "tryFunction", Retry: Safe, Right: Admin, Scope: OfContent, Class: Queries, Audit: AuditAlways, Regional: ByHeader},
		{ID: "rollBackFunction", Retry: Keyed, ClaimsKey: true, Right: Admin, Scope: OfContent, Audit: AuditAlways, Regional: InParent},
		{ID: "listFunctionLogs", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "retryFunctionFaults", Retry: Keyed, ClaimsKey: true, Right: Admin, Scope: OfContent, Audit: AuditAlways, Spans: true, Regional: ByHeader},
		{ID: "listFunctionDeliveries", Retry: Safe, Right: Read, Scope: OfWorker, Class: Reads, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "visitFunction", Retry: Keyed, Right: Public, Scope: OfPlanet, Class: Queries, Audit: AuditNever, RunsCode: true, Regional: ByHeader, OnAnySet: true}, // calls a public function
		{ID: "listSecrets", Retry: Safe, Right: Admin, Scope: OfContent, Class: Reads, Regional: InParent},
		{ID: "setSecret", Retry: Safe, Right: Admin, Scope: OfContent, Class: Writes, Audit: AuditAlways, Regional: InParent},
		{ID: "dropSecret", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, Regional: InParent},
	}},
	// Static web sites, and the limits of end users (subjects)
	{fabricData, []Spec{
		{ID: "getSite", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads, Regional: InParent},
		{ID: "putSite", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Writes, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "dropSite", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "getSubjectLimits", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads, Regional: InParent},
		{ID: "setSubjectLimits", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
	}},
	// Transactions
	{fabricData, []Spec{
		{ID: "beginTransaction", Retry: Safe, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored, Command: true, Regional: ByDeclaration},
		{ID: "listTransactions", Retry: Safe, Right: Authenticated, Scope: OfOwn, LocalState: true, Regional: ByHeader},
		{ID: "runScript", Retry: Keyed, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored, FindsRegion: true, RunsCode: true, Regional: ByDeclaration},
		{ID: "getTransaction", Retry: Safe, Right: Authenticated, Scope: OfOwn, Regional: ByHeader},
		{ID: "commitTransaction", Retry: Safe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored, Commits: true, Command: true, Regional: ByHeader},
		{ID: "abortTransaction", Retry: Safe, Right: Authenticated, Scope: OfOwn, Class: Queries, FineGrainedAccess: true, Transaction: TxIgnored, Command: true, Regional: ByHeader},
	}},
	// Graphs
	{fabricData, []Spec{
		{ID: "listGraphs", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "createGraph", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "getGraph", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "dropGraph", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "listVertexCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "addVertexCollection", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "removeVertexCollection", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "listEdgeCollections", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: InParent},
		{ID: "addEdgeDefinition", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "replaceEdgeDefinition", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "removeEdgeDefinition", Retry: Safe, Right: Admin, Scope: OfFabric, Audit: AuditAlways, Regional: InParent},
		{ID: "insertVertex", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByBody},
		{ID: "getVertex", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Machine: OnAnyMachine, Regional: ByKey},
		{ID: "updateVertex", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByKey},
		{ID: "replaceVertex", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByKey},
		{ID: "removeVertex", Retry: Keyed, Right: Write, Scope: OfContent, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Regional: ByKey},
		{ID: "insertEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByBody},
		{ID: "getEdge", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, Transaction: TxJoined, Machine: OnAnyMachine, Regional: ByKey},
		{ID: "updateEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByKey},
		{ID: "replaceEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, Transaction: TxJoined, Regional: ByKey},
		{ID: "removeEdge", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, FineGrainedAccess: true, FreesStorage: true, Transaction: TxJoined, Regional: ByKey},
	}},
	// Batches and asynchronous jobs
	{noFabric, []Spec{
		{ID: "runBatch", Retry: Keyed, Right: Authenticated, Scope: OfContent, Class: Queries, FineGrainedAccess: true, Unmetered: true, Transaction: TxIgnored, Regional: ByParts, OnAnySet: true},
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
		{ID: "listStreams", Retry: Safe, Right: Read, Scope: OfContent, FineGrainedAccess: true, Regional: ByHeaderMetadata},
		{ID: "createStream", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LongRunning: true, Regional: InParent},
		{ID: "getStream", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, Regional: ByHeaderMetadata},
		{ID: "keepStream", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LocalState: true, Regional: InParent}, // sets retention and compaction
		{ID: "getStreamsTTL", Retry: Safe, Right: Authenticated, Scope: OfFabric, LocalState: true, Regional: InParent},
		{ID: "setStreamsTTL", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, LongRunning: true, LocalState: true, Regional: InParent},
		{ID: "dropStream", Retry: Safe, Right: Admin, Scope: OfCollection, Audit: AuditAlways, LocalState: true, Spans: true, Regional: InParent},
		{ID: "publishMessage", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true, Transaction: TxJoined, FineGrainedAccess: true, Splits: true, Command: true, Regional: ByHeader},
		{ID: "publishMessages", Retry: Keyed, Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true, Transaction: TxJoined, FineGrainedAccess: true, Splits: true, Command: true, Regional: ByHeader},
		{ID: "readMessages", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "nameSubscriptions", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "listSubscriptions", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "setSubscription", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "seekSubscription", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfCollection, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "clearBacklog", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfCollection, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "clearBacklogs", Retry: Keyed, ClaimsKey: true, Right: Read, Scope: OfContent, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "pullMessages", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "acknowledgeMessages", Retry: Safe, Right: Read, Scope: OfCollection, Class: Writes, FreesStorage: true, Transaction: TxJoined, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "extendLease", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "removeSubscription", Retry: Safe, Right: Read, Scope: OfCollection, FineGrainedAccess: true, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "removeSubscriptions", Retry: Safe, Right: Read, Scope: OfContent, LocalState: true, Spans: true, Regional: ByHeader},
		{ID: "listGuests", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, LocalState: true, Regional: ByHeader},                       // the clients in a room (presence channel)
		{ID: "sayInRoom", Retry: Unsafe, Right: Write, Scope: OfCollection, Class: Writes, PublishOnly: true, LocalState: true, Regional: ByHeader}, // broadcasts to a room
		{ID: "enterRoom", Retry: Safe, Right: Read, Scope: OfCollection, Class: Streams, FeedTicket: TicketOfFabric, Regional: ByHeader},
		{ID: "publishBySocket", Retry: Safe, Right: Write, Scope: OfCollection, Class: Streams, PublishOnly: true, FineGrainedAccess: true, Splits: true, Regional: ByHeader},
		{ID: "consumeBySocket", Retry: Safe, Right: Read, Scope: OfCollection, Class: Streams, FineGrainedAccess: true, Spans: true, Regional: ByHeader},
		{ID: "readBySocket", Retry: Safe, Right: Read, Scope: OfCollection, Class: Streams, FeedTicket: TicketOfFabric, FineGrainedAccess: true, Spans: true, Regional: ByHeader},
	}},
	// Locations and the links between them (the mesh), usage, health, machines and backups
	{fabricSettings, []Spec{
		{ID: "getMesh", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true, Regional: ByHeader},
		{ID: "followMesh", Retry: Safe, Right: Authenticated, Scope: OfFabric, Class: Streams, Diagnostic: true, Regional: ByHeader},
		{ID: "getSelf", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true, Regional: ByHeader},
		{ID: "getTree", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true, Regional: ByHeader}, // the replication tree of a location
		{ID: "listEvents", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true, Regional: ByHeader},
		{ID: "getHistory", Retry: Safe, Right: Authenticated, Scope: OfFabric, Diagnostic: true, Regional: ByHeader},
		// It pauses commits to pair a snapshot with the replication watermark.
		{ID: "getDigest", Retry: Safe, Right: Read, Scope: OfFabric, Class: Queries, Machine: OnFabricMachine, Regional: ByHeader},
		{ID: "setLink", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "healLinks", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "setAnchor", Retry: Safe, Right: Root, Scope: OfFabric, Audit: AuditAlways, Machine: OnOwnerRecalling, Regional: ByHeader}, // sets the location that decides on membership
		{ID: "evictLocation", Retry: Safe, Right: Root, Scope: OfFabric, Audit: AuditAlways, Machine: OnOwnerRecalling, Regional: ByHeader},
		{ID: "evictFromPlanet", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "listVoters", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "setVoters", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "leaveFabric", Retry: Safe, Right: Root, Scope: OfFabric, Audit: AuditAlways, Machine: OnOwnerRecalling, Regional: ByHeader},
		{ID: "getNearest", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "listDatacenters", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getLocalDatacenter", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getDatacenter", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getTenantDatacenters", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "setSpotDatacenter", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored},
		{ID: "listLimits", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getUsage", Retry: Safe, Right: Admin, Scope: OfTenant, Regional: InParent},
		{ID: "listPlans", Retry: Safe, Right: Planet, Scope: OfPlanet},
		{ID: "setPlan", Retry: Safe, Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "removePlan", Retry: Safe, Right: Planet, Scope: OfPlanet, WritesSystem: true, Audit: AuditAlways},
		{ID: "getVersion", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getEngine", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getStatus", Retry: Safe, Right: Authenticated, Scope: OfPlanet},
		{ID: "getAvailability", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getRole", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getTime", Retry: Safe, Right: Authenticated, Scope: OfPlanet, OnAnySet: true},
		{ID: "getLive", Retry: Safe, Right: Public, Scope: OfPlanet, OnAnySet: true},
		{ID: "getReady", Retry: Safe, Right: Public, Scope: OfPlanet, OnAnySet: true},
		{ID: "getMetrics", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Metrics: true, Diagnostic: true, OnAnySet: true},
		{ID: "listMachines", Retry: Safe, Right: Planet, Scope: OfPlanet, OnAnySet: true},
		{ID: "addMachine", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways, OnAnySet: true},
		{ID: "drainMachine", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways, OnAnySet: true},
		{ID: "removeMachine", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways, OnAnySet: true},
		{ID: "moveFabric", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways, OnAnySet: true},
		{ID: "listSets", Retry: Safe, Right: Planet, Scope: OfPlanet, OnAnySet: true},
		{ID: "moveToSet", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways, OnAnySet: true},
		{ID: "cancelSetMove", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways, OnAnySet: true},
		{ID: "planSetMoves", Retry: Safe, Right: Planet, Scope: OfPlanet},
		{ID: "drainSet", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "undrainSet", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "removeSet", Retry: Safe, Right: Planet, Scope: OfPlanet, Audit: AuditAlways},
		{ID: "backUp", Retry: Safe, Right: Planet, Scope: OfPlanet, Transaction: TxIgnored, Audit: AuditAlways},
	}},
	// Audit
	{fabricSettings, []Spec{
		{ID: "listAudit", Retry: Safe, Right: Admin, Scope: OfFabric, Class: Reads, Regional: InParent},
	}},
	// Others
	{noFabric, []Spec{
		{ID: "useLaterParts", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored}, // unimplemented routes
		{ID: "createStreamPassword", Retry: Safe, Right: Authenticated, Scope: OfPlanet, Transaction: TxIgnored},
		{ID: "showPage", Retry: Safe, Right: Public, Scope: OfPlanet, OnAnySet: true},
		{ID: "visitSite", Retry: Safe, Right: Public, Scope: OfPlanet, Class: Reads, Audit: AuditNever, OnAnySet: true},
		{ID: "startJob", Retry: Keyed, Right: Authenticated, Scope: OfOwn, Unmetered: true, Transaction: TxIgnored, Regional: ByParts},
	}},
}

// connectionOperations are commands of connections that have no route in HTTP. Roles cannot name them.
var connectionOperations = []Spec{
	{ID: "readRedis", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, Fabric: true, Data: true, Machine: OnFabricMachine, Regional: InParent},
	// It only waits, so it takes no turn.
	{ID: "awaitRedis", Retry: Safe, Right: Read, Scope: OfCollection, Class: Reads, Unmetered: true, Fabric: true, Data: true, Machine: OnFabricMachine, Regional: InParent},
	{ID: "configureRedis", Retry: Safe, Right: Admin, Scope: OfContent, Audit: AuditAlways, Fabric: true, Data: true, Machine: OnFabricMachine, Regional: InParent},
	{ID: "connectRedis", Retry: Safe, Right: Read, Scope: OfNothing, Class: Reads, Unmetered: true, Fabric: true, Data: true, Machine: OnFabricMachine, Regional: InParent},
}
