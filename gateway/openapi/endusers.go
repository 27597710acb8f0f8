package openapi

// The JSON shapes of an issuer, a trusted identity provider. "?" marks an optional field, [T] is an array, and <T> a map from strings to T.
const (
	issuerMembers = `issuer: string, audience: string, jwksUri?: string, subjectPrefix?: string, roles?: [string], roleClaims?: <<[string]>>, attributes?: <string>, ` +
		`provider?: string, require?: <any>, roleRequire?: <<any>>, trustEmail?: boolean, warnings?: [string]`
	issuerResult = `{name: string, ` + issuerMembers + `}`
)

// endUsers are the operations on the credentials of an application's users, who have no account here: tokens of trusted identity providers,
// and tickets, the short-lived tokens that Selvedge signs. A subject is the name of such a user.
var endUsers = []Operation{
	{Method: "GET", Path: "/issuers", ID: "listIssuers", Summary: "Lists the identity providers whose tokens the fabric trusts.", Replies: `200 {...Ok, result: [` + issuerResult + `]}`},
	{Method: "GET", Path: "/issuers/{name}", ID: "getIssuer", Summary: "Shows a token issuer.", Replies: `200 {...Ok, result: ` + issuerResult + `}`},
	{Method: "PUT", Path: "/issuers/{name}", ID: "setIssuer", Summary: "Creates or replaces a token issuer, and fetches its keys. If the fetch fails, a warning says why.",
		Body: `{name?: string, ` + issuerMembers + `}`, Replies: `200 {...Ok, result: ` + issuerResult + `, warning?: string, warnings?: [string]}`},
	{Method: "DELETE", Path: "/issuers/{name}", ID: "dropIssuer", Summary: "Removes a token issuer, which ends its tokens and the tickets that derive from them.", Replies: `200 {...Done, warnings?: [string]}`},
	{Method: "POST", Path: "/ticket/revoke", ID: "revokeTickets", Summary: "Ends the tickets and provider tokens that an end user has now, at all locations.", Body: `{subject: string}`, Replies: `200 Done`},
	{Method: "GET", Path: "/ticket/revocations", ID: "listRevocations", Summary: "Counts the end users who were revoked in the last 31 days, and lists the 20 latest times. Names are not stored, but subject selects one user.",
		Query: `subject?: string`, Replies: `200 {...Ok, result: {count: integer, latest: [{at: string}]}}`},
}
