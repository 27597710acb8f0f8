package client

import "context"

// DeploymentDetail is something that Client.Deployments reports only on request.
type DeploymentDetail string

// WithFigures sets Deployment.Figures.
const WithFigures DeploymentDetail = "figures"

// FunctionFigures are the metrics of a function. Calls are those at the answering location since it started.
type FunctionFigures struct {
	Calls         int64               `json:"calls"`
	Failed        int64               `json:"failed"`
	Failing       bool                `json:"failing"`
	Ms            float64             `json:"ms"`            // the time of all calls
	Backlog       int64               `json:"backlog"`       // unhandled messages at all locations
	FaultMessages int64               `json:"faultMessages"` // 0 for a caller who may not read them
	Slices        []SubscriptionSlice `json:"slices"`
	Connections   []Connection        `json:"connections"` // those that the caller may read completely
}

// Connection is something that a function or pipeline reads or writes.
type Connection struct {
	Use     string `json:"use"`  // input, lookup or output
	Kind    string `json:"kind"` // stream, collection, or the type of a source or sink
	Name    string `json:"name"`
	Count   int64  `json:"count"`   // messages or documents at the answering location since it started
	Backlog int64  `json:"backlog"` // unprocessed messages of an input
}

// FunctionBacklog counts a function's unhandled stream or schedule messages at all
// locations. It returns 0 for a function that does not exist.
func (c *Client) FunctionBacklog(ctx context.Context, name string) (int64, error) {
	functions, err := c.Deployments(ctx, WithFigures)
	for _, f := range functions {
		if f.Name == name && f.Figures != nil {
			return f.Figures.Backlog, err
		}
	}
	return 0, err
}
