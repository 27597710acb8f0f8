package peer

import "github.com/selvedge-db/selvedge/api/locationroute"

// Request and Reply are HTTP messages between locations.
type (
	Request = locationroute.Request
	Reply   = locationroute.Reply
)

// MaxReply is the largest body of a Reply from another location.
const MaxReply = locationroute.MaxReply

// PieceHeader asks for only the first piece of a download. A reply that was cut short has in it the range that it stands for.
// In an upload it says that the client does not know the id, and so cannot resume.
const PieceHeader = "Selvedge-File-Piece"
