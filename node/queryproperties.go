package node

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api/replicaquery"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// These messages keep the query settings equal on a location's leading machine (the owner) and its followers.
// Both carry an replicaquery.Change. The notification precedes the reply to any later read index, so a follower knows of a change before
// it answers a later query.
const (
	callSetQueryProperties = "queries.set-properties" // to the owner
	topicQueryProperties   = "queries.properties"     // to a follower
)

// publishQueryProperties sends each change of the settings to a follower until its connection ends. Call it before the connection starts.
func publishQueryProperties(p *replicaquery.Properties, follower *rpc.Conn) {
	rpc.HandleJSON(follower, callSetQueryProperties, func(_ context.Context, c replicaquery.Change) (any, error) { return nil, p.Set(c) })
	context.AfterFunc(follower.Context(), p.Watch(func(c replicaquery.Change) {
		if body, err := json.Marshal(c); err != nil || follower.Notify(topicQueryProperties, body) != nil {
			follower.Close()
		}
	}))
}

// followQueryProperties is the follower's side of publishQueryProperties.
func followQueryProperties(p *replicaquery.Properties, owner *rpc.Conn) {
	p.SendToOwner = func(c replicaquery.Change) error {
		_, err := rpc.CallJSON[any](owner.Context(), owner, callSetQueryProperties, c)
		return err
	}
	owner.Listen(topicQueryProperties, func(body []byte) {
		var c replicaquery.Change
		if json.Unmarshal(body, &c) != nil {
			owner.Close()
			return
		}
		p.Apply(c)
	})
}
