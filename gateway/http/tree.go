package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getTree answers GET /mesh/tree with the tree of links over which one location's log is replicated. A node's "feeder" is its
// parent, from which it receives the log. "direct" means a full mesh, in which that location sends to all others itself.
func (q *request) getTree() error {
	tree, err := api.TreeOf(q.server.service, &q.call, q.query.get("location"))
	if err != nil {
		return err
	}
	nodes := each(tree.Nodes, func(n *api.TreeNode) value.Value {
		return value.Object(str("name", n.Name), str("feeder", n.Feeder), member("hops", value.Int(int64(n.Hops))),
			float("oneWayMs", float64(n.Delay.Microseconds())/1000))
	})
	return q.ok(http.StatusOK, str("location", tree.Origin), member("direct", value.Bool(tree.Direct)), member("result", nodes))
}
