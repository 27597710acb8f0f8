package openapi

const (
	viewSummary    = `id: string, globallyUniqueId: string, name: string, type: string`
	viewSources    = `links?: <any>, indexes?: [{...}]`
	viewReply      = `{...Ok, ` + viewSummary + `, ` + viewSources + `, ...}`
	analyzerFields = `name: string, type: string, properties: {...}, features: [string]`
	analyzerReply  = `{...Ok, ` + analyzerFields + `}`
)

var viewOperations = []Operation{
	{Method: "GET", Path: "/view", Also: "GET /search/view", ID: "listViews", Summary: "Lists the views whose collections the caller may read.", Query: `hiddenFor?: string`, Replies: `200 {...Ok, result: [{` + viewSummary + `}], hidden?: boolean}`},
	{Method: "POST", Path: "/view", Also: "POST /search/view", ID: "createView", Names: "name", Summary: "Creates a view, and waits until its indexes are built.", Body: `{name: string, type: string, ` + viewSources + `, ...}`, Replies: `201 ` + viewReply},
	{Method: "GET", Path: "/view/{view}", Also: "GET /search/view/{view}", ID: "getView", Summary: "Shows the name and type of a view.", Replies: `200 ` + viewReply},
	{Method: "GET", Path: "/view/{view}/properties", Also: "GET /search/view/{view}/properties", ID: "getViewProperties", Summary: "Shows the definition of a view.", Replies: `200 ` + viewReply},
	{Method: "PUT", Path: "/view/{view}/properties", Also: "PUT /search/view/{view}/properties", ID: "replaceView", Summary: "Replaces the definition of a view. The old one serves until the new indexes are built.", Body: `{type?: string, ` + viewSources + `, ...}`, Replies: `200 ` + viewReply},
	{Method: "PATCH", Path: "/view/{view}/properties", Also: "PATCH /search/view/{view}/properties", ID: "updateView", Summary: "Changes some links of a view. A link that is null is removed.", Body: `{` + viewSources + `, ...}`, Replies: `200 ` + viewReply},
	{Method: "PUT", Path: "/view/{view}/rename", Also: "PUT /search/view/{view}/rename", ID: "renameView", Names: "name", Summary: "Renames a view.", Body: `{name: string}`, Replies: `200 ` + viewReply},
	{Method: "DELETE", Path: "/view/{view}", Also: "DELETE /search/view/{view}", ID: "dropView", Summary: "Drops a view.", Replies: `200 {...Ok, result: boolean}`},
	{Method: "POST", Path: "/search/collection/{collection}", ID: "setCollectionSearch", Summary: "Adds a field to the view c8search_view_COLLECTION, or removes it.", Query: `field: string, enable?: boolean`, Replies: `200 {...Ok, result: boolean}`},
	{Method: "POST", Path: "/search", ID: "queryCollectionView", Summary: "Runs the query FOR doc IN c8search_view_COLLECTION, followed by the text of search.", Body: `{collection: string, search: string, bindVars?: any, ...}`, Replies: `201 Cursor`},
	{Method: "GET", Path: "/analyzer", Also: "GET /search/analyzer", ID: "listAnalyzers", Summary: "Lists the built-in and custom analyzers.", Replies: `200 {...Ok, result: [{` + analyzerFields + `}]}`},
	{Method: "POST", Path: "/analyzer", Also: "POST /search/analyzer", ID: "createAnalyzer", Names: "name", Summary: "Creates an analyzer, unless an equal one exists.", Body: `{name: string, type: string, properties?: any, features?: [string]}`, Replies: `200 ` + analyzerReply + `; 201 ` + analyzerReply},
	{Method: "GET", Path: "/analyzer/{analyzer}", Also: "GET /search/analyzer/{analyzer}", ID: "getAnalyzer", Summary: "Shows an analyzer.", Replies: `200 ` + analyzerReply},
	{Method: "DELETE", Path: "/analyzer/{analyzer}", Also: "DELETE /search/analyzer/{analyzer}", ID: "dropAnalyzer", Summary: "Drops a custom analyzer. One that an index uses needs force.", Query: `force?: boolean`, Replies: `200 {...Ok, name: string}`},
}
