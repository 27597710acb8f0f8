package openapi

const applicationBody = `{definition?: {...}, rollback?: integer, base?: string, secrets?: {...}, allowDestructive?: boolean, token?: string}`

// applicationOperations manage a fabric declaratively. A definition is one JSON value that describes all its objects, and an
// apply makes the fabric match the definition. In the replies, an object is unmanaged if it exists but no apply has declared it, and
// adopted if this definition is the first to declare it, so that the apply takes the existing object over.
var applicationOperations = []Operation{
	{Method: "GET", Path: "/application", ID: "getApplication", Summary: "Shows the last apply, and the drift since: what applying its definition again would change. appliedAt is in Unix milliseconds.",
		Replies: `200 {...Ok, result: {version: string, appliedAt: integer, user: string, state: string, drift: [ApplicationChange], unmanaged: [ApplicationObject], notSwitched?: [string], unmigrated?: [{migration: string, collection: string, region?: string, reason: string, rows: integer, keys?: [string]}], migrations: [{name: string, done: boolean, batches: integer}]}}`},
	{Method: "GET", Path: "/application/definition", ID: "pullApplication", Summary: "Returns the definition of the fabric's current contents, without data and the values of secrets.", Query: `modules?: boolean`, Replies: `200 {...Ok, result: {...}}`},
	{Method: "POST", Path: "/application/diff", ID: "diffApplication", Summary: "Checks a definition and lists what an apply would change. It changes nothing.", Body: applicationBody,
		Replies: `200 {...Ok, result: {changes: [ApplicationChange], problems: [{path: [string], message: string, reason?: string}], unmanaged: [ApplicationObject], adopted?: [ApplicationObject], upToDate?: string, keptSecrets?: [string], warnings?: [string], rollback?: RollbackReport}}`},
	{Method: "POST", Path: "/application/apply", ID: "applyApplication", Summary: "Makes the fabric match a definition. One request works for about two seconds: repeat it with token until done is true. secrets has values for declared secrets that are missing. rollback, in place of definition, returns to the deploy with that number.", Body: applicationBody,
		Replies: `200 {...Ok, result: {changes: [ApplicationChange], done: boolean, token: string, version: string, deploy: integer, stored: boolean, notSwitched?: [string], rollback?: RollbackReport, progress?: {migration: string, batches: integer, rows: integer}}}`},
	{Method: "GET", Path: "/application/deploys", ID: "listApplicationDeploys", Summary: "Lists the deploys, the newest first. An apply that names base cannot overwrite a later deploy. blobs=true adds the hashes of stored code and files.", Query: `blobs?: boolean`,
		Replies: `200 {...Ok, result: {deploys: [ApplicationDeploy], current: integer, previous: integer, base: string, blobs?: [string]}}`},
	{Method: "GET", Path: "/application/deploys/{number}", ID: "getApplicationDeploy", Summary: "Shows a deploy with its changes, and the texts before and after it.",
		Replies: `200 {...Ok, result: {...ApplicationDeploy, changes: [ApplicationChange], differences: [{action: string, section: string, name: string, member?: string, before: string, after: string, omitted?: boolean}]}}`},
	{Method: "GET", Path: "/application/logs", ID: "listApplicationLogs", Summary: "Returns the log lines and errors of all functions at this location. after is the number of the last line that the caller has. wait is how many seconds to wait for a new line.", Query: `after?: integer, limit?: integer, wait?: integer`, Replies: `200 {...Ok, result: [FunctionLog]}`},
}
