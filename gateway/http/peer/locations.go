package peer

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/forwarding"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/errcode"
)

// Request and Reply are HTTP messages between locations.
type (
	Request = forwarding.Request
	Reply   = forwarding.Reply
)

// MaxReply is the largest body of a Reply from another location.
const MaxReply = forwarding.MaxReply

// ToLocation lets a member or a holder answer a request.
func ToLocation(ctx context.Context, to *api.Elsewhere, r *Request) (*Reply, error) {
	if err := to.CheckSize(len(r.Body)); err != nil {
		return nil, err
	}
	if to.Place == api.AtHolder {
		return dispatch.SendToHolder(ctx, to, r)
	}
	reply, err := to.Members.Send(ctx, to.Member, r)
	return reply, errcode.OrNil(err)
}
