package openapi

const (
	moveReply    = `{...Ok, result: {id: string, complete: boolean, movedTo?: string, problem?: string}}`
	receiptReply = `{...Ok, result: {complete: boolean, regions: [{region: string, record: string, state: string, documents: integer, ` +
		`confirmations?: [{location: string, at: integer}], waiting?: [string], evicted?: [string], problem?: string}]}}`
)

// subjects are the operations on data subjects in the sense of privacy law: persons, each with their rows in one region.
var subjects = []Operation{
	{Method: "POST", Path: "/regions/{region}/moves", ID: "moveSubject", Summary: "Moves a data subject to another region. After 202, repeat the request with the id of the reply.",
		Body: `{subject: string, to: string, id?: string}`, Replies: `200 ` + moveReply + `; 202 ` + moveReply},
	{Method: "POST", Path: "/regions/{region}/erasures", ID: "eraseSubject", Summary: "Erases a data subject, and returns the receipt so far. Repeat the request until that is complete.",
		Body: `{subject: string, now?: boolean}`, Replies: `200 ` + receiptReply + `; 202 ` + receiptReply},
	{Method: "GET", Path: "/regions/{region}/erasures", ID: "listErasures", Summary: "Lists the hashes of the names that were erased or moved away, for a restore.",
		Replies: `200 {...Ok, tenant: string, fabric: string, region: string, result: [{record: string, closed: integer, moved: boolean, purged: boolean}]}`},
}
