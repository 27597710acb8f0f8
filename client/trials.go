package client

import (
	"context"
	"encoding/json"
	"net/http"
)

// FunctionTrial is the result of a dry run of a function, which writes nothing and sends no request.
type FunctionTrial struct {
	Result  any           `json:"result,omitempty"`
	Error   string        `json:"error"` // why the function failed, with the position in the code; empty when it did not
	Logs    []FunctionLog `json:"logs"`  // each has a level and a text
	Writes  []TriedWrite  `json:"writes"`
	Omitted int           `json:"omitted"` // the number of writes left out of Writes to limit its size
	MS      float64       `json:"ms"`      // the time that the function computed, in milliseconds
}

// TriedWrite is a call of a db method that would have written, published or sent a request.
type TriedWrite struct {
	Method    string            `json:"method"`
	Arguments []json.RawMessage `json:"arguments"`
}

// TryFunction dry-runs code with a JSON event. It ignores the triggers of f.
func (c *Client) TryFunction(ctx context.Context, f Deployment, event any) (FunctionTrial, error) {
	body := map[string]any{"code": f.Code, "event": event, "name": f.Name}
	if f.Language != "" {
		body["language"] = f.Language
	}
	if f.Roles != nil {
		body["roles"] = f.Roles
	}
	if len(f.Hosts) > 0 {
		body["hosts"] = f.Hosts
	}
	if len(f.Secrets) > 0 {
		body["secrets"] = f.Secrets
	}
	if err := f.addOptions(ctx, c, body); err != nil {
		return FunctionTrial{}, err
	}
	var answer struct {
		Result FunctionTrial `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodPost, path: "/functions/try", body: body, repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// PipelineTrial is the result of a dry run of a pipeline.
type PipelineTrial struct {
	Reads  string   `json:"reads"`
	Writes []string `json:"writes"`
	Rows   []struct {
		Into       string          `json:"into"`
		Collection bool            `json:"collection"` // true if Into is a collection, false if it is a stream
		EventTime  int64           `json:"eventTime"`
		Value      json.RawMessage `json:"value"`
	} `json:"rows"`
	Faults []struct {
		Message int    `json:"message"` // the index of the input message; -1 if an output row could not be computed
		Error   string `json:"error"`
	} `json:"faults"`
	Late    int64 `json:"late"`    // messages that came after their window had closed
	Omitted int   `json:"omitted"` // the number of rows left out of Rows to limit its size
	// Warnings name effects of a deployment that its author may not expect, such as a new stream.
	Warnings []string `json:"warnings"`
}

// TryPipeline dry-runs the text of a pipeline on one input message for each value.
func (c *Client) TryPipeline(ctx context.Context, text string, values []json.RawMessage) (PipelineTrial, error) {
	messages := make([]map[string]any, len(values))
	for i, v := range values {
		messages[i] = map[string]any{"value": v}
	}
	var answer struct {
		Result PipelineTrial `json:"result"`
	}
	err := c.do(ctx, &call{method: http.MethodPost, path: "/pipelines/try", body: map[string]any{"text": text, "messages": messages}, repeat: repeatSafe}, &answer)
	return answer.Result, err
}
