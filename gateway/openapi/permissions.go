package openapi

import "strings"

// grantBody sets an access level of the reference system.
const grantBody = `{grant: string}`

// Members with which a user or API key is created, and those that confirm them.
const (
	assignmentBody  = `roles?: [string] | <[string]>, attributes?: {...}`
	assignmentReply = `unlimited: boolean, roles?: [string] | <[string]>`
)

// roles has the operations on roles of a fabric, and on who has them.
func roles() []Operation {
	const held = `200 {...Ok, result: [string], unlimited: boolean}`
	const review = `implied?: {collections?: <[string]>, operations?: {deny: [string]}}, warnings?: [string]`
	return append([]Operation{
		{Method: "GET", Path: "/role", ID: "listRoles", Right: Admin, Scope: OfFabric, Summary: "Lists the roles of the fabric.", Replies: `200 {...Ok, result: [{...Role, ` + review + `}]}`},
		{Method: "GET", Path: "/role/{role}", ID: "showRole", Right: Admin, Scope: OfFabric, Summary: "Shows a role.", Replies: `200 {...Ok, ...Role, ` + review + `}`},
		{Method: "PUT", Path: "/role/{role}", ID: "setRole", Right: Admin, Scope: OfFabric, Summary: "Makes or replaces a role. It refuses restrictions that cannot work, and warns about names that match no data.", Body: `{name?: string, ...RoleRules, ...}`, Replies: `200 {...Ok, ...Role, ` + review + `}`},
		{Method: "DELETE", Path: "/role/{role}", ID: "removeRole", Right: Admin, Scope: OfFabric, Summary: "Removes a role that nobody has.", Replies: `200 {...Ok, name: string}`},
		{Method: "POST", Path: "/ticket", ID: "createTicket", Audit: Noted, Right: Known, Scope: OfFabric, Summary: "Gives a token that allows part of what the caller may do in the fabric, for 15 minutes or as long as it says.",
			Body: `{roles?: [string], attributes?: {...}, seconds?: integer}`, Replies: `201 {...Ok, ticket: string, token: string, expires: integer}`},
	}, ofHolders([]Operation{
		{Method: "GET", Path: "/roles", ID: "getHolderRoles", Right: Admin, Scope: OfOwn, Summary: "Names the roles that WHO has in the fabric.", Replies: held},
		{Method: "PUT", Path: "/roles", ID: "setHolderRoles", Right: Admin, Scope: OfFabric, Summary: "Sets which roles WHO has in the fabric.", Body: `[string]`, Replies: held},
		{Method: "DELETE", Path: "/roles", ID: "freeHolder", Right: Root, Scope: OfTenant, Summary: "Takes all roles and grants of all fabrics from WHO, who may do everything then.", Replies: held},
	})...)
}

// permissions has the operations of other systems that say who may do what.
func permissions() []Operation {
	const done = `202 Ok`
	return append(ofHolders([]Operation{
		{Method: "GET", Path: "/database", ID: "listHolderFabrics", Right: Admin, Scope: OfOwn, Summary: "Lists the fabrics that WHO may use, with the access level.", Query: `full?: boolean`, Replies: `200 {...Ok, result: <any>}`},
		{Method: "GET", Path: "/database/{name}", ID: "getHolderFabricLevel", Right: Admin, Scope: OfOwn, Summary: "Shows the access level of WHO to a fabric.", Replies: `200 {...Ok, result: string}`},
		{Method: "PUT", Path: "/database/{name}", ID: "setHolderFabricLevel", Right: Admin, Scope: OfFabric, Summary: "Sets the access level of WHO to a fabric: rw, ro or none.", Body: grantBody, Replies: `200 {...Ok, ...}`},
		{Method: "DELETE", Path: "/database/{name}", ID: "clearHolderFabricLevel", Right: Admin, Scope: OfFabric, Summary: "Lets the default count again for WHO in a fabric.", Replies: done},
		{Method: "GET", Path: "/database/{name}/{kind}", ID: "listHolderLevels", Right: Admin, Scope: OfOwn, Summary: "Lists what WHO may use in a fabric.", Query: `full?: boolean`, Replies: `200 {...Ok, result: any}`},
		{Method: "PUT", Path: "/database/{name}/{kind}", ID: "setHolderCollectionLevel", Right: Admin, Scope: OfFabric, Hidden: true, Summary: "Is setHolderLevel of a collection, as drivers of the AQL family call it."},
		{Method: "DELETE", Path: "/database/{name}/{kind}", ID: "clearHolderCollectionLevel", Right: Admin, Scope: OfFabric, Hidden: true, Summary: "Is clearHolderLevel of a collection, as drivers of the AQL family call it."},
		{Method: "GET", Path: "/database/{name}/{kind}/{thing}", ID: "getHolderLevel", Right: Admin, Scope: OfOwn, Summary: "Shows the access level of WHO to a collection, stream or query worker.", Query: `global?: boolean`, Replies: `200 {...Ok, result: string}`},
		{Method: "PUT", Path: "/database/{name}/{kind}/{thing}", ID: "setHolderLevel", Right: Admin, Scope: OfFabric, Summary: "Sets the access level of WHO to a collection, stream or query worker.", Query: `global?: boolean`, Body: grantBody, Replies: `200 {...Ok, ...}`},
		{Method: "DELETE", Path: "/database/{name}/{kind}/{thing}", ID: "clearHolderLevel", Right: Admin, Scope: OfFabric, Summary: "Lets the default count again for WHO.", Query: `global?: boolean`, Replies: done},
		{Method: "GET", Path: "/billing", ID: "getHolderBilling", Right: Root, Scope: OfOwn, Summary: "Shows the access level of WHO to bills.", Replies: `200 {...Ok, result: {billing: string}}`},
		{Method: "PUT", Path: "/billing", ID: "setHolderBilling", Right: Root, Scope: OfTenant, Summary: "Sets the access level of WHO to bills. Nothing here goes by it.", Body: grantBody, Replies: `200 {...Ok, billing: string}`},
		{Method: "DELETE", Path: "/billing", ID: "clearHolderBilling", Right: Root, Scope: OfTenant, Summary: "Takes the access level to bills from WHO.", Replies: done},
		{Method: "GET", Path: "/attributes", ID: "getHolderAttributes", Right: Root, Scope: OfOwn, Summary: "Shows the attributes of WHO, which roles and queries can ask for.", Replies: `200 {...Ok, result: {...}}`},
		{Method: "PUT", Path: "/attributes", ID: "setHolderAttributes", Right: Root, Scope: OfTenant, Summary: "Sets attributes of WHO; what is left out stays, and null removes.", Body: `{...}`, Replies: `200 {...Ok, result: {...}}`},
		{Method: "DELETE", Path: "/attributes/{attribute}", ID: "removeHolderAttribute", Right: Root, Scope: OfTenant, Summary: "Removes an attribute of WHO, or all.", Replies: done},
	}),
		Operation{Method: "POST", Path: "/token/{user}", ID: "createAccessToken", Right: Root, Scope: OfOwn, Summary: "Makes an access token: an API key that drivers send as a password. It is shown this once.",
			Body: `{name: string, valid_until?: integer}`, Replies: `200 {...Ok, ...AccessToken, token: string}`},
		Operation{Method: "GET", Path: "/token/{user}", ID: "listAccessTokens", Right: Root, Scope: OfOwn, Summary: "Lists the access tokens of a user.", Replies: `200 {...Ok, tokens: [AccessToken]}`},
		Operation{Method: "DELETE", Path: "/token/{user}/{number}", ID: "removeAccessToken", Right: Root, Scope: OfOwn, Summary: "Removes an access token.", Replies: `200 Ok`})
}

// ofHolders makes of each operation one for users and one for API keys.
func ofHolders(operations []Operation) []Operation {
	var out []Operation
	for _, of := range []struct{ path, of, who string }{{"/user/{user}", "User", "a user"}, {"/key/{id}", "Key", "an API key"}} {
		for _, o := range operations {
			o.Path, o.ID = of.path+o.Path, strings.Replace(o.ID, "Holder", of.of, 1)
			o.Summary = strings.Replace(o.Summary, "WHO", of.who, 1)
			out = append(out, o)
		}
	}
	return out
}
