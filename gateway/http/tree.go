package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// getTree answers GET /mesh/tree with the planned route of one location's writes to the fabric's other locations. In a small fabric that
// location sends to all others itself, and "direct" is true. In a large one they relay the writes along a tree with that location at its
// root. Each node is a receiving location, and its "feeder" is its parent in the tree.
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
