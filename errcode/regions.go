package errcode

// The errors of data residency. A region, such as "eu", stores the rows that only certain locations, its members, may hold. Collections
// without that restriction are global. A transaction writes either global collections or one region; that is its scope.
//
// A data subject, as in the GDPR, is a person whose rows share a key prefix such as "eu:ana". They can be erased or moved to another region.
const (
	RegionNotFound    Code = "region-not-found"
	RegionExists      Code = "region-exists"
	WrongScope        Code = "wrong-scope"
	OutsideRegion     Code = "outside-region"
	RegionUnreachable Code = "region-unreachable"
	SubjectMoving     Code = "subject-moving"
	SubjectMoved      Code = "subject-moved"
	SubjectErased     Code = "subject-erased"
)

func regionRows() []Row {
	return []Row{
		{RegionNotFound, 404, 30150, "region not found", "Check the name; `selvedge region list` shows the regions of the fabric.", 0},
		{RegionExists, 409, 30151, "region already exists", "Choose another name, or change the region with `selvedge region update`.", 0},
		{WrongScope, 400, 30152, "wrong scope", "Send one request to a member of each region, with the header `Selvedge-Region`, and another for writes to global collections.", 0},
		{OutsideRegion, 421, 30153, "this location is outside the region", "Send the request to a member of the region; `urls` lists them.", 0},
		{RegionUnreachable, 503, 30154, "region unreachable", "Repeat the request when a member is up. A query with `partial: true` returns the other regions.", 1},
		{SubjectMoving, 503, 30155, "the data subject is moving", "Repeat the request. A move ends when all members of both regions can be reached.", 1},
		{SubjectMoved, 308, 30156, "the data subject has moved", "Use the name in `movedTo` from now on.", 0},
		{SubjectErased, 410, 30157, "the data subject was erased", "Its name is never used again. Give new data another key.", 0},
	}
}
