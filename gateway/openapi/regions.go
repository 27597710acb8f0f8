package openapi

const regionResult = `{name: string, locations: [string], outside: string, public: [string], urls: [string], member: boolean, setUrl?: string}`

// regions are the operations for data residency, such as keeping the rows of EU customers in Paris and Frankfurt. Those two locations
// are then the members of a region "eu", and they alone store its rows. A collection's placement is the rule that assigns rows to regions.
//
// The field "outside" says what a request at any other location gets of those rows: nothing (refuse), only counts, sums and averages
// (aggregates), or any result (forward). "public" lists the fields by which such aggregates may be grouped.
var regions = []Operation{
	{Method: "GET", Path: "/regions", ID: "listRegions", Summary: "Lists the regions of the fabric, each with the URLs of its members, the nearest first, and the placements of collections.", Replies: `200 {...Ok, result: [` + regionResult + `], placements: <{...}>}`},
	{Method: "POST", Path: "/regions", ID: "createRegion", Names: "name", Summary: "Creates a region at some of the fabric's locations. outside is refuse (the default), aggregates or forward.",
		Body: `{name: string, locations: [string], outside?: string, public?: [string], keepErasures?: boolean}`, Replies: `201 {...Ok, result: ` + regionResult + `}`},
	{Method: "GET", Path: "/regions/{region}", ID: "getRegion", Summary: "Shows a region.", Replies: `200 {...Ok, result: ` + regionResult + `}`},
	{Method: "PATCH", Path: "/regions/{region}", ID: "updateRegion", Summary: "Changes the given settings of a region. Only root changes its locations.",
		Body: `{name?: string, locations?: [string], outside?: string, public?: [string], force?: boolean}`, Replies: `200 {...Ok, result: ` + regionResult + `}`},
	{Method: "DELETE", Path: "/regions/{region}", ID: "dropRegion", Summary: "Removes a region with all its rows. If the placement of a collection names the region, this needs force.", Query: `force?: boolean`, Replies: `200 Done`},
}
