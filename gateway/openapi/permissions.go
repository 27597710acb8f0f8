package openapi

import "strings"

// This file declares the REST operations for access control. The routes and the OpenAPI document are generated from them.
//
// Bodies and replies use a notation like TypeScript's: [T] is an array, <T> a map with values of type T, ...Name includes the members of a
// named schema, and a bare ... allows any others. WHO and Holder are placeholders for a user or an API key.

// grantBody is the body that sets an access level: rw, ro or none.
const grantBody = `{grant: string}`

// The JSON members that give a new user or API key its roles and attributes, and the members of the reply that confirm the roles.
const (
	assignmentBody  = `roles?: [string] | <[string]>, attributes?: {...}`
	assignmentReply = `unlimited: boolean, roles?: [string] | <[string]>`
)

// roles lists the operations on a fabric's roles and on their holders (users
// and API keys).
func roles() []Operation {
	const rolesReply = `200 {...Ok, result: [string], unlimited: boolean, stale?: boolean}`
	const review = `implied?: {collections?: <[string]>, operations?: {deny: [string]}}, warnings?: [string]`
	return append([]Operation{
		{Method: "GET", Path: "/role", ID: "listRoles", Summary: "Lists the roles of the fabric. Given a row condition, it adds the equivalent filter of a query.", Query: `condition?: string`, Replies: `200 {...Ok, filter?: string, result: [{...Role, ` + review + `}]}`},
		{Method: "GET", Path: "/role/{role}", ID: "showRole", Summary: "Shows a role.", Replies: `200 {...Ok, ...Role, ` + review + `}`},
		{Method: "PUT", Path: "/role/{role}", ID: "setRole", Summary: "Creates or replaces a role. It refuses restrictions that cannot work, and warns about names that match no data.", Body: `{name?: string, ...RoleRules, ...}`, Replies: `200 {...Ok, ...Role, ` + review + `}`},
		{Method: "DELETE", Path: "/role/{role}", ID: "removeRole", Summary: "Removes a role that is not assigned.", Replies: `200 {...Ok, name: string, warning?: string}`},
		{Method: "POST", Path: "/ticket", ID: "createTicket", Summary: "Creates a token with a subset of the caller's permissions in the fabric. It is valid for 15 minutes by default.",
			Body: `{roles?: [string], attributes?: {...}, seconds?: integer}`, Replies: `201 {...Ok, ticket: string, token: string, expires: integer}`},
	}, forUsersAndKeys([]Operation{
		{Method: "GET", Path: "/roles", ID: "getHolderRoles", Summary: "Lists the roles of WHO in the fabric.", Replies: rolesReply},
		{Method: "PUT", Path: "/roles", ID: "setHolderRoles", Summary: "Sets the roles of WHO in the fabric.", Body: `[string]`, Replies: rolesReply},
		{Method: "DELETE", Path: "/roles", ID: "freeHolder", Summary: "Removes the roles and grants of WHO in all fabrics, which lifts all restrictions.", Replies: rolesReply},
	})...)
}

// permissions lists the operations on access levels, attributes and access tokens. A level (rw, ro or none) is a coarser alternative to
// roles, for clients written for other databases such as ArangoDB. A query worker is a saved query.
func permissions() []Operation {
	const done = `202 Ok`
	return append(forUsersAndKeys([]Operation{
		{Method: "GET", Path: "/database", ID: "listHolderFabrics", Summary: "Lists the fabrics that WHO may use, with the access level.", Query: `full?: boolean`, Replies: `200 {...Ok, result: <any>}`},
		{Method: "GET", Path: "/database/{name}", ID: "getHolderFabricLevel", Summary: "Shows the access level of WHO to a fabric.", Replies: `200 {...Ok, result: string}`},
		{Method: "PUT", Path: "/database/{name}", ID: "setHolderFabricLevel", Summary: "Sets the access level of WHO to a fabric: rw, ro or none.", Body: grantBody, Replies: `200 {...Ok, ...}`},
		{Method: "DELETE", Path: "/database/{name}", ID: "clearHolderFabricLevel", Summary: "Resets the access level of WHO to a fabric to the default.", Replies: done},
		{Method: "GET", Path: "/database/{name}/{kind}", ID: "listHolderLevels", Summary: "Lists the access levels of WHO in a fabric.", Query: `full?: boolean`, Replies: `200 {...Ok, result: any}`},
		{Method: "PUT", Path: "/database/{name}/{kind}", ID: "setHolderCollectionLevel", Hidden: true, Summary: "Sets the access level of WHO to a collection, at the path that ArangoDB drivers use."},
		{Method: "DELETE", Path: "/database/{name}/{kind}", ID: "clearHolderCollectionLevel", Hidden: true, Summary: "Resets the access level of WHO to a collection, at the path that ArangoDB drivers use."},
		{Method: "GET", Path: "/database/{name}/{kind}/{thing}", ID: "getHolderLevel", Summary: "Shows the access level of WHO to a collection, stream or query worker.", Query: `global?: boolean`, Replies: `200 {...Ok, result: string}`},
		{Method: "PUT", Path: "/database/{name}/{kind}/{thing}", ID: "setHolderLevel", Summary: "Sets the access level of WHO to a collection, stream or query worker.", Query: `global?: boolean`, Body: grantBody, Replies: `200 {...Ok, ...}`},
		{Method: "DELETE", Path: "/database/{name}/{kind}/{thing}", ID: "clearHolderLevel", Summary: "Resets the access level of WHO to a collection, stream or query worker to the default.", Query: `global?: boolean`, Replies: done},
		{Method: "GET", Path: "/billing", ID: "getHolderBilling", Summary: "Shows the access level of WHO to billing.", Replies: `200 {...Ok, result: {billing: string}}`},
		{Method: "PUT", Path: "/billing", ID: "setHolderBilling", Summary: "Stores the access level of WHO to billing. It has no effect on any other operation.", Body: grantBody, Replies: `200 {...Ok, billing: string}`},
		{Method: "DELETE", Path: "/billing", ID: "clearHolderBilling", Summary: "Removes the access level of WHO to billing.", Replies: done},
		{Method: "GET", Path: "/attributes", ID: "getHolderAttributes", Summary: "Shows the attributes of WHO, which roles and queries can read.", Replies: `200 {...Ok, result: {...}}`},
		{Method: "PUT", Path: "/attributes", ID: "setHolderAttributes", Summary: "Sets attributes of WHO. Omitted ones stay, and null removes one.", Body: `{...}`, Replies: `200 {...Ok, result: {...}}`},
		{Method: "DELETE", Path: "/attributes/{attribute}", ID: "removeHolderAttribute", Summary: "Removes one attribute of WHO, or all of them.", Replies: done},
	}),
		Operation{Method: "POST", Path: "/token/{user}", ID: "createAccessToken", Summary: "Creates an access token: an API key that drivers send as a password. Only this reply shows it.",
			Body: `{name: string, valid_until?: integer}`, Replies: `200 {...Ok, ...AccessToken, token: string}`},
		Operation{Method: "GET", Path: "/token/{user}", ID: "listAccessTokens", Summary: "Lists the access tokens of a user.", Replies: `200 {...Ok, tokens: [AccessToken]}`},
		Operation{Method: "DELETE", Path: "/token/{user}/{number}", ID: "removeAccessToken", Summary: "Removes an access token.", Replies: `200 Ok`})
}

// forUsersAndKeys makes two operations of each: one for users and one for API keys. It fills in the placeholders Holder in the ID
// and WHO in the summary.
func forUsersAndKeys(operations []Operation) []Operation {
	var out []Operation
	for _, holder := range []struct{ path, idPart, who string }{{"/user/{user}", "User", "a user"}, {"/key/{id}", "Key", "an API key"}} {
		for _, o := range operations {
			o.Path, o.ID = holder.path+o.Path, strings.Replace(o.ID, "Holder", holder.idPart, 1)
			o.Summary = strings.Replace(o.Summary, "WHO", holder.who, 1)
			out = append(out, o)
		}
	}
	return out
}
