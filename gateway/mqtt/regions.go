package mqtt

import (
	"errors"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/region"
)

// Some messages may be stored only in certain locations, such as those in the EU. Their stream is "placed": it keeps them in regions,
// separate fabrics that only the permitted locations hold. The main fabric is the regions' parent.
//
// An MQTT client connects either to the parent or, by its user name, to one region. Its session is stored there. A connection
// to the parent can also publish to placed streams, and subscribes to them through parts of its session in their regions (parts.go).

// namedRegion returns the region in a user name that begins with FABRIC.REGION and a colon.
func namedRegion(user, fabric string) string {
	scope, _, found := strings.Cut(user, ":")
	if parent, name := region.SplitFabric(scope); found && parent == fabric {
		return name
	}
	return ""
}

// redactForLog returns a message's topic and refusal for the log. It redacts both for a placed stream, because the log may be outside the region.
func (n *session) redactForLog(in *inboundPacket, refusal error) (topic, reason string) {
	first, _, _ := strings.Cut(in.topic, "/")
	parent := n.server.service.Scopes.Parent(&n.call).Fabric
	for _, name := range []string{first, DefaultStream} {
		if coll, ok := parent.Collection(name); ok && coll.Placement != nil {
			if errors.As(refusal, new(packets.Code)) {
				return name + "/#", refusal.Error()
			}
			return name + "/#", string(api.AsError(refusal).Code)
		}
	}
	return in.topic[:min(len(in.topic), maxTopicBytes)], refusal.Error()
}
