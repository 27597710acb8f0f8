package peer

import "github.com/selvedge-db/selvedge/api/forwarding"

// Request and Reply are HTTP messages between locations.
type (
	Request = forwarding.Request
	Reply   = forwarding.Reply
)

// MaxReply is the largest body of a Reply from another location.
const MaxReply = forwarding.MaxReply
