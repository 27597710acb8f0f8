package openapi

// The schemas of replies, in a notation like TypeScript's: "?" marks an optional field, and "...Ok" includes the fields of the schema Ok.
const (
	moveReply    = `{...Ok, result: {id: string, complete: boolean, movedTo?: string, problem?: string, rows?: integer, cancelled?: boolean}}`
	receiptReply = `{...Ok, result: {complete: boolean, regions: [{region: string, record: string, state: string, documents: integer, ` +
		`confirmations?: [{location: string, at: integer}], waiting?: [string], evicted?: [string], removedMachines?: [string], problem?: string}]}}`
)

// subjects are the operations on a person's data (a data subject, in privacy law). A person's rows are stored in one region, a
// geo-partition that only certain locations hold. They can be moved to another region, or erased. The receipt of an erasure shows which
// locations have confirmed wiping the rows from their files. A backup may still hold them, so a restore needs the list of erasures to
// repeat them.
var subjects = []Operation{
	{Method: "POST", Path: "/regions/{region}/moves", ID: "moveSubject", Summary: "Moves a data subject to another region. After 202, repeat the request with the id of the reply.",
		Body: `{subject: string, to: string, id?: string, cancel?: boolean}`, Replies: `200 ` + moveReply + `; 202 ` + moveReply},
	{Method: "POST", Path: "/regions/{region}/erasures", ID: "eraseSubject", Summary: "Erases a data subject, and returns the receipt so far. Repeat the request until that is complete.",
		Body: `{subject: string, now?: boolean}`, Replies: `200 ` + receiptReply + `; 202 ` + receiptReply},
	{Method: "GET", Path: "/regions/{region}/erasures", ID: "listErasures", Summary: "Lists the hashes of the names that were erased or moved away, for a restore.",
		Replies: `200 {...Ok, tenant: string, fabric: string, region: string, result: [{record: string, closed: integer, moved: boolean, purged: boolean}]}`},
	{Method: "GET", Path: "/erasures/dropped", ID: "listDroppedErasures", Summary: "Lists the hashes of the names that were erased in dropped regions, for a restore.",
		Replies: `200 {...Ok, result: [{tenant: string, fabric: string, region: string, dropped: [string], problem?: string, ` +
			`result: [{record: string, closed: integer, moved: boolean, purged: boolean}]}]}`},
}
