package binding

import "github.com/selvedge-db/selvedge/value"

// objects groups the methods that user-defined functions, which run inside the database, can call: db.get, kv.set and so on.
// Each entry has a name, a TypeScript type and a text for users. "Once each on the planet" means once across all locations.
var objects = []Object{
	{Database, "Database", "The second argument of a function. Its methods read and write in the transaction of the call."},
	{"kv", "KeyValues", "Entries of key-value collections, in the same transaction."},
	{"files", "Files", "Files of documents, in the same transaction. The member `_files` of a document lists them."},
	{"secrets", "Secrets", "Values that are stored separately from the code, such as keys of other services. A deployment names those that the function may read."},
	{"passwords", "Passwords", "Hashes of passwords, with argon2id. A machine computes two at a time, and further calls wait. The tenant pays for the time, but it does not count towards the limit of the call."},
	{"timers", "Timers", "Scheduled calls of this function, each run once across the planet. They are set and cancelled when the transaction is committed. The event is a message of the stream `FUNCTION-timers`, with the id as `key`."},
	{"tickets", "Tickets", "Credentials for end users. A deployment names the roles that the function may issue."},
}

// Parameters that several methods have.
var (
	collection = stringParam("collection")
	key        = stringParam("key")
	document   = Parameter{Name: "document", Kind: value.KindObject, Type: "object"}
)

func stringParam(name string) Parameter {
	return Parameter{Name: name, Kind: value.KindString, Type: "string"}
}

func optionsParam(name, typeName string) Parameter {
	return Parameter{Name: name, Kind: value.KindObject, Type: typeName, Optional: true}
}

func anyParam(name string) Parameter { return Parameter{Name: name, Type: "unknown"} }

// methods is the host API of user functions. The JavaScript bindings, TypeScript types and reference page are generated from it.
var methods = []Method{
	{Object: Database, Name: "get", Params: []Parameter{collection, key}, Generic: "<T = Record<string, any>>", Returns: "Document<T> | null", ReadOnly: true,
		Doc: "Gives a document, or null if there is none.", Example: "db.get('seats', '12a').by", Result: `"ada"`},
	{Object: Database, Name: "query", Params: []Parameter{stringParam("text"), optionsParam("parameters", "Record<string, unknown>")}, Generic: "<T = any>", Returns: "T[]", ReadOnly: true,
		Doc: "Runs a query in C8QL and gives its rows. The query may write.", Example: "db.query('FOR s IN seats FILTER s.by == @by RETURN s._key', {by: 'ada'})", Result: `["12a"]`},
	{Object: Database, Name: "search", Params: []Parameter{collection, stringParam("text"), optionsParam("options", "SearchOptions")},
		Generic: "<T = Record<string, any>>", Returns: "Document<T>[]", ReadOnly: true,
		Doc:     "Finds documents by what a person has typed, best first. The collection needs a search index. `limit` is 10 by default, and `filter` has values that fields must equal or contain.",
		Example: "db.search('seats', 'Ada!').map(seat => seat._key)", Result: `["12a"]`},
	{Object: Database, Name: "insert", Params: []Parameter{collection, document}, Returns: "Written",
		Doc: "Inserts a document. It fails if the key exists.", Example: "db.insert('seats', {_key: '12b', by: 'kim'})", Result: `{"_id": "seats/12b", "_key": "12b"}`},
	{Object: Database, Name: "upsert", Params: []Parameter{collection, document}, Returns: "Written",
		Doc: "Inserts a document, or replaces the one with its key.", Example: "db.upsert('seats', {_key: '12a', by: 'kim'})", Result: `{"_id": "seats/12a", "_key": "12a"}`},
	{Object: Database, Name: "increment", Params: []Parameter{collection, document}, Returns: "Written",
		Doc:     "Adds numbers to the counters of the document with this `_key`, without reading it. It creates a missing document.",
		Example: "[db.increment('totals', {_key: 'sold', n: 2})._key, db.get('totals', 'sold').n]", Result: `["sold", 2]`},
	{Object: Database, Name: "update", Params: []Parameter{collection, key, {Name: "changes", Kind: value.KindObject, Type: "object"}}, Returns: "Written",
		Doc: "Merges changes into a document, as `PATCH` does.", Example: "[db.update('seats', '12a', {paid: 30})._key, db.get('seats', '12a').paid]", Result: `["12a", 30]`},
	{Object: Database, Name: "replace", Params: []Parameter{collection, key, document}, Returns: "Written",
		Doc: "Replaces a document.", Example: "[db.replace('seats', '12a', {paid: 30})._key, db.get('seats', '12a').by ?? 'nobody']", Result: `["12a", "nobody"]`},
	{Object: Database, Name: "remove", Params: []Parameter{collection, key}, Returns: "Written",
		Doc: "Removes a document. It fails if there is none.", Example: "[db.remove('seats', '12a')._key, db.get('seats', '12a')]", Result: `["12a", null]`},
	{Object: Database, Name: "publish", Params: []Parameter{stringParam("stream"), anyParam("value"),
		optionsParam("options", "{ key?: string; properties?: Record<string, string>; eventTime?: number; due?: number }")}, Returns: "void",
		Doc: "Publishes a message. Times are in Unix milliseconds; no consumer receives the message before `due`.", Example: "db.publish('payments', {seat: '12a', sum: 30}, {key: 'ada'})", Result: `null`},
	{Object: Database, Name: "request", Params: []Parameter{stringParam("url"),
		optionsParam("options", "{ method?: string; headers?: Record<string, string>; body?: unknown; reply?: string; sign?: string }")}, Returns: "void",
		Doc:     "Sends a request to another server after the commit, if the deployment grants its host. The stream `reply` gets the answer. The secret `sign` signs it as Standard Webhooks does.",
		Example: "db.request('https://api.example.org/paid', {body: {seat: '12a'}})", Result: `null`},
	consistencyMethod, sealMethod, eraseMethod,

	{Object: "kv", Name: "get", Params: []Parameter{collection, key}, Generic: "<T = any>", Returns: "T | null", ReadOnly: true,
		Doc: "Gives the value of a key, or null if there is none.", Example: "kv.get('sessions', 'ada')", Result: `{"seat": "12a"}`},
	{Object: "kv", Name: "set", Params: []Parameter{collection, key, anyParam("value"), optionsParam("options", "{ ttl?: number, groupID?: string }")}, Returns: "void",
		Doc:     "Sets the value of a key. With `ttl` it expires after so many seconds, if the collection lets entries expire. `groupID` puts it into a group. An earlier expiry or group is not kept.",
		Example: "[kv.set('sessions', 'kim', 7, {ttl: 3600}), kv.get('sessions', 'kim')]", Result: `[null, 7]`},
	{Object: "kv", Name: "remove", Params: []Parameter{collection, key}, Returns: "boolean",
		Doc: "Removes a key, and returns whether it existed.", Example: "[kv.remove('sessions', 'ada'), kv.remove('sessions', 'ada')]", Result: `[true, false]`},

	{Object: "files", Name: "get", Params: []Parameter{collection, key, stringParam("name"), optionsParam("options", "{ offset?: number; length?: number }")},
		Returns: "ReturnType<Uint8Array['slice']> | null", ReadOnly: true,
		Doc:     "Gives the bytes of a file, or `length` of them from `offset`, as a `Uint8Array`. It gives null if there is no such file.",
		Example: "new TextDecoder().decode(files.get('seats', '12a', 'pass', {offset: 4}))", Result: `"12"`},
	{Object: "files", Name: "put", Params: []Parameter{collection, key, stringParam("name"),
		{Name: "data", Kind: value.KindString, Type: "string | ArrayBuffer | ArrayBufferView"}, optionsParam("options", "{ type?: string }")}, Returns: "FileDescriptor",
		Doc:     "Creates or replaces a file of an existing document, and gives its descriptor. A string is stored as UTF-8.",
		Example: "files.put('seats', '12a', 'bill', '30 €', {type: 'text/plain'}).size", Result: `6`},
	{Object: "files", Name: "link", Params: []Parameter{collection, key, stringParam("name"), optionsParam("options", "{ seconds?: number }")},
		Returns: "{ url: string; expiresAt: number } | null", ReadOnly: true,
		Doc:     "Gives a path from which anyone can download this version of a file, or null if there is no such file. It lasts 3600 `seconds` by default, and `expiresAt` is in Unix seconds. A function that runs as its caller cannot make links.",
		Example: "typeof files.link('seats', '12a', 'pass', {seconds: 60}).url", Result: `"string"`},
	{Object: "files", Name: "remove", Params: []Parameter{collection, key, stringParam("name")}, Returns: "boolean",
		Doc: "Removes a file of an existing document, and returns whether it existed.", Example: "[files.remove('seats', '12a', 'pass'), files.get('seats', '12a', 'pass')]", Result: `[true, null]`},

	{Object: "secrets", Name: "get", Params: []Parameter{stringParam("name")}, Returns: "string", ReadOnly: true,
		Doc: "Gives the value that a secret has at the moment. Logs show `***` in its place.", Example: "secrets.get('shop-key').length", Result: `12`},
	{Object: "secrets", Name: "sign", Params: []Parameter{stringParam("name"), stringParam("text")}, Returns: "string", ReadOnly: true,
		Doc:     "Gives the HMAC-SHA-256 of a text with a secret as its key, in hexadecimal digits, as many webhooks are signed.",
		Example: "secrets.sign('shop-key', 'paid').slice(0, 8)", Result: `"08e48bd5"`},

	hashPassword, verifyPassword,
	{Object: "timers", Name: "after", Params: []Parameter{{Name: "milliseconds", Kind: value.KindNumber, Type: "number"}, anyParam("value")}, Returns: "string",
		Doc: "Calls this function after a time, with a value, and gives the id of the timer.", Example: "timers.after(60_000, {seat: '12a'}).length", Result: `31`},
	{Object: "timers", Name: "at", Params: []Parameter{{Name: "time", Type: "number | Date"}, anyParam("value")}, Returns: "string",
		Doc: "Calls this function at a time: Unix milliseconds, or a `Date`.", Example: "timers.at(new Date('2026-01-31T12:00:00Z'), 'noon').split('-')[0]", Result: `"01769860800000"`},
	{Object: "timers", Name: "cancel", Params: []Parameter{stringParam("id")}, Returns: "boolean",
		Doc:     "Cancels a timer, and returns whether it was still set at this location. One that fires elsewhere at the same moment still calls the function.",
		Example: "[timers.cancel(timers.after(1000, null)), timers.cancel('1')]", Result: `[true, false]`},

	// A ticket is a short-lived signed token for an end user (its subject). Provider tokens come from an external identity provider.
	{Object: "tickets", Name: "issue", Params: []Parameter{{Name: "options", Kind: value.KindObject, Type: "{ subject: string; roles?: string[]; attributes?: Record<string, unknown>; seconds?: number }"}},
		Returns: "{ ticket: string; expires: number }", ReadOnly: true,
		Doc:     "Signs a ticket with a subject claim, which rules see as `@user`. It lasts 900 `seconds` by default, and `expires` is in Unix seconds. `roles` is optional if the function may issue only one.",
		Example: "typeof tickets.issue({subject: 'guest:17', roles: ['read']}).ticket", Result: `"string"`},
	{Object: "tickets", Name: "revoke", Params: []Parameter{stringParam("subject")}, Returns: "void",
		Doc: "Ends the earlier tickets and provider tokens of an end user at all locations, when the transaction is committed.", Example: "tickets.revoke('guest:17')", Result: `null`},
}
